"""Work on several machines at the same time, and report their errors together."""

import threading
from collections.abc import Callable, Mapping, Sequence

from provision import grouping
from provision.errors import MachineError, ProvisionError
from provision.threads import ThreadPool

_THREAD_NAME = "provision-machine"


def on_each_machine(names: Sequence[str], act: Callable[[str], None]) -> dict[str, ProvisionError]:
    """Call a function with each machine's name, in parallel, and return the errors by machine.

    Raises:
        KeyboardInterrupt: the user pressed Ctrl-C. The message lists the finished machines.
    """
    failures: dict[str, ProvisionError] = {}
    finished: list[str] = []

    def attempt(name: str) -> None:
        try:
            act(name)
            finished.append(name)
        except ProvisionError as error:
            failures[name] = error

    try:
        with ThreadPool(max(1, min(len(names), 8)), _THREAD_NAME) as pool:
            list(pool.map(attempt, names))
    except KeyboardInterrupt:
        unfinished = grouping.names(name for name in names if name not in finished)
        completed = grouping.names(finished) or "no machine"
        raise KeyboardInterrupt(f"finished: {completed}; not finished: {unfinished}") from None
    return {name: failures[name] for name in names if name in failures}


def wait_for_interrupted_machines() -> None:
    """Wait for the threads that Ctrl-C has left behind, which may still create machines."""
    for thread in threading.enumerate():
        if thread.name.startswith(_THREAD_NAME):
            thread.join()


def raise_failures(failures: Mapping[str, ProvisionError], problem: str) -> None:
    """Raise one error for the errors of several machines.

    Parameters:
        problem: follows "2 machines" in the message, for example "could not be created".
    """
    if not failures:
        return
    if len(failures) == 1:
        raise next(iter(failures.values()))
    errors = "\n".join(f"{name}: {error.render()}" for name, error in failures.items())
    raise MachineError(
        f"{len(failures)} machines {problem}:\n{errors}",
        hint="run the same command again for the remaining machines",
    )
