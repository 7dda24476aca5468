"""Compare who writes to which data before and after a deployment."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence

from provision.access import homes
from provision.agent.cluster.survey.stored import may_hold_data
from provision.cluster.placement.rules import allowed
from provision.errors import UsageError
from provision.stacks.planning.plan import Plan
from provision.stacks.planning.volumes import is_anonymous, kept_volumes
from provision.stacks.snapshot import AskOpenFiles, Snapshot
from provision.stacks.specs import (
    Row,
    changes,
    container,
    image_of,
    mounts,
    repository,
)
from provision.stacks.steps.data import AwaitStop
from provision.terminal import clean

_SHARE = f"add the label `{homes.SETTING}: {homes.SHARED}` to the service if both may write"


def written(spec: Row) -> set[str]:
    """Return the volumes and paths that a service writes to, including those on a network."""
    remote = {
        mount["Source"]
        for mount in mounts(spec).values()
        if (driver := (mount.get("VolumeOptions") or {}).get("DriverConfig"))
        and not mount.get("ReadOnly")
        if (driver.get("Options") or {}).get("type") != "tmpfs"
    }
    return {*homes.data_of(spec, disposable=True), *remote}


def _targets(spec: Row) -> dict[str, str]:
    """Return the targets of a service's data with their sources, which is "" if anonymous."""
    data, targets = written(spec), {}
    for target, mount in mounts(spec).items():
        source = homes.real_source(spec, mount) or mount.get("Source", "")
        if target in kept_volumes(spec) or is_anonymous(mount):
            targets[target] = ""
        elif source in data:
            targets[target] = source
    return targets


def _common_targets(snapshot: Snapshot, new: Row, old: Row) -> dict[str, str]:
    """Return those of ``_targets`` at which both have the same data, or anonymous volumes."""
    others = _targets(old)
    return {
        target: source
        for target, source in _targets(new).items()
        if target in others
        and (source == others[target] or snapshot.is_same(source, others[target]))
    }


def _has_same_image(first: Row, second: Row) -> bool:
    def is_named_after(spec: Row) -> bool:  # A build without `image` has its service's name.
        return repository(image_of(spec)).replace("_", "-") == str(spec["Name"]).lower().replace(
            "_", "-"
        )

    is_same = repository(image_of(first)) == repository(image_of(second))
    return is_same or (is_named_after(first) and is_named_after(second))


def _is_shared(spec: Row) -> bool:
    return homes.setting(spec, homes.SETTING) == homes.SHARED


def places(snapshot: Snapshot, spec: Row) -> set[str]:
    """Return the nodes on which a running service can have tasks."""
    if homes.has_home(spec):
        return {snapshot.layout.records[spec["Name"]].node}
    return set(allowed(snapshot.layout, spec))


def _runs_same_command(first: Row, second: Row) -> bool:
    commands = [
        (container(spec).get("Command") or [], container(spec).get("Args") or [])
        for spec in (first, second)
    ]
    return _has_same_image(first, second) and commands[0] == commands[1]


def _common_data(snapshot: Snapshot, new: Row, old: Row) -> list[str]:
    return snapshot.overlapping(written(new), written(old))


def _open_files(plan: Plan, old: Row, data: Collection[str]) -> list[str] | None:
    """Return the files that a service holds open in some data, or None if that is unknown."""
    snapshot = plan.snapshot
    paths: list[str] = []
    nodes = places(snapshot, old) if homes.has_home(old) else {snapshot.last_node(old["Name"])}
    if homes.replicas(old) != 0 and nodes.intersection(snapshot.silent):
        return None
    for task in (task for task in snapshot.containers_of(old["Name"]) if task.is_running):
        targets = tuple(t for t, s in task.sources.items() if snapshot.overlapping([s], data))
        answer = plan.ask(AskOpenFiles(task.node, task.id, targets)) if targets else []
        if answer is None:
            return None
        paths += answer
    return sorted(set(paths))


