"""Measure commands in turns, so that other load on the machine affects all of them."""

import os
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from common.memory import Peak

LIMIT = 3600
"""Seconds after which a command is terminated."""


@dataclass(frozen=True)
class Contender:
    """A command to measure.

    Parameters:
        before: a function that runs before each round and is not measured.
    """

    name: str
    argv: Sequence[str | Path]
    env: Mapping[str, str] = field(default_factory=dict)
    cwd: Path | None = None
    before: Callable[[], None] | None = None


@dataclass(frozen=True)
class Sample:
    """The measurement of one run.

    Parameters:
        wall: the elapsed seconds.
        cpu: the CPU seconds of the command and the children that it waited for.
        memory: the peak memory of all its processes in MiB.
    """

    wall: float
    cpu: float
    memory: float


@dataclass(frozen=True)
class Measurements:
    """The medians of a contender's rounds."""

    wall: float
    cpu: float
    memory: float
    rounds: int

    @classmethod
    def of(cls, samples: Sequence[Sample]) -> Measurements:
        def median(name: str) -> float:
            return statistics.median(getattr(sample, name) for sample in samples)

        return cls(median("wall"), median("cpu"), median("memory"), len(samples))


class Failed(Exception):
    """A contender failed, so its time is meaningless."""


def measure_once(contender: Contender) -> Sample:
    """Run a command once and measure it.

    Raises:
        Failed: the command failed; the message contains the end of its output.
    """
    if contender.before is not None:
        contender.before()
    with tempfile.TemporaryFile() as output, tempfile.TemporaryDirectory() as scratch:
        env = {**os.environ, **contender.env, "BENCH_SCRATCH": scratch}
        # Ansible must not reuse connections of the previous round, unless all tools do.
        if "ANSIBLE_SSH_ARGS" not in contender.env:
            env["ANSIBLE_SSH_CONTROL_PATH_DIR"] = scratch
        # Installed programs have cached byte code, so all contenders may use it.
        env.pop("PYTHONDONTWRITEBYTECODE", None)
        started = time.perf_counter()
        process = subprocess.Popen(
            [str(word) for word in contender.argv],
            env=env,
            cwd=contender.cwd,
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=subprocess.STDOUT,
        )
        peak = Peak(process.pid)
        peak.start()
        timer = threading.Timer(LIMIT, process.terminate)
        timer.daemon = True  # Otherwise Python waits for it after Ctrl-C.
        timer.start()
        _, status, usage = os.wait4(process.pid, 0)
        timer.cancel()
        wall = time.perf_counter() - started
        memory = peak.stop()
        process.returncode = os.waitstatus_to_exitcode(status)
        if process.returncode:
            output.seek(0)
            text = output.read().decode(errors="replace")[-3000:]
            raise Failed(f"{contender.name} ended with exit code {process.returncode}:\n{text}")
    return Sample(wall, usage.ru_utime + usage.ru_stime, memory)


def interleaved(
    contenders: Sequence[Contender],
    rounds: int,
    *,
    warm_up: bool = True,
    rounds_of: Mapping[str, int] | None = None,
    cold: Collection[str] = (),
) -> dict[str, Measurements]:
    """Run the contenders in turns (a, b, c, a, b, c), and return their medians by name.

    Parameters:
        warm_up: run each contender once first without measuring it, which fills caches.
        rounds_of: the number of rounds for each slow contender, by name.
        cold: the names of contenders without a warm-up.
    """
    samples: dict[str, list[Sample]] = {contender.name: [] for contender in contenders}
    for number in range(-1 if warm_up else 0, rounds):
        for contender in contenders:
            if number >= (rounds_of or {}).get(contender.name, rounds):
                continue
            if number < 0 and contender.name in cold:
                continue
            sample = measure_once(contender)
            line = f"{contender.name:<28} {sample.wall:8.2f} s"
            print(f"  {'warm-up' if number < 0 else number + 1}  {line}", file=sys.stderr)
            if number >= 0:
                samples[contender.name].append(sample)
    return {name: Measurements.of(contender_samples) for name, contender_samples in samples.items()}
