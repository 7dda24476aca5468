"""Plan the networks, secrets and configs of a stack."""

from __future__ import annotations

from collections.abc import Collection, Iterator

from provision.agent.docker.stack_parts import CREATE_COMMANDS, conflict, unused_versions
from provision.compose.stack import Stack
from provision.errors import TaskFailed
from provision.stacks.snapshot import Snapshot
from provision.stacks.specs import stack_of
from provision.stacks.steps.objects import Create, RemoveUnused
from provision.verify.checks.network import MTU_OPTION


def creations(snapshot: Snapshot, stack: Stack) -> Iterator[Create]:
    """Yield a step per missing object. Raises TaskFailed if one cannot be as the files want it."""
    objects, missing = snapshot.objects, []
    existing = {
        "networks": {
            r["Name"]: r for r in sorted(objects.networks, key=lambda r: r["Scope"] == "swarm")
        },
        "secrets": {row["Spec"]["Name"]: row for row in objects.secrets},
        "configs": {row["Spec"]["Name"]: row for row in objects.configs},
    }
    for kind, rows in existing.items():
        for entry in stack.data()[kind]:
            name, body = entry["name"], entry.get("body")
            if name in rows:
                if reason := conflict(stack.name, kind, entry, rows[name]):
                    raise TaskFailed(reason)
            elif body is None:
                missing.append(CREATE_COMMANDS[kind].format(name))
            else:
                if (
                    kind == "networks"
                    and snapshot.mtu
                    and body.get("Driver", "overlay") == "overlay"
                ):
                    body = {
                        **body,
                        "Options": {MTU_OPTION: str(snapshot.mtu), **(body.get("Options") or {})},
                    }
                yield Create(kind, name, body)
    if missing:
        raise TaskFailed(
            f"stack {stack.name} uses external objects that do not exist in the swarm; create "
            f"them on a manager: {'; '.join(missing)}",
            hint="put `provision` in front of these commands to run them on a manager",
        )


def expiry(
    snapshot: Snapshot, stack: Stack | None, forgotten: Collection[str] = ()
) -> RemoveUnused:
    """Return the step that removes old secrets and configs. ``forgotten`` are IDs of releases."""
    objects = snapshot.objects
    own = {
        kind: [
            r for r in rows if stack_of(r["Spec"]) == snapshot.stack and r["ID"] not in forgotten
        ]
        for kind, rows in (("secrets", objects.secrets), ("configs", objects.configs))
    }
    declared = {kind: [e["name"] for e in stack.data()[kind]] if stack else [] for kind in own}
    unused = unused_versions(objects.services, own, declared)
    return RemoveUnused([(kind, row["Spec"]["Name"]) for kind, row in unused], declared)
