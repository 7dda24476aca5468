"""Find the data that the services of a plan no longer mount, by comparing their Specs."""

import posixpath
from collections.abc import Collection

from provision.access import homes
from provision.docker_types import ServiceSpec, replicas
from provision.notices import Notice, Severity
from provision.stacks.planning.known_data import is_part_of_any
from provision.stacks.planning.left_behind.outcome import (
    Outcome,
    has_only_program,
    is_already_named,
    mounted,
)
from provision.stacks.planning.losses import DISPOSE
from provision.stacks.planning.plan import StackPlan
from provision.stacks.planning.programs import renewed_targets
from provision.stacks.planning.volumes import kept_volumes
from provision.stacks.planning.writers import has_same_image, possible_nodes, written
from provision.stacks.snapshot import AskIsEmpty, StackSnapshot
from provision.stacks.specs import file_targets, is_disposable, is_within, mounts


def name_unused_data(plan: StackPlan, outcome: Outcome, replaced: Collection[str]) -> None:
    """Name the data that services no longer mount.

    Parameters:
        replaced: the running services that the files have lost, unless they are known as renamed.
    """
    snapshot = plan.snapshot
    still_mounted: set[str] = set()
    for spec in outcome.specs.values():
        still_mounted |= mounted(spec)

    for name, old in snapshot.running.items():
        new = outcome.successor(name)
        if new:
            _name_displaced_data(plan, outcome, old, new)
    for name in outcome.nodes:
        if name in snapshot.running or name in outcome.renamed:
            continue
        new = outcome.specs[name]
        _name_data_of_former_self(plan, new, still_mounted)
        for other in replaced:
            _name_data_of_replaced_service(plan, outcome, snapshot.running[other], new)
        if not snapshot.running:  # The stack is new, but may be another one under a new name.
            _name_data_of_other_stacks(plan, outcome, new)

    # Removing a stack is meant to leave its data.
    severity = Severity.WARNING if outcome.specs else Severity.NOTE
    for name, old in snapshot.running.items():
        for source in homes.data_of(old):
            nodes = _possible_holders(snapshot, old, source)
            nodes = [node for node in nodes if not is_already_named(plan, node, source)]
            if nodes and not is_part_of_any(snapshot, source, still_mounted):
                message = (
                    f"{source} of service {name} stays behind on {', '.join(nodes)}, "
                    "and no service of the stack uses it"
                )
                plan.leave(source, nodes, Notice(severity, message))


def _possible_holders(snapshot: StackSnapshot, spec: ServiceSpec, source: str) -> list[str]:
    """Return the nodes with files in a source, or else a service's nodes that do not answer."""
    holders = snapshot.holders(source)
    if holders:
        return holders
    return sorted(possible_nodes(snapshot, spec) - snapshot.copies.keys())


def _data_by_target(spec: ServiceSpec) -> dict[str, str]:
    """Return the volumes and paths with a service's data, by their targets."""
    data = homes.data_of(spec)
    by_target = {}
    for target, mount in mounts(spec).items():
        source = posixpath.normpath(homes.real_source(spec, mount))
        if source in data:
            by_target[target] = source
    return by_target


def _name_displaced_data(
    plan: StackPlan, outcome: Outcome, old: ServiceSpec, new: ServiceSpec
) -> None:
    """Note the data that a service no longer finds at its target.

    The target gets another source or none, or a new mount inside it hides some of the files.
    """
    snapshot = plan.snapshot
    name = new["Name"]
    new_mounts = mounts(new)
    for target, source in _data_by_target(old).items():
        nodes = _possible_holders(snapshot, old, source)
        if not nodes:
            continue
        new_source = homes.real_source(new, new_mounts[target]) if target in new_mounts else ""
        if snapshot.is_same(new_source, source):
            _name_hidden_files(plan, old, new, target, source)
            continue
        if is_disposable(new, target) or _has_outdated_program(plan, outcome, old, new, target):
            continue

        problem = f"service {name} no longer has {source} on {', '.join(nodes)} at {target}"
        remedy = f"to keep them, mount {source} at {target} again"
        is_other_volume = bool(new_source) and "/" not in source + new_source
        if target in kept_volumes(old) and target not in new_mounts:
            remedy = f"to keep them, undo the edit, or else {DISPOSE}"
        elif is_other_volume and target not in kept_volumes(new):
            remedy += f", for example with `name: {source}` in the new volume"
        plan.lose(source, nodes, problem, remedy)


def _has_outdated_program(
    plan: StackPlan, outcome: Outcome, old: ServiceSpec, new: ServiceSpec, target: str
) -> bool:
    """Return whether a kept volume only gives way to the one for another image's program."""
    if target not in kept_volumes(old) or target not in kept_volumes(new):
        return False
    if kept_volumes(new)[target]["Source"] in outcome.renewed:
        return True
    if target in (*renewed_targets(old), *renewed_targets(new)):
        return True
    # A rollback returns to the volume of its release.
    for task in plan.snapshot.containers_of(old["Name"]):
        if task.is_running and target in task.sources:
            return has_only_program(plan, task, target)
    return True  # No task has run with it, or the one that did has failed.


