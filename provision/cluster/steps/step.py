"""The steps of a command. The same objects are planned, shown, approved and run."""

from abc import ABC, abstractmethod
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from enum import Enum, auto
from typing import Any

from provision.cluster.model.changes import Effect


class Reach(Enum):
    """What a kind of step changes, which decides what the executor demands."""

    WORKSPACE = auto()
    """Only this workspace's files. The cluster may be imported or absent, so it has no context."""
    OWNERSHIP = auto()
    """Which machines belong to the cluster. It may be new, so the planner checks their owner."""
    MACHINES = auto()
    """Machines, which are their creator's to stop, even if another cluster has adopted them."""
    NODES = auto()
    """Anything on the nodes. Each one that answers has to belong to this workspace."""


"""What a step runs on. In ``cluster/`` it is always an ``Operation``."""


@dataclass(frozen=True, kw_only=True)
class Step[Context](ABC):
    """One thing that a command does. It can run again after an interruption.

    A planner returns steps, and the executor derives its rules from their effects and properties.
    The defaults give a new kind of step all safeguards; a subclass overrides a property with a
    plain attribute, as in ``reach = Reach.MACHINES``.

    Parameters:
        expected, notes: the effects and details that the planner knows.
        question: has to be answered before any step runs.
        as_repair: overrides ``repairs`` in this plan.
    """

    expected: Sequence[Effect] = ()
    notes: Sequence[str] = ()
    question: str = ""
    as_repair: bool | None = None

    @abstractmethod
    def describe(self) -> str:
        """Return a line for the user, such as "drain n1"."""

    @abstractmethod
    def run(self, context: Context, /) -> Any:
        """Do it. Raises ModuleFailed, NoAnswer or ProvisionError."""

    def details(self) -> Sequence[str]:
        """Return further lines that the user needs for the decision."""
        return self.notes

    def effects(self) -> Sequence[Effect]:
        """Return what stops, moves or is deleted. Waiting and bookkeeping have no effects."""
        return self.expected

    def look_again(self, context: Context, /) -> Sequence[Effect]:
        """Return the effects by the nodes' present state, if the step can delete their data."""
        return ()

    @property
    def reach(self) -> Reach:
        return Reach.NODES

    @property
    def disturbs(self) -> bool:
        """Whether it conflicts with deployments even if it has no effects."""
        return True

    @property
    def repairs(self) -> bool:
        """Whether it runs without first finishing the work of interrupted commands.

        Such a step does that itself, or that work may be what fails.
        """
        return False

    @property
    def is_repair(self) -> bool:
        return self.repairs if self.as_repair is None else self.as_repair

    @property
    def may_run_unlocked(self) -> bool:
        """Whether its plan goes on if the swarm cannot store the cluster's lock."""
        return self.is_repair

    @property
    def plays(self) -> bool:
        """Whether it runs a shipped playbook, so that the project's roles have to be usable."""
        return False

    @property
    def restarts_docker(self) -> bool:
        """Whether it may do so, which a dry run mentions."""
        return False


class CheckableStep[Context](Step[Context]):
    """A step that finds out itself what it changes. A dry run shows that, not its description.

    So a dry run calls ``run``, which must change nothing if ``current().check`` is set.
    """


@dataclass(frozen=True)
class Wrapper[Context](Step[Context]):
    """A step whose ``run`` does something around another step, and that keeps its safeguards.

    Its own effects and notes come before those of the other step.
    """

    inner: Step[Context]

    def describe(self) -> str:
        return self.inner.describe()

    def details(self) -> Sequence[str]:
        return [*self.notes, *self.inner.details()]

    def effects(self) -> Sequence[Effect]:
        return [*self.expected, *self.inner.effects()]

    def look_again(self, context: Context, /) -> Sequence[Effect]:
        return self.inner.look_again(context)

    @property
    def reach(self) -> Reach:
        return self.inner.reach

    @property
    def disturbs(self) -> bool:
        return self.inner.disturbs

    @property
    def repairs(self) -> bool:
        return self.inner.is_repair

    @property
    def may_run_unlocked(self) -> bool:
        return self.inner.may_run_unlocked

    @property
    def plays(self) -> bool:
        return self.inner.plays

    @property
    def restarts_docker(self) -> bool:
        return self.inner.restarts_docker


def with_approval[Context](
    steps: Iterable[Step[Context]], question: str = ""
) -> list[Step[Context]]:
    """Return steps that run only after the answer to a question, or with --yes."""
    return [replace(step, question=question) for step in steps]
