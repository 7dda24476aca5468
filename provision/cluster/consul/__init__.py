"""Operate a cluster's Consul: access, backups, rotation of secrets, upgrades and recovery.

``departure`` removes a node from Consul when it leaves the cluster. ``plans`` decides from what the
other modules observe, and returns their steps.
"""
