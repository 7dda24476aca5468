"""A value that several threads need is computed once."""

import threading

from provision.templating.once import once


def test_a_value_is_computed_once_for_all_threads() -> None:
    calls: list[str] = []
    barrier = threading.Barrier(5)

    @once(8)
    def make(name: str) -> str:
        calls.append(name)
        threading.Event().wait(0.05)
        return name.upper()

    def request_value() -> None:
        barrier.wait()
        values.append(make("x"))

    values: list[str] = []
    threads = [threading.Thread(target=request_value) for _ in range(5)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert calls == ["x"]
    assert values == ["X"] * 5


def test_a_cached_function_can_call_another() -> None:
    @once(8)
    def factorial(number: int) -> int:
        return number * factorial(number - 1) if number else 1

    assert factorial(5) == 120
