"""Repeat something until it succeeds or the time is up."""

import time
from collections.abc import Iterator


def attempts(timeout: float, interval: float = 0.5) -> Iterator[float]:
    """Yield the elapsed seconds before each attempt, and pause between the attempts.

    There is always a first attempt, and the last one begins after the timeout has passed. An
    attempt that took long on a busy machine is therefore never the only one::

        for _ in attempts(90):
            if not (problem := find_problem()):
                return
        raise MachineError(problem)

    Parameters:
        timeout: seconds. With 0, there is exactly one attempt.
        interval: seconds between two attempts.
    """
    began = time.monotonic()
    elapsed = 0.0
    yield elapsed
    while elapsed < timeout:
        time.sleep(interval)
        elapsed = time.monotonic() - began
        yield elapsed
