"""Rules for the deliberate differences of user, group, authorized_key and cron.

One example can show several differences. Each rule therefore checks provision's promise, and blurs
only its own aspect of the runs. What remains after all applicable rules must be equal.
"""

import re
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Any, NamedTuple

from tests.differential.accounts import State
from tests.differential.comparison import STEPS, Difference, Example, Run, Step

Blur = Callable[[Example, str, Step], Any]


class Rule(NamedTuple):
    subject: str
    text: str
    example: Example
    applies: Callable[[Example, Run, Run], bool]
    blur: Blur | None = None
    """None means that the runs cannot be compared, so ``applies`` checks the whole result."""


def refuses(ours: Run, reason: str) -> bool:
    return all(
        step.failed and step.state == ours.before and reason in step.result["msg"]
        for step in ours[1:]
    )


def converges(ours: Run) -> bool:
    return (
        not any(step.failed for step in ours[1:])
        and ours.check.changed == ours.first.changed == (ours.first.state != ours.before)
        and (ours.second.changed, ours.second.state) == (False, ours.first.state)
    )


def text_of(state: State, path: str) -> str:
    entry = state.get(path, ["file", ""])
    return text_of(state, entry[-1]) if entry[0] == "link" else entry[-1]


def lines_in(state: State, path: str) -> list[str]:
    text = text_of(state, path)
    return re.split(r"\r?\n", text.rstrip("\r\n")) if text.strip("\r\n") else []


def lacks_last_line_end(state: State, path: str) -> bool:
    return text_of(state, path)[-1:] not in ("", "\n")


def changing(step: Step, change: Callable[[str, Any], Any]) -> Step:
    return replace(step, state={path: change(path, value) for path, value in step.state.items()})


def changed_paths(before: State, after: State) -> set[str]:
    return {path for path in before | after if before.get(path) != after.get(path)}


def differences(modules: tuple[str, ...], *rules: Rule) -> tuple[Difference, ...]:
    """Return the rules as differences that explain only examples of these modules."""

    def explains(rule: Rule, example: Example, ours: Run, theirs: Run) -> bool:
        if example.module not in modules or not rule.applies(example, ours, theirs):
            return False
        if rule.blur is None:
            return True
        sides = [list(ours[1:]), list(theirs[1:])]
        for other in rules:
            if other.blur and other.applies(example, ours, theirs):
                sides = [
                    [other.blur(example, *pair) for pair in zip(STEPS, steps, strict=True)]
                    for steps in sides
                ]
        return sides[0] == sides[1]

    return tuple(Difference(*rule[:3], partial(explains, rule)) for rule in rules)
