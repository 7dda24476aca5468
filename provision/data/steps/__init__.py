"""The steps of backups, and those that restores, moves and rebuilds share.

``saving`` writes a backup, and ``expiry`` deletes the old ones that ``inventory/retention.py``
selects. ``placing`` and ``images`` put data and images on nodes, and ``waiting`` and ``looking``
check the result.
"""
