"""Let a running step take the cluster's lock for a restart that no plan could foresee.

Only a playbook's run shows for certain which Engines are outdated, and a cluster whose machines
were stopped could not be locked before the first step.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar

_lock: ContextVar[Callable[[], object]] = ContextVar("lock", default=lambda: None)


@contextmanager
def offered(lock: Callable[[], object]) -> Iterator[None]:
    """Let the steps in the block use their executor's lock."""
    token = _lock.set(lock)
    try:
        yield
    finally:
        _lock.reset(token)


def take() -> None:
    """Keep deployments out until the command ends. Outside a step, do nothing."""
    _lock.get()()
