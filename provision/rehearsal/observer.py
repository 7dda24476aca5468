"""What a rehearsal does around the runs of its playbook. ``changes`` builds on this."""

import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from fnmatch import fnmatchcase

from provision import grouping
from provision.cluster.cluster import Cluster
from provision.cluster.rehearsal import network, simulation
from provision.errors import ProvisionError
from provision.inventory.rehearsal import Rehearsal
from provision.rehearsal import health, settings
from provision.rehearsal.choice.stand_ins import Absentees
from provision.rehearsal.evidence import Evidence
from provision.rehearsal.health import Problem, Unhealthy
from provision.rehearsal.secrecy import Screen
from provision.rehearsal.settings import IGNORED_SERVICES, Settings
from provision.report.record import CommandRecord, TaskRecord
from provision.runner.events import Status, Turn
from provision.runner.masking import all_text
from provision.testing.stages import Trial
from provision.testing.verdict import PlaybookRun, tasks_of

_REPLICAS = "swarm.services"
_NEEDS_OTHER_HOSTS = ("no suitable node", "Consul has no leader")


class Observer:
    """Fails a rehearsal whose playbook leaves something broken.

    Attributes:
        runs: the runs that have begun.
        absentees: the hosts without a machine, if the hosts are chosen.
    """

    trial: Trial
    rehearsal: Rehearsal
    settings: Settings

    def __init__(self) -> None:
        self.evidence = Evidence()
        self.runs: list[PlaybookRun] = []
        self.absentees: Absentees | None = None
        self._began = 0.0

    def adjusted(self, trial: Trial) -> Trial:
        """Return the trial that runs."""
        return trial

    @contextmanager
    def observing(
        self, trial: Trial, rehearsal: Rehearsal, record: CommandRecord
    ) -> Iterator[None]:
        """Enclose the runs, on machines that exist."""
        self.trial, self.rehearsal = trial, rehearsal
        self.settings = Settings.read(self.cluster, rehearsal)
        yield

    @property
    def cluster(self) -> Cluster:
        """Return the cluster as it is saved now. A playbook may have moved or closed its logins."""
        store = self.trial.invocation.store
        return Cluster.open(store.root, store.name)

    def new_run(self, record: CommandRecord) -> PlaybookRun:
        self.runs.append(run := PlaybookRun(record))
        run.witness, self._began = self.witness, time.monotonic()
        return run

    def witness(self, turn: Turn) -> None:
        self.evidence(turn)
        if self.absentees and turn.result.get("failed"):
            self.absentees.note_failure(all_text([turn.arguments, turn.result]))
        if self.absentees and turn.task.settings.delegate_to and not turn.is_local:
            self.absentees.note_delegate(turn.host)

    def require_machines(self) -> None:
        """Raise NeedsMoreHosts if the runs have needed hosts that can still get a machine."""
        if self.absentees:
            self.absentees.require_machines()

    def suggest_shell(self, error: ProvisionError) -> None:
        """Tell how to look at the machine on which a task or a service has failed."""
        outcomes = (o for run in self.runs for task in tasks_of(run) for o in task.outcomes)
        hosts = [outcome.delegate or outcome.host for outcome in outcomes if outcome.failed]
        hosts = error.hosts if isinstance(error, Unhealthy) else hosts
        server = next(filter(None, map(self.rehearsal.server_of, hosts)), None) if hosts else None
        if server is None or server.absence:
            return
        error.machine, options = server.name, self.trial.options
        if options.keep_on_failure:  # The lines about the kept cluster have the command.
            return
        hint = f"add --keep-on-failure to get a shell on {server.name}"
        if self.has_kept_cluster:
            hint = f"run `provision ssh {server.name}` for a shell"
        error.hint = f"{error.hint}; {hint}" if error.hint else hint

    @property
    def has_kept_cluster(self) -> bool:
        return bool(self.trial.options.on)

    def after_first_run(self) -> None:
        """Raise Unhealthy."""
        if problems := self.problems():
            screen = Screen(self.evidence.secrets())
            logs = ([screen.line(line, None) for line in problem.log] for problem in problems)
            raise self.unhealthy(
                [replace(p, log=log) for p, log in zip(problems, logs, strict=True)]
            )

    def excuses(self, task: TaskRecord, host: str) -> bool:
        """Return whether a task may change a host in the second run."""
        return False

    def after_second_run(self) -> None:
        """Look at the machines again."""

    def conclude(self) -> None:
        """Raise ProvisionError to fail a rehearsal whose other stages have passed."""

    def problems(self) -> list[Problem]:
        """Return what would be broken on the servers too, and name the rest as differences."""
        cluster, problems = self.cluster, []
        outcomes = (outcome for task in tasks_of(self.runs[-1]) for outcome in task.outcomes)
        reached = {o.host for o in outcomes if o.status is Status.CHANGED}
        played = [server.name for server in self.rehearsal.servers if reached & {*server.hosts}]
        for problem in health.problems(cluster, played, self._began, self._is_ignored):
            self._excuse_check(problem.kind)
            if self.absentees:
                self.absentees.note_failure("\n".join([problem.text, *problem.log]))
            if limit := self._limit(cluster, problem):
                self.add_difference(f"{problem.name} on {problem.host} does not work: {limit}")
            else:
                problems.append(problem)
        return problems

    def unhealthy(self, problems: Sequence[Problem]) -> Unhealthy:
        logs = ("\n".join([problem.text, *problem.log]) for problem in problems)
        hints = [network.reason(self.rehearsal, log) for log in logs]
        if absent := [host for server in self.rehearsal.absent for host in server.hosts]:
            hints.append(f"it may need a host without a machine: {grouping.names(absent)}")
        hints.append(f"if it cannot work in a rehearsal, list it in {IGNORED_SERVICES}")
        return Unhealthy(self.trial.title, problems, "; ".join(dict.fromkeys(filter(None, hints))))

    def add_difference(self, line: str) -> None:
        if line not in self.trial.differences:
            self.trial.differences.append(line)

    def hosts_of(self, machine: str) -> Sequence[str]:
        return next((s.hosts for s in self.rehearsal.servers if s.name == machine), ())

    def _is_ignored(self, key: health.Key) -> bool:
        machine, kind, name = key
        if any((host, name) in self.evidence.stopped_units for host in self.hosts_of(machine)):
            return True  # A unit keeps the state `failed` if a task stops it.
        listed = self.settings.ignored_services
        patterns = listed[machine] if machine in listed else settings.of_all(listed)
        names = (name, name.removesuffix(".service"))
        if not any(fnmatchcase(own, pattern) for own in names for pattern in patterns):
            return False
        self._excuse_check(kind)
        self.add_difference(f"{name} on {machine} may not work, but is in {IGNORED_SERVICES}")
        return True

    def _excuse_check(self, kind: str) -> None:
        """Keep the cluster's own check from judging the services again."""
        if kind == "service":
            self.trial.excused_checks.add(_REPLICAS)

    def _limit(self, cluster: Cluster, problem: Problem) -> str | None:
        """Return the limit of the rehearsal that has caused a problem."""
        if self.rehearsal.absent and any(text in problem.text for text in _NEEDS_OTHER_HOSTS):
            return "it needs hosts that have no machine"
        if not cluster.capabilities.shares_kernel:
            return None
        of_unit = simulation.limit_of_unit(problem.name) if problem.kind == "unit" else None
        return of_unit or simulation.limit("\n".join([problem.text, *problem.log]))
