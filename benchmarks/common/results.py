"""Save and print the result of a benchmark: a table, a JSON file and a chart."""

import dataclasses
import json
from collections.abc import Mapping
from pathlib import Path

from common import chart, machine, peers
from common.measure import Measurements

RESULTS = Path(__file__).resolve().parent.parent / "results"


def save(
    name: str,
    title: str,
    figures: Mapping[str, Measurements],
    details: Mapping[str, str] | None = None,
    *,
    base: str = "provision",
    baselines: Mapping[str, str] | None = None,
) -> None:
    """Print the table, and write ``results/NAME.json`` and ``results/NAME.svg``.

    Parameters:
        details: further figures with their units, by what they measure.
        base: the contender that is the baseline for the ratios.
        baselines: each contender's own baseline; ``base`` is then only their heading.
    """
    description = machine.describe()
    print(f"\n{title} ({description})")
    print(f"{'':<30}{'wall':>10}{'CPU':>10}{'x ' + base:>14}")
    for tool, values in figures.items():
        ratio = values.wall / figures[baselines[tool] if baselines else base].wall
        print(f"{tool:<30}{values.wall:>8.2f} s{values.cpu:>8.2f} s{ratio:>13.1f}x")
    details = {**(details or {}), "versions": peers.versions(figures)}
    for what, value in details.items():
        print(f"{what}: {value}")
    RESULTS.mkdir(exist_ok=True)
    data = {
        "title": title,
        "machine": description,
        "base": base,
        "figures": {tool: dataclasses.asdict(values) for tool, values in figures.items()},
        "details": details,
        **({"baselines": baselines} if baselines else {}),
    }
    (RESULTS / f"{name}.json").write_text(json.dumps(data, indent=2) + "\n")
    bars = {tool: values.wall for tool, values in figures.items()}
    svg = chart.bars(f"{title} ({description})", bars, base=base, baselines=baselines)
    (RESULTS / f"{name}.svg").write_text(svg)
