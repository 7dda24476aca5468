"""Turn the changes that `plan` shows into the steps of `up`. This reaches no node."""

from __future__ import annotations

from provision.cluster.commands.up.changes import Plan, Proposal
from provision.cluster.commands.up.steps import (
    Connect,
    CreateMachines,
    Install,
    PrepareImage,
    ResizeRunning,
    SetupStep,
)
from provision.cluster.model.changes import Verb
from provision.cluster.nodes import resize


def plan_machines(
    proposal: Proposal, plan: Plan, *, install: bool, baked: bool, wait: float
) -> dict[str, list[SetupStep]]:
    """Return the steps that follow those of the leaving nodes, by the title of their phase."""
    new, reboots = [*plan.nodes("create"), *plan.nodes("adopt")], plan.reboots
    of_departures = [effect for action in proposal.departures for effect in action.effects()]
    remaining = [effect for effect in plan.effects if effect not in of_departures]
    replaced = [effect for effect in remaining if effect.verb == Verb.REPLACE]
    lost = [effect for effect in remaining if effect.node in plan.nodes("create")]
    rebooted = [effect for effect in remaining if effect.node in reboots]

    image = PrepareImage(install and baked, removed=plan.nodes("remove"), expected=replaced)
    in_place = [name for name in plan.nodes("resize") if name not in reboots]
    resizing = ResizeRunning(new, expected=rebooted, restarting=reboots, wait=wait)
    # After an interruption at the last machine, the installation finishes its restart.
    may_be_unfinished = not install and plan.old and resize.needs_restart(proposal.cluster)
    installation = Install(
        "install",
        asks_versions=bool(proposal.plan.changes or proposal.survey.silent or plan.old is None),
        expected=[effect for effect in remaining if effect not in (*replaced, *lost, *rebooted)],
        restarting=plan.nodes("restart"),
        wait=wait,
    )
    return {
        "Node image": [image],
        "Machines": [CreateMachines(new, plan.nodes("start"), in_place, expected=lost)],
        "Connections": [Connect(proposal.survey)] if install else [],
        "Restarts": [resizing] if reboots or may_be_unfinished else [],
        plan.software: [installation] if install else [],
    }
