"""`provision swarm upgrade`: upgrade the packages of the Docker Engine, one node after another.

Each node is upgraded and checked before the next one. Workers come first, then managers, and the
leader last, so that there is only one election.

A node has a label in the swarm during its upgrade. After an interruption, the next run continues
with this node, even from another machine. Nodes that somebody else has drained have no such label.
"""

import re
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass

from provision.access.swarm import Member, answering_manager, members
from provision.access.view import Node
from provision.agent.cluster import upgrades
from provision.cluster.node_variables import proxy_environment, setting
from provision.cluster.placement import hold
from provision.cluster.steps.operation import Operation
from provision.cluster.steps.playbooks import TASK_TIMEOUT
from provision.cluster.steps.step import Step
from provision.cluster.survey.model import Survey
from provision.cluster.survey.restart import is_idle
from provision.cluster.swarm import autolock, departure, rolling
from provision.cluster.swarm.after_restart import interrupted
from provision.cluster.swarm.drain import look_at
from provision.errors import MachineError, ProvisionError, UsageError
from provision.notices import Notice
from provision.threads import ThreadPool
from provision.verify.checks import deliberate
from provision.verify.checks.swarm import UPGRADE_LABEL as UPGRADE_LABEL


@dataclass(frozen=True, slots=True)
class Upgrade:
    """A node's entry in the swarm, and the packages that its upgrade changes."""

    entry: Member
    changes: Sequence[PackageChange]

    @property
    def is_started(self) -> bool:
        return UPGRADE_LABEL in self.entry.labels

    def row(self) -> tuple[str, str, str, str]:
        """Return the node's name, role, version and changes."""
        entry, changes = self.entry, "started; " * self.is_started + format_changes(self.changes)
        return entry.name, "leader" if entry.leader else entry.role, entry.engine, changes


def available(operation: Operation) -> list[Upgrade]:
    """Return the upgrade of each node, in the order of the plan.

    Raises:
        NoAnswer: no manager answers.
        UsageError: a declared node is not in the swarm.
        MachineError: the packages of a node cannot be read.
    """
    view = operation.view
    entries = {entry.name: entry for entry in members(view, answering_manager(view))}
    if missing_nodes := [node.name for node in view.nodes if node.name not in entries]:
        raise UsageError(
            f"these nodes are not in the swarm: {', '.join(missing_nodes)}",
            hint="run `provision bootstrap swarm` to let them join",
        )
    with ThreadPool(16) as pool:
        rows = pool.map(
            lambda n: Upgrade(entries[n.name], package_changes(operation, n)), view.nodes
        )
        return sorted(rows, key=lambda u: (not u.is_started, u.entry.manager, u.entry.leader))


def observe(operation: Operation, started: Collection[str] = ()) -> rolling.RollingSnapshot:
    """Return the snapshot of a cluster that is healthy, or in the middle of a restart.

    Raises:
        MachineError, NoAnswer: it is neither.
    """
    view = operation.view
    if not (unfinished := {*started, *(node.name for node in interrupted(view))}):
        operation.require(operation.checks())
    managers = departure.quorum(members(view, answering_manager(view)))
    survey = look_at(operation, operation.cluster.endpoints)
    return rolling.RollingSnapshot(survey, unfinished, [managers])


def locked_by_restart(operation: Operation) -> str:
    """Return the only manager if a restart has left it locked, so that it tells nothing, or ""."""
    view = operation.view
    names = [node.name for node in view.managers]
    if len(names) > 1 or not interrupted(view, names):
        return ""
    if autolock.states(view)[names[0]] != "locked":
        return ""
    autolock.keys(operation, save=False)
    operation.progress(
        Notice.note(f"{names[0]} is locked, so the upgrade is planned once it is back")
    )
    return names[0]


@dataclass(frozen=True, slots=True)
class Outdated:
    """The swarm's entries of the nodes that need an upgrade, and the cluster around them."""

    entries: Mapping[str, Member]
    cluster: rolling.RollingSnapshot


def observe_outdated(operation: Operation, rows: Sequence[Upgrade]) -> Outdated:
    """Look at the cluster if a node needs an upgrade. Raises MachineError if that cannot work."""
    entries = {row.entry.name: row.entry for row in rows if row.changes or row.is_started}
    if not entries:
        is_limited = any(setting(operation.cluster, r.entry.name, "docker_version") for r in rows)
        limit = " that docker_version allows" if is_limited else ""
        operation.progress(f"all nodes have the latest version of their Docker packages{limit}")
        return Outdated({}, rolling.RollingSnapshot(Survey()))
    for row in (row for row in rows if row.changes):  # apt would fail only after the drain.
        node, packages = operation.cluster.node(row.entry.name), [c.name for c in row.changes]
        deliberate.refuse(list(deliberate.held_packages(operation.view, node, packages)))
    started = [row.entry.name for row in rows if row.is_started]
    return Outdated(entries, observe(operation, started))


