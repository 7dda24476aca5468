"""The free and host_pinned strategies: no host waits for the others."""

from concurrent.futures import FIRST_COMPLETED, Future, wait

from provision.runner.outcome import Outcome
from provision.runner.play.cursor import Step
from provision.runner.play.state import PlayState
from provision.runner.strategies.base import Strategy
from provision.runner.strategies.pipelining import PipeliningExecutor


class Free(Strategy):
    """Runs the next task of each host as soon as the host has finished the one before.

    Only ``throttle`` makes a host wait. ``run_once`` and ``any_errors_fatal`` have no effect.
    """

    announces_meta = False

    def __init__(self, play: PlayState) -> None:
        super().__init__(play)
        self._running: dict[Future[Outcome], tuple[str, Step]] = {}
        self._throttled: list[str] = []
        self._confirmed_tasks: dict[int, bool] = {}

    def execute(self, host: str, step: Step) -> Outcome:
        return PipeliningExecutor(self.play, host, step).run()

    def run_batch(self) -> None:
        for host in self.play.reachable():
            self._start_next(host)
        while self._running:
            completed, _ = wait(self._running, return_when=FIRST_COMPLETED)
            for future in completed:
                host, step = self._running.pop(future)
                self.publish_included(step, {host: future.result()})
                self.settle(host, step, future.result())
                if not self.play.ended:
                    self._start_next(host)
            throttled, self._throttled = self._throttled, []
            for host in throttled:
                if not self.play.ended:
                    self._start_next(host)

    def _next_confirmed(self, host: str) -> Step | None:
        """Return the host's next task that the user accepts. ``--step`` asks once per task."""
        cursor = self.play.cursors[host]
        while (step := cursor.peek()) is not None:
            if step.task.id not in self._confirmed_tasks:
                self._confirmed_tasks[step.task.id] = self.is_confirmed(step, host)
            if self._confirmed_tasks[step.task.id]:
                break
            cursor.advance()
        return step

    def _start_next(self, host: str) -> None:
        """Start a host's next task, unless ``throttle`` makes it wait."""
        if host in self.run.unreachable:
            return
        step = self._next_confirmed(host)
        if step is None:
            self.remove_if_failed(host)
            return
        self.publish_start(step, host)
        limit = self.throttle(step, host)
        if limit and sum(other.task is step.task for _, other in self._running.values()) >= limit:
            self._throttled.append(host)
            return
        self._running[self.run.workers.submit(self.run_task, host, step)] = (host, step)
