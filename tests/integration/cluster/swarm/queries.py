"""Start services on a swarm, and read its nodes, tasks and Raft peers."""

import json
from typing import Any

from tests.integration.cluster.conftest import CommandLine

OPTIONS = "--endpoint-mode dnsrr --no-resolve-image --stop-grace-period=1s --network services"
"""Options that let a service run without IPVS in the kernel and without a registry."""


def start_web(lab: CommandLine) -> None:
    """Start the service ``web`` with one replica per node."""
    lab.on(
        1,
        f"docker service create -q --name web --replicas 4 {OPTIONS} provision/probe:1 sleep 1d",
    )


def nodes(lab: CommandLine) -> dict[int, dict[str, Any]]:
    """Return the rows of `node ls` by node number."""
    rows = json.loads(lab.run("node", "ls", "--json").stdout)
    return {int(row["name"].rpartition("-")[2]): row for row in rows}


def nodes_of_service(lab: CommandLine, service: str) -> list[int]:
    """Return the numbers of the nodes that run a service, once per replica."""
    names = lab.on(
        1, f"docker service ps --filter desired-state=running --format '{{{{.Node}}}}' {service}"
    )
    return sorted(int(name.rpartition("-")[2]) for name in names.split())


def raft_peers(lab: CommandLine) -> list[int]:
    lines = lab.run("consul", "operator", "raft", "list-peers").stdout.splitlines()[1:]
    return sorted(int(line.split()[0].rpartition("-")[2]) for line in lines)
