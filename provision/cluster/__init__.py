"""Create and operate clusters.

``model`` and ``project`` declare a cluster, and ``cluster`` opens its saved state. A change goes
through four stages: ``survey`` looks, ``planning`` plans, ``gate`` asks, and ``act`` acts. ``up``,
``down`` and ``commands`` work on whole clusters, and the other folders on one subject each.
"""
