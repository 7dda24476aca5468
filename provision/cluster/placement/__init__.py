"""Keep services with their data.

``rules`` decides where a service may run, and reaches no node. ``homes``, ``pins`` and ``hold``
tell Swarm through ``updates``, and ``rejoin`` restores that after a node was away.
"""
