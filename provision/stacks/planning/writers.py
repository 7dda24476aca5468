"""Compare who writes to which data before and after a deployment."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping

from provision.access import homes
from provision.agent.survey.stored import may_hold_data
from provision.cluster.placement.rules import allowed
from provision.errors import UsageError
from provision.stacks.planning.plan import Plan
from provision.stacks.planning.volumes import is_anonymous, kept_volumes
from provision.stacks.snapshot import Snapshot
from provision.stacks.specs import (
    Row,
    changes,
    file_targets,
    image_of,
    is_within,
    mounts,
    overlapping,
    repository,
)
from provision.stacks.steps.data import AwaitStop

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


def _targets(spec: Row) -> set[tuple[str, str]]:
    """Return the targets of a service's data with their sources, which is "" if anonymous."""
    own, data = mounts(spec), written(spec)
    unnamed = {*kept_volumes(spec), *(target for target in own if is_anonymous(own[target]))}
    return {
        (t, "" if t in unnamed else m["Source"])
        for t, m in own.items()
        if t in unnamed or m.get("Source") in data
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


def _places(snapshot: Snapshot, spec: Row) -> set[str]:
    if homes.has_home(spec):
        return {snapshot.layout.records[spec["Name"]].node}
    return set(allowed(snapshot.layout, spec))


def renames(
    snapshot: Snapshot, specs: Mapping[str, Row], orphans: Collection[str], leaving: Collection[str]
) -> dict[str, str]:
    """Return the former name of each new service that continues one which the files lack.

    Raises:
        UsageError: it is unclear whose anonymous volumes a service gets.
    """

    def likeness(new: Row, old: Row) -> tuple[int, ...]:
        same, is_twin = _targets(new) & _targets(old), _has_same_image(new, old)
        named = sum(bool(source) for _, source in same)
        # Another program on the same data may be a companion from another file, such as a backup.
        is_ending = old["Name"] in leaving or homes.replicas(old) == 0
        if not ((named and is_ending) or (is_twin and (same or written(new) & written(old)))):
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
        has_unnamed = any(not source for _, source in _targets(snapshot.live[old]))
        if has_unnamed and [pair[0] for pair in rivals].count(score) > 1:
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
) -> list[str]:
    """Return the services that have to stop before a service may write to their data.

    Parameters:
        named: further services that the files know, such as those of other profiles.

    Raises:
        UsageError: a service that the files do not name would keep writing.
    """
    snapshot, name, result = plan.snapshot, spec["Name"], []
    gained = _gained(snapshot, spec)
    for other, old in snapshot.layout.specs.items() if gained else ():
        common = overlapping(gained, written(old))
        if other == name or not common or homes.replicas(old) == 0:
            continue
        new = specs.get(other)
        if other in leaving or (
            new and (homes.replicas(new) == 0 or overlapping(common, written(new)) != common)
        ):
            _require_answer(snapshot, other, common)
            result.append(other)
        elif not (new or other in named or _is_shared(spec) or _is_shared(old)):
            _refuse_second_writer(plan, spec, old, common)
    for container in (c for c in snapshot.containers if c.is_running and not c.service):
        if common := sorted(gained & {*container.sources.values()}):
            plan.warn(
                f"container {container.name} on {container.node} also writes to {', '.join(common)}"
            )
    return result


def _require_answer(snapshot: Snapshot, service: str, data: list[str]) -> None:
    if (node := snapshot.last_node(service)) in snapshot.silent:
        raise UsageError(
            f"nothing was changed, because service {service} may still write to {', '.join(data)} "
            f"on {node}, which does not answer",
            hint="run `provision status` to repair that node, and deploy again",
        )


