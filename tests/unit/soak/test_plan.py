"""The soak test's plan contains only possible operations, for any seed."""

from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from tests.examples import examples
from tests.soak.faults import FAULTS
from tests.soak.model import KINDS, Limits, Operation, Service, State, initial_state, state_after
from tests.soak.plan import closing, parse, plan

seeds = st.integers(0, 2**32)


@st.composite
def starts(draw: st.DrawFn) -> State:
    least = draw(st.integers(3, 4))
    limits = Limits(least=least, most=draw(st.integers(least, 6)), managers=3)
    return initial_state(limits, draw(st.integers(least, limits.most)))


def states(start: State, operations: list[Operation]) -> list[State]:
    """Return the state before each operation, and the final state."""
    sequence = [start]
    for operation in operations:
        sequence.append(state_after(sequence[-1], operation))
    return sequence


@examples(25)
@given(seeds, starts(), st.integers(0, 60))
def test_every_operation_is_possible_in_its_state(seed: int, start: State, count: int) -> None:
    operations = plan(seed, count, start)
    assert len(operations) == count
    for state, operation in zip(states(start, operations), operations, strict=False):
        assert replace(operation, kill=None) in KINDS[operation.kind].choices(state)


@examples(25)
@given(seeds, starts())
def test_a_seed_always_gives_the_same_operations(seed: int, start: State) -> None:
    full_plan = plan(seed, 30, start)
    assert plan(seed, 30, start) == full_plan
    assert plan(seed, 12, start) == full_plan[:12]


@examples(25)
@given(seeds, starts())
def test_the_number_of_nodes_stays_within_the_limits(seed: int, start: State) -> None:
    for state in states(start, plan(seed, 50, start)):
        assert state.limits.least <= state.nodes <= state.limits.most
        assert len(state.active) >= 2
        assert all(1 <= node <= state.nodes for node in state.drained)


@examples(25)
@given(seeds, starts())
def test_managers_are_never_removed(seed: int, start: State) -> None:
    operations = plan(seed, 50, start)
    for operation in operations:
        if operation.kind.endswith("shrink"):
            assert operation.count is not None
            assert operation.count >= start.limits.managers


@examples(25)
@given(seeds, starts())
def test_all_nodes_are_active_at_the_end(seed: int, start: State) -> None:
    state = states(start, plan(seed, 50, start))[-1]
    for operation in closing(state):
        state = state_after(state, operation)
    assert not state.drained


@examples(25)
@given(seeds, starts())
def test_only_deployed_services_are_changed(seed: int, start: State) -> None:
    deployed = {service.name for service in start.services}
    for operation in plan(seed, 50, start):
        if operation.kind == "deploy":
            assert operation.subject not in deployed
            deployed.add(operation.subject)
        elif operation.kind in ("scale", "update"):
            assert operation.subject in deployed


def test_an_update_changes_the_version_and_scaling_does_not() -> None:
    start = State(Limits(), 3, services=(Service("red", 2),))
    updated = state_after(start, Operation("update", subject="red"))
    assert updated.service("red") == Service("red", 2, version=2)
    assert state_after(updated, Operation("scale", subject="red", count=4)).services == (
        Service("red", 4, version=2),
    )


def test_impossible_operations_are_refused() -> None:
    start = State(Limits(), 3)
    with pytest.raises(ValueError, match="'shrink to 2' is not possible"):
        state_after(start, Operation("shrink", count=2))
    with pytest.raises(ValueError, match="none of activate, shrink is possible"):
        plan(1, 1, start, ["shrink", "activate"])


def test_listed_steps_are_parsed_in_the_state_that_earlier_steps_leave() -> None:
    start = State(Limits(), 3)
    assert parse(["grow to 4", "replace node 4"], start) == [
        Operation("grow", count=4),
        Operation("replace", 4),
    ]
    with pytest.raises(ValueError, match="'replace node 4' is not possible"):
        parse(["replace node 4"], start)


def test_every_kind_of_operation_is_chosen() -> None:
    start = State(Limits(), 3)
    chosen_kinds = {operation.kind for seed in range(20) for operation in plan(seed, 50, start)}
    assert chosen_kinds == set(KINDS)


def test_an_overlapped_removal_needs_a_spare_node_and_removes_it() -> None:
    start, step = State(Limits(), 3), "overlap shrink planning (imported) to 3"
    operations = parse(["grow to 4", "upgrade node 4", "drain node 4", step], start)
    assert states(start, operations)[-1] == start
    with pytest.raises(ValueError, match="is not possible"):
        parse([step], start)


def test_every_overlap_is_chosen_for_both_workspaces_and_gets_no_further_kill() -> None:
    kinds = ["grow", *(kind for kind in KINDS if kind.startswith("overlap"))]
    overlaps = [o for o in plan(1, 300, State(Limits(), 3), kinds) if o.kind != "grow"]
    subjects = "backup, deployment, killed holder, frozen holder, machine, locked, planning"
    assert {(o.subject, o.kill) for o in overlaps} == {
        (subject + end, None) for subject in subjects.split(", ") for end in ("", " (imported)")
    }


def test_every_fault_is_caused_once_before_one_is_repeated() -> None:
    sequence = plan(1, len(FAULTS), State(Limits(), 3), ["fault"])
    assert {operation.subject for operation in sequence} == set(FAULTS)
