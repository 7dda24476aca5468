"""`provision swarm upgrade`: upgrade the packages of the Docker Engine, one node after another.

Each node is upgraded and checked before the next one. Workers come first, then managers, and the
leader last, so that there is only one election.

A node has a label in the swarm during its upgrade. After an interruption, the next run continues
with this node, even from another machine. Nodes that somebody else has drained have no such label.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass

from provision.access.swarm import answering_manager, member, members
from provision.access.view import NoAnswer, Node
from provision.cluster.act.apt_shell import APT_GET
from provision.cluster.operation import Operation, SwarmOperation
from provision.cluster.swarm import backup, hold
from provision.cluster.swarm.comeback import interrupted
from provision.cluster.swarm.restart import out_of_service, restart_engines
from provision.errors import MachineError, ProvisionError, UsageError
from provision.threads import ThreadPool

UPGRADE_LABEL = "provision.upgrade"
"""The label that marks a node during its upgrade."""


@dataclass(frozen=True, slots=True)
class Step:
    """The upgrade of one node.

    Parameters:
        role: ``worker``, ``manager`` or ``leader``.
        engine: the current version of the Engine.
        changes: the packages that the upgrade changes.
        is_started: whether an interrupted run has started the upgrade.
    """

    node: Node
    role: str
    engine: str
    changes: Sequence[PackageChange]
    is_started: bool

    @property
    def is_needed(self) -> bool:
        return self.is_started or bool(self.changes)


def plan(operation: SwarmOperation) -> list[Step]:
    """Return a step per node, in this order: interrupted nodes, workers, managers, the leader.

    Raises:
        NoAnswer: no manager answers.
        UsageError: a declared node is not in the swarm.
        MachineError: the packages of a node cannot be read.
    """
    entries = {
        entry.name: entry for entry in members(operation.view, answering_manager(operation.view))
    }
    if missing_nodes := [node.name for node in operation.view.nodes if node.name not in entries]:
        raise UsageError(
            f"these nodes are not in the swarm: {', '.join(missing_nodes)}",
            hint="run `provision bootstrap swarm` to let them join",
        )

    def step(node: Node) -> Step:
        entry = entries[node.name]
        role = "leader" if entry.leader else "manager" if entry.manager else "worker"
        changes = package_changes(operation, node)
        return Step(node, role, entry.engine, changes, UPGRADE_LABEL in entry.labels)

    with ThreadPool(min(len(entries), 16)) as pool:
        steps = list(pool.map(step, operation.view.nodes))
    order = ("worker", "manager", "leader")
    return sorted(steps, key=lambda step: (not step.is_started, order.index(step.role)))


def upgrade(
    operation: SwarmOperation,
    steps: Sequence[Step],
    *,
    keep_backup: bool = True,
    force: bool = False,
) -> dict[str, str]:
    """Upgrade outdated nodes, and return the version of each node's Engine.

    Parameters:
        keep_backup: save the swarm's state in the cluster's directory before the upgrade of the
            first manager.
        force: continue if the tasks of a node cannot run on other nodes. They stop during its
            upgrade.

    Raises:
        MachineError: the swarm is not healthy, or an upgrade failed. Later nodes are unchanged.
    """
    steps = [step for step in steps if step.is_needed]
    if not steps:
        operation.progress("all nodes have the latest version of their Docker packages")
    elif not steps[0].is_started:
        operation.require(operation.checks())
    for number, step in enumerate(steps, 1):
        with _explain_errors(step, steps[number:]):
            is_manager = step.role != "worker"
            _upgrade_node(operation, step, keep_backup=keep_backup and is_manager, force=force)
            keep_backup = keep_backup and not is_manager
    swarm_members = members(operation.view, answering_manager(operation.view))
    return {entry.name: entry.engine for entry in swarm_members}


def upgrade_machines(operation: Operation, names: Sequence[str]) -> None:
    """Upgrade the Engines of some machines, which need not be in a swarm. Raises MachineError."""
    unfinished = interrupted(operation.view, names)

    def will_restart(node: Node) -> bool:
        if node in unfinished or operation.view.run(node, "sh", "-c", _RUNS_INSTALLED).rc:
            return True
        try:
            return bool(package_changes(operation, node))
        except MachineError:  # The playbook repairs or reports the cause.
            return True

    restarting = [name for name in names if will_restart(operation.cluster.node(name))]
    if current := [name for name in names if name not in restarting]:
        operation.play("docker_upgrade", limit=current)
    restart_engines(operation, restarting, "docker_upgrade")


_RUNS_INSTALLED = (
    """dockerd --version | grep -qF "version $(docker version -f '{{.Server.Version}}'),\""""
)


