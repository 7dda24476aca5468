"""The steps of a plan. Each is a frozen dataclass that does what a planner has decided.

After an interruption, the next command observes and plans again.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Sequence
from typing import ClassVar

from provision.cluster.survey.changes import Effect
from provision.stacks.nodes import Nodes


class Step(ABC):
    """Something that a command does.

    Attributes:
        reports_itself: its description is printed only in a dry run.
    """

    reports_itself: ClassVar[bool] = False

    @abstractmethod
    def describe(self) -> str:
        """Return what it has done, as in "Created service shop_db"."""

    def effects(self) -> Sequence[Effect]:
        """Return what it changes in the stack. Waiting and bookkeeping have no effects."""
        return ()

    @abstractmethod
    def run(self, nodes: Nodes) -> None:
        """Do it. Raises ModuleFailed, NoAnswer or ProvisionError."""
