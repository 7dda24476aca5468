"""Create and verify Docker Swarm and Consul clusters, and run Ansible playbooks."""

__version__ = "0.9.0"
