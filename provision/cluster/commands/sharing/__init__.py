"""Share a cluster with other people.

``access`` grants and revokes access on all nodes. ``exporting`` and ``importing`` move a cluster
between workspaces as encrypted text, which ``sealed`` creates.
"""
