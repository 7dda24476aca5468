"""The base of all drills: progress, measurements, checks, and faults that are always repaired."""

import dataclasses
import json
import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from typing import Any, Literal

from provision.access.view import ClusterView, Finding, NoAnswer, Node
from provision.cluster.cluster import Cluster
from provision.cluster.commands.drills.choice import Situation
from provision.errors import MachineError
from provision.notices import notices_in
from provision.report.record import Measurement
from provision.transport.pool import SessionPool
from provision.verify.checks.base import Check
from provision.waiting import attempts

POLL_INTERVAL = 0.05
"""Seconds between two attempts to observe a condition. Each attempt takes a round trip or more."""

REPAIR_UNIT = "provision-drill-undo"
"""The systemd timer and service that repair a node. A node has at most one fault at a time."""

_TIMER, _SERVICE = f"{REPAIR_UNIT}.timer", f"{REPAIR_UNIT}.service"

REPAIR_AFTER = 900.0
"""Seconds after which a node repairs itself. All drills are shorter."""


@dataclass(frozen=True, slots=True)
class Moment:
    """Something that happened in a drill.

    Parameters:
        seconds: the time since the drill began.
    """

    seconds: float
    text: str


@dataclass(frozen=True, slots=True)
class DrillCheck:
    """The result of a check after a fault. The check passed if there are no findings."""

    description: str
    findings: Sequence[str]


@dataclass(frozen=True, slots=True)
class Report:
    """The results of a drill. It ``passed`` if every check passed."""

    drill: str
    cluster: str
    seconds: float
    moments: Sequence[Moment]
    measurements: Sequence[Measurement]
    checks: Sequence[DrillCheck]

    @property
    def passed(self) -> bool:
        return not any(check.findings for check in self.checks)

    def document(self) -> dict[str, Any]:
        """Return the report as JSON-compatible data, with times rounded to milliseconds."""
        # A moment is indented if it belongs to the one before it.
        notices = notices_in(moment.text.lstrip() for moment in self.moments)
        fields = {**dataclasses.asdict(self), "passed": self.passed}
        text = json.dumps({**fields, "notices": [notice.document() for notice in notices]})
        return dict(json.loads(text, parse_float=lambda number: round(float(number), 3)))


class DrillRun:
    """A running drill: the cluster, a clock, and the results so far.

    Parameters:
        view: provides access to the nodes.
        sessions: the connections that ``view`` uses.
        on_moment: called with everything that happens, as it happens.
        target: the node that the user selected for the fault. None lets the drill choose.
    """

    def __init__(
        self,
        cluster: Cluster,
        view: ClusterView,
        sessions: SessionPool,
        on_moment: Callable[[Moment], None],
        target: Node | None = None,
    ) -> None:
        self.cluster = cluster
        self.view = view
        self.sessions = sessions
        self.target = target
        self.cleanup = ExitStack()
        """Functions that run at the end, even if the drill fails or is interrupted."""
        self._on_moment = on_moment
        self._start = time.monotonic()
        self._moments: list[Moment] = []
        self._measurements: list[Measurement] = []
        self._checks: list[DrillCheck] = []

    @property
    def elapsed(self) -> float:
        """Return the seconds since the drill began."""
        return time.monotonic() - self._start

    def note(self, text: str) -> float:
        """Report that something happened, and return the seconds since the drill began."""
        moment = Moment(self.elapsed, text)
        self._moments.append(moment)
        self._on_moment(moment)
        return moment.seconds

    def measure(
        self, name: str, seconds: float, minimum: float | None = None, reason: str = ""
    ) -> None:
        """Record how long something took.

        Parameters:
            minimum: the shortest time that the cluster's settings allow.
            reason: explains the minimum.
        """
        self._measurements.append(Measurement(name, seconds, minimum, reason))

    def measure_consul(self, name: str, seconds: float) -> None:
        """Record how long something took in Consul, if the cluster has Consul."""
        if self.view.has_consul:
            self.measure(name, seconds)

    def record_check(self, description: str, findings: Sequence[Finding | str]) -> None:
        """Add the result of a check to the report. It passed if there are no findings."""
        self._checks.append(DrillCheck(description, [str(finding) for finding in findings]))

    def require(self, checks: Sequence[Check], timeout: float) -> None:
        """Refuse to start on an unhealthy cluster.

        Parameters:
            timeout: the seconds that each check may take to pass.

        Raises:
            MachineError: a check failed.
        """
        for check in checks:
            if findings := check.settle(self.view, timeout):
                raise MachineError(
                    f"the cluster is not healthy before the drill: {'; '.join(map(str, findings))}",
                    hint="run `provision status` to see how to repair it; nothing was changed",
                )

    def settle(self, checks: Sequence[Check], timeout: float) -> None:
        """Run checks, repeat those that fail until the timeout, and record the results.

        Parameters:
            timeout: seconds for each check.
        """
        for check in checks:
            self.record_check(check.description, check.settle(self.view, timeout))

    def wait(self, description: str, timeout: float, condition: Callable[[], bool]) -> float:
        """Wait until a condition is true, and return the seconds since the drill began.

        No answer from a node counts as false: managers do not answer while they have no leader.

        Raises:
            MachineError: the condition was not true in time.
        """
        for _ in attempts(timeout, POLL_INTERVAL):
            reason = ""
            try:
                if condition():
                    return self.elapsed
            except NoAnswer as error:
                reason = f": {error}"
        raise MachineError(f"timed out after {timeout:g} s waiting until {description}{reason}")

    def wait_and_note(self, text: str, timeout: float, condition: Callable[[], bool]) -> float:
        """Like ``wait``, and report that it has happened."""
        self.wait(text, timeout, condition)
        return self.note(text)

    def wait_for(self, checks: Sequence[Check], timeout: float) -> float:
        """Wait until checks pass, and return the seconds since the drill began.

        Parameters:
            timeout: seconds for each check.

        Raises:
            MachineError: a check still fails. The message has its findings.
        """
        for check in checks:
            if findings := check.settle(self.view, timeout, interval=POLL_INTERVAL):
                problems = "; ".join(map(str, findings))
                raise MachineError(f"the cluster has not recovered after {timeout:g} s: {problems}")
        return self.elapsed

    def execute(self, node: Node, *command: str) -> None:
        """Run a program on a node. Raises MachineError if it fails."""
        result = self.view.run(node, *command)
        if result.rc:
            raise MachineError(
                f"{' '.join(command)}: {(result.stderr or result.stdout).strip()}", host=node.name
            )

    def view_without(self, *nodes: Node) -> ClusterView:
        """Return a view that excludes these nodes, because they may not answer."""
        remaining = [node for node in self.view.nodes if node not in nodes]
        return dataclasses.replace(self.view, nodes=remaining)

    def disconnect(self, node: Node) -> None:
        """Close the connection to a node that goes down.

        A machine that loses power does not close its connections, so requests would hang.
        """
        self.sessions.reset(self.cluster.targets()[node.name])

    def report(self, drill: str) -> Report:
        return Report(
            drill=drill,
            cluster=self.cluster.name,
            seconds=self.elapsed,
            moments=list(self._moments),
            measurements=list(self._measurements),
            checks=list(self._checks),
        )


