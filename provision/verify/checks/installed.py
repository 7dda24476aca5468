"""Check the units and files that the roles' options install beside Docker and Consul."""

from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass

from provision.access import repairs, snapshot
from provision.access.repairs import Repair
from provision.access.view import ClusterView, Finding, NoAnswer, Node
from provision.agent.spec import TRUE_WORDS
from provision.errors import ProvisionError
from provision.verify.checks.base import check


@dataclass(frozen=True, slots=True)
class Feature:
    """Something that an option installs. ``agent.cluster.features`` has its units and files.

    Parameters:
        variables: the first one that is set decides whether the roles install it.
        loss: what happens without it.
        repair: installs it again.
    """

    name: str
    variables: tuple[str, ...]
    loss: str
    repair: Repair


RESOLVER = Feature("resolver", ("consul_dns",), "names do not resolve", repairs.BOOTSTRAP)
REGISTRAR = Feature(
    "registrar",
    ("consul_services", "monitoring"),
    "Consul's catalog does not follow the swarm",
    repairs.BOOTSTRAP,
)
PROXY = Feature("proxy", ("consul_containers",), "containers lose Consul", repairs.BOOTSTRAP)
_MONITORING = repairs.provision("monitoring install", to="install the monitoring again")
EXPORTERS = Feature("exporters", ("monitoring",), "metrics are missing", _MONITORING)

REGISTRY_FILES = ("ca.crt", "client.cert", "client.key")


@check(
    "docker.helpers",
    "the name server, the registrar and Consul's proxy run on the nodes that have them",
    repair=repairs.READ_LOGS,
)
def helpers(view: ClusterView) -> Iterator[Finding]:
    def check_node(node: Node) -> list[Finding]:
        features = (RESOLVER, REGISTRAR, PROXY)
        return [finding for feature in features for finding in faults(view, node, feature)]

    yield from view.for_each(view.nodes, check_node)


def notices(view: ClusterView) -> list[Finding]:
    """Return the faults of the monitoring, which no service depends on."""

    def check_node(node: Node) -> Iterator[Finding]:
        with suppress(NoAnswer):
            yield from faults(view, node, EXPORTERS)

    return view.for_each(view.nodes, check_node)


def faults(view: ClusterView, node: Node, feature: Feature) -> Iterator[Finding]:
    """Yield what is missing of a feature that the node has got. Raises NoAnswer."""
    state = snapshot.of(view, node, "features").features.get(feature.name)
    if state is None or not (state.missing or state.stopped or state.disabled):
        return
    loss = f"without it, {feature.loss}"
    if _is_declared(view, node, feature):
        problems = [f"does not run {unit}" for unit in state.stopped]
        problems += [f"does not start {unit} at boot" for unit in state.disabled]
        problems += [f"lacks {path}" for path in state.missing]
        for problem in problems:
            yield Finding(
                node.name, problem, loss, repair=feature.repair, is_final=not state.is_starting
            )
    elif not state.missing:
        # It came from -e or from an earlier setting. Disabling its unit gives it up.
        for unit in (unit for unit in state.stopped if unit not in state.disabled):
            start = repairs.on_node(node.name, "systemctl", "restart", unit, to="start it")
            yield Finding(node.name, f"does not run {unit}", loss, repair=start)


def _is_declared(view: ClusterView, node: Node, feature: Feature) -> bool:
    with suppress(ProvisionError):  # Checks also work without the inventory and its vault.
        variables = view.variables(node.name)
        values = [variables[name] for name in feature.variables if name in variables]
        return bool(values) and str(values[0]).lower() in TRUE_WORDS
    return False


@check(
    "docker.registry",
    "every node has the certificates of the cluster's registry",
    repair=repairs.READ_LOGS,
)
def registry(view: ClusterView) -> Iterator[Finding]:
    def check_node(node: Node) -> Iterator[Finding]:
        if lacks_registry_files(view, node):
            problem = (
                f"lacks certificates of the registry {view.registry}, so it cannot pull from it"
            )
            yield Finding(node.name, problem, repair=repairs.BOOTSTRAP, is_final=True)

    yield from view.for_each(view.nodes, check_node)


def lacks_registry_files(view: ClusterView, node: Node) -> bool:
    paths = [f"/etc/docker/certs.d/{view.registry}/{name}" for name in REGISTRY_FILES]
    script = 'for path; do test -s "$path" || exit 1; done'
    return view.run(node, "sh", "-c", script, "sh", *paths).rc == 1
