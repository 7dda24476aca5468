"""Record each fault of the soak test, and how the cluster recovered."""

import dataclasses
import json
from dataclasses import dataclass
from pathlib import Path


@dataclass(frozen=True, slots=True)
class Outcome:
    """A fault, and how the cluster recovered.

    Parameters:
        during: the command that ran when the fault happened, if any.
        repair: the suggested commands that repaired the cluster; empty if it recovered by itself.
        recovered: whether these commands were sufficient.
        seconds: the time from the end of the fault until the cluster was healthy.
        lost: the number of findings about missing keys, configs or leftovers. Volumes are not
            counted: a loss there ends the run.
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
