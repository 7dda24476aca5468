"""Build machines in a worker, and record them after each run."""

import re
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from pathlib import Path

from provision import outside
from provision.commands.variables import parse_extra_vars
from provision.errors import ProvisionError
from provision.inventory.rehearsal import Rehearsal
from provision.rehearsal import settings
from provision.rehearsal.changes import inputs, record
from provision.rehearsal.changes.inputs import Inputs
from provision.rehearsal.changes.outer_values import OuterValues
from provision.rehearsal.changes.record import Record, State
from provision.rehearsal.changes.revision import files_of
from provision.rehearsal.observer import Observer
from provision.rehearsal.secrecy import Secrets, words_of
from provision.report.changes import CLUSTER
from provision.report.record import CommandRecord, TaskRecord
from provision.runner.events import Subscriber, Turn
from provision.terminal import quantity
from provision.testing.stages import Trial
from provision.testing.verdict import PlaybookRun

_VARIABLE = re.compile(r"\b[A-Z][A-Z0-9_]+\b")


class Witness(Observer):
    """An observer that also learns what the runs read, and which of their values are public.

    Parameters:
        checkout: the top of the project's repository.
        replacements: let a file that has the path of its template look as if the user's checkout
            had written it.

    Attributes:
        inputs, played: what the whole rehearsal has read, and what only the playbook has.
    """

    def __init__(self, checkout: Path, replacements: Sequence[tuple[str, str]] = ()) -> None:
        super().__init__()
        self.checkout, self.replacements, self.inputs = checkout, replacements, Inputs()
        self._kept: str | None = None
        self.played, self._during_run = Inputs(), ExitStack()
        self._files = files = files_of(checkout)
        names = (str(file.relative_to(checkout)) for file in files)
        self._own = Secrets(public_words=words_of([str(checkout), *names, *inputs.texts(files)]))
        self._outer = OuterValues(checkout, files, Secrets(), ())

    @contextmanager
    def observing(
        self, trial: Trial, rehearsal: Rehearsal, record: CommandRecord
    ) -> Iterator[None]:
        with super().observing(trial, rehearsal, record):
            names = (name for server in rehearsal.servers for name in (server.name, *server.hosts))
            self._own.public_words |= words_of(names)
            public_values = settings.of_all(self.settings.public_values)
            self._outer = OuterValues(self.checkout, self._files, self._own, public_values)
            given = (*trial.options.up.extra_vars, *trial.options.play.extra_vars)
            self._outer.add_variables(parse_extra_vars(given, trial.invocation.passwords.vault))
            with outside.watched(self._outer.add_question), self._during_run:
                yield

    def new_run(self, record: CommandRecord) -> PlaybookRun:
        run = super().new_run(record)
        self._during_run.enter_context(self.played.recording())
        return run

    def witness(self, turn: Turn) -> None:
        self._outer.add_opened(self.played.opened.copy())  # before the result is shown
        super().witness(turn)
        self.inputs.add_turn(turn)

    def state(self) -> State:
        self._during_run.close()
        problems = self.problems()  # This waits until the machines are at rest.
        with self.trial.invocation.open_output() as output, output.phase("Recording") as phase:
            machines = record.take(self.cluster, self.replacements, kept=self._kept)
            phase.result = quantity(len(machines.keys() - {CLUSTER}), "machine")
        return State(machines, problems)

    def secrets(self) -> Secrets:
        required = inputs.texts(inputs.of_requirements(self.inputs.paths))
        public = self._own | Secrets(public_words=words_of(required))
        return public | self._outer.secrets | self.evidence.secrets()


class Recording(Witness):
    """Records the machines, and shows the run's progress.

    Parameters:
        is_revision: the machines are only a starting point, so nothing has to work on them.
        kept: as for ``record.take``.
    """

    def __init__(
        self,
        checkout: Path,
        replacements: Sequence[tuple[str, str]],
        progress: Subscriber,
        *,
        is_revision: bool,
        kept: str | None = None,
    ) -> None:
        super().__init__(checkout, replacements)
        self._kept = kept
        self._progress, self._is_revision = progress, is_revision
        self._states: list[State] = []
        self._repeating_tasks: list[list[str]] = []

    def adjusted(self, trial: Trial) -> Trial:
        return replace(trial, needs_nodes=False, runs_checks=False) if self._is_revision else trial

    def new_run(self, record: CommandRecord) -> PlaybookRun:
        run = super().new_run(record)
        run.follower = self._progress
        return run

    def after_first_run(self) -> None:
        self._states.append(self.state())

    after_second_run = after_first_run

    def suggest_shell(self, error: ProvisionError) -> None:
        """Do nothing, because a worker keeps no machine that has failed."""

    def excuses(self, task: TaskRecord, host: str) -> bool:
        self._repeating_tasks.append(self.evidence.identities(task, host))
        return True

    def result(self) -> Record:
        paths = self.inputs.paths
        own = {path for path in paths if Path(path).is_relative_to(self.checkout.resolve())}
        # ansible.cfg and the project's filters read the environment without a lookup.
        named = {name for text in inputs.texts(own) for name in _VARIABLE.findall(text)}
        return Record(
            self._states,
            self.secrets(),
            self._repeating_tasks,
            paths=sorted(paths - own),
            variables=sorted(named | self.inputs.variables),
            unrecorded=self.inputs.reasons(),
            played=sorted(self.played.paths),
        )
