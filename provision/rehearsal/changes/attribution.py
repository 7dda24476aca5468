"""Decide from the records of a machine what an edit has caused. This changes nothing."""

import re
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace

from provision.rehearsal.changes import comparison, repeats
from provision.rehearsal.changes.file_changes import Sides
from provision.rehearsal.changes.record import MachineRecord, Record
from provision.rehearsal.health import Problem
from provision.report.changes import Change

_EXIT_CODE = re.compile(r"exit (?:code |\()(\d+)")


@dataclass(frozen=True, slots=True)
class Caused:
    """The changes of one machine.

    Parameters:
        repeated: what each run of the revision changes too.
    """

    effects: list[Change]
    repeated: list[Change]
    left_behind: list[Change] = field(default_factory=list)
    missing: list[Change] = field(default_factory=list)


def of_machine(sides: Sides, runs: Sequence[MachineRecord], fresh: MachineRecord | None) -> Caused:
    """Return what the working tree has changed.

    Parameters:
        sides: the machine before and after the working tree.
        runs: the machine after each of the revision's two runs; empty for a new host.
        fresh: the machine that has only had the working tree.
    """
    each_run: list[Change] = []
    edited: set[str] = set()
    if runs:
        first, second = runs
        uncounted = replace(sides, old=first, new=second, ignored=Counter())
        each_run = comparison.compare(uncounted)
        edited = repeats.edited_files(first, second, sides.new)
    effects = repeats.split(comparison.compare(sides), each_run, edited)
    if fresh is None:
        return Caused(effects.own, effects.repeated)
    to_fresh = comparison.compare(replace(sides, old=fresh, is_same_machine=False, tasks={}))
    leftovers = repeats.leftovers(repeats.split(to_fresh, each_run, set()), effects)
    left_behind = [change for change in leftovers if change.sign != "-"]
    missing = [change for change in leftovers if change.sign == "-"]
    return Caused(effects.own, effects.repeated, left_behind, missing)


@dataclass(frozen=True, slots=True)
class Breakage:
    """What is broken after the working tree: by the edit, or as with the revision."""

    new: list[Problem]
    known: list[Problem]


def of_problems(after: Sequence[Problem], old: Record | None, fresh: Record | None) -> Breakage:
    """Compare the same machines with their last state, and new ones with the revision's first."""
    result = Breakage([], [])
    at_first, before = [state.problems for state in old.states] if old else [(), ()]
    for problem in after:
        (result.known if _is_among(problem, before) else result.new).append(problem)
    seen = {problem.key for problem in after}
    for problem in fresh.states[0].problems if fresh else ():
        if problem.key not in seen:
            only_new = replace(problem, text=f"{problem.text}, but only on new machines")
            (result.known if _is_among(problem, at_first) else result.new).append(only_new)
    return result


def _is_among(problem: Problem, known: Sequence[Problem]) -> bool:
    """Return whether the same thing was broken, unless it now exits with another code."""
    same = [problem, *(other for other in known if other.key == problem.key)]
    codes = {code for own in same for code in _EXIT_CODE.findall(own.text)}
    return len(same) > 1 and len(codes) <= 1


def by_host(problems: Sequence[Problem]) -> Mapping[str, list[Change]]:
    """Return problems as the lines of a report."""
    changes: dict[str, list[Change]] = {}
    for problem in problems:
        lines = tuple(f"  {line}" for line in problem.log)
        change = Change("!", problem.kind, problem.name, problem.text, lines=lines)
        changes.setdefault(problem.host, []).append(change)
    return changes
