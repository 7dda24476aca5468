"""Create and operate clusters. Most modules implement the command of the same name.

``declaration`` is the model of a cluster, ``request`` changes it, and ``cluster`` opens its saved
state. ``operation`` is the base of commands that work on its nodes, which are in ``consul``,
``swarm``, ``machine`` and ``nodes``.
"""
