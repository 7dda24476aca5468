"""Check that containers work on each node: by reading its settings, and by running one."""

from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import replace

from provision.access import repairs, snapshot
from provision.access.swarm import answering_manager
from provision.access.view import CLUSTER, ClusterView, Finding, NoAnswer, Node
from provision.agent.cluster import trial_container as trial
from provision.verify.checks import installed
from provision.verify.checks.base import check
from provision.verify.checks.peers import peers
from provision.verify.checks.workload import IMAGE

_FAILURES = {
    trial.IMAGE: ("cannot run a test container", "run `provision verify` to build it"),
    trial.START: ("cannot start a container", "read `journalctl -u docker` on the node"),
    trial.VOLUME: ("has containers that cannot write to a volume", "check Docker's disk"),
    trial.NAMES: (
        "has containers that get no answer from Docker's DNS",
        "read `journalctl -u docker` on the node",
    ),
    trial.RESOLVER: (
        "has containers that get no answer from their name server",
        "let the node's firewall accept port 53 from docker0 and docker_gwbridge",
    ),
    trial.CONSUL: (
        "has containers whose name server does not know the names in Consul",
        "",
    ),
    trial.PROXY: (
        "has containers that cannot reach their Consul agent",
        "let the node's firewall accept port 8500 from docker0 and docker_gwbridge",
    ),
    trial.OUTWARD: (
        "has containers that cannot connect to another node",
        "let the node's firewall forward packets from docker0 and docker_gwbridge",
    ),
    trial.PORT: (
        "has containers that cannot be reached on a published port",
        "look for firewall rules that replace Docker's, and restart Docker",
    ),
}
"""The problem and the hint for each failure of the test container."""

_NEW_BRIDGE = "create it again, which restarts the node's tasks"


class NoForwarding(Finding):
    """A node does not forward the packets of its containers."""


class LostRules(Finding):
    """A node lacks Docker's firewall rules, which a restart of Docker creates again."""


@check(
    "docker.network",
    "every node forwards packets, and has Docker's firewall rules and name server",
    repair=repairs.READ_LOGS,
)
def network(view: ClusterView) -> Iterator[Finding]:
    yield from view.for_each(view.nodes, lambda node: _network_faults(view, node))


def _network_faults(view: ClusterView, node: Node) -> Iterator[Finding]:
    state = snapshot.of(view, node, "container_network").container_network
    if state.lacks_forwarding:
        yield NoForwarding(
            node.name,
            "cuts its containers off from other machines",
            "net.ipv4.ip_forward is 0",
            "run `provision bootstrap` to set it, and remove that value from /etc/sysctl.d",
            repair=repairs.BOOTSTRAP,
            is_final=True,
        )
    if state.lost_rules:
        yield LostRules(
            node.name,
            "has lost Docker's firewall rules",
            state.lost_rules,
            "run `provision bootstrap`, which restarts its Docker",
            repair=repairs.BOOTSTRAP,
            is_final=True,
        )
    if address := state.absent_name_server:
        problem = f"gives its containers the name server {address}, but does not have that address"
        hint = "remove a wrong consul_dns_container_address, and run `provision up`"
        yield Finding(node.name, problem, hint=hint, repair=repairs.UP, is_final=True)
    if addresses := ", ".join(state.lost_name_servers):
        problem = f"has lost the name server {addresses} from /etc/docker/daemon.json"
        yield Finding(node.name, problem, repair=repairs.UP, is_final=True)
    if path := state.lost_upstream_file:
        problem = f"resolves only names in Consul, because {path} is missing"
        hint = "write its name servers into that file, as in resolv.conf"
        yield Finding(node.name, problem, hint=hint, is_final=True)


def notices(view: ClusterView) -> list[Finding]:
    """Return the default networks that are gone. Some owners remove them on purpose."""
    findings = [
        Finding(
            name,
            "has lost the bridge docker0, which `docker run` and builds need",
            choices=(repairs.on_node(name, "systemctl", "restart", "docker", to=_NEW_BRIDGE),),
        )
        for name, state in snapshot.of_all(view, "container_network").items()
        if state.container_network.lacks_bridge
    ]
    with suppress(NoAnswer):
        networks = view.engine(answering_manager(view), "list its networks").get("/networks")
        overlays = [row for row in networks if row.get("Driver") == "overlay"]
        # Without a leader, a manager lists no overlay networks at all.
        if overlays and not any(row.get("Ingress") for row in overlays):
            words = "docker network create --driver overlay --ingress ingress"
            create = repairs.provision(words, to="create it again")
            problem = "has no ingress network, so services can publish ports only in host mode"
            findings.append(Finding(CLUSTER, problem, choices=(create,)))
    return findings


@check(
    "swarm.containers",
    "on every node, a container starts, resolves names, connects to another node, is reached on a "
    "published port, and writes to a volume",
    slow=True,
    repair=repairs.READ_LOGS,
    occupies_nodes=True,
)
def containers(view: ClusterView) -> Iterator[Finding]:
    def check_node(node: Node) -> list[Finding]:
        if not (failures := try_container(view, node)):
            return []
        if _cause(view, node) is None:  # A busy node may have missed a timeout.
            failures = try_container(view, node)
        return findings_of(view, node, failures)

    yield from view.for_each(view.working, check_node)


def try_container(view: ClusterView, node: Node) -> dict[str, str]:
    """Run the test container on a node, and return its failures. Raises NoAnswer."""
    addresses = [peer.address for peer in peers(replace(view, all_pairs=False), node)]
    return view.call(node, trial.run, IMAGE, node.address, addresses, action="run a test container")


def findings_of(view: ClusterView, node: Node, failures: Mapping[str, str]) -> list[Finding]:
    """Describe the failures of a test container. A known cause decides their repair."""
    cause, findings = _cause(view, node), []
    for key in (key for key in _FAILURES if key in failures):
        problem, hint = _FAILURES[key]
        finding = Finding(node.name, problem, str(failures[key]), hint)
        if cause:
            finding = replace(finding, hint=cause.hint, repair=cause.repair)
        elif key == trial.CONSUL:
            finding = replace(finding, repair=repairs.BOOTSTRAP)
        findings.append(finding)
    return findings


def _cause(view: ClusterView, node: Node) -> Finding | None:
    causes = list(_network_faults(view, node))
    for feature in (installed.RESOLVER, installed.PROXY):
        causes += installed.faults(view, node, feature)
    return next(iter(causes), None)
