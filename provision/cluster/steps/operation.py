"""The base of commands that work on a running cluster: checks, playbooks and modules on nodes."""

import shlex
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager, nullcontext
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import Any, ClassVar, Self

from provision.access.view import ClusterView, NoAnswer, Node
from provision.cluster.cluster import Cluster, call_module
from provision.cluster.credentials import consul_tls
from provision.cluster.node_variables import require_readable, setting
from provision.cluster.steps import ownership
from provision.cluster.steps.caller import changed, current
from provision.cluster.steps.playbooks import run_playbooks
from provision.errors import MachineError
from provision.notices import Notice
from provision.report.command_output import PhaseOutput
from provision.transport.pool import SessionPool
from provision.verify.checks import registered
from provision.verify.checks.base import Check

SETTLE_TIMEOUT = 90.0
"""Seconds that each check may take to pass after a change."""

PRECHECK_TIMEOUT = 20.0
"""Seconds that each check may take to pass before a change. An election may be in progress, and a
leader may need 8 s to connect to a manager that has restarted."""


def all_checks(cluster: Cluster) -> Sequence[Check]:
    """Return the checks that pass if Consul and the swarm are healthy."""
    consul_checks = registered.for_consul(cluster.consul) if cluster.has_consul else ()
    return (*consul_checks, *registered.for_swarm())


@contextmanager
def convert_no_answer() -> Iterator[None]:
    """Convert NoAnswer, which checks raise, to an error for the user.

    Raises:
        MachineError: a node did not answer, or its answer was invalid.
    """
    try:
        yield
    except NoAnswer as error:
        raise MachineError(str(error), hint="run `provision status` for details") from error


@dataclass(frozen=True, slots=True)
class Operation:
    """A command that works on a cluster. Its steps run on this.

    Parameters:
        progress: shows a line about the cluster; by default, to the present caller.
    """

    cluster: Cluster
    sessions: SessionPool
    progress: Callable[[str], None] = field(
        default_factory=lambda: partial(current().output.progress, "")
    )

    subject: ClassVar[str] = "the cluster"
    """The system that the operation works on, as named in messages."""

    repair_command: ClassVar[str] = "provision bootstrap"
    """The command that repairs the subject."""

    @classmethod
    @contextmanager
    def open(
        cls, workspace: Path, name: str, *, complete: bool = True, exclusive: bool = True
    ) -> Iterator[Self]:
        """Open a cluster for an operation.

        Parameters:
            complete: refuse a cluster if some of its machines do not exist.
            exclusive: lock the cluster. Commands that change nothing do not need the lock.

        Raises:
            UsageError: the cluster or its machines do not exist, another command has locked it,
                or this workspace does not own its nodes.
        """
        with (
            SessionPool() as sessions,
            convert_no_answer(),
            Cluster.open_for_change(workspace, name)
            if exclusive
            else nullcontext(Cluster.open(workspace, name)) as cluster,
        ):
            cluster.require_nodes()
            if complete:
                cluster.require_machines()
            if exclusive:
                require_readable(cluster)
                ownership.require_owner(cluster, sessions)
                consul_tls.ensure(cluster)
            yield cls(cluster, sessions)

    @contextmanager
    def shown_in(self, phase: PhaseOutput) -> Iterator[Self]:
        """Show lines and playbooks in a phase, and yield this operation for use in the block."""
        with changed(output=phase):
            yield replace(self, progress=partial(phase.progress, ""))

    @property
    def view(self) -> ClusterView:
        """Return a view of the nodes that uses the current tokens."""
        return self.cluster.view(self.sessions)

    def checks(self) -> Sequence[Check]:
        """Return the checks that pass if the subject is healthy."""
        return all_checks(self.cluster)

    def play(
        self, playbook: str, variables: Mapping[str, Any] | None = None, limit: Sequence[str] = ()
    ) -> None:
        """Run one of the shipped playbooks. Raises MachineError if it fails on a node."""
        run_playbooks(
            self.cluster,
            [playbook],
            sessions=self.sessions,
            subscribers=[current().output],
            variables=variables,
            limit=limit,
        )

    def module(
        self, node: Node, module: str, args: Mapping[str, Any], timeout: float | None = None
    ) -> dict[str, Any]:
        """Run a module on a node as root, and return its result.

        Parameters:
            timeout: seconds, or None for no limit.

        Raises:
            MachineError: the module failed.
            Unreachable: the node does not answer.
        """
        machine, become = self.cluster.target(node.name), self.cluster.become(node.name)
        result = call_module(self.sessions, machine, module, args, timeout, become)
        if result.get("failed"):
            raise MachineError(str(result.get("msg", f"{module} failed")), host=node.name)
        return result

    def require(self, checks: Sequence[Check]) -> None:
        """Refuse to change an unhealthy cluster.

        Raises:
            MachineError: a check failed. Nothing was changed.
        """
        for check in checks:
            if findings := check.settle(self.view, PRECHECK_TIMEOUT, report=self._note):
                raise MachineError(
                    f"{self.subject} is unhealthy: {'; '.join(map(str, findings))}",
                    hint=f"run `{self.repair_command}` to repair it; nothing was changed",
                )

    def settle(self, checks: Sequence[Check] | None = None, ignored: Collection[str] = ()) -> None:
        """Wait until some or all checks pass, except for ``ignored`` nodes and services.

        Raises:
            MachineError: a check still fails.
        """
        nodes = [node for node in self.view.nodes if node.name not in ignored]
        view = replace(self.view, nodes=nodes, is_lasting=lambda _, name: name in ignored)
        for check in self.checks() if checks is None else checks:
            findings = check.settle(view, SETTLE_TIMEOUT, tolerant=True, report=self._note)
            if lines := "".join(f"\n  {f}" for f in findings if f.node not in ignored):
                raise MachineError(
                    f"{self.subject} is still unhealthy after {SETTLE_TIMEOUT:g} s:{lines}",
                    hint="run `provision status` for details",
                )

    def _note(self, line: str) -> None:
        self.progress(Notice.note(line))


_DEFAULT_DATA_DIR = "/var/lib/consul"
"""The role's default for consul_data_dir."""


@dataclass(frozen=True, slots=True)
class ConsulOperation(Operation):
    """A command that works on a cluster's Consul. Raises UsageError if it has none."""

    subject: ClassVar[str] = "Consul"
    repair_command: ClassVar[str] = "provision bootstrap consul"

    def __post_init__(self) -> None:
        self.cluster.require_consul()

    def checks(self) -> Sequence[Check]:
        return registered.for_consul(self.cluster.consul)


def consul_data(cluster: Cluster, node: Node) -> str:
    """Return Consul's data directory on a node."""
    return str(setting(cluster, node.name, "consul_data_dir", _DEFAULT_DATA_DIR))


def data_directory(cluster: Cluster, node: Node) -> str:
    """Return ``consul_data``, quoted for a shell."""
    return shlex.quote(consul_data(cluster, node))


@dataclass(frozen=True, slots=True)
class SwarmOperation(Operation):
    """A command that works on a cluster's swarm."""

    subject: ClassVar[str] = "the swarm"
    repair_command: ClassVar[str] = "provision bootstrap swarm"

    def checks(self) -> Sequence[Check]:
        return registered.for_swarm()