@dataclass(frozen=True, slots=True)
class Drill:
    """A drill.

    Parameters:
        summary: one line for ``--list``.
        run: carries out the drill. It registers repairs in ``DrillRun.cleanup``, so that an
            interrupted drill leaves nothing broken.
        has_target: whether the user may choose the node.
        needs_consul: whether the drill is pointless in a cluster without Consul.
        choose: a rule of ``choice``, which refuses an unsuitable cluster.
        stops: what the fault stops on a node.
        among: the nodes that it can hit, unless the user selects one.
    """

    name: str
    summary: str
    run: Callable[[DrillRun], None]
    has_target: bool = False
    needs_consul: bool = False
    choose: Callable[[Situation], object] = lambda now: None
    stops: Sequence[Literal["consul", "docker", "machine", "network"]] = ()
    among: Callable[[Situation], Sequence[str]] = lambda now: now.nodes


class Fault:
    """A fault on one node.

    If the drill does not repair it, ``DrillRun.cleanup`` does. If provision is killed or cannot
    reach the node, a timer on the node repairs it.

    Parameters:
        cause: a shell script that causes the fault.
        repair: a shell script that repairs the fault, even without the agent. It may run twice.

    Attributes:
        began: when the command was sent, in seconds since the drill began. The reply can take a
            second on a busy machine, so times measured from the reply would be too short.
    """

    def __init__(self, run: DrillRun, node: Node, cause: str, repair: str) -> None:
        self.node = node
        self._run = run
        self._script = repair
        self._repaired = False
        run.view.run(node, "systemctl", "reset-failed", _SERVICE)
        timer = (f"--on-active={REPAIR_AFTER:.0f}", "--timer-property=AccuracySec=1s")
        unit = (f"--unit={REPAIR_UNIT}", "--description=repair the fault of a provision drill")
        run.execute(node, "systemd-run", "--quiet", *unit, *timer, "/bin/sh", "-c", repair)
        run.cleanup.callback(self._clean_up)
        self.began = run.elapsed
        run.execute(node, "sh", "-ec", cause)

    def repair(self) -> None:
        """Repair the fault. Raises MachineError if that fails."""
        self._run.execute(self.node, "sh", "-ec", self._script)
        self._repaired = True
        self._run.view.run(self.node, "systemctl", "stop", _TIMER)

    def _clean_up(self) -> None:
        if self._repaired:
            return
        try:
            self.repair()
            self._run.note(f"{self.node.name}: repaired")
        except MachineError as error:
            self._run.note(f"{error}; {self.node.name} repairs itself within {REPAIR_AFTER:.0f} s")


def leftovers(view: ClusterView) -> list[Node]:
    """Return the nodes that have the fault of a killed drill."""
    answers, _ = view.ask_each(view.nodes, lambda n: view.run(n, "systemctl", "is-active", _TIMER))
    return [node for node, answer in answers.items() if answer.rc == 0]


def repair_leftovers(view: ClusterView) -> list[Node]:
    """Repair the faults of a killed drill, and return the nodes where that was necessary."""
    for node in (nodes := leftovers(view)):
        view.run(node, "systemctl", "start", _SERVICE)
        view.run(node, "systemctl", "stop", _TIMER)
    return nodes
