"""Describe the state of a node, and the faults that explain the findings of checks."""

import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from typing import NamedTuple

from provision import grouping
from provision.access.snapshot import NodeState, Program
from provision.access.view import CLUSTER, Finding
from provision.terminal import clean, quantity

MISSING, SILENT = "not installed", "no answer"
"""Values of ``NodeStatus.docker`` and ``NodeStatus.consul`` when the version is unknown."""

_ALL_AREAS = ("machine", "docker", "swarm", "consul")

_AFTER_ELECTION = 'Node moved to "unknown" state due to leadership change'
"""Docker's message for each node that has not yet reported to a new leader."""


class Fault(NamedTuple):
    """A fault of a node that makes all checks of some areas fail.

    Parameters:
        problem: a description that follows the node's name, such as "is stopped".
        areas: the areas of the checks; empty for all.
        is_lasting: whether the fault stays until somebody repairs it.
    """

    node: str
    problem: str
    areas: tuple[str, ...] = ()
    is_lasting: bool = True


@dataclass(frozen=True, slots=True)
class NodeStatus:
    """The status of one node. Unknown values are "-".

    Parameters:
        state: the machine's state according to its driver.
        system: distribution and version.
        docker, consul: the version, MISSING or SILENT.
        problem: the reason why the node cannot be reached; "" if it can.
        unformed: the parts of the whole cluster that are declared, but were never formed.
        off: the programs, ``Docker`` and ``Consul``, that neither run nor are about to.
    """

    name: str
    address: str
    state: str
    roles: str
    system: str = "-"
    docker: str = "-"
    swarm: str = "-"
    consul: str = "-"
    problem: str = ""
    unformed: tuple[str, ...] = ()
    is_manager: bool = False
    off: tuple[str, ...] = ()

    def with_state(self, state: NodeState, *, has_consul: bool) -> NodeStatus:
        """Return the row with what the node has reported."""

        def unknown(program: Program) -> str:
            return SILENT if program.is_installed else MISSING

        consul = unknown(state.consul) if has_consul else "-"
        if agent := state.consul.info:
            consul = f"{agent.get('Version')} {'server' if agent.get('Server') else 'client'}"
        programs = {"Docker": state.docker, "Consul": state.consul}
        row = replace(self, off=tuple(name for name in programs if programs[name].is_off))
        if not (info := state.docker.info):
            return replace(row, docker=unknown(state.docker), consul=consul)
        # "Debian GNU/Linux 12 (bookworm) (containerized)"
        system = re.sub(r" GNU/Linux| *\([^)]*\)", "", str(info.get("OperatingSystem") or "-"))
        docker, swarm = str(info.get("ServerVersion")), state.docker.swarm.get("LocalNodeState")
        if swarm == "active":
            swarm = "manager" if state.docker.swarm.get("ControlAvailable") else "worker"
        return replace(row, system=system, docker=docker, swarm=str(swarm), consul=consul)

    @property
    def faults(self) -> list[Fault]:
        """Return the faults that make checks fail on this node."""
        if self.state != "running":
            state = "does not exist" if self.state == "absent" else f"is {self.state}"
            return [Fault(self.name, state)]
        if self.problem:  # The node may be booting.
            return [Fault(self.name, f"cannot be reached ({self.problem})", is_lasting=False)]
        programs = {"Docker": self.docker, "Consul": self.consul}
        if missing := [name for name, version in programs.items() if version == MISSING]:
            areas = ("docker",) if self.docker == MISSING else ()
            problem = f"lacks {' and '.join(missing)}"
            return [Fault(self.name, problem, (*areas, "consul", "swarm"))]
        if self.is_new:
            declared_parts = ("swarm",) if self.consul == "-" else ("consul", "swarm")
            parts = tuple(part for part in declared_parts if part not in self.unformed)
            return [Fault(self.name, "has not joined the cluster yet", parts)] if parts else []
        faults = []
        if self.docker == SILENT:
            fault = Fault(self.name, self._silence("Docker"), ("docker", "swarm"))
            faults.append(fault._replace(is_lasting=False))
        if self.swarm == "locked":
            faults.append(Fault(self.name, "is a locked manager", ("swarm",)))
        if self.consul == SILENT and "consul" not in self.unformed:
            fault = Fault(self.name, self._silence("Consul"), ("consul",))
            faults.append(fault._replace(is_lasting=False))
        return faults

    def _silence(self, program: str) -> str:
        if program in self.off:
            return f"gets no answer from {program}, which does not run"
        return f"gets no answer from {program}"

    @property
    def is_new(self) -> bool:
        """Return whether the node has not joined the cluster yet."""
        return self.swarm == "inactive" and self.consul in (SILENT, "-")


class Explanations:
    """Summarize the findings of checks.

    A fault of one node makes many checks fail. It is reported once instead of once per check.
    """

    def __init__(self, nodes: Sequence[NodeStatus]) -> None:
        self._nodes = [node.name for node in nodes]
        self._counts = {fault: 0 for node in nodes for fault in node.faults}
        self._managers = {node.name for node in nodes if node.is_manager}
        self._shown: set[str] = set()

    def faults(self, area: str, subject: str) -> list[Fault]:
        """Return the faults that explain a finding about a node or the cluster.

        Parameters:
            area: the area of the check, such as ``consul``.
        """
        faults = [fault for fault in self._counts if not fault.areas or area in fault.areas]
        if subject == CLUSTER:
            return faults if {fault.node for fault in faults} == set(self._nodes) else []
        return [fault for fault in faults if fault.node == subject]

    def unexplained(self, area: str, findings: Iterable[Finding]) -> list[Finding]:
        """Return the findings of a failed check that are neither explained nor repeated."""
        remaining, causes = [], set()
        for finding in findings:
            line, faults = str(finding), self.faults(area, finding.node)
            if not faults and _AFTER_ELECTION in line:  # The loss of the leader affects all nodes.
                faults = [fault for name in self._managers for fault in self.faults(area, name)]
            if faults:
                causes.update(faults)
            elif line not in self._shown:
                remaining.append(finding)
                self._shown.add(line)
        for fault in causes:
            self._counts[fault] += 1
        return remaining

    def take_consequences(self, cause: Finding) -> list[str]:
        """Return the faults that follow from a cause, and leave them out of ``lines``."""
        faults = [
            fault
            for fault in self._counts
            if fault.node == cause.node and not fault.is_lasting
            if set(fault.areas or _ALL_AREAS) <= set(cause.explains)
        ]
        for fault in faults:
            del self._counts[fault]
        return [clean(f"{fault.node} {fault.problem}") for fault in faults]

    def lines(self, *, condense: bool = False) -> list[str]:
        """Return a line for each fault, with the number of checks that it explains.

        Faults of whole machines come first, because they may cause the others.

        Parameters:
            condense: return a fault that many nodes have only once.
        """
        lines = [
            clean(
                f"{fault.node} {fault.problem}"
                + (f"; {quantity(count, 'check')} could not run there" if count else "")
            )
            for fault, count in sorted(self._counts.items(), key=lambda item: bool(item[0].areas))
        ]
        return grouping.condensed(lines) if condense else lines
