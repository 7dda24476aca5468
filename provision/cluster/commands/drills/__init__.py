"""Drills cause a fault on purpose, measure the recovery, and check that nothing was lost.

``leader_failures`` and ``node_failures`` contain the drills, and ``run`` runs them. They all use
``drill`` for progress, measurements and faults that repair themselves. ``load`` and ``writers``
keep the cluster busy during a drill and check afterwards that nothing is missing.
"""
