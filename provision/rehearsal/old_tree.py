"""Check a revision out beside the working tree, and let a request name its files."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

from provision.commands import pipes
from provision.rehearsal.changes.revision import Revision
from provision.rehearsal.request import RehearsalRequest


def place(folder: Path, revision: Revision) -> Path:
    """Return the top of a revision's checkout in a folder."""
    return folder / "tree" / (revision.root.name or "root")


def unpack(
    rehearsal: RehearsalRequest, revision: Revision, tree: Path
) -> tuple[RehearsalRequest, Path]:
    """Return the request for a new checkout, and the folder in which it runs. Raises UsageError."""
    revision.unpack(tree, named_files(rehearsal))
    folder = tree / Path.cwd().resolve().relative_to(revision.root)
    folder.mkdir(parents=True, exist_ok=True)
    return _moved(rehearsal, revision, tree), folder


def replacements(tree: Path, revision: Revision) -> list[tuple[str, str]]:
    return [(str(tree), str(revision.root))]


def named_files(rehearsal: RehearsalRequest) -> list[Path]:
    """Return the inventories and files of variables. A revision shares those that it lacks."""
    variables = (*rehearsal.options.play.extra_vars, *rehearsal.options.up.extra_vars)
    files = [text.removeprefix("@") for text in variables if text.startswith("@")]
    paths = (Path(name).resolve() for name in (*rehearsal.inventories, *files))
    return [path for path in paths if path.exists()]


@contextmanager
def for_worker(rehearsal: RehearsalRequest) -> Iterator[tuple[RehearsalRequest, list[int]]]:
    """Yield a request with copies of its pipes, and the descriptors that a worker needs."""
    play, up = rehearsal.options.play, rehearsal.options.up
    with (
        pipes.copied(play.extra_vars) as (for_play, copies),
        pipes.copied(up.extra_vars) as (for_up, more_copies),
    ):
        play = replace(play, extra_vars=tuple(for_play))
        up = replace(up, extra_vars=tuple(for_up))
        yield rehearsal.changing(play=play, up=up), [*copies, *more_copies]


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