def _name_hidden_files(
    plan: StackPlan, old: ServiceSpec, new: ServiceSpec, target: str, source: str
) -> None:
    """Note the files of a source that a new mount inside it hides."""
    snapshot = plan.snapshot
    for inner in sorted(_added_targets(old, new)):
        if not is_within(inner, target):
            continue
        is_nearest = not any(
            is_within(inner, other) and is_within(other, target) and other != target
            for other in mounts(old)
        )
        nodes = []
        for node in snapshot.holders(source) if is_nearest else ():
            copy = snapshot.copies[node][source]
            path = posixpath.join(copy.path, posixpath.relpath(inner, target))
            if copy.is_local and not plan.ask(AskIsEmpty(node, path)):
                nodes.append(node)
        if not nodes:
            continue
        problem = f"service {new['Name']} no longer sees what {source} has at {inner}"
        # A config or a read-only mount is meant to replace what is there.
        if inner in _data_by_target(new):
            plan.lose(source, (), problem, f"to keep them, mount nothing at {inner}")
        else:
            plan.warn(problem)


def _added_targets(old: ServiceSpec, new: ServiceSpec) -> set[str]:
    """Return where a service gets new mounts, configs and secrets, other than its kept volumes."""
    old_targets = {*mounts(old), *file_targets(old)}
    new_targets = {*mounts(new), *file_targets(new)}
    return new_targets - old_targets - kept_volumes(new).keys()


def _empty_data(snapshot: StackSnapshot, spec: ServiceSpec) -> dict[str, str]:
    """Return those of ``_data_by_target`` that have files on no node."""
    data = _data_by_target(spec)
    return {target: source for target, source in data.items() if not snapshot.holders(source)}


def _name_data_of_former_self(
    plan: StackPlan, spec: ServiceSpec, still_mounted: Collection[str]
) -> None:
    """Note a loss if a service returns after its removal, with new volumes in place of its data."""
    snapshot = plan.snapshot
    home = snapshot.layout.records.get(spec["Name"])
    if home is None or not set(_empty_data(snapshot, spec).values()).difference(home.data):
        return
    for source in home.data:
        may_have_files = snapshot.has_files(home.node, source) or home.node in snapshot.silent
        if may_have_files and not is_part_of_any(snapshot, source, still_mounted):
            problem = f"service {spec['Name']} starts without its earlier {source} on {home.node}"
            plan.lose(source, [home.node], problem, f"to keep them, mount {source} again")


def _name_data_of_replaced_service(
    plan: StackPlan, outcome: Outcome, old: ServiceSpec, new: ServiceSpec
) -> None:
    """Note a loss if a service and its volume seem to have got new names at once."""
    snapshot = plan.snapshot
    if not has_same_image(new, old):
        return
    old_data = _data_by_target(old)
    # Several replicas get no name for an anonymous volume, so theirs are always empty.
    unnamed = {t for t in kept_volumes(old) if not mounts(new).get(t, {}).get("Source")}
    empty_targets = {*_empty_data(snapshot, new), *unnamed} - {*renewed_targets(old)}
    for target in sorted(empty_targets & old_data.keys()):
        if is_disposable(new, target):
            continue
        source = old_data[target]
        nodes = _possible_holders(snapshot, old, source)
        heirs = [outcome.specs[name] for name in outcome.nodes]
        if not nodes or any(is_part_of_any(snapshot, source, written(spec)) for spec in heirs):
            continue
        remedy = f"if this is a rename, mount {source} at {target}"
        if old["Name"] in outcome.specs:
            remedy += ", and add --prune"
        plan.lose(
            source,
            nodes,
            f"service {new['Name']} starts without the files that service {old['Name']} has in "
            f"{source} on {', '.join(nodes)}",
            remedy,
        )


def _name_data_of_other_stacks(plan: StackPlan, outcome: Outcome, spec: ServiceSpec) -> None:
    """Name the data that a new stack's service has under another stack's name."""
    snapshot = plan.snapshot
    suffix = spec["Name"].removeprefix(snapshot.stack)  # For shop_db, this is "_db".
    for service, home in snapshot.layout.records.items():
        other_stack = service.removesuffix(suffix)
        has_suffix = other_stack != service
        if not has_suffix or other_stack == snapshot.stack:
            continue
        for target, source in _empty_data(snapshot, spec).items():
            other_source = _source_in_other_stack(source, snapshot.stack, other_stack)
            if other_source not in home.data or not snapshot.holders(other_source):
                continue
            problem = (
                f"service {spec['Name']} starts with an empty {source}, and the data of {service} "
                f"stays in {other_source} on {home.node}"
            )
            if _is_former_name(snapshot, outcome, other_stack):
                remedy = (
                    f"to keep them, deploy it as {other_stack}, or mount {other_source} at {target}"
                )
                plan.lose(other_source, [home.node], problem, remedy)
            else:
                plan.say(Notice.note(problem))


def _is_former_name(snapshot: StackSnapshot, outcome: Outcome, other_stack: str) -> bool:
    """Return whether another stack has ended, and this one has all its services with data.

    One that still runs is a further instance of the same files, such as a staging site.
    """
    prefix = f"{other_stack}_"
    for name, spec in snapshot.layout.specs.items():
        if name.startswith(prefix) and replicas(spec) != 0:
            return False
    for name, home in snapshot.layout.records.items():
        has_files = name.startswith(prefix) and any(map(snapshot.holders, home.data))
        if has_files and f"{snapshot.stack}_{name.removeprefix(prefix)}" not in outcome.specs:
            return False
    return True


def _source_in_other_stack(source: str, stack: str, other_stack: str) -> str:
    """Return the name that a stack's folder or volume would have in another stack."""
    if source.startswith("/"):
        return source.replace(f"/{stack}/", f"/{other_stack}/", 1)
    return other_stack + source.removeprefix(stack)
