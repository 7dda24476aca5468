"""Inventories with plain machines, and their simulated rehearsals."""

from pathlib import Path

NODES = """\
[swarm_managers]
lab-manager ansible_host=192.0.2.11
[swarm_workers]
lab-worker ansible_host=192.0.2.12
"""
PLAIN = """\
[databases]
lab-db ansible_host=192.0.2.21
lab-sql ansible_host=192.0.2.21
[proxies]
lab-proxy
"""
"""lab-sql is another name of lab-db."""

MIXED = NODES + PLAIN
UP = "up hosts.ini --rehearse --driver fake --no-consul"


def rehearse(lab, hosts):
    """Create the machines of an inventory, and form the swarm if it has nodes."""
    Path("hosts.ini").write_text(hosts)
    lab.run(UP)
    if NODES in hosts:
        lab.run("bootstrap")
    return lab
