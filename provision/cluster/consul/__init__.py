"""Operate a cluster's Consul: access, backups, rotation of secrets, upgrades and recovery.

``departure`` removes a node from Consul when it leaves the cluster. The other modules implement the
commands.
"""
