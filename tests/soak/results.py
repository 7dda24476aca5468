"""Record each fault of the soak test, and create the tables of docs/reference/reliability.md."""

from __future__ import annotations

import dataclasses
import itertools
import json
import statistics
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path

COLUMNS = ("times caused", "recovered", "median time to recover", "lost", "command that repairs it")
"""The columns that `rows` yields after the name of a group."""

RESULTS = Path(__file__).with_name("results.jsonl")
"""The recorded faults, one per line, from which docs/reference/reliability.md is generated."""


@dataclass(frozen=True, slots=True)
class Outcome:
    """A fault, and how the cluster recovered.

    Parameters:
        during: the command that ran when the fault happened, if any.
        repair: the suggested commands that repaired the cluster; empty if it recovered by itself.
        recovered: whether these commands were sufficient.
        seconds: the time from the end of the fault until the cluster was healthy.
        lost: the number of acknowledged writes and replicas that were missing afterwards.
        seed: the seed of the run.
    """

    fault: str
    during: str = ""
    repair: str = ""
    recovered: bool = True
    seconds: float = 0.0
    lost: int = 0
    seed: int = 0


def append(outcome: Outcome, file: Path) -> None:
    """Append an outcome to a file of results."""
    with file.open("a", encoding="utf-8") as results:
        results.write(json.dumps(dataclasses.asdict(outcome)) + "\n")


def read(file: Path = RESULTS) -> list[Outcome]:
    """Return the outcomes in a file of results."""
    if not file.exists():
        return []
    return [Outcome(**json.loads(line)) for line in file.read_text(encoding="utf-8").splitlines()]


def rows(
    outcomes: Iterable[Outcome], key: Callable[[Outcome], str]
) -> Iterator[tuple[str, int, int, str, int, str]]:
    """Yield one table row per group of outcomes. ``COLUMNS`` describes the columns.

    Parameters:
        key: a function that returns the name of an outcome's group, or "" to exclude the outcome.
    """
    groups: dict[str, list[Outcome]] = {}
    for outcome in outcomes:
        groups.setdefault(key(outcome), []).append(outcome)
    groups.pop("", None)
    for name, group in sorted(groups.items()):
        recovered = [outcome for outcome in group if outcome.recovered]
        median = (
            f"{statistics.median(outcome.seconds for outcome in recovered):.0f} s"
            if recovered
            else "-"
        )
        repairs = sorted({_count_repeats(outcome.repair) or "none needed" for outcome in recovered})
        lost = sum(outcome.lost for outcome in group)
        yield name, len(group), len(recovered), median, lost, "; or ".join(repairs)


def _count_repeats(repair: str) -> str:
    """Replace consecutive runs of the same command with one entry that shows the count."""
    entries = []
    for command, runs in itertools.groupby(repair.split(", ")):
        count = len(list(runs))
        entries.append(command if count == 1 else f"{command} ({count} runs)")
    return ", ".join(entries)
