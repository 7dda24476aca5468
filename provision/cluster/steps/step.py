"""The steps of a command. The same objects are shown, approved and run."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from enum import Enum, auto
from functools import partial
from typing import Any, ClassVar, Generic, TypeVar

from provision.cluster.model.changes import Effect, Verb
from provision.cluster.steps.consent import Consent
from provision.errors import UsageError
from provision.terminal import clean


class Reach(Enum):
    """What a kind of step changes, which decides what the executor demands."""

    WORKSPACE = auto()
    """Only this workspace's files, so the cluster may be imported."""
    OWNERSHIP = auto()
    """Which machines belong to the cluster. It may be new, so the planner checks their owner."""
    MACHINES = auto()
    """Machines, which are their creator's to stop, even if another cluster has adopted them."""
    NODES = auto()
    """Anything on the nodes. Each one that answers has to belong to this workspace."""


@dataclass(frozen=True, slots=True)
class Step:
    """An ``Action`` together with what it runs on. That class explains the other fields.

    Parameters:
        question: has to be answered before any step runs.
        terminal_only: without a terminal, the step needs no approval. Scripts that were written
            before its question existed keep working.
        dry_run: reports what the step would change, as a playbook can, in place of its description.
    """

    description: str
    run: Callable[[], Any]
    effects: Sequence[Effect] = ()
    details: Sequence[str] = ()
    question: str = ""
    terminal_only: bool = False
    reach: Reach = Reach.NODES
    disturbs: bool = True
    repairs: bool = False
    look_again: Callable[[], Sequence[Effect]] = tuple
    dry_run: Callable[[], Any] | None = None
    plays: bool = False
    restarts_docker: bool = False


RESTART_NOTE = "note: a restart of Docker also starts services that stopped with their node"

Context = TypeVar("Context")


@dataclass(frozen=True, kw_only=True)
class Action(ABC, Generic[Context]):
    """A step of a pure planner: a frozen dataclass, which can run again after an interruption.

    The defaults give a new kind of step all safeguards.

    Parameters:
        expected, notes: the effects and details that the planner knows.

    Attributes:
        disturbs: whether it conflicts with deployments even if it has no effects.
        repairs: whether it runs without first finishing the work of interrupted commands, because
            it does that itself, or because that work may be what fails.
        restarts_docker: whether it may do so, which adds ``RESTART_NOTE`` to a dry run.
    """

    expected: Sequence[Effect] = ()
    notes: Sequence[str] = ()

    reach: ClassVar[Reach] = Reach.NODES
    disturbs: ClassVar[bool] = True
    repairs: ClassVar[bool] = False
    restarts_docker: ClassVar[bool] = False

    @property
    def plays(self) -> bool:
        """Whether it runs a shipped playbook, so that the project's roles have to be usable."""
        return False

    @abstractmethod
    def describe(self) -> str:
        """Return a line for the user, such as "drain n1"."""

    def details(self) -> Sequence[str]:
        """Return further lines that the user needs for the decision."""
        return self.notes

    def effects(self) -> Sequence[Effect]:
        """Return what stops, moves or is deleted. Waiting and bookkeeping have no effects."""
        return self.expected

    def look_again(self, context: Context, /) -> Sequence[Effect]:
        """Return the effects by the nodes' present state, if the step can delete their data."""
        return ()

    @abstractmethod
    def run(self, context: Context, /) -> Any:
        """Do it. Raises ModuleFailed, NoAnswer or ProvisionError."""

    def bound(self, context: Context, question: str = "", *, terminal_only: bool = False) -> Step:
        """Return it in the form that the executor runs."""
        return Step(
            self.describe(),
            partial(self.run, context),
            self.effects(),
            list(map(clean, self.details())),
            question,
            terminal_only,
            self.reach,
            self.disturbs,
            self.repairs,
            partial(self.look_again, context),
            plays=self.plays,
            restarts_docker=self.restarts_docker,
        )


class CheckableAction(Action[Context]):
    """A step that finds out itself what it changes, and reports that in a dry run."""

    @abstractmethod
    def run(self, context: Context, /, *, check: bool = False) -> Any:
        """Do it, or change nothing with ``check``."""

    def bound(self, context: Context, question: str = "", *, terminal_only: bool = False) -> Step:
        step = super().bound(context, question, terminal_only=terminal_only)
        return replace(step, dry_run=partial(self.run, context, check=True))


def describe(steps: Sequence[Step], show: Callable[[str], None]) -> Any:
    """Do a dry run, and return the result of the last step that has its own."""
    result = None
    for number, step in enumerate(steps, 1):
        if step.dry_run is None:
            show(clean(f"{number}. {step.description}"))
        for line in (*step.details, *step.effects):
            show(clean(f"   {line}"))
        result = step.dry_run() if step.dry_run else result
    if any(step.restarts_docker for step in steps):
        show(RESTART_NOTE)
    return result


class Approval:
    """Show steps, get the consent to them, and remember which effects it covers.

    Attributes:
        has_asked: whether a person was asked, which may have taken any time.

    Raises:
        UsageError: the steps need an option that was not given. Nothing was changed.
    """

    def __init__(self, steps: Sequence[Step], consent: Consent) -> None:
        binding = [step for step in steps if consent.prompt or not step.terminal_only]
        question = " ".join(dict.fromkeys(step.question for step in binding if step.question))
        effects = list(dict.fromkeys(effect for step in binding for effect in step.effects))
        for number, step in enumerate(steps, 1):
            if question and consent.prompt and not consent.yes and len(steps) > 1:
                consent.show(clean(f"{number}. {step.description}"))
            for line in (*step.details, *(() if step in binding else step.effects)):
                consent.show(str(line))
        self._consent, self._covers_questions = consent, bool(question) or consent.yes
        if not question and (consent.delete_volumes or not any(e.loses_data for e in effects)):
            consent = replace(consent, yes=True)
        consent.ask(effects, question or "Continue?")
        self.has_asked = not consent.yes
        self._effects = {replace(e, details="") for step in steps for e in step.effects}

    def require(self, step: Step, effects: Sequence[Effect]) -> None:
        """Show the new ones among some effects. Raises UsageError unless they are allowed."""
        known, consent = self._effects, self._consent
        known |= {replace(effect, loses_data=False) for effect in known}
        new = [e for e in effects if e.verb != Verb.KEEP and replace(e, details="") not in known]
        is_loss = not consent.delete_volumes and any(effect.loses_data for effect in new)
        if (consent.prompt or not step.terminal_only) and (
            is_loss or (new and self.has_asked) or (step.question and not self._covers_questions)
        ):
            raise UsageError(
                clean(f"did not {step.description}, because the cluster has changed since the plan")
                + "".join(f"\n  {effect}" for effect in new),
                hint="run the same command again to see the new plan",
            )
        replace(consent, yes=True, delete_volumes=True).ask(new)
        known |= {replace(effect, details="") for effect in new}

    def run(self, step: Step) -> Any:
        """Run a step, unless it would now delete something that is not approved."""
        self.require(step, [effect for effect in step.look_again() if effect.destroys])
        return step.run()


def carry_out(steps: Sequence[Step], consent: Consent) -> Any:
    """Get the approval of steps whose caller has the locks, and return the last one's result."""
    return [None, *map(Approval(steps, consent).run, steps)][-1]
