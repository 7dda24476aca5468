"""Wait for a condition in a test."""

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
