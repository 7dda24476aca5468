"""Manage cluster nodes: list them, change their roles, and remove them.

``observe`` reads a ``snapshot``, from which ``planning`` makes ``steps`` for the swarm and Consul,
and ``machine_steps``.
"""
