"""Let workers build the machines that `--since` compares, each in its own project."""

import os
import tempfile
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from pathlib import Path

from provision.commands import worker
from provision.errors import EXIT_ABORTED, MachineError, ProvisionError, UsageError
from provision.interrupts import termination_as_interrupt
from provision.inventory import substitutes
from provision.invocation.invocation import Invocation
from provision.machines.driver import DoesNotFit
from provision.rehearsal import old_tree
from provision.rehearsal.changes.record import Record
from provision.rehearsal.changes.recording import Recording
from provision.rehearsal.changes.revision import Revision
from provision.rehearsal.choice.stand_ins import NeedsMoreHosts
from provision.rehearsal.choice.turns import Turn
from provision.rehearsal.request import RehearsalRequest
from provision.rehearsal.stages import rehearse_turn

_LAST_LINES, _LONGEST_LINE = 30, 300


class BuildFailed(ProvisionError):
    """The rehearsal in a worker has failed."""


@dataclass(frozen=True, slots=True)
class _TooLarge:
    message: str
    hint: str | None


@dataclass(frozen=True, slots=True, repr=False)
class _Build:
    """A worker's task.

    Parameters:
        checkout: the top of the project's repository.
        replacements: only a revision has them; see ``Witness``.
        kept: the value of --on.
    """

    rehearsal: RehearsalRequest
    checkout: Path
    replacements: Sequence[tuple[str, str]] = ()
    kept: str | None = None


@contextmanager
def of_working_tree(
    rehearsal: RehearsalRequest, given: Invocation, revision: Revision
) -> Iterator[Callable[[], Record]]:
    """Start to play once on a throwaway cluster, and yield the result of ``_started``."""
    build = _Build(
        rehearsal.changing(on=None, no_idempotence=True), revision.root, kept=rehearsal.options.on
    )
    with _started(build, replace(given, named=None), Path.cwd(), os.environ) as finish:
        yield finish


def of_revision(
    rehearsal: RehearsalRequest, invocation: Invocation, revision: Revision, tree: Path
) -> Record:
    """Check a revision out in a folder, and play it twice on a cluster. Raises as ``_started``."""
    try:
        moved, folder = old_tree.unpack(rehearsal, revision, tree)
    except UsageError as error:
        raise BuildFailed(f"  {error.message}") from None
    moved = moved.changing(on=invocation.named, no_idempotence=False)
    build = _Build(moved, tree, old_tree.replacements(tree, revision))
    inside = replace(invocation, root=invocation.workspace)
    try:
        with _started(build, inside, folder, revision.environment(tree)) as finish:
            old = finish()
    except BuildFailed as error:
        error.message = error.message.replace(f"{tree}/", "")
        raise
    named = old_tree.named_files(rehearsal)
    for path in set(revision.edited()).intersection(map(Path, old.paths)):
        is_shared = path.name == substitutes.FILE or any(map(path.is_relative_to, named))
        if not is_shared:
            raise BuildFailed(f"  it reads the edited {path} through an absolute path or a link")
    return old


@contextmanager
def _started(
    build: _Build, invocation: Invocation, folder: Path, variables: Mapping[str, str]
) -> Iterator[Callable[[], Record]]:
    """Let a worker build machines in a folder, and yield a function that waits for it.

    That function shows the progress, and raises BuildFailed, NeedsMoreHosts or DoesNotFit.
    """
    with ExitStack() as stack:
        # This process removes the worker's files, however the worker ends.
        scratch = stack.enter_context(tempfile.TemporaryDirectory(prefix="provision-"))
        rehearsal, descriptors = stack.enter_context(old_tree.for_worker(build.rehearsal))
        environment = {**variables, "PWD": str(folder), "TMPDIR": scratch}
        environment.pop("GITHUB_ACTIONS", None)  # Only the last run gets annotations.
        rehearsal = rehearsal.changing(
            reports=Path(scratch, "reports"), keep_on_failure=False, no_tests=True, tests=()
        )
        running = worker.started(
            _build,
            replace(build, rehearsal=rehearsal),
            invocation,
            environment=environment,
            folder=folder,
            descriptors=descriptors,
            shows_progress=True,
        )
        wait = stack.enter_context(running)

        def finish() -> Record:
            with invocation.open_output() as output, output.phase("Building") as phase:
                finished = wait(phase)
            return _record_of(finished)

        yield finish


def _record_of(finished: worker.Finished[Record | Turn | _TooLarge]) -> Record:
    if finished.exit_code == EXIT_ABORTED:
        raise KeyboardInterrupt
    if isinstance(finished.result, Turn):
        raise NeedsMoreHosts(finished.result)
    if isinstance(finished.result, _TooLarge):
        raise DoesNotFit(finished.result.message, hint=finished.result.hint)
    if finished.result is None:
        lines = [line for line in finished.output.splitlines() if line.strip()]
        explanation = "\n".join(f"  {_cut(line)}" for line in _explanation(lines))
        if finished.exit_code < 0:  # That says nothing about the project.
            raise MachineError(f"signal {-finished.exit_code} has ended the build of the machines")
        error = BuildFailed(explanation)
        error.exit_code = finished.exit_code
        raise error
    return finished.result


def _build(build: _Build, invocation: Invocation) -> Record | Turn | _TooLarge:
    """Do a worker's task. A turn is the result if it needs more machines."""
    try:
        with termination_as_interrupt(), invocation.open_output() as output:
            is_old = bool(build.replacements)
            recording = Recording(
                build.checkout, build.replacements, output, is_revision=is_old, kept=build.kept
            )
            with recording.inputs.recording():
                rehearse_turn(build.rehearsal, invocation, recording)
    except NeedsMoreHosts as more:
        return more.turn
    except DoesNotFit as error:
        return _TooLarge(error.message, error.hint)
    return recording.result()


def _cut(line: str) -> str:
    """Return the beginning of a long line. Half a secret is hard to hide, so words stay whole."""
    return line if len(line) <= _LONGEST_LINE else f"{line[:_LONGEST_LINE].rpartition(' ')[0]} ..."


def _explanation(lines: Sequence[str]) -> list[str]:
    """Return the failures of tasks in a rehearsal's output, and the error that ends it."""
    errors = [number for number, line in enumerate(lines) if line.startswith("error: ")]
    failures = [line for line in lines if line.startswith(("fatal: ", "failed: "))]
    ending = lines[errors[0] :] if errors else lines[-_LAST_LINES:]
    return [*failures[-3:], *ending[:_LAST_LINES]]