def _upgrade_node(operation: SwarmOperation, step: Step, *, keep_backup: bool, force: bool) -> None:
    node = step.node
    _require_quorum_without(operation, node)
    operation.progress(f"{node.name}: {format_changes(step.changes)}")
    with out_of_service(operation, node, label=UPGRADE_LABEL, force=force):
        if keep_backup:
            _save_backup(operation, node)
        operation.play("docker_upgrade", limit=[node.name])
    manager = answering_manager(operation.view)
    identity = member(operation.view, manager, node.name).id
    args = {"availability": node.availability, "labels_to_remove": [UPGRADE_LABEL]}
    hold.change(operation, manager, identity, **args)
    operation.settle()
    version = member(operation.view, manager, node.name).engine
    operation.progress(f"{node.name}: {step.engine} -> {version}, {node.availability}")


def _require_quorum_without(operation: SwarmOperation, node: Node) -> None:
    """Raise MachineError if the swarm would have no quorum while a node's Engine restarts."""
    swarm_members = members(operation.view, answering_manager(operation.view))
    managers = {m.name: m.reachability == "reachable" for m in swarm_members if m.manager}
    if node.name not in managers or len(managers) == 1:
        return
    remaining = sum(reachable for name, reachable in managers.items() if name != node.name)
    if remaining <= len(managers) // 2:
        raise MachineError(
            "the swarm would lose its quorum while the Engine restarts: only "
            f"{remaining} of {len(managers)} managers would be reachable",
            host=node.name,
        )


def _save_backup(operation: SwarmOperation, node: Node) -> None:
    file = backup.new_file(operation.cluster)
    backup.save(operation, file, node=node)
    operation.progress(f"{node.name}: saved the swarm's state in {file}")


@contextmanager
def _explain_errors(step: Step, next_steps: Sequence[Step]) -> Iterator[None]:
    """Add to errors where the upgrade stopped and how to continue it."""
    name = step.node.name
    next_nodes = ", ".join(next_step.node.name for next_step in next_steps)
    retry_hint = f"run `provision swarm upgrade` to continue with {name}"
    if next_nodes:
        retry_hint += f"; not upgraded yet: {next_nodes}"
    try:
        yield
    except ProvisionError as error:
        error.message = f"the upgrade stopped at {name}: {error.message}"
        error.hint = "; ".join(filter(None, (error.hint, retry_hint)))
        raise
    except NoAnswer as error:
        message = f"the upgrade stopped at {name}: {error}"
        raise MachineError(message, hint=retry_hint) from error


ENGINE_PACKAGES = ("docker.io", "docker-ce")
"""The names of the Engine's package from Debian and from Docker."""

_PACKAGES = (*ENGINE_PACKAGES, "docker-cli", "docker-ce-cli", "containerd", "containerd.io", "runc")

_SIMULATE_SCRIPT = (
    f"{APT_GET}apt_get update 2>&1 || {{ echo update failed; exit 0; }}; "
    f"installed=$(dpkg-query -W -f '${{Package}} ${{db:Status-Status}}\\n' {' '.join(_PACKAGES)} "
    "2>/dev/null | sed -n 's/ installed$//p'); "
    "echo installed: $installed; "
    "apt-get -s -q --only-upgrade --no-install-recommends install $installed"
)

# "Inst docker.io [20.10.5+dfsg1-1+deb11u4] (20.10.24+dfsg1-1+deb12u1 Debian:12/stable [amd64])"
_INSTALL_LINE = re.compile(r"^Inst (\S+) (?:\[(\S+)\] )?\((\S+)", re.MULTILINE)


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
        MachineError: apt fails, or the Engine was not installed from a package.
    """
    output = operation.module(node, "shell", {"cmd": f"set -e; {_SIMULATE_SCRIPT}"})["stdout"]
    if output.endswith("update failed"):
        is_conflict = re.search(r"Conflicting values set for option Signed-By.*docker", output)
        raise MachineError(
            f"apt-get update failed: {'; '.join(output.splitlines()[:-1])}",
            host=node.name,
            hint="run `provision up`, which removes provision's own entry for Docker's repository"
            if is_conflict
            else "correct the node's apt sources",
        )
    match = re.search(r"^installed: (.*)$", output, re.MULTILINE)
    installed = match[1].split() if match else []
    if not set(installed) & set(ENGINE_PACKAGES):
        raise MachineError(
            "the Docker Engine was not installed from a package of Debian or Docker",
            host=node.name,
            hint="upgrade it in the same way as it was installed",
        )
    return parse_changes(output)


def parse_changes(output: str) -> list[PackageChange]:
    """Parse the output of ``apt-get --simulate``."""
    return [PackageChange(name, old or "", new) for name, old, new in _INSTALL_LINE.findall(output)]


def format_changes(changes: Sequence[PackageChange]) -> str:
    """Return the changes as one line."""
    return ", ".join(map(str, changes)) or "nothing"
