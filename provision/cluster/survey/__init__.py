"""Look at what exists on the nodes, and ask before any of it is lost.

``look`` returns a ``Survey``, which the files ``owner``, ``docker`` and ``consul`` judge for their
part. ``effects`` names what a removal or restart stops, moves or deletes, and ``consent`` asks.
"""
