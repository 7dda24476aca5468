"""The linear strategy: all hosts finish a task before any of them begins the next."""

from concurrent.futures import FIRST_COMPLETED, Future, wait

from provision.errors import ProvisionError
from provision.runner.outcome import Outcome
from provision.runner.play.cursor import Step
from provision.runner.play.state import PlayState
from provision.runner.strategies.base import RUN_ONCE_ACTIONS, Strategy
from provision.runner.strategies.pipelining import Pipeline
from provision.templating import OMIT


class Linear(Strategy):
    """Runs one task at a time on all hosts that have reached it.

    Hosts whose next task is a later one, for example after a rescue, wait for the others.
    """

    def __init__(self, play: PlayState) -> None:
        super().__init__(play)
        self._pipeline = Pipeline(play)

    def execute(self, host: str, step: Step) -> Outcome:
        """Run a task with a ``TaskExecutor``. The pipeline also sends the tasks that follow it."""
        return self._pipeline.run(host, step)

    def run_batch(self) -> None:
        while not self.play.ended:
            steps: dict[str, Step] = {}
            for host in self.play.reachable():
                step = self.play.cursors[host].peek()
                if step is not None:
                    steps[host] = step
                else:
                    self.remove_if_failed(host)
            if not steps:
                return
            first_step = min(steps.values(), key=lambda step: step.path)
            self._run_on_all(
                {host: step for host, step in steps.items() if step.is_same(first_step)}
            )

    def _run_on_all(self, steps: dict[str, Step]) -> None:
        """Run one task on all hosts that have reached it."""
        hosts = list(steps)
        first_host = hosts[0]
        step = steps[first_host]
        if not self.is_confirmed(step, first_host):
            for host in hosts:
                self.play.cursors[host].advance()
            return
        try:
            once = self.runs_once(step, first_host)
            fatal = step.task.settings.any_errors_fatal
            fatal = once or self.render_bool(
                step, first_host, fatal, self.run.options.any_errors_fatal
            )
        except (ProvisionError, ValueError) as error:
            self.publish_start(step, first_host, hosts)
            for host in hosts:
                self.fail_with(host, steps[host], error)
            return
        throttle = self.throttle(step, first_host)
        if step.task.action == "meta":  # Each host gets a heading, in the order of the hosts.
            throttle = 1
        running_hosts = hosts[:1] if once else hosts
        self.publish_start(step, first_host, running_hosts)
        outcomes = self._outcomes(steps, running_hosts, throttle)
        self.publish_included(step, outcomes)
        if once:
            self._share(steps, outcomes[first_host])
        else:
            for host in hosts:
                self.settle(host, steps[host], outcomes[host])
        failed_hosts = [host for host, outcome in outcomes.items() if outcome.failed]
        unreachable_hosts = [host for host, outcome in outcomes.items() if outcome.unreachable]
        if fatal and (failed_hosts or unreachable_hosts):
            self._fail_others(
                [*unreachable_hosts, *(hosts if once and failed_hosts else failed_hosts)]
            )
        self._apply_max_fail_percentage()

    def _outcomes(
        self, steps: dict[str, Step], hosts: list[str], throttle: int
    ) -> dict[str, Outcome]:
        """Run a task on several hosts, and return its outcome on each."""
        if len(hosts) == 1 or throttle == 1:
            return {host: self.run_task(host, steps[host]) for host in hosts}
        # Threads cost more than they save if the replies are on their way already.
        if all(self._pipeline.is_sent(host, steps[host]) for host in hosts):
            return {host: self.run_task(host, steps[host]) for host in hosts}
        outcomes: dict[str, Outcome] = {}
        limit = throttle or len(hosts)
        running: dict[str, Future[Outcome]] = {}
        waiting = list(hosts)
        while waiting or running:
            while waiting and len(running) < limit:
                host = waiting.pop(0)
                running[host] = self.run.workers.submit(self.run_task, host, steps[host])
            host = next(iter(running)) if limit >= len(hosts) else _first_completed(running)
            outcomes[host] = running.pop(host).result()
        return outcomes

    def _share(self, steps: dict[str, Step], outcome: Outcome) -> None:
        """Apply the outcome of the first host to all hosts (``run_once``)."""
        first_host, *other_hosts = steps
        task = steps[first_host].task
        # Only run_once registers the result of add_host and pause for all hosts.
        shares_result = task.action not in RUN_ONCE_ACTIONS or self._has_run_once(
            steps[first_host], first_host
        )
        if not outcome.unreachable:
            for host in self.play.reachable():
                if host == first_host:
                    continue
                if task.registered_names and shares_result:
                    self.register(host, task, outcome)
                for update in outcome.updates:
                    if update.host == first_host:
                        update.apply(self.run.collected(host))
            for host in other_hosts:
                if outcome.failed:
                    if self.run.options.as_ansible:  # Ansible rescues only the first host.
                        self.run.failed.add(host)
                    self.fail(host, steps[host], outcome)
                else:  # only the first host gets included tasks, as in Ansible
                    self.play.cursors[host].advance()
        self.settle(first_host, steps[first_host], outcome)

    def _has_run_once(self, step: Step, host: str) -> bool:
        """Return whether ``run_once`` has any value. A template with an error counts as one."""
        value = step.task.settings.run_once
        return value is not None and self._render_name(value, step, host) is not OMIT

    def _fail_others(self, already_failed: list[str]) -> None:
        """Fail all other hosts (``any_errors_fatal``). Their rescue and always still run."""
        for host in self.play.reachable():
            if host not in already_failed:
                self.run.failed.add(host)  # later plays skip the host even after a rescue
                self.fail(host)

    def _apply_max_fail_percentage(self) -> None:
        """End the run without handlers if too many hosts have failed."""
        limit = self.play.play.max_fail_percentage
        if limit is None:
            return
        for cursor in self.play.cursors.values():
            cursor.peek()  # moves the cursor out of a finished `always` section
        failed_count = sum(cursor.is_lost for cursor in self.play.cursors.values())
        if failed_count * 100 > float(limit) * self.play.batch_size:
            self.run.failed.update(self.play.reachable())
            self.play.ended = self.play.ends_run = True


def _first_completed(running: dict[str, Future[Outcome]]) -> str:
    completed, _ = wait(running.values(), return_when=FIRST_COMPLETED)
    return next(host for host, future in running.items() if future in completed)
