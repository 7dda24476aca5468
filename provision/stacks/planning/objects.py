"""Plan the networks, secrets and configs of a stack."""

from collections.abc import Collection, Iterable, Iterator
from typing import Any

from provision.agent.docker.stack_parts import CREATE_COMMANDS, conflict, unused_versions
from provision.compose.conflicts import SwarmObjects
from provision.compose.stack import Stack
from provision.docker_types import Row
from provision.errors import TaskFailed
from provision.stacks.snapshot import StackSnapshot
from provision.stacks.specs import stack_of
from provision.stacks.steps.objects import Create, RemoveUnused
from provision.verify.checks.network import MTU_OPTION


def creations(snapshot: StackSnapshot, stack: Stack) -> Iterator[Create]:
    """Yield a step per missing object. Raises TaskFailed if one cannot be as the files want it."""
    commands_for_externals = []
    for kind, existing in _by_kind_and_name(snapshot.objects).items():
        for entry in stack.data()[kind]:
            name = entry["name"]
            body = entry.get("body")
            if name in existing:
                reason = conflict(stack.name, kind, entry, existing[name])
                if reason:
                    raise TaskFailed(reason)
            elif body is None:  # The files declare it as external.
                commands_for_externals.append(CREATE_COMMANDS[kind].format(name))
            elif kind == "networks":
                yield Create(kind, name, _with_mtu(body, snapshot.mtu))
            else:
                yield Create(kind, name, body)
    if commands_for_externals:
        raise TaskFailed(
            f"stack {stack.name} uses external objects that do not exist in the swarm; create "
            f"them on a manager: {'; '.join(commands_for_externals)}",
            hint="put `provision` in front of these commands to run them on a manager",
        )


def _by_kind_and_name(objects: SwarmObjects) -> dict[str, dict[str, Row]]:
    """Return the swarm's objects. Its networks hide a manager's local ones of the same name."""
    local_networks = {row["Name"]: row for row in objects.networks if row["Scope"] != "swarm"}
    swarm_networks = {row["Name"]: row for row in objects.networks if row["Scope"] == "swarm"}
    return {
        "networks": local_networks | swarm_networks,
        "secrets": {row["Spec"]["Name"]: row for row in objects.secrets},
        "configs": {row["Spec"]["Name"]: row for row in objects.configs},
    }


def _with_mtu(network: dict[str, Any], mtu: int) -> dict[str, Any]:
    """Return an overlay network with the cluster's MTU, unless its own options have another."""
    is_overlay = network.get("Driver", "overlay") == "overlay"
    if not (mtu and is_overlay):
        return network
    declared_options = network.get("Options") or {}
    return {**network, "Options": {MTU_OPTION: str(mtu), **declared_options}}


def expiry(
    snapshot: StackSnapshot, stack: Stack | None, forgotten: Collection[str] = ()
) -> RemoveUnused:
    """Return the step that removes old secrets and configs.

    Parameters:
        stack: what is deployed, if anything. The objects that it declares stay.
        forgotten: the IDs of releases that earlier steps remove, so that they keep nothing.
    """

    def of_this_stack(rows: Iterable[Row]) -> list[Row]:
        remaining = [row for row in rows if row["ID"] not in forgotten]
        return [row for row in remaining if stack_of(row["Spec"]) == snapshot.stack]

    objects = snapshot.objects
    existing = {
        "secrets": of_this_stack(objects.secrets),
        "configs": of_this_stack(objects.configs),
    }
    declared = {}
    for kind in existing:
        entries = stack.data()[kind] if stack else []
        declared[kind] = [entry["name"] for entry in entries]
    unused = unused_versions(objects.services, existing, declared)
    return RemoveUnused([(kind, row["Spec"]["Name"]) for kind, row in unused], declared)
