"""Keep the cluster busy during a drill: a service in the swarm, and programs that write to Consul.

Afterward, this load shows whether a task or a write was lost.
"""

from collections.abc import Iterator, Sequence
from contextlib import suppress

from provision.access.swarm import answering_manager, swarm_of
from provision.access.view import CLUSTER, ClusterView, Finding, NoAnswer, Node
from provision.cluster.commands.drills.drill import DrillRun, repair_leftovers
from provision.cluster.commands.drills.writers import Writers
from provision.cluster.nodes.planning import plan_pins
from provision.cluster.placement import pins
from provision.cluster.steps.operation import (
    PRECHECK_TIMEOUT,
    SETTLE_TIMEOUT,
    Operation,
    all_checks,
)
from provision.cluster.steps.playbooks import run_playbooks
from provision.cluster.survey.effects import data_left_behind
from provision.cluster.survey.look import look
from provision.verify.checks.base import Check
from provision.verify.checks.workload import Workload, remove_labelled

LABEL = "provision.drill"
"""The label of the services that drills create."""

START_TIMEOUT = 180.0
"""Seconds to wait for the service to start. This allows for slow machines."""

RECOVERY_TIMEOUT = 180.0
"""Seconds to wait for each check after the repair. Consul's autopilot and the swarm report a server
as healthy ten seconds after its return, and machines may be slow."""


class BackgroundLoad:
    """A service and writers that run during a drill.

    Until the drill ends, the users' services that have data but no home are pinned to their nodes.

    Raises:
        MachineError: the cluster is not healthy. Nothing was changed.
    """

    def __init__(self, run: DrillRun) -> None:
        self._run = run
        self._checks = all_checks(run.cluster)
        require_healthy(run, self._checks)
        keep_with_data(run)
        self.service = Service(run)
        self.writers = Writers(run)

    def check(self, *, unaffected: Sequence[Node]) -> float:
        """Check that the cluster recovered and lost nothing.

        Parameters:
            unaffected: the nodes without a fault.

        Returns:
            The longest pause between acknowledged writes on an unaffected node, in seconds.
        """
        self._run.settle([*self._checks, *self.service.checks], RECOVERY_TIMEOUT)
        return self.writers.check(unaffected=unaffected)


def keep_with_data(run: DrillRun) -> None:
    """Pin the services that a fault could start on empty volumes, until the drill's cleanup."""
    survey = look(run.cluster, run.sessions, parts=["engine"])
    services = {
        service.name
        for service in survey.services
        for node in service.running_on
        if run.target is None or run.target.name == node
        if data_left_behind(survey, service, node)
    }

    def note(line: str) -> None:
        run.note(line)

    operation = Operation(run.cluster, run.sessions, note)
    for step in plan_pins(survey, services):
        # Cleanups run in reverse order, so the fault is repaired before this one.
        run.cleanup.callback(pins.release_after_outage, operation, SETTLE_TIMEOUT)
        step.run(operation)


def require_healthy(run: DrillRun, checks: Sequence[Check]) -> None:
    """Repair the faults of a killed drill, then refuse an unhealthy cluster.

    Raises:
        MachineError: a check failed.
    """
    timeout = PRECHECK_TIMEOUT
    if repaired := repair_leftovers(run.view):
        names = ", ".join(sorted(node.name for node in repaired))
        run.note(f"{names}: repaired the fault of a killed drill")
        timeout = RECOVERY_TIMEOUT
    run.require(checks, timeout)


class Service:
    """A service with one replica per node that accepts tasks. It starts before the fault."""

    def __init__(self, run: DrillRun) -> None:
        self._run = run
        view = run.view
        # This playbook builds the image of the service on nodes that lack it.
        run_playbooks(
            run.cluster,
            ["verify"],
            sessions=run.sessions,
            hint="run `provision verify` for details",
        )
        manager = answering_manager(view)
        remove_labelled(view, manager, LABEL)  # Leftovers of a killed drill
        self._swarm_id, self.node_ids = _swarm_ids(view)
        self.replicas = len(view.working)
        self._workload = Workload.named("drill", replicas=self.replicas, label=LABEL)
        run.cleanup.callback(self._remove)
        self._workload.create(view, manager)
        run.wait_for(
            [Check("drill.replicas", "all replicas run", self._find_missing)], START_TIMEOUT
        )
        run.note(f"a service runs with {self.replicas} replicas")

    def wait_until_moved(self, lost: Node, view: ClusterView, timeout: float) -> float:
        """Wait until all replicas run on other nodes, and return the seconds since the start.

        Parameters:
            view: a view of the other nodes.

        Raises:
            MachineError: the replicas do not run in time.
        """
        description = f"all replicas run on nodes other than {lost.name}"
        seconds = self._run.wait_and_note(
            description, timeout, lambda: self.runs_without(lost, view, view.managers[0])
        )
        self._run.record_check(description, [])
        return seconds

    def runs_without(self, lost: Node | None, view: ClusterView, manager: Node) -> bool:
        """Return whether all replicas run, and none of them on a lost node."""
        tasks = self._workload.running(view, manager)
        if lost is not None and tasks[self.node_ids[lost.name]]:
            return False
        return tasks.total() == self.replicas

    @property
    def checks(self) -> tuple[Check, ...]:
        """Return the checks that confirm nothing was lost."""
        replicas = f"exactly {self.replicas} replicas run and reach each other"
        identity = "the swarm and its nodes have the same IDs as before"
        return (
            Check("drill.identity", identity, self._find_new_ids),
            Check("drill.replicas", replicas, self._find_missing),
        )

    def _find_new_ids(self, view: ClusterView) -> Iterator[Finding]:
        swarm_id, node_ids = _swarm_ids(view)
        if swarm_id != self._swarm_id:
            yield Finding(CLUSTER, f"is the swarm {swarm_id} instead of {self._swarm_id}")
        for name, node_id in self.node_ids.items():
            if node_ids[name] != node_id:
                yield Finding(name, f"is the swarm's node {node_ids[name]} instead of {node_id}")

    def _find_missing(self, view: ClusterView) -> Iterator[Finding]:
        tasks = self._workload.running(view, answering_manager(view)).total()
        if tasks != self.replicas:
            yield Finding(CLUSTER, f"runs {tasks} of {self.replicas} replicas")
        # Also count the containers, because managers ignore those that should have stopped.
        containers = {node.name: len(self._workload.containers(view, node)) for node in view.nodes}
        if sum(containers.values()) != self.replicas:
            counts = ", ".join(f"{count} on {name}" for name, count in containers.items())
            yield Finding(CLUSTER, f"has containers of {sum(containers.values())} replicas", counts)
        yield from self._workload.unanswered(view)

    def _remove(self) -> None:
        view = self._run.view
        with suppress(NoAnswer):  # The next drill removes what remains.
            self._workload.remove(view, answering_manager(view))


def _swarm_ids(view: ClusterView) -> tuple[str, dict[str, str]]:
    """Return the ID of the swarm and the IDs of its nodes by name. Raises NoAnswer."""
    swarms = {node.name: swarm_of(view, node) for node in view.nodes}
    manager = swarms[answering_manager(view).name]
    return str(manager["Cluster"]["ID"]), {name: str(s["NodeID"]) for name, s in swarms.items()}
