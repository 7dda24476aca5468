"""Set apart what each run of the revision changes anyway. These functions change nothing."""

import re
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, replace

from provision.rehearsal.changes.record import MachineRecord
from provision.report.changes import Change

_VARYING = re.compile(r"[0-9a-f]{6,}|\d+")
"""Times, counters and hashes differ from run to run."""


@dataclass(frozen=True, slots=True)
class Split:
    """Changes by their cause: the edit, or each run."""

    own: list[Change]
    repeated: list[Change]


def split(changes: Sequence[Change], repeats: Sequence[Change], edited: set[str]) -> Split:
    """Subtract the changes of the revision's second run, line by line.

    Parameters:
        edited: the result of ``edited_files``.
    """
    unmatched: dict[str, list[Change]] = {}
    for repeat in repeats:
        unmatched.setdefault(_pattern(f"{repeat.sign} {repeat.text}"), []).append(repeat)
    result = Split([], [])
    for change in changes:
        similar = unmatched.get(_pattern(f"{change.sign} {change.text}"), [])
        same = [repeat for repeat in similar if repeat.name == change.name]
        # Only what is new or gone, such as a release's folder, has another name in each run.
        candidates = same or (similar if change.sign in "+-" else [])
        if not candidates:
            result.own.append(change)
            continue
        similar.remove(repeat := candidates[0])
        lines = _other_lines(change.lines, repeat.lines)
        if lines or change.name in edited:
            result.own.append(replace(change, lines=lines or change.lines))
        else:
            result.repeated.append(change)
    return result


def edited_files(first: MachineRecord, second: MachineRecord, after: MachineRecord) -> set[str]:
    """Return the files in which the revision varies only generated values, but the edit more."""
    return {
        path
        for path in first.files.keys() & second.files.keys() & after.files.keys()
        if first.files[path].outline == second.files[path].outline != after.files[path].outline
    }


def leftovers(found: Split, effects: Split) -> list[Change]:
    """Return the leftovers that are not there only because the machines have had more runs."""
    repeated = {(change.kind, _pattern(change.name)) for change in effects.repeated}
    return [change for change in found.own if (change.kind, _pattern(change.name)) not in repeated]


def _other_lines(lines: Sequence[str], repeated: Sequence[str]) -> tuple[str, ...]:
    unmatched, others = Counter(map(_pattern, repeated)), []
    for line in lines:
        unmatched[_pattern(line)] -= 1
        if unmatched[_pattern(line)] < 0:
            others.append(line)
    return tuple(others)


def _pattern(text: str) -> str:
    return _VARYING.sub("0", text)
