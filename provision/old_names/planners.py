"""The planners that observed the nodes themselves, and the functions that ran them."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

import click

from provision.access.view import Node
from provision.cli.operation import open_cluster, open_target
from provision.cluster.cluster import Cluster
from provision.cluster.commands import change, monitoring
from provision.cluster.consul import backup as consul_backup
from provision.cluster.consul import plans as consul_plans
from provision.cluster.consul import rotate as consul_rotate
from provision.cluster.nodes import upgrade as node_upgrade
from provision.cluster.nodes import upgrade_plan
from provision.cluster.nodes.membership import observe_membership
from provision.cluster.nodes.planning import MembershipRequest, plan_membership
from provision.cluster.nodes.upgrade_steps import RunOwnPlaybook
from provision.cluster.steps.operation import ConsulOperation, Operation
from provision.cluster.steps.step import Step
from provision.cluster.survey.model import Survey
from provision.cluster.swarm import (
    autolock,
    backup,
    credential_steps,
    credentials,
    plans,
    restore,
    upgrade,
)
from provision.inventory.vault import Vault

Steps = list[Step[Operation]]


def change_cluster(
    ctx: click.Context, kind: type[Operation], plan: Callable[[Any], Steps], **rules: Any
) -> Any:
    with open_target(ctx) as target:
        return change.change_cluster(target, kind, plan, **rules)


def change_services(ctx: click.Context, plan: Callable[[Cluster], Steps], **rules: Any) -> Any:
    cluster = open_cluster(ctx)
    return change.change_services(cluster, plan(cluster), **rules)


def plan_consul_restore(
    operation: ConsulOperation, file: Path, *, with_origin: bool = True
) -> Steps:
    return consul_plans.restore(
        consul_backup.observe_restore(operation, file, with_origin=with_origin)
    )


def plan_rotation(operation: ConsulOperation, secret: str, *, authority: bool = False) -> Steps:
    snapshot = consul_rotate.observe(operation, secret)
    return consul_plans.rotation(snapshot, secret, authority=authority)


def plan_backup(operation: Operation, file: Path, name: str | None, vault: Vault | None) -> Steps:
    return plans.backup(backup.observe(operation, file, name), file, vault)


def plan_restore(operation: Operation, content: bytes, node: Node | None = None) -> Steps:
    return restore.plan(restore.observe(operation, content), node)


def plan_update(operation: Operation, step: Step[Operation]) -> Steps:
    credential_steps.require_quorum(operation)
    return [step]


def plan_authority(operation: Operation) -> Steps:
    credentials.require_rotatable(operation)
    return [credential_steps.RotateAuthority()]


def plan_key(operation: Operation, rotate: bool) -> Steps:
    return plans.unlock_key(has_key=autolock.read_key(operation) is not None, rotate=rotate)


def plan_unlock(operation: Operation) -> Steps:
    return plans.unlock(credential_steps.observe_unlock(operation))


def steps_before_plan(operation: Operation) -> Steps:
    manager = upgrade.locked_by_restart(operation)
    return plans.before_upgrade(manager) if manager else []


def swarm_steps(
    operation: Operation, rows: Sequence[upgrade.Upgrade], *, keep_backup: bool, force: bool
) -> Steps:
    outdated = upgrade.observe_outdated(operation, rows)
    return plans.upgrade(outdated, keep_backup=keep_backup, force=force)


def machine_steps(operation: Operation, survey: Survey, names: Sequence[str]) -> Steps:
    return plans.machine_upgrade(upgrade.observe_machines(operation, survey, names))


def system_steps(
    operation: Operation, names: Sequence[str], playbook: RunOwnPlaybook | None = None
) -> Steps:
    snapshot = node_upgrade.observe(operation, names, asks_apt=playbook is None)
    return upgrade_plan.plan(snapshot.cluster, snapshot.systems, snapshot.failing, playbook)


def membership_plan(operation: Operation, request: MembershipRequest) -> Steps:
    return plan_membership(observe_membership(operation, request), request)


def plan_installation(operation: Operation, node: str | None) -> Steps:
    return monitoring.plan(monitoring.observe(operation, node))