def _is_edited_name(plan: Plan, new: Row, old: Row, files: Sequence[str]) -> bool:
    """Return whether the files that deployed a service now have it under another name."""
    usage = plan.snapshot.usage.get(plan.snapshot.stack)
    earlier = usage.files.get(old["Name"], files) if usage else files
    environments = [sorted(container(spec).get("Env") or ()) for spec in (new, old)]
    return list(earlier) == list(files) and environments[0] == environments[1]


def _must_replace(plan: Plan, new: Row, old: Row, files: Sequence[str]) -> bool:
    """Return whether a new service replaces one that the user has not asked to remove.

    A web server and its worker often share an image and a volume, so these prove nothing.
    """
    if not _runs_same_command(new, old):
        return False
    if _is_edited_name(plan, new, old, files):
        return True
    common = _common_data(plan.snapshot, new, old)
    return bool(common and _open_files(plan, old, common))


def _may_have_unnamed_files(snapshot: Snapshot, service: str) -> bool:
    spec = snapshot.live[service]
    targets = [target for target, source in _targets(spec).items() if not source]
    sources = [mounts(spec)[target].get("Source", "") for target in targets]
    for task in snapshot.containers_of(service):
        sources += [task.sources[target] for target in targets if target in task.sources]
    is_unknown = not places(snapshot, snapshot.running[service]) <= snapshot.copies.keys()
    return bool(targets) and (is_unknown or any(map(snapshot.holders, sources)))


def renames(
    plan: Plan,
    specs: Mapping[str, Row],
    orphans: Collection[str],
    leaving: Collection[str],
    files: Sequence[str],
) -> dict[str, str]:
    """Return the former name of each new service that continues one which the files lack.

    Parameters:
        files: the names of the Compose files.

    Raises:
        UsageError: it is unclear whose anonymous volumes a service gets.
    """
    snapshot = plan.snapshot

    def likeness(new: Row, old: Row) -> tuple[int, ...]:
        same, is_twin = _common_targets(snapshot, new, old), _has_same_image(new, old)
        named = sum(map(bool, same.values()))
        is_leaving = old["Name"] in leaving
        has_its_data = is_twin and bool(same or _common_data(snapshot, new, old))
        if not (has_its_data or (named and is_leaving)):
            return ()
        if not (is_leaving or _must_replace(plan, new, old, files)):
            return ()
        return named, is_twin, len(same), -len(changes(old, new))

    pairs = [
        (score, new, old)
        for new in specs.keys() - snapshot.running.keys()
        for old in orphans
        if not _is_shared(specs[new]) and (score := likeness(specs[new], snapshot.live[old]))
    ]
    result: dict[str, str] = {}
    while pairs:
        score, new, old = max(pairs)
        rivals = [pair for pair in pairs if pair[1] == new or pair[2] == old]
        is_ambiguous = [pair[0] for pair in rivals].count(score) > 1
        if is_ambiguous and any(_may_have_unnamed_files(snapshot, pair[2]) for pair in rivals):
            raise UsageError(
                f"nothing was changed, because it is unclear whether {new} is the new name of "
                f"service {old}, which has an anonymous volume",
                hint="rename or add one service per deployment",
            )
        result[new], pairs = old, [pair for pair in pairs if pair not in rivals]
    return result


def _gained(snapshot: Snapshot, spec: Row) -> set[str]:
    old = snapshot.running.get(spec["Name"])
    if homes.replicas(spec) == 0:
        return set()
    return written(spec) - (written(old) if old and homes.replicas(old) != 0 else set())


