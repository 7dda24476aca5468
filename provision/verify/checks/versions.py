"""Checks that nodes run the same versions. Nodes that do not answer are left to other checks."""

import re
from collections import defaultdict
from collections.abc import Iterator, Mapping

from provision import grouping
from provision.access import repairs, snapshot
from provision.access.view import CLUSTER, ClusterView, Finding, Node
from provision.verify.checks import consul_api
from provision.verify.checks.base import check


def consul_version(view: ClusterView, node: Node) -> str:
    """Return the version of a node's running Consul agent. Raises NoAnswer."""
    agent = consul_api.json(view, node, "/v1/agent/self", action="ask for Consul's version")
    return str(agent["Config"]["Version"])


def consul_versions(view: ClusterView) -> dict[str, str]:
    """Return the version of each Consul agent that answers, by node name."""
    agents = {n: state.consul.info for n, state in snapshot.of_all(view, "consul_agent").items()}
    return {name: str(info["Version"]) for name, info in agents.items() if "Version" in info}


def docker_versions(view: ClusterView) -> dict[str, str]:
    """Return the version of each Docker Engine that answers, by node name."""
    engines = {n: state.docker.info for n, state in snapshot.of_all(view, "dockerd").items()}
    return {
        name: str(info["ServerVersion"])
        for name, info in engines.items()
        if "ServerVersion" in info
    }


@check("consul.versions", "all nodes run the same version of Consul", repair=repairs.READ_LOGS)
def consul(view: ClusterView) -> Iterator[Finding]:
    versions = consul_versions(view)
    if len(set(versions.values())) > 1:
        newest = max(versions.values(), key=lambda text: [*map(int, re.findall(r"\d+", text))])
        upgrade = repairs.provision("consul upgrade --version", newest, to="upgrade the others")
        hint = f"run `{upgrade.line}`"
        yield Finding(
            CLUSTER, "runs several versions of Consul", _summary(versions), hint, choices=(upgrade,)
        )


@check(
    "docker.versions",
    "nodes with the same system run the same major version of Docker",
    repair=repairs.READ_LOGS,
)
def docker(view: ClusterView) -> Iterator[Finding]:
    """Compare only nodes with the same system, because each Debian release has its own Engine."""
    systems: dict[str, dict[str, str]] = defaultdict(dict)
    for name, state in snapshot.of_all(view, "dockerd").items():
        if info := state.docker.info:
            version = str(info.get("ServerVersion")).partition("+")[0]
            systems[str(info.get("OperatingSystem"))][name] = version
    for _, versions in sorted(systems.items()):
        if len({version.partition(".")[0] for version in versions.values()}) > 1:
            hint = (
                "run `provision swarm upgrade`, and check that these nodes use the same package "
                "source"
            )
            yield Finding(
                CLUSTER,
                "runs several versions of Docker",
                _summary(versions),
                hint,
                choices=(repairs.provision("swarm upgrade", to="upgrade the others"),),
            )


def _summary(versions: Mapping[str, str]) -> str:
    """Return text such as "1.21.5 on n1, n2 and 2.0.3 on n3"."""
    nodes: dict[str, list[str]] = defaultdict(list)
    for name, version in sorted(versions.items()):
        nodes[version].append(name)
    return " and ".join(f"{version} on {grouping.names(names)}" for version, names in nodes.items())
