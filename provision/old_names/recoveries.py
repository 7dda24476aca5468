"""Functions of earlier releases for recoveries and restores of the swarm."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path

from provision.access.view import Node
from provision.cluster.steps.operation import Operation
from provision.cluster.survey.model import Survey
from provision.cluster.swarm import backup, recover, recovery_plan, recovery_steps
from provision.cluster.swarm.restore_steps import CopyState
from provision.cluster.swarm.state import Identity, Membership, read_membership
from provision.old_names.gate import run_actions
from provision.old_names.planners import plan_restore
from provision.terminal import clean


def reset_discarded_manager(operation: Operation, node: Node) -> None:
    """Make a manager leave the old swarm after a recovery has discarded it."""
    run_actions(operation, recovery_plan.reset(recover.observe_returned(operation, node)))


def octal(data: bytes) -> str:
    """Return bytes in the notation of ``printf %b``."""
    return "".join(f"\\0{byte:03o}" for byte in data)


@dataclass(frozen=True, slots=True)
class Copy:
    """A manager's copy of the swarm's state."""

    node: Node
    identity: Identity
    last_write: float


@dataclass(frozen=True, slots=True)
class Loss:
    """The copies that a recovery keeps and drops, and why other managers have none."""

    kept: Copy
    dropped: Sequence[Copy]
    lost: Sequence[tuple[Node, str]]
    is_begun: bool = False

    def lines(self) -> list[str]:
        kept, *dropped = (
            Membership(c.node, last_write=int(c.last_write)) for c in (self.kept, *self.dropped)
        )
        return list(recovery_plan.losses(kept, dropped, {n.name: why for n, why in self.lost}))


def assess(operation: Operation, node: Node | None = None) -> Loss:
    remains = recover.observe(operation)
    steps = recovery_plan.recovery(remains, node.name if node else "")
    leader = next(step.node for step in steps if isinstance(step, recovery_steps.LeadAlone))
    identities, reasons = recovery_plan.find_copies(remains.managers)
    copies = {m.node: Copy(m.node, identity, m.last_write) for m, identity in identities.items()}
    lost = [(operation.cluster.node(name), reason) for name, reason in reasons.items()]
    return Loss(copies.pop(leader), list(copies.values()), lost, bool(remains.begun))


def recover_swarm(operation: Operation, loss: Loss) -> Path:
    remains = recover.observe(operation)
    run_actions(operation, recovery_plan.recovery(remains, loss.kept.node.name))
    return remains.backup


def leave(operation: Operation, node: Node, swarm: str) -> None:
    recovery_steps.DiscardState(node, swarm).run(operation)


@dataclass(frozen=True, slots=True)
class Restoration:
    """A planned restore on the manager ``node``."""

    about: backup.About
    node: Node
    engine: str
    is_copied: bool
    survey: Survey = field(default_factory=Survey)

    def lines(self) -> list[str]:
        manager = Membership(self.node, engine=self.engine)
        return list(map(clean, recovery_plan.restore_summary(self.about, manager, self.survey)))


def prepare(operation: Operation, content: bytes, node: Node | None = None) -> Restoration:
    steps = plan_restore(operation, content, node)
    pin = next(step for step in steps if isinstance(step, recovery_steps.PinToData))
    is_copied = not any(isinstance(step, CopyState) for step in steps)
    engine = read_membership(operation, pin.manager).engine
    return Restoration(backup.describe(content), pin.manager, engine, is_copied, pin.before)


def restore(operation: Operation, content: bytes, plan: Restoration) -> None:
    run_actions(operation, plan_restore(operation, content, plan.node))
