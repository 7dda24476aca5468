"""The result of a planner."""

from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Any

from provision.agent.docker.stack_specs import Changes
from provision.notices import Notice
from provision.stacks.snapshot import Question, StackSnapshot
from provision.stacks.steps import Step


@dataclass
class StackPlan:
    """Steps, and what the user has to know about them.

    Attributes:
        image_warnings: kept apart from the notes, because they go to standard error.
        questions: facts that the snapshot lacks. The plan is valid only without any.
        diff: the settings that change, by service.
        can_roll_back: a failure should point to the last good release.
        ends_stack: no service goes on, not even under another name or with the same image.
        left_behind: the nodes and sources whose files the tasks need not see afterward.
        losses: the harm that needs the user's consent, each with the edit that avoids it, or "".
    """

    snapshot: StackSnapshot = field(repr=False)
    steps: list[Step] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    image_warnings: list[str] = field(default_factory=list)
    questions: set[Question] = field(default_factory=set)
    diff: dict[str, Changes] = field(default_factory=dict, repr=False)
    can_roll_back: bool = False
    ends_stack: bool = False
    left_behind: set[tuple[str, str]] = field(default_factory=set)
    losses: dict[str, str] = field(default_factory=dict)

    @property
    def actions(self) -> list[str]:
        """Return a line for each change. A stack that is as requested has none."""
        lines = []
        for step in self.steps:
            if step.effects():
                lines += step.describe().splitlines()
        return lines

    def ask(self, question: Question) -> Any:
        """Return the answer to a question, or None while it is open."""
        if question not in self.snapshot.answers:
            self.questions.add(question)
        return self.snapshot.answers.get(question)

    def say(self, line: str) -> None:
        """Add a line to the notes, unless it is empty or already there."""
        if line and line not in self.notes:
            self.notes.append(line)

    def warn(self, text: str) -> None:
        self.say(Notice.warning(text))

    def leave(self, source: str, nodes: Iterable[str], line: str = "") -> None:
        """Note files that no service needs any more, such as those of a removed service."""
        self.left_behind.update((node, source) for node in nodes)
        self.say(line)

    def lose(self, source: str, nodes: Iterable[str], problem: str, remedy: str = "") -> None:
        """Note files that a service would go on without. The plan then needs the user's consent."""
        self.leave(source, nodes)
        self.losses[problem] = remedy

    def warn_of_image(self, text: str) -> None:
        if text not in self.image_warnings:
            self.image_warnings.append(text)
