"""Describe differences of which one example can show several.

Each has a function that takes the reference's run and puts in what provision promises instead.
The result of all of them must be provision's run.
"""

from collections.abc import Callable
from dataclasses import replace
from pathlib import PurePosixPath
from typing import Any, NamedTuple

from tests.differential.comparison import Difference, Run
from tests.differential.folder import Entry


class Promise(NamedTuple):
    """A difference. ``rule`` receives the state and both runs, and returns None if unrelated."""

    text: str
    example: Any
    rule: Callable[..., Any]


def differences(subject, *rows):
    """Return a `Difference` for each `Promise`."""

    def explains(own):
        def check(example, ours, theirs):
            is_used = False
            for _, _, adjust in rows:
                adjusted = adjust(example.state, ours, theirs) or theirs
                is_used |= adjust is own and adjusted != theirs
                theirs = adjusted
            return is_used and theirs == ours

        return check

    return tuple(Difference(subject, text, case, explains(adjust)) for text, case, adjust in rows)


def converges(run):
    return not (run.first.failed or run.second.failed or run.second.changed) and (
        run.first.state == run.second.state
    )


def parents(name):
    return [str(parent) for parent in PurePosixPath(name).parents][:-1]


def content(state, name):
    """Return the kind and content of an entry, where a hard link counts as its file."""
    entry = state.get(name, Entry("absent"))
    return content(state, entry.content) if entry.kind == "hard" else entry[:2]


def wrote(run):
    return any(
        content(run.before, name) != content(run.first.state, name) for name in run.first.state
    )


def refuses_hard_link(run):
    return run.first.failed and "is a hard link in a directory of" in run.first.result["msg"]


def with_states(run, change):
    steps = [replace(step, state=change(step.state)) for step in (run.first, run.second)]
    return Run(run.before, run.check, *steps)
