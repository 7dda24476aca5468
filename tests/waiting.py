"""Wait for a condition in a test, or replace the clock."""

import time
from types import SimpleNamespace

from provision.waiting import attempts


def eventually(read, what="the condition holds", *, accept=bool, timeout=280, interval=0.5):
    """Call ``read`` until its result is accepted, and return it. Fail with the last result.

    The default timeout allows for a busy machine, and ends before pytest's own.
    """
    __tracebackhide__ = True
    for _ in attempts(timeout, interval):
        if accept(result := read()):
            return result
    raise AssertionError(f"timed out waiting until {what}; the last result was {result!r}")


def replace_clock(monkeypatch, module, **functions):
    """Replace functions of ``time`` for one module, so that other threads keep the real ones."""
    clock = SimpleNamespace(**(vars(time) | functions))
    monkeypatch.setattr(f"{module}.time", clock)
    return clock
