"""Run the soak test: create the cluster, run the operations, and search for lost data."""

import dataclasses
import json
import math
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from functools import partial
from typing import Any

from provision.waiting import attempts
from tests.database import Customer, addresses
from tests.soak.belongings import Belongings
from tests.soak.cluster import PROBE_IMAGE_PLAYBOOK, SoakCluster, SoakFailure
from tests.soak.model import Operation, State, state_after
from tests.soak.operate import Recovery, deploy, operate, settle
from tests.soak.plan import closing
from tests.soak.results import Outcome
from tests.soak.shop import Shop
from tests.soak.witness import RestartingWriter, writing

LineProgress = Callable[[str], object]

SERVICE_FAULTS = {"kill dockerd": "Docker Engine killed", "kill consul": "Consul killed"}
"""Operations that are also faults, with their names in the results."""


@dataclass(frozen=True, slots=True)
class Result:
    """The result of a soak test.

    Parameters:
        steps: each operation, with the seconds of both its runs, including the recovery.
        acknowledged, refused: the numbers of acknowledged and refused writes.
        lost: acknowledged writes that are missing.
        lines: the lines that the service and the container have written to their volumes.
        checks: the number of checks that `provision verify` ran.
        failed_checks: the checks that failed.
    """

    seed: int
    steps: Sequence[tuple[str, float]]
    seconds: float
    acknowledged: int
    refused: int
    lost: Sequence[str]
    lines: int
    checks: int
    failed_checks: Sequence[str]

    @property
    def passed(self) -> bool:
        return not self.lost and not self.failed_checks

    def document(self) -> dict[str, Any]:
        """Return the result for a JSON file."""
        return {**dataclasses.asdict(self), "passed": self.passed}


def soak(
    cluster: SoakCluster,
    up: Sequence[str],
    seed: int,
    start: State,
    sequence: Sequence[Operation],
    *,
    completed: int = 0,
    seconds: float = math.inf,
    progress: LineProgress,
    report: Callable[[Outcome], object] = lambda outcome: None,
) -> Result:
    """Run a sequence of operations twice each while writers run, then verify the cluster.

    Parameters:
        up: the command that creates the machines, without the number of nodes.
        completed: the number of operations that an existing cluster has already completed.
        seconds: the time after which no more operations start.
        report: the function that receives the outcome of each fault.

    Raises:
        SoakFailure: an operation failed, the cluster did not recover, or a user's data was lost.
    """
    began = time.monotonic()
    belongings = Belongings(cluster)
    customer = Customer(partial(addresses, cluster.folder / ".provision", cluster.name))
    shop = Shop(cluster, customer)
    if not completed:
        _create_cluster(cluster, up, start)
        belongings.create(start)
        shop.create()
        progress(f"{start.nodes} nodes, bootstrapped, in {time.monotonic() - began:.0f} s")
    with customer, ExitStack() as writing_keys:
        writers = writing_keys.enter_context(
            writing(cluster.open, range(1, start.limits.managers + 1))
        )
        _wait_for_writes(writers)
        recorder = _Recorder(cluster, writers, seed, report)
        state, steps = _run_operations(
            belongings, shop, start, sequence, completed, began + seconds, progress, recorder
        )
        for operation in closing(state):
            state = state_after(state, operation)
            _run_operation(belongings, shop, state, operation)
            progress(f"  end  {operation}")
        _wait_for_writes(writers)
        writing_keys.close()
        settle(cluster, state)
        shop.rebuild()
        settle(cluster, state)
        progress(f"  end  rebuilt from a backup; PostgreSQL has {len(customer.acknowledged)} rows")
        lost_writes = _lost_writes(cluster, writers)
        checks, failed_checks = _verify(cluster)
        result = Result(
            seed=seed,
            steps=steps,
            seconds=round(time.monotonic() - began, 1),
            acknowledged=sum(writer.acknowledged for writer in writers),
            refused=sum(writer.failed for writer in writers),
            lost=lost_writes,
            lines=sum(belongings.lines.values()),
            checks=checks,
            failed_checks=failed_checks,
        )
    for line in _summary(result, state):
        progress(line)
    return result


def _create_cluster(cluster: SoakCluster, up: Sequence[str], start: State) -> None:
    cluster.run(*up, "--nodes", str(start.nodes), "--managers", str(start.limits.managers))
    cluster.run("bootstrap")
    variables = cluster.open().store.secrets.with_name("drills.yml")
    variables.write_text("drills: allowed\n")
    cluster.run("play", str(PROBE_IMAGE_PLAYBOOK))
    deploy(cluster, start)


