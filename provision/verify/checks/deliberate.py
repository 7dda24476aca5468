"""Name the states that an operator sets on purpose, each with the command that ends it.

Ending such a state is a choice, and never a repair that a script may run. The checks of the swarm
report two more: a locked manager, and a node that was drained or paused with plain docker.
"""

from collections.abc import Collection, Iterator, Mapping
from contextlib import suppress
from dataclasses import replace

from provision.access import repairs, snapshot
from provision.access.repairs import Repair
from provision.access.view import ClusterView, Finding, NoAnswer, Node
from provision.errors import UsageError
from provision.verify.checks import consul_api

AREAS = {"docker": ("docker", "swarm"), "consul": ("consul",)}
"""The areas of the checks that need each program."""


def notices(view: ClusterView) -> list[Finding]:
    """Return the deliberate states of the nodes that answer. `status` shows them as warnings."""

    def of_node(node: Node) -> Iterator[Finding]:
        with suppress(NoAnswer):
            for name, unit in snapshot.of(view, node, "units").units.items():
                yield from _unit_states(node, name, unit)
            yield from held_packages(view, node)
        yield from _paused_containers(view, node)
        yield from (f for f in out_of_dns(view, node, services=True) if f.is_deliberate)

    return view.for_each(view.nodes, of_node)


def _state(node: str, problem: str, end: Repair, reason: str = "") -> Finding:
    return Finding(
        node, problem, reason, str(end), choices=(end,), is_final=True, is_deliberate=True
    )


def out_of_dns(view: ClusterView, node: Node, *, services: bool = False) -> list[Finding]:
    """Return why Consul's DNS leaves out a node: its maintenance mode, or a user's own check.

    Parameters:
        services: also return the single services that are in maintenance mode.
    """
    rows, findings = {}, []
    with suppress(NoAnswer):
        if node.consul:
            rows = consul_api.json(view, node, "/v1/agent/checks", action="list its checks")
    words = ("consul --management --node", node.name, "maint", "-disable")
    for name, row in rows.items():
        service, reason = row.get("ServiceID"), str(row.get("Notes") or "")[:200]
        if name == "_node_maintenance":
            end = repairs.provision(*words, to="return its services to DNS")
            findings.append(_state(node.name, "is in Consul's maintenance mode", end, reason))
        elif services and name.startswith("_service_maintenance:"):
            end = repairs.provision(*words, f"-service={service}", to="return it to DNS")
            problem = f"has the service {service} in Consul's maintenance mode"
            findings.append(_state(node.name, problem, end, reason))
        elif not service and row.get("Status") == "critical":
            problem = f"is left out of Consul's DNS, because its check '{name}' fails"
            hint = "correct what this check tests, or deregister it"
            findings.append(Finding(node.name, problem, hint=hint))
    return findings


def _blocks(node: Node, name: str, unit: Mapping[str, str]) -> Iterator[Finding]:
    if (state := unit.get("UnitFileState", "")).startswith("masked"):
        options = ["--runtime"] * (state == "masked-runtime")
        end = repairs.on_node(
            node.name, "systemctl", "unmask", *options, name, to="allow it to start"
        )
        yield _state(node.name, f"has masked {name}", end)
    if unit.get("FreezerState") == "frozen":
        end = repairs.on_node(node.name, "systemctl", "thaw", name, to="let it continue")
        yield _state(node.name, f"has frozen {name}", end)


def _unit_states(node: Node, name: str, unit: Mapping[str, str]) -> Iterator[Finding]:
    yield from (blocks := list(_blocks(node, name, unit)))
    if blocks or name not in ("docker.service", "consul.service"):  # Docker starts the others.
        return
    if unit.get("UnitFileState") in ("disabled", "enabled-runtime"):
        end = repairs.on_node(node.name, "systemctl", "enable", name, to="start it at boot")
        yield _state(node.name, f"has disabled {name}", end)
    # After a crash, a unit is "failed". One that has not run since the boot has no timestamp.
    has_run = unit.get("InactiveEnterTimestampMonotonic", "0") != "0"
    if unit.get("ActiveState") == "inactive" and has_run:
        commands = "`systemctl stop`" + " or `consul leave`" * (name == "consul.service")
        yield _state(node.name, f"has stopped {name}, as after {commands}", repairs.BOOTSTRAP)


def obstacles(view: ClusterView, node: Node, program: str) -> list[Finding]:
    """Return the masked and frozen units that keep ``docker`` or ``consul`` from starting."""
    try:
        units = snapshot.of(view, node, "units").units
    except NoAnswer:
        return []
    findings = (f for n in snapshot.UNITS[program] for f in _blocks(node, n, units.get(n, {})))
    areas = AREAS[program]
    return [replace(f, is_cause=True, is_deliberate=False, explains=areas) for f in findings]


def held_packages(
    view: ClusterView, node: Node, among: Collection[str] | None = None
) -> Iterator[Finding]:
    """Yield a finding if packages are on hold. Raises NoAnswer."""
    names = snapshot.of(view, node, "holds").held_packages
    if names := [name for name in names if among is None or name in among]:
        end = repairs.on_node(node.name, "apt-mark", "unhold", "--", *names, to="allow upgrades")
        yield _state(node.name, f"holds the version of {', '.join(names)}", end)


def _paused_containers(view: ClusterView, node: Node) -> Iterator[Finding]:
    with suppress(NoAnswer):
        engine = view.engine(node, "list its containers")
        if not engine.get("/info").get("ContainersPaused"):  # The snapshot answers this.
            return
        rows = engine.get("/containers/json", {"filters": {"status": ["paused"]}})
        if names := sorted((row["Names"] or [row["Id"]])[0].lstrip("/") for row in rows):
            purpose = "resume them, unless a backup is running"
            end = repairs.on_node(node.name, "docker", "unpause", "--", *names, to=purpose)
            yield _state(node.name, "has paused containers", end)


def refuse(findings: Collection[Finding]) -> None:
    """Raise UsageError if there are states that a command would have to overrule."""
    if findings:
        raise UsageError(
            "; ".join(str(Finding(f.node, f.problem)) for f in findings),
            hint="; ".join(finding.advice for finding in findings),
        )
