"""Ask before a command stops, moves or deletes something."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any

from provision.cluster.model.changes import Effect
from provision.errors import UsageError


@dataclass(frozen=True, slots=True)
class Consent:
    """What the user has allowed in advance, and how to ask for the rest.

    Parameters:
        yes: approves everything except the loss of data that a service or container uses.
        delete_volumes: approves that loss.
        show: prints a line.
        prompt: asks a question, and raises an error unless the answer is yes. None if there is no
            terminal.
        option: the option that sets ``yes``.
        show_effect: gets the effects in place of ``show``.
        show_plan: gets a cluster's name and the ``UpPlan`` that needs approval, before the
            question. It may raise an error to refuse the plan.
    """

    yes: bool = False
    delete_volumes: bool = False
    show: Callable[[str], None] = lambda line: None
    prompt: Callable[[str], object] | None = None
    option: str = "--yes"
    show_effect: Callable[[Effect], object] | None = None
    show_plan: Callable[[str, Any], object] = lambda name, plan: None

    def announce(self, effects: Sequence[Effect]) -> None:
        """Show effects without asking."""
        for effect in effects:
            if self.show_effect:
                self.show_effect(effect)
            else:
                self.show(str(effect))

    def ask(self, effects: Sequence[Effect], question: str = "Continue?") -> None:
        """Show the effects of a command, and return if they are approved.

        Raises:
            UsageError: they need an option that was not given.
        """
        self.announce(effects)
        losses = [] if self.delete_volumes else [e for e in effects if e.loses_data]
        if self.yes and not losses:
            return
        if self.prompt is not None and not self.yes:
            self.prompt(_with_losses(question, losses))
        elif losses:
            options = "--delete-volumes" if self.yes else f"{self.option} --delete-volumes"
            raise _refusal(losses, options)
        else:
            raise UsageError(
                "nothing was changed, because this command needs confirmation and standard input "
                "is not a terminal",
                hint=f"use {self.option} to confirm it",
            )


def _with_losses(question: str, losses: Sequence[Effect]) -> str:
    deleted = "; ".join(effect.subject for effect in losses if effect.destroys)
    if deleted:
        return f"This deletes data for good: {deleted}. {question}"
    moved = "; ".join(effect.subject for effect in losses)
    return f"This separates tasks from their data: {moved}. {question}" if moved else question


def _refusal(losses: Sequence[Effect], options: str) -> UsageError:
    """Return the error for deleted data, or else for services that would move away from theirs."""
    if deletions := [effect for effect in losses if effect.destroys]:
        return UsageError(
            "nothing was changed, because this would delete data that is or may be in use:"
            + "".join(f"\n  {effect.subject}" for effect in deletions),
            hint="copy the data to another place first, as `provision node drain --move-data NODE` "
            f"does for named volumes and folders; once you no longer need it, add {options}",
        )
    return UsageError(
        "nothing was changed, because tasks would start on other nodes without their data:"
        + "".join(f"\n  {effect.subject}" for effect in losses),
        hint="move a single replica first with `provision cluster home SERVICE --move`; or add "
        f"{options} to let the tasks start empty, while their files stay on the old node",
    )
