"""Choose a sequence of operations. The same seed always results in the same sequence."""

import random
from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace

from tests.soak.model import KINDS, SIGNALS, Kill, Operation, State, state_after

KILL_PROBABILITY = 0.5
"""The probability that a command is killed once and then repeated."""


def plan(
    seed: int, count: int, start: State, kinds: Collection[str] = tuple(KINDS)
) -> list[Operation]:
    """Return a sequence of operations, each possible in the state after the previous ones.

    Parameters:
        count: the number of operations.
        kinds: the kinds of operations to choose from.

    Raises:
        ValueError: no operation of these kinds is possible.
    """
    rng = random.Random(seed)
    state = start
    operations: list[Operation] = []
    for _ in range(count):
        operation = _choose(rng, state, kinds, operations)
        operations.append(operation)
        state = state_after(state, operation)
    return operations


def parse(steps: Sequence[str], start: State) -> list[Operation]:
    """Return the operations with these descriptions, such as ``replace node 3``.

    Raises:
        ValueError: an operation is not possible after the previous ones.
    """
    state, operations = start, []
    for step in steps:
        choices = {str(choice): choice for kind in KINDS.values() for choice in kind.choices(state)}
        if step not in choices:
            raise ValueError(f"'{step}' is not possible here; --plan lists examples")
        operations.append(choices[step])
        state = state_after(state, choices[step])
    return operations


def closing(state: State) -> Iterator[Operation]:
    """Yield the operations that activate all drained nodes at the end."""
    for node in sorted(state.drained):
        yield Operation("activate", node)


def _choose(
    rng: random.Random, state: State, kinds: Collection[str], previous: Sequence[Operation]
) -> Operation:
    choices_by_kind = {
        name: list(choices)
        for name, kind in KINDS.items()
        if name in kinds and (choices := kind.choices(state))
    }
    if not choices_by_kind:
        raise ValueError(f"none of {', '.join(sorted(kinds))} is possible with {state}")
    names = list(choices_by_kind)
    (name,) = rng.choices(names, weights=[KINDS[kind_name].weight for kind_name in names])
    choices = choices_by_kind[name]
    if name == "fault":  # every fault is chosen once before one is repeated
        fault_counts = Counter(
            operation.subject for operation in previous if operation.kind == name
        )
        lowest_count = min(fault_counts[choice.subject] for choice in choices)
        choices = [choice for choice in choices if fault_counts[choice.subject] == lowest_count]
    operation = rng.choice(choices)
    if KINDS[name].killable and rng.random() < KILL_PROBABILITY:
        kill = Kill(rng.choice(SIGNALS), round(rng.random(), 2))
        return replace(operation, kill=kill)
    return operation
