"""The steps of a command. The same objects are shown, approved and run."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, Generic, TypeVar

from provision.cluster.survey.changes import Effect
from provision.cluster.survey.consent import Consent
from provision.terminal import clean


@dataclass(frozen=True, slots=True)
class Step:
    """Something that a command does. It can be run again after an interruption.

    Parameters:
        description: begins with a verb, as in "drain n1".
        effects: what stops, moves or is deleted.
        details: further lines that the user needs for the decision.
        question: has to be answered before any step runs.
        terminal_only: without a terminal, the step needs no approval. Scripts that were written
            before its question existed keep working.
    """

    description: str
    run: Callable[[], Any]
    effects: Sequence[Effect] = ()
    details: Sequence[str] = ()
    question: str = ""
    terminal_only: bool = False


Context = TypeVar("Context")


class Action(ABC, Generic[Context]):
    """A step of a pure planner: a frozen dataclass, which reaches nodes only in ``run``."""

    @abstractmethod
    def describe(self) -> str:
        """Return a line for the user."""

    def details(self) -> Sequence[str]:
        return ()

    def effects(self) -> Sequence[Effect]:
        """Return what stops, moves or is deleted. Waiting and bookkeeping have no effects."""
        return ()

    @abstractmethod
    def run(self, context: Context, /) -> None:
        """Do it. Raises ModuleFailed, NoAnswer or ProvisionError."""

    def bound(self, context: Context) -> Step:
        """Return it in the form that the gate runs."""
        details = list(map(clean, self.details()))
        return Step(self.describe(), partial(self.run, context), self.effects(), details)


def describe(steps: Sequence[Step], show: Callable[[str], None]) -> None:
    """Show steps for a dry run."""
    for number, step in enumerate(steps, 1):
        show(clean(f"{number}. {step.description}"))
        for line in (*step.details, *step.effects):
            show(clean(f"   {line}"))


def carry_out(steps: Sequence[Step], consent: Consent) -> Any:
    """Show steps, get their approval, run them, and return the result of the last one.

    Raises:
        UsageError: they need an option that was not given. Nothing was changed.
    """
    binding = [step for step in steps if consent.prompt or not step.terminal_only]
    question = " ".join(dict.fromkeys(step.question for step in binding if step.question))
    effects = [effect for step in binding for effect in step.effects]
    for number, step in enumerate(steps, 1):
        if question and consent.prompt and not consent.yes and len(steps) > 1:
            consent.show(clean(f"{number}. {step.description}"))
        for line in (*step.details, *(() if step in binding else step.effects)):
            consent.show(str(line))
    if not question and (consent.delete_volumes or not any(e.loses_data for e in effects)):
        consent = replace(consent, yes=True)
    consent.ask(effects, question or "Continue?")
    result = None
    for step in steps:
        result = step.run()
    return result
