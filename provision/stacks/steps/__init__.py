"""The steps of a plan. Each is a frozen dataclass that does what a planner has decided.

After an interruption, the next command observes and plans again.
"""

from typing import ClassVar

from provision.cluster.steps import step
from provision.stacks.nodes import Nodes


class Step(step.Step[Nodes]):
    """A step on a stack. It describes what it has done, as in "Created service shop_db".

    Attributes:
        reports_itself: its description is printed only in a dry run.
    """

    reports_itself: ClassVar[bool] = False


class QuietStep(Step):
    """A step without a description, which not even a dry run lists."""

    reports_itself = True

    def describe(self) -> str:
        return ""
