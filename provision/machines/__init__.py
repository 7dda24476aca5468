"""Create machines, and store the state of their clusters.

``driver`` defines what a driver does, ``registry`` selects one, and ``docker``, ``vagrant`` and
``static`` implement it. ``store`` and ``state`` keep a cluster's files, ``discovery`` finds
machines without them, and the other modules examine the host or build images. Nothing here reads
or runs playbooks.
"""
