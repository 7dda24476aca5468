"""A cache that computes each value once, even when several threads request it together."""

import threading
from collections.abc import Callable
from functools import lru_cache, wraps

_lock = threading.RLock()


def once[**P, R](maxsize: int) -> Callable[[Callable[P, R]], Callable[P, R]]:
    """Decorate a function like ``functools.lru_cache``, but let only one thread run it at a time.

    Hosts reach the same template at the same time. If each of them compiles it, all of them wait.
    """

    def decorate(function: Callable[P, R]) -> Callable[P, R]:
        cached = lru_cache(maxsize)(function)

        @wraps(function)
        def call(*args: P.args, **kwargs: P.kwargs) -> R:
            with _lock:
                return cached(*args, **kwargs)  # type: ignore[arg-type]

        call.cache_clear = cached.cache_clear  # type: ignore[attr-defined]
        return call

    return decorate


def once_each[**P, R](maxsize: int) -> Callable[[Callable[P, R]], Callable[P, R]]:
    """Like ``once``, but calls with other arguments do not wait. For work outside of Python."""

    def decorate(function: Callable[P, R]) -> Callable[P, R]:
        cached = lru_cache(maxsize)(function)
        lock_of = once(maxsize)(lambda *args, **kwargs: threading.Lock())

        @wraps(function)
        def call(*args: P.args, **kwargs: P.kwargs) -> R:
            with lock_of(*args, **kwargs):
                return cached(*args, **kwargs)  # type: ignore[arg-type]

        call.cache_clear = cached.cache_clear  # type: ignore[attr-defined]
        return call

    return decorate
