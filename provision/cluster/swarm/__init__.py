"""Operate a swarm: membership, drains, backups, upgrades and recovery.

``provision.access.swarm`` reads the swarm's nodes from a manager, and ``state`` reads and writes
the data that a manager keeps on its disk. ``plans`` and ``recovery_plan`` decide from what
the other modules observe, and return their steps.
"""
