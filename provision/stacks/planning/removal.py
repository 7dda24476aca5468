"""Plan `deploy rm` and `deploy prune`. Neither removes a volume."""

from __future__ import annotations

from provision.cluster.images.names import version_name
from provision.errors import UsageError
from provision.stacks.planning import objects
from provision.stacks.planning.images import Images
from provision.stacks.planning.plan import Plan
from provision.stacks.planning.rollout import Rollout
from provision.stacks.releases import Releases
from provision.stacks.request import Request
from provision.stacks.snapshot import Snapshot
from provision.stacks.specs import image_of, short_name, stack_of
from provision.stacks.steps.history import Forget
from provision.stacks.steps.images import RemoveImage
from provision.stacks.steps.objects import Remove
from provision.stacks.steps.waiting import AwaitRemoval


def plan_removal(snapshot: Snapshot, request: Request) -> Plan:
    """Return the plan that removes a stack. The request has no services."""
    plan, swarm = Plan(snapshot), snapshot.objects
    rollout = Rollout(plan, request, Images(plan, request), snapshot.running, ())
    plan.steps += rollout.steps({}, is_unproven=False)
    for kind, rows in (
        ("secrets", swarm.secrets),
        ("configs", swarm.configs),
        ("networks", swarm.networks),
    ):
        for row in rows:
            if stack_of(spec := row.get("Spec", row)) == snapshot.stack:
                plan.steps.append(Remove(kind, spec["Name"], row.get("ID") or row["Id"]))
    plan.steps.append(AwaitRemoval())
    return plan


def plan_pruning(snapshot: Snapshot, keep: int) -> Plan:
    """Return the plan that keeps some releases and their builds. Raises UsageError."""
    plan, stack = Plan(snapshot), snapshot.stack
    if not (snapshot.live or snapshot.releases.current):
        raise UsageError(f"there is no stack {stack}", hint="run `provision docker stack ls`")
    dropped = dict(list(snapshot.releases.by_id.items())[:-keep])
    plan.steps += [Forget("configs", f"release {r.number}", key) for key, r in dropped.items()]
    plan.steps.append(objects.expiry(snapshot, None, dropped))
    releases = Releases(snapshot.objects.configs, "").by_id
    needed = {image for key in releases.keys() - dropped.keys() for image in releases[key].images}
    for row in snapshot.objects.services:
        needed.add(image_of(row["Spec"]))
        if stack_of(row["Spec"]) != stack:  # Swarm's own rollback may need it.
            needed.add(image_of(row.get("PreviousSpec") or row["Spec"]))
    for node in snapshot.silent:
        plan.warn(f"{node} is down, so it keeps its builds")
    for tag in sorted(snapshot.images.keys() - {short_name(i.partition("@")[0]) for i in needed}):
        name = tag.rpartition("-")[0]
        for node, image in snapshot.images[tag].items():
            holders = [
                c for c in snapshot.containers if (c.node, short_name(c.image_name)) == (node, tag)
            ]
            # The tag also marks the build that was pushed last as one that no registry has.
            is_latest = snapshot.images.get(name, {}).get(node) == image
            is_held = any(c.is_running or c.stack != stack for c in holders)
            if tag == version_name(name, image.content) and not (is_latest or is_held):
                plan.steps.append(RemoveImage(node, tag, [c.id for c in holders]))
    return plan
