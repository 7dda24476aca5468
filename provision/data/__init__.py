"""Back up a whole cluster with its data, and bring it back.

``contents`` is the format, and ``taking`` writes it. ``rebuilding`` restores a cluster, and
``restoring`` the data of one service.
"""
