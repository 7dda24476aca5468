"""Leaving a thread pool's `with` block waits for its threads, except after Ctrl-C."""

import threading
import time

import pytest

from provision.threads import ThreadPool


def test_ctrl_c_does_not_wait_for_a_thread_and_cancels_the_queue() -> None:
    released = threading.Event()
    with pytest.raises(KeyboardInterrupt), ThreadPool(1) as pool:
        first = pool.submit(released.wait, 60)
        second = pool.submit(print)
        raise KeyboardInterrupt
    assert not first.done() or first.cancelled()
    assert second.cancelled()
    released.set()


def test_an_error_waits_for_all_threads() -> None:
    with pytest.raises(OSError), ThreadPool(1) as pool:
        futures = [pool.submit(time.sleep, 0.05) for _ in range(2)]
        raise OSError
    assert all(future.done() and not future.cancelled() for future in futures)
