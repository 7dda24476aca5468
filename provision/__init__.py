"""Create and verify Docker Swarm and Consul clusters, and run Ansible playbooks."""

__version__ = "0.9.0"

GC_THRESHOLDS = (500_000, 20, 20)
"""Garbage collection would take 5 % of the time of a short run, but free little, because imports
and playbooks stay in memory."""
