"""Show the steps of a command, and get the consent to their effects."""

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Any

from provision.cluster.model.changes import RESTART_NOTE, Effect, Verb
from provision.cluster.steps.caller import DryRunFinished, current
from provision.cluster.steps.consent import Consent
from provision.cluster.steps.step import CheckableStep, Step
from provision.errors import UsageError
from provision.terminal import clean


def _describe(
    steps: Sequence[Step[Any]], context_of: Callable[[Step[Any]], Any], show: Callable[[str], None]
) -> Any:
    """Show the steps of a dry run, and return the result of the last step that has its own."""
    result = None
    for number, step in enumerate(steps, 1):
        if not isinstance(step, CheckableStep):
            show(clean(f"{number}. {step.describe()}"))
        for line in (*step.details(), *step.effects()):
            show(clean(f"   {line}"))
        if isinstance(step, CheckableStep):
            result = step.run(context_of(step))
    if any(step.restarts_docker for step in steps):
        show(RESTART_NOTE)
    return result


def dry_run(
    steps: Sequence[Step[Any]],
    context_of: Callable[[Step[Any]], Any],
    consent: Consent | None = None,
    *,
    lists_steps: bool = True,
) -> Any:
    """Show steps in place of running them, and return the result of ``_describe``.

    Parameters:
        consent, lists_steps: as for ``execute``.

    Raises:
        UsageError: the command would refuse the steps without asking.
        DryRunFinished: the command does not report its dry run itself.
    """
    caller = current()
    show = caller.consent.show if lists_steps else lambda line: None
    result = _describe(steps, context_of, show)
    if caller.reports_dry_run:
        return result
    consent = consent or caller.consent
    if consent.yes:  # The command would not ask, so its refusal is certain.
        Approval(steps, replace(consent, show=lambda line: None, show_effect=None))
    raise DryRunFinished


class Approval:
    """Show steps, get the consent to them, and remember which effects it covers.

    Attributes:
        has_asked: whether a person was asked, which may have taken any time.

    Raises:
        UsageError: the steps need an option that was not given. Nothing was changed.
    """

    def __init__(self, steps: Sequence[Step[Any]], consent: Consent) -> None:
        self._consent = consent
        question = " ".join(dict.fromkeys(step.question for step in steps if step.question))
        effects = list(dict.fromkeys(effect for step in steps for effect in step.effects()))
        will_ask = bool(question and consent.prompt) and not consent.yes
        for number, step in enumerate(steps, 1):
            if will_ask and len(steps) > 1:
                consent.show(clean(f"{number}. {step.describe()}"))
            for line in step.details():
                consent.show(clean(line))
        self._covers_questions = bool(question) or consent.yes
        # Without a question, the command's name states the disruption, and only a loss needs more.
        asks_about_loss = bool(consent.prompt) and self._loses_data_without_option(effects)
        if not question and not asks_about_loss:
            consent = replace(consent, yes=True)
        consent.ask(effects, question or "Continue?")
        self.has_asked = not consent.yes
        self._effects = {replace(e, details="") for step in steps for e in step.effects()}

    def require(self, step: Step[Any], effects: Sequence[Effect]) -> None:
        """Show the new ones among some effects. Raises UsageError unless they are allowed."""
        known = self._effects
        known |= {replace(effect, loses_data=False) for effect in known}
        new = [e for e in effects if e.verb != Verb.KEEP and replace(e, details="") not in known]
        has_new_loss = self._loses_data_without_option(new)
        exceeds_answer = bool(new) and self.has_asked
        has_new_question = bool(step.question) and not self._covers_questions
        if has_new_loss or exceeds_answer or has_new_question:
            raise UsageError(
                clean(f"did not {step.describe()}, because the cluster has changed since the plan")
                + "".join(f"\n  {effect}" for effect in new),
                hint="run the same command again to see the new plan",
            )
        self._consent.announce(new)
        known |= {replace(effect, details="") for effect in new}

    def require_now[Context](self, step: Step[Context], context: Context) -> None:
        """Raise UsageError if a step would now delete something that is not approved."""
        self.require(step, [effect for effect in step.look_again(context) if effect.destroys])

    def _loses_data_without_option(self, effects: Sequence[Effect]) -> bool:
        return not self._consent.delete_volumes and any(effect.loses_data for effect in effects)


def carry_out[Context](steps: Sequence[Step[Context]], context: Context, consent: Consent) -> Any:
    """Get the approval of steps whose caller has the locks, and return the last one's result."""
    approval = Approval(steps, consent)
    result = None
    for step in steps:
        approval.require_now(step, context)
        result = step.run(context)
    return result
