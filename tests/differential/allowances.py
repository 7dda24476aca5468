"""Explain an example that shows several deliberate differences at once.

Each difference has a rule. It receives an example and both runs, checks that provision did what
the difference promises, and returns the reference's run without that difference.
"""

from collections.abc import Callable
from dataclasses import replace
from typing import Any

from tests.differential.comparison import Difference, Example, Run, Step

Rule = Callable[[Example, Run, Run], Run]


class Allowances:
    """Differences whose rules apply one after the other."""

    def __init__(self) -> None:
        self.differences: list[Difference] = []
        self._rules: list[Rule] = []

    def add(self, subject: str, text: str, example: Example) -> Callable[[Rule], Rule]:
        """Return a decorator that adds a difference with its rule."""

        def decorate(rule: Rule) -> Rule:
            def explains(case: Example, ours: Run, theirs: Run) -> bool:
                remainder, applied = self.apply(case, ours, theirs)
                return remainder == ours and rule in applied

            self._rules.append(rule)
            self.differences.append(Difference(subject, text, example, explains))
            return rule

        return decorate

    def apply(self, example: Example, ours: Run, theirs: Run) -> tuple[Run, list[Rule]]:
        """Return the reference's run without the differences, and the rules that removed one."""
        applied = []
        for rule in self._rules:
            if theirs != ours and (adjusted := rule(example, ours, theirs)) != theirs:
                applied.append(rule)
                theirs = adjusted
        return theirs, applied


def each_step(ours: Run, theirs: Run, adjust: Callable[[Step, Step], Step]) -> Run:
    """Return the reference's run with each step replaced by ``adjust(our step, its step)``."""
    return Run(theirs.before, *map(adjust, ours[1:], theirs[1:], strict=False))


def each_setting(ours: Run, theirs: Run, is_allowed: Callable[[Any, Any, Any], bool]) -> Run:
    """Take provision's value of a setting if ``is_allowed(key, our value, their value)``."""

    def adjust(our: Step, their: Step) -> Step:
        state = {}
        for key in {**our.state, **their.state}:
            our_value, value = our.state.get(key), their.state.get(key)
            if our_value != value and is_allowed(key, our_value, value):
                value = our_value
            if value is not None:
                state[key] = value
        return replace(their, state=state)

    return each_step(ours, theirs, adjust)


def refused(run: Run) -> bool:
    """Return whether both real runs failed and changed nothing."""
    return all(step.failed and step.state == run.before for step in (run.first, run.second))


def converges(run: Run) -> bool:
    """Return whether the first run succeeded, and the second one had nothing to do."""
    first, second = run.first, run.second
    return not (first.failed or second.failed or second.changed) and first.state == second.state


def without_idle_changes(ours: Run, theirs: Run) -> Run:
    """Remove changes that only the reference reports, although both leave the same state."""

    def adjust(our: Step, their: Step) -> Step:
        is_idle = not our.changed and not our.failed and their.changed and our.state == their.state
        is_foreseen = our is not ours.check or not ours.first.changed
        if not (is_idle and is_foreseen):
            return their
        reported = {key: our.returned[key] for key in ("operation",) if key in our.returned}
        return replace(their, changed=False, returned={**their.returned, **reported})

    return each_step(ours, theirs, adjust)


def with_exact_check_mode(ours: Run, theirs: Run) -> Run:
    """Take provision's result in check mode if it foresees its first run."""
    check, first = ours.check, ours.first
    foresees = (check.failed, check.changed) == (first.failed, first.changed)
    agrees = (check.failed, check.changed) == (theirs.check.failed, theirs.check.changed)
    is_skipped = theirs.check.result.get("skipped")
    # Only a request shows some errors, so check mode may miss a failure.
    is_allowed = (foresees or first.failed) if is_skipped else foresees and not agrees
    return theirs._replace(check=check) if is_allowed else theirs
