"""Create and verify Docker Swarm and Consul clusters, and run Ansible playbooks."""

from provision import old_imports

__version__ = "0.9.0"

old_imports.install()