def _run_operations(
    belongings: Belongings,
    shop: Shop,
    start: State,
    sequence: Sequence[Operation],
    completed: int,
    deadline: float,
    progress: LineProgress,
    recorder: _Recorder,
) -> tuple[State, list[tuple[str, float]]]:
    state, steps = start, []
    for number, operation in enumerate(sequence, 1):
        if number <= completed:
            state = state_after(state, operation)
            continue
        if time.monotonic() > deadline:
            progress(f"time is up: {len(sequence) - number + 1} operations are skipped")
            break
        began = time.monotonic()
        state = state_after(state, operation)
        # A repeated command meets what its first run has left, and must do no harm either.
        for run, step in enumerate((operation, dataclasses.replace(operation, kill=None)), 1):
            try:
                recorder.record(step, _run_operation(belongings, shop, state, step))
            except SoakFailure as failure:
                recorder.record(step, None)
                raise SoakFailure(f"operation {number}, {step}, run {run}: {failure}") from failure
        seconds = round(time.monotonic() - began, 1)
        steps.append((str(operation), seconds))
        progress(f"{number:3}/{len(sequence)}  {operation!s:34} {seconds:7.1f} s")
    return state, steps


def _run_operation(
    belongings: Belongings, shop: Shop, new_state: State, operation: Operation
) -> Recovery:
    belongings.prepare(operation)
    shop.prepare(operation, new_state)
    recovery = operate(belongings.soak, operation, new_state, shop.restore)
    shop.check()
    belongings.check(operation, new_state)
    return recovery


@dataclass(frozen=True, slots=True)
class _Recorder:
    """Report the outcomes of faults, and search for lost writes after each one."""

    cluster: SoakCluster
    writers: Sequence[RestartingWriter]
    seed: int
    report: Callable[[Outcome], object]

    def record(self, operation: Operation, recovery: Recovery | None) -> None:
        """Report the faults of an operation.

        Parameters:
            recovery: None if the cluster did not recover.

        Raises:
            SoakFailure: acknowledged writes are missing.
        """
        faults = [f"controller killed with {kill.signal}" for kill in self.cluster.killed]
        repair = "the same command"
        self.cluster.killed.clear()
        if operation.kind == "fault" or operation.kind in SERVICE_FAULTS:
            faults.append(SERVICE_FAULTS.get(operation.kind, operation.subject))
            repair = ", ".join(recovery.commands if recovery else ())
        if not faults:
            return
        lost_writes = _lost_writes(self.cluster, self.writers) if recovery else []
        for fault in faults:
            self.report(
                Outcome(
                    fault=fault,
                    during=operation.kind if operation.kill else "",
                    repair=repair,
                    recovered=recovery is not None,
                    seconds=recovery.seconds if recovery else 0.0,
                    lost=len(lost_writes),
                    seed=self.seed,
                )
            )
        if lost_writes:
            raise SoakFailure("; ".join(lost_writes))


def _wait_for_writes(writers: Sequence[RestartingWriter]) -> None:
    """Wait until every writer has new acknowledged writes."""
    counts = [writer.acknowledged for writer in writers]
    for _ in attempts(120):
        if all(w.acknowledged > count + 2 for w, count in zip(writers, counts, strict=True)):
            return
    raise SoakFailure("writes are not acknowledged through every server")


def _lost_writes(cluster: SoakCluster, writers: Sequence[RestartingWriter]) -> list[str]:
    with cluster.view() as view:
        return [str(finding) for writer in writers for finding in writer.lost(view, view.servers)]


def _verify(cluster: SoakCluster) -> tuple[int, list[str]]:
    report = cluster.folder / "verify.json"
    try:
        cluster.run("verify", "--json", str(report))
    except SoakFailure:
        if not report.exists():
            raise
    checks = json.loads(report.read_text())["checks"]
    failed_checks = [check for check in checks if check["message"]]
    return len(checks), [
        f"{check['area']}: {check['name']}: {check['message']}" for check in failed_checks
    ]


def _summary(result: Result, state: State) -> Iterator[str]:
    services = ", ".join(
        f"{service.name} with {service.replicas} replicas" for service in state.services
    )
    yield ""
    yield f"seed {result.seed}: {len(result.steps)} operations in {result.seconds:.0f} s"
    yield f"services: {services or 'none was deployed'}"
    yield (
        f"writes: {result.acknowledged} acknowledged, {len(result.lost)} lost,"
        f" {result.refused} refused"
    )
    yield f"volumes: all {result.lines} lines were kept"
    yield f"provision verify: {result.checks} checks, {len(result.failed_checks)} failed"
    for line in (*result.lost, *result.failed_checks):
        yield f"  {line}"
