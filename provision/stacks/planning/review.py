"""Refuse the harmful settings of a stack's files, and confine its services.

A service that is created or gets new tasks has passed this review, and gets a label. With it, a
harmful setting is known to be an edit. Without it, the service may have run that way all along.
"""

from provision.agent.docker.stack_specs import forbids_privileges, privileges_conflict
from provision.compose.objections import Update
from provision.compose.review import asks_for_all_settings, review
from provision.compose.stack import Stack
from provision.docker_types import ServiceSpec, set_label
from provision.errors import DataError
from provision.stacks.planning.earlier_releases.unreviewed import REVIEWED, was_reviewed
from provision.stacks.planning.plan import StackPlan
from provision.stacks.snapshot import StackSnapshot
from provision.stacks.specs import changes


def reviewed(plan: StackPlan, stack: Stack) -> Stack:
    """Return the stack with its confinements and labels.

    Raises:
        DataError: a service would get a harmful setting, or lack one that confines it.
    """
    snapshot = plan.snapshot
    updates = {spec["Name"]: _update(snapshot, stack, spec) for spec in stack.services}
    stack = review(stack, updates, plan.warn)
    for spec in stack.services:
        _require_new_engines(snapshot, spec)
        if updates[spec["Name"]].follows_files:
            set_label(spec, REVIEWED, "true")
    return stack


def _update(snapshot: StackSnapshot, stack: Stack, spec: ServiceSpec) -> Update:
    name = spec["Name"]
    old = snapshot.live.get(name)
    if old is None:
        return Update(spec, None)
    is_requested = name in stack.confinements and asks_for_all_settings(stack, name)
    return Update(spec, changes(old, spec), was_reviewed(old) or is_requested)


def _require_new_engines(snapshot: StackSnapshot, spec: ServiceSpec) -> None:
    """Raise DataError if a node would drop a service's no-new-privileges without a word."""
    nodes = [row for _, row in snapshot.layout.entries]
    reason = privileges_conflict(spec["Name"], nodes) if forbids_privileges(spec) else ""
    if reason:
        raise DataError(reason, hint="remove it from security_opt, or first upgrade Docker there")
