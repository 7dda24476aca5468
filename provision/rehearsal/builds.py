"""Let workers build the machines that `--since` compares, each in its own project."""

import os
import tempfile
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from provision.commands import pipes, worker
from provision.errors import EXIT_ABORTED, MachineError, ProvisionError, UsageError
from provision.interrupts import termination_as_interrupt
from provision.inventory import substitutes
from provision.invocation.invocation import Invocation
from provision.rehearsal.changes.record import Record
from provision.rehearsal.changes.recording import Recording
from provision.rehearsal.changes.revision import Revision
from provision.rehearsal.request import RehearsalRequest
from provision.rehearsal.stages import rehearse

_LAST_LINES, _LONGEST_LINE = 30, 300


class BuildFailed(ProvisionError):
    """The rehearsal in a worker has failed."""


@dataclass(frozen=True, slots=True, repr=False)
class _Build:
    """A worker's task.

    Parameters:
        checkout: the top of the project's repository.
        replacements: only a revision has them; see ``Witness``.
    """

    rehearsal: RehearsalRequest
    checkout: Path
    replacements: Sequence[tuple[str, str]] = ()


def of_working_tree(rehearsal: RehearsalRequest, given: Invocation, revision: Revision) -> Record:
    """Play once on a throwaway cluster. Raises BuildFailed."""
    build = _Build(rehearsal.changing(on=None, no_idempotence=True), revision.root)
    return _run_worker(build, replace(given, named=None), Path.cwd(), os.environ)


def of_revision(
    rehearsal: RehearsalRequest, invocation: Invocation, revision: Revision, tree: Path
) -> Record:
    """Check a revision out in a folder, and play it twice on a cluster. Raises BuildFailed."""
    named = [path for path in named_files(rehearsal) if path.exists()]
    try:
        revision.unpack(tree, named)
    except UsageError as error:
        raise BuildFailed(f"  {error.message}") from None
    folder = tree / Path.cwd().resolve().relative_to(revision.root)
    folder.mkdir(parents=True, exist_ok=True)
    moved = _moved(rehearsal, revision, tree).changing(on=invocation.named, no_idempotence=False)
    build = _Build(moved, tree, replacements(tree, revision))
    inside = replace(invocation, root=invocation.workspace)
    try:
        old = _run_worker(build, inside, folder, revision.environment(tree))
    except BuildFailed as error:
        error.message = error.message.replace(f"{tree}/", "")
        raise
    for path in set(revision.edited()).intersection(map(Path, old.paths)):
        is_shared = path.name == substitutes.FILE or any(map(path.is_relative_to, named))
        if not is_shared:
            raise BuildFailed(f"  it reads the edited {path} through an absolute path or a link")
    return old


def replacements(tree: Path, revision: Revision) -> list[tuple[str, str]]:
    return [(str(tree), str(revision.root))]


def named_files(rehearsal: RehearsalRequest) -> list[Path]:
    """Return the inventories and files of variables. A revision shares those that it lacks."""
    variables = (*rehearsal.options.play.extra_vars, *rehearsal.options.up.extra_vars)
    files = [text.removeprefix("@") for text in variables if text.startswith("@")]
    return [Path(name).resolve() for name in (*rehearsal.inventories, *files)]


def _moved(rehearsal: RehearsalRequest, revision: Revision, tree: Path) -> RehearsalRequest:
    """Return a request whose absolute paths lead into a revision's folder."""

    def variables(texts: Sequence[str]) -> tuple[str, ...]:  # Values may be paths.
        return tuple(text.replace(f"{revision.root}/", f"{tree}/") for text in texts)

    play, up = rehearsal.options.play, rehearsal.options.up
    playbooks = tuple(revision.moved(path, tree) for path in play.playbooks)
    play = replace(play, playbooks=playbooks, extra_vars=variables(play.extra_vars))
    inventories = [str(revision.moved(Path(text), tree)) for text in rehearsal.inventories]
    rehearsal = replace(rehearsal, inventories=inventories)
    return rehearsal.changing(play=play, up=replace(up, extra_vars=variables(up.extra_vars)))


def _run_worker(
    build: _Build, invocation: Invocation, folder: Path, variables: Mapping[str, str]
) -> Record:
    """Let a worker build machines in a folder, and show its progress. Raises BuildFailed."""
    play, up = build.rehearsal.options.play, build.rehearsal.options.up
    with (
        # This process removes the worker's files, however the worker ends.
        tempfile.TemporaryDirectory(prefix="provision-") as scratch,
        pipes.copied(play.extra_vars) as (for_play, copies),
        pipes.copied(up.extra_vars) as (for_up, more_copies),
        invocation.open_output() as output,
        output.phase("Building") as phase,
    ):
        environment = {**variables, "PWD": str(folder), "TMPDIR": scratch}
        environment.pop("GITHUB_ACTIONS", None)  # Only the last run gets annotations.
        rehearsal = build.rehearsal.changing(
            play=replace(play, extra_vars=tuple(for_play)),
            up=replace(up, extra_vars=tuple(for_up)),
            reports=Path(scratch, "reports"),
            keep_on_failure=False,
            no_tests=True,
            tests=(),
        )
        finished = worker.call(
            _build,
            replace(build, rehearsal=rehearsal),
            invocation,
            environment=environment,
            folder=folder,
            descriptors=[*copies, *more_copies],
            phase=phase,
        )
    if finished.exit_code == EXIT_ABORTED:
        raise KeyboardInterrupt
    if finished.result is None:
        lines = [line for line in finished.output.splitlines() if line.strip()]
        explanation = "\n".join(f"  {_cut(line)}" for line in _explanation(lines))
        if finished.exit_code < 0:  # That says nothing about the project.
            raise MachineError(f"signal {-finished.exit_code} has ended the build of the machines")
        error = BuildFailed(explanation)
        error.exit_code = finished.exit_code
        raise error
    return finished.result


def _build(build: _Build, invocation: Invocation) -> Record:
    """Do a worker's task."""
    with termination_as_interrupt(), invocation.open_output() as output:
        is_revision = bool(build.replacements)
        recording = Recording(build.checkout, build.replacements, output, is_revision=is_revision)
        with recording.inputs.recording():
            rehearse(build.rehearsal, invocation, recording)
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