@dataclass(frozen=True, slots=True)
class Machines:
    """Some machines before an upgrade.

    Parameters:
        unaffected: those that are idle, or whose Engine does not restart.
    """

    names: Sequence[str]
    unaffected: Sequence[str]
    cluster: rolling.RollingSnapshot


def observe_machines(operation: Operation, survey: Survey, names: Sequence[str]) -> Machines:
    """Find out what an upgrade disturbs on some machines, which need not be in a swarm."""
    view = operation.view
    unfinished = [node.name for node in interrupted(view, names)]

    def will_restart(node: Node) -> bool:
        installed = view.run(node, "dockerd", "--version").stdout
        running = view.run(node, "docker", "version", "-f", "{{.Server.Version}}").stdout.strip()
        try:
            return f"version {running}," not in installed or bool(package_changes(operation, node))
        except ProvisionError:  # The playbook repairs or reports the cause.
            return True

    unaffected = [
        name
        for name in names
        if name in survey.nodes and name not in unfinished
        if is_idle(survey.nodes[name]) or not will_restart(operation.cluster.node(name))
    ]
    return Machines(names, unaffected, rolling.RollingSnapshot(survey, unfinished))


@dataclass(frozen=True, slots=True)
class EndUpgrade(Step[Operation]):
    """Remove a node's label, and give it its declared availability."""

    entry: Member

    def describe(self) -> str:
        return f"mark {self.entry.name} as upgraded"

    def run(self, operation: Operation, /) -> None:
        view, node = operation.view, operation.cluster.node(self.entry.name)
        args = {"availability": node.availability, "labels_to_remove": [UPGRADE_LABEL]}
        hold.change(operation, answering_manager(view), self.entry.id, **args)
        version = view.engine(node, "ask its Docker Engine").get("/info")["ServerVersion"]
        operation.progress(f"{node.name}: {self.entry.engine} -> {version}, {node.availability}")


# "Inst docker.io [20.10.5+dfsg1-1+deb11u4] (20.10.24+dfsg1-1+deb12u1 Debian:12/stable [amd64])"
# A package whose installation was interrupted has only the line "Conf".
_INSTALL_LINE = re.compile(r"^(?:Inst|Conf) (\S+) (?:\[(\S+)\] )?\((\S+)", re.MULTILINE)


@dataclass(frozen=True, slots=True)
class PackageChange:
    """A package that an upgrade changes. ``old`` is "" for a new package."""

    name: str
    old: str
    new: str

    def __str__(self) -> str:
        return f"{self.name} {self.old} -> {self.new}" if self.old else f"{self.name} {self.new}"


def package_changes(operation: Operation, node: Node) -> list[PackageChange]:
    """Return the packages that an upgrade of a node's Engine would change.

    This updates the node's package lists and changes nothing else.

    Raises:
        MachineError: apt fails, the Engine was not installed from a package, or no upgrade leads
            to the declared version.
    """
    declared = setting(operation.cluster, node.name, "docker_version") or ""
    prefix = str(declared).rstrip(".*")
    if (output := call_apt(operation, node, upgrades.simulate_engine, prefix)) is None:
        raise MachineError(
            "the Docker Engine was not installed from a package of Debian or Docker",
            host=node.name,
            hint="upgrade it in the same way as it was installed",
        )
    changes = parse_changes(output)
    # apt also lists other packages whose installation was interrupted. They need no restart.
    return changes if any(c.old or c.name in upgrades.ENGINE_PACKAGES for c in changes) else []


def call_apt(
    operation: Operation, node: Node, function: Callable[..., str | None], *arguments: str
) -> str | None:
    """Call a function of the agent's ``upgrades``, with more time than ``view.call`` allows."""
    environment = proxy_environment(operation.cluster, node.name)
    request = {
        "function": "call",
        "arguments": ["cluster.upgrades", function.__name__, [environment, *arguments]],
    }
    try:
        output: str | None = operation.module(node, "probe", request, TASK_TIMEOUT).get("answer")
    except MachineError as error:
        error.hint = _apt_hint(error.message)
        raise
    return output


def _apt_hint(message: str) -> str:
    if re.search(r"Conflicting values set for option Signed-By.*docker", message):
        return "run `provision up`, which removes provision's own entry for Docker's repository"
    if "docker_version=" in message:
        return (
            "change or remove docker_version, which is `docker: {version: ...}` in provision.yaml"
        )
    return "correct the node's apt sources or packages"


def parse_changes(output: str) -> list[PackageChange]:
    """Parse the output of ``apt-get --simulate``."""
    changes: dict[str, PackageChange] = {}
    for name, old, new in _INSTALL_LINE.findall(output):
        changes.setdefault(name, PackageChange(name, old, new))
    return list(changes.values())


def format_changes(changes: Sequence[PackageChange]) -> str:
    """Return the changes as one line."""
    return ", ".join(map(str, changes)) or "nothing"
