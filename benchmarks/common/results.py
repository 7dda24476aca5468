"""Save and print the result of a benchmark: a table, a JSON file and a chart."""

from __future__ import annotations

import dataclasses
import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from common import chart, machine
from common.measure import Measurements

RESULTS = Path(__file__).resolve().parent.parent / "results"


@dataclass(frozen=True)
class Goal:
    """A goal of the project.

    Parameters:
        value: the measured value.
        limit: the value to reach.
        at_least: whether higher values are better.
        note: the reason if the goal is not reached.
    """

    what: str
    value: float
    limit: float
    at_least: bool = False
    unit: str = ""
    note: str = ""

    @property
    def reached(self) -> bool:
        return self.value >= self.limit if self.at_least else self.value <= self.limit


def save(
    name: str,
    title: str,
    figures: Mapping[str, Measurements],
    goals: Sequence[Goal] = (),
    *,
    base: str = "provision",
) -> None:
    """Print the table, and write ``results/NAME.json`` and ``results/NAME.svg``.

    Parameters:
        base: the contender that is the baseline for the ratios.
    """
    description = machine.describe()
    print(f"\n{title} ({description})")
    print(f"{'':<30}{'wall':>10}{'CPU':>10}{'x ' + base:>14}")
    for tool, values in figures.items():
        ratio = values.wall / figures[base].wall
        print(f"{tool:<30}{values.wall:>8.2f} s{values.cpu:>8.2f} s{ratio:>13.1f}x")
    for goal in goals:
        sign = "at least" if goal.at_least else "at most"
        verdict = "reached" if goal.reached else "NOT REACHED"
        limit = f"{sign} {goal.limit:g}{goal.unit}"
        print(f"{goal.what}: {goal.value:.3g}{goal.unit} (goal: {limit}) {verdict}")
    RESULTS.mkdir(exist_ok=True)
    data = {
        "title": title,
        "machine": description,
        "base": base,
        "figures": {tool: dataclasses.asdict(values) for tool, values in figures.items()},
        "goals": [{**dataclasses.asdict(goal), "reached": goal.reached} for goal in goals],
    }
    (RESULTS / f"{name}.json").write_text(json.dumps(data, indent=2) + "\n")
    bars = {tool: values.wall for tool, values in figures.items()}
    (RESULTS / f"{name}.svg").write_text(chart.bars(f"{title} ({description})", bars, base=base))


def slowdown(figures: Mapping[str, Measurements], peer: str, base: str = "provision") -> float:
    """Return the wall time of ``peer`` divided by that of ``base``."""
    return figures[peer].wall / figures[base].wall