def in_the_way(
    plan: Plan,
    spec: Row,
    specs: Mapping[str, Row],
    leaving: Collection[str],
    named: Collection[str],
    nodes: Collection[str] | None = None,
) -> list[str]:
    """Return the services that have to stop before a service may write to their data.

    Parameters:
        named: further services that the files know, such as those of other profiles.
        nodes: where the service can start, if that is known.

    Raises:
        UsageError: a service that the files do not name would keep writing.
    """
    snapshot, name, result = plan.snapshot, spec["Name"], []
    gained = _gained(snapshot, spec)
    for other, old in snapshot.layout.specs.items() if gained else ():
        common = snapshot.overlapping(gained, written(old))
        if other == name or not common or homes.replicas(old) == 0:
            continue
        new = specs.get(other)
        gives_it_up = new and (
            homes.replicas(new) == 0 or snapshot.overlapping(common, written(new)) != common
        )
        if other in leaving or gives_it_up:
            _require_answer(snapshot, other, common)
            result.append(other)
        elif not (new or other in named or _is_shared(spec) or _is_shared(old)):
            is_local = set(common) <= homes.data_of(spec, disposable=True).keys()
            own_nodes = allowed(snapshot.layout, spec) if nodes is None else nodes
            if not is_local or places(snapshot, old).intersection(own_nodes):
                _check_second_writer(plan, spec, old, common)
    for plain in (c for c in snapshot.containers if c.is_running and not c.service):
        if common := sorted(gained & {*plain.sources.values()}):
            plan.warn(f"container {plain.name} on {plain.node} also writes to {', '.join(common)}")
    return result


def _require_answer(snapshot: Snapshot, service: str, data: list[str]) -> None:
    if (node := snapshot.last_node(service)) in snapshot.silent:
        raise UsageError(
            f"nothing was changed, because service {service} may still write to {', '.join(data)} "
            f"on {node}, which does not answer",
            hint="run `provision status` to repair that node, and deploy again",
        )


def _check_second_writer(plan: Plan, spec: Row, old: Row, common: list[str]) -> None:
    """Refuse a service beside a database that the files do not name, or else warn."""
    snapshot, other = plan.snapshot, old["Name"]
    is_own = other in snapshot.running
    if is_own and snapshot.health(other).is_done:
        return
    text = f"service {spec['Name']} would write to {', '.join(common)} beside service {other}"
    # A tool with its own image and target, such as a backup, belongs beside a database.
    is_twin = _has_same_image(spec, old)
    has_its_target = any(_common_targets(snapshot, spec, old).values())
    if is_own:
        may_continue = is_twin or has_its_target
        text += ", which is not in the files"
        way = f"if this is a rename, add --prune; otherwise keep {other} in the files, or {_SHARE}"
    else:  # The same server on the same data may belong to a renamed stack.
        may_continue = is_twin and has_its_target and homes.replicas(old) == 1
        way = f"run `provision docker service scale {other}=0` first, or {_SHARE}"
    paths = _open_files(plan, old, common) if may_continue else []
    if paths:
        reason = f"{other} has files open there, such as {clean(paths[0])}"
        raise UsageError(f"nothing was changed, because {text}, and {reason}", hint=way)
    # Both would start at once when that node returns.
    waits_for_node = homes.has_home(old) and places(snapshot, old) <= set(snapshot.silent)
    is_unknown = paths is None and not plan.questions
    if is_unknown and (waits_for_node or _runs_same_command(spec, old)):
        reason = "its node does not tell whether it has files open there"
        raise UsageError(f"nothing was changed, because {text}, and {reason}", hint=way)
    plan.warn(text.replace("would write", "writes") + (f"; {way}" if may_continue else ""))


def handover(
    snapshot: Snapshot, spec: Row, gone: Collection[str], updated: Collection[str], timeout: float
) -> list[AwaitStop]:
    """Return the step that waits until a service's data is free, if any is needed.

    Swarm waits only for the task that an update replaces. It ignores those of other services, and
    those that an earlier, interrupted command has begun to stop.

    Parameters:
        gone, updated: services that earlier steps stop, and that they update to other data.
    """
    data, stopping = written(spec), {}
    for writer in snapshot.containers:
        sources = filter(may_hold_data, writer.sources.values())
        if writer.is_running and writer.service and snapshot.overlapping(data, sources):
            tasks = snapshot.tasks_of(writer.service)
            task = next((t for t in tasks if writer.name.endswith(t["ID"])), None)
            if (
                writer.service in updated
                or not tasks
                or (task and task["DesiredState"] in ("shutdown", "remove"))
            ):
                stopping[writer.id] = writer.service
    return [AwaitStop(gone, stopping, snapshot.engines, timeout)] if gone or stopping else []
