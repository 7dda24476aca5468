"""The steps of 0.5.0 and 0.6.0, which were functions that had their context with them."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, fields, replace
from functools import partial
from typing import Any

from provision.cluster.executor import approval
from provision.cluster.model.changes import Effect
from provision.cluster.steps.consent import Consent
from provision.cluster.steps.step import CheckableStep, Context, Reach, Step
from provision.terminal import clean


@dataclass(frozen=True)
class FunctionStep(Step[Any]):
    description: str
    function: Callable[[], Any]
    find_effects: Callable[[], Sequence[Effect]] = tuple
    reach: Reach = Reach.NODES
    disturbs: bool = True
    repairs: bool = False
    plays: bool = False
    restarts_docker: bool = False

    def describe(self) -> str:
        return self.description

    def look_again(self, context: Any = None, /) -> Sequence[Effect]:
        return self.find_effects()

    def run(self, context: Any = None, /) -> Any:
        return self.function()


@dataclass(frozen=True)
class _CheckableFunctionStep(FunctionStep, CheckableStep[Any]):
    dry_run: Callable[[], Any] = tuple

    def run(self, context: Any = None, /, *, check: bool = False) -> Any:
        return self.dry_run() if check else self.function()


def function_step(
    description: str,
    run: Callable[[], Any],
    effects: Sequence[Effect] = (),
    details: Sequence[str] = (),
    question: str = "",
    *,
    look_again: Callable[[], Sequence[Effect]] = tuple,
    dry_run: Callable[[], Any] | None = None,
    **properties: Any,
) -> FunctionStep:
    """Take the arguments of the earlier ``Step``."""
    step = FunctionStep(description, run, look_again, expected=effects, notes=details, **properties)
    step = replace(step, question=question)
    return with_dry_run(step, dry_run) if dry_run else step


def with_dry_run(step: FunctionStep, dry_run: Callable[[], Any]) -> FunctionStep:
    values = {field.name: getattr(step, field.name) for field in fields(step)}
    values["dry_run"] = dry_run
    return _CheckableFunctionStep(**values)


def bound(step: Step[Context], context: Context, question: str = "") -> FunctionStep:
    """Return a step that needs no context. It keeps its own rule for approval, if it has one."""
    is_checkable = isinstance(step, CheckableStep)
    run: Callable[..., Any] = partial(step.run, context)
    return function_step(
        step.describe(),
        run,
        step.effects(),
        list(map(clean, step.details())),
        question or step.question,
        look_again=partial(step.look_again, context),
        dry_run=partial(run, check=True) if is_checkable else None,
        reach=step.reach,
        disturbs=step.disturbs,
        repairs=step.is_repair,
        plays=step.plays,
        restarts_docker=step.restarts_docker,
    )


class Action(Step[Context]):
    bound = bound


class CheckableAction(Action[Context], CheckableStep[Context]):
    pass


def describe(steps: Sequence[FunctionStep], show: Callable[[str], None]) -> Any:
    return approval.describe(steps, lambda step: None, show)


def carry_out(steps: Sequence[FunctionStep], consent: Consent) -> Any:
    return approval.carry_out(steps, None, consent)
