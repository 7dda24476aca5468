"""Run one example under both tools, and compare what they report and what they leave behind."""

import os
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple, Protocol

import pytest
from hypothesis import HealthCheck, currently_in_test_context, event, settings

from tests.differential.machine import Result
from tests.examples import IS_FULL_SIZE

STEPS = ("check", "first", "second")
"""The runs of an example: in check mode, then twice for real."""

SCALE = float(os.environ.get("DIFFERENTIAL_SCALE", "0"))
"""The factor for the number of examples in a long run. 0 selects the short, seeded run."""


class Tools(Protocol):
    """Runs a module of either tool, as `Machine` does."""

    def provision(self, module: str, args: Mapping[str, Any], check: bool = False) -> Result: ...

    def reference(self, module: str, args: Mapping[str, Any], check: bool = False) -> Result: ...


class World(Protocol):
    """What a module acts on: a folder, the accounts of a node, Docker's volumes."""

    def reset(self, state: Any) -> None:
        """Remove what earlier examples left, and create this starting state."""

    def snapshot(self) -> Any:
        """Return the current state as a value that can be compared."""


@dataclass(frozen=True)
class Example:
    """A call of a module, and the state that `World.reset` creates before it."""

    module: str
    args: Mapping[str, Any]
    state: Any = None


@dataclass(frozen=True)
class Step:
    """One run of a module. ``result`` is only for messages and for `Difference.explains`."""

    failed: bool
    changed: bool
    returned: Mapping[str, Any]
    state: Any
    result: Result = field(compare=False)


class Run(NamedTuple):
    """The starting state, and the three runs of one tool."""

    before: Any
    check: Step
    first: Step
    second: Step


@dataclass(frozen=True)
class Difference:
    """A deliberate difference, which docs/reference/compatibility.md lists.

    Parameters:
        subject: the modules, as Markdown.
        text: what provision does, what the reference does, and why.
        example: shows the difference. A test fails if it no longer does.
        explains: receives an example, provision's run and the reference's run. It must check that
            provision did what ``text`` says, so that it hides no other fault.
    """

    subject: str
    text: str
    example: Any
    explains: Callable[[Any, Any, Any], bool]


def compare(
    tools: Tools,
    world: World,
    example: Example,
    returned: Callable[[Result], Mapping[str, Any]] = lambda result: {},
    known: Sequence[Difference] = (),
) -> Difference | None:
    """Fail unless the tools agree, or a known difference explains the example. Return that one.

    Parameters:
        returned: selects the return values to compare from a successful result.
    """
    theirs = _run(tools.reference, world, example, returned)
    ours = _run(tools.provision, world, example, returned)
    assert ours.check.state == ours.before, f"check mode changed something: {example}"
    first = theirs.first
    _count("fails" if first.failed else "changes" if first.changed else "changes nothing")
    if ours == theirs:
        return None
    for difference in known:
        if difference.explains(example, ours, theirs):
            _count(f"known: {difference.text[:60]}")
            return difference
    pytest.fail(_describe(example, ours, theirs), pytrace=False)


def generated(number: int) -> Callable:
    """Run a test with this many fixed examples, a fifth of them, or SCALE times as many."""
    configure = settings(
        max_examples=max(1, round(number * (SCALE or (1 if IS_FULL_SIZE else 0.2)))),
        derandomize=not SCALE,
        database=None,
        deadline=None,
        report_multiple_bugs=False,
        suppress_health_check=[HealthCheck.too_slow, HealthCheck.function_scoped_fixture],
    )
    return lambda test: pytest.mark.scaled(configure(test))


def _count(outcome: str) -> None:
    if currently_in_test_context():
        event(outcome)


def _run(tool: Callable[..., Result], world: World, example: Example, returned: Callable) -> Run:
    world.reset(example.state)
    before = world.snapshot()
    steps = []
    for name in STEPS:
        result = tool(example.module, example.args, name == "check")
        failed = bool(result.get("failed"))
        changed = not failed and bool(result.get("changed"))
        values = {} if failed else returned(result)
        steps.append(Step(failed, changed, values, world.snapshot(), result))
    return Run(before, *steps)


def _describe(example: Example, ours: Run, theirs: Run) -> str:
    lines = [f"provision and the reference differ for {example}"]
    if ours.before != theirs.before:
        lines += ["the starting states differ", *_pair("state", ours.before, theirs.before)]
    for name, our, their in zip(STEPS, ours[1:], theirs[1:], strict=True):
        if our != their:
            lines.append(f"{name} run:")
            for key in ("failed", "changed", "returned", "state"):
                lines += _pair(key, getattr(our, key), getattr(their, key))
            lines += _pair("msg", our.result.get("msg"), their.result.get("msg"))
    return "\n".join(lines)


def _pair(name: str, ours: Any, theirs: Any) -> list[str]:
    if ours == theirs:
        return []
    if isinstance(ours, Mapping) and isinstance(theirs, Mapping):
        return [
            line
            for key in {**ours, **theirs}
            for line in _pair(f"{name}[{key!r}]", ours.get(key, ...), theirs.get(key, ...))
        ]
    return [f"  {name}", f"    provision: {ours!r}", f"    reference: {theirs!r}"]
