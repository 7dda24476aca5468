"""Look at what exists on the nodes, and ask before any of it is lost.

``look`` returns a ``Survey``, which the files ``owner``, ``docker`` and ``consul`` judge for their
part. ``effects`` and ``restart`` name what a removal and a restart of Docker stop, move or delete,
and ``consent`` asks.
"""