def _refuse_second_writer(plan: Plan, spec: Row, old: Row, common: list[str]) -> None:
    snapshot, other = plan.snapshot, old["Name"]
    is_own, is_local = (
        other in snapshot.running,
        set(common) <= homes.data_of(spec, disposable=True).keys(),
    )
    if is_local and not _places(snapshot, old) & set(allowed(snapshot.layout, spec)):
        return
    if is_own and snapshot.health(other).is_done:
        return
    text = f"service {spec['Name']} would write to {', '.join(common)} beside service {other}"
    if is_own:
        raise UsageError(
            f"nothing was changed, because {text}, which is not in the files",
            hint=f"keep {other} in the files, or add --prune to replace it; or {_SHARE}",
        )
    # Stacks share data on purpose, but the same server on the same data is a renamed stack.
    if (
        _has_same_image(spec, old)
        and homes.replicas(old) == 1
        and any(s for _, s in _targets(spec) & _targets(old))
    ):
        raise UsageError(
            f"nothing was changed, because {text}, which runs the same image",
            hint=f"run `provision docker service scale {other}=0` first, or {_SHARE}",
        )
    plan.warn(text.replace("would write", "writes"))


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
    for container in snapshot.containers:
        sources = filter(may_hold_data, container.sources.values())
        if container.is_running and container.service and overlapping(data, sources):
            tasks = snapshot.tasks_of(container.service)
            task = next((t for t in tasks if container.name.endswith(t["ID"])), None)
            if (
                container.service in updated
                or not tasks
                or (task and task["DesiredState"] in ("shutdown", "remove"))
            ):
                stopping[container.id] = container.service
    return [AwaitStop(gone, stopping, snapshot.engines, timeout)] if gone or stopping else []


def name_unused_data(plan: Plan, after: Mapping[str, Row], renamed: Mapping[str, str]) -> None:
    """Warn of the data that services no longer see. ``after`` has all of the stack's services."""
    snapshot = plan.snapshot
    used = {
        source for spec in after.values() for source in (*written(spec), *homes.read_only(spec))
    }
    successors = {old: new for new, old in renamed.items()}
    for name, old in snapshot.running.items():
        for source in homes.data_of(old):
            nodes = snapshot.holders(source) or sorted(
                _places(snapshot, old) - snapshot.copies.keys()
            )
            if nodes and not any(is_within(source, other) for other in used):
                plan.say(
                    f"{'warning' if after else 'note'}: {source} of service {name} stays behind on "
                    f"{', '.join(nodes)}, and no service of the stack uses it"
                )
        if new := after.get(successors.get(name, name)):
            for text in _displaced(snapshot, old, new, used):
                plan.warn(f"service {new['Name']} {text}")
    for spec in after.values() if not snapshot.running else ():
        _name_other_stack(plan, spec)


def _displaced(snapshot: Snapshot, old: Row, new: Row, used: Collection[str]) -> Iterator[str]:
    before, now = mounts(old), mounts(new)
    added = {*now, *file_targets(new)} - {*before, *file_targets(old), *kept_volumes(new)}
    for target, mount in before.items():
        source = mount.get("Source", "")
        if source not in homes.data_of(old) or source not in used or not snapshot.holders(source):
            continue
        if now.get(target, {}).get("Source") != source:
            yield f"no longer has {source} at {target}"
        elif hidden := sorted(path for path in added if is_within(path, target)):
            yield f"no longer sees what {source} has at {', '.join(hidden)}"


def _name_other_stack(plan: Plan, spec: Row) -> None:
    """Name the data that a new stack's service has under another stack's name."""
    snapshot = plan.snapshot
    key = spec["Name"].removeprefix(snapshot.stack)
    for service, home in snapshot.layout.records.items():
        other = service.removesuffix(key)
        for source in homes.data_of(spec) if other not in (service, snapshot.stack) else ():
            twin = (
                source.replace(f"/{snapshot.stack}/", f"/{other}/", 1)
                if source[0] == "/"
                else other + source.removeprefix(snapshot.stack)
            )
            if twin in home.data and snapshot.holders(twin) and not snapshot.holders(source):
                plan.say(
                    f"note: service {spec['Name']} starts with an empty {source}; the data of "
                    f"{service} stays in {twin} on {home.node}"
                )
