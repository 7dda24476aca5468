"""Compare who writes to which data before and after a deployment.

The second table of "Renames and shared data" in docs/reference/compose.md has the rules for users.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping

from provision.access import homes
from provision.agent.cluster.sources import MEMORY
from provision.agent.cluster.survey.stored import ANONYMOUS, may_hold_data
from provision.agent.docker.service_state import is_job
from provision.cluster.placement.rules import allowed
from provision.errors import UsageError
from provision.stacks.planning.plan import StackPlan
from provision.stacks.planning.volumes import holds_data, is_above_data, is_anonymous, kept_volumes
from provision.stacks.snapshot import AskOpenFiles, Container, StackSnapshot
from provision.stacks.specs import (
    Row,
    add_started_beside,
    container,
    has_driver,
    image_of,
    mounts,
    repository,
)
from provision.stacks.steps.data import AwaitStop
from provision.terminal import clean

_SHARE = f"add the label `{homes.SETTING}: {homes.SHARED}` to the service if both may write"


def written(spec: Row) -> set[str]:
    """Return the volumes and paths that a service writes to, including those on a network."""
    labels = {key: text for key, text in (spec.get("Labels") or {}).items() if key != homes.FROZEN}
    sources = set(homes.data_of({**spec, "Labels": labels}, disposable=True))
    for mount in mounts(spec).values():
        if not has_driver(mount) or mount.get("ReadOnly"):
            continue
        if homes.declared_kind(mount) != MEMORY:
            sources.add(mount["Source"])
    return sources


def data_targets(spec: Row) -> dict[str, str]:
    """Return the targets of a service's data with their sources, which is "" if anonymous."""
    data = written(spec)
    targets = {}
    for target, mount in mounts(spec).items():
        source = homes.real_source(spec, mount) or mount.get("Source", "")
        if target in kept_volumes(spec) or is_anonymous(mount):
            targets[target] = ""
        elif source in data:
            targets[target] = source
    return targets


def common_targets(snapshot: StackSnapshot, new: Row, old: Row) -> dict[str, str]:
    """Return those of ``data_targets`` at which both have the same data, or anonymous volumes."""
    old_targets = data_targets(old)
    common = {}
    for target, source in data_targets(new).items():
        if target not in old_targets:
            continue
        old_source = old_targets[target]
        if source == old_source or snapshot.is_same(source, old_source):
            common[target] = source
    return common


def common_data(snapshot: StackSnapshot, new: Row, old: Row) -> list[str]:
    """Return the sources of a new service that an old one writes to as well, at any target."""
    return snapshot.overlapping(written(new), written(old))


def has_same_image(first: Row, second: Row) -> bool:
    """Return whether two services use one repository, or each a build with its service's name."""
    if repository(image_of(first)) == repository(image_of(second)):
        return True
    return _has_image_named_after_it(first) and _has_image_named_after_it(second)


def _has_image_named_after_it(spec: Row) -> bool:
    """Return whether a service's image has the name that a build without ``image`` gets."""
    image_name = repository(image_of(spec)).replace("_", "-")
    service_name = str(spec["Name"]).lower().replace("_", "-")
    return image_name == service_name


def runs_same_command(first: Row, second: Row) -> bool:
    """Return whether two services have the same image, entrypoint and command."""
    for key in ("Command", "Args"):
        first_words = container(first).get(key) or []
        second_words = container(second).get(key) or []
        if first_words != second_words:
            return False
    return has_same_image(first, second)


def is_shared(spec: Row) -> bool:
    """Return whether a service has the label that lets it write beside any other one."""
    return homes.setting(spec, homes.SETTING) == homes.SHARED


def possible_nodes(snapshot: StackSnapshot, spec: Row) -> set[str]:
    """Return the nodes on which a running service can have tasks."""
    if homes.has_home(spec):
        return {snapshot.layout.records[spec["Name"]].node}
    return set(allowed(snapshot.layout, spec))


def open_files(plan: StackPlan, old: Row, data: Collection[str]) -> list[str] | None:
    """Return the files that a service holds open in some data, or None if that is unknown."""
    snapshot = plan.snapshot
    name = old["Name"]
    node = snapshot.layout.records[name].node if homes.has_home(old) else snapshot.last_node(name)
    if homes.replicas(old) != 0 and node in snapshot.silent:
        return None

    paths: set[str] = set()
    for task in snapshot.containers_of(name):
        if not task.is_running:
            continue
        mounted = task.sources
        targets = [target for target in mounted if snapshot.overlapping([mounted[target]], data)]
        if not targets:
            continue
        answer = plan.ask(AskOpenFiles(task.node, task.id, tuple(targets)))
        if answer is None:
            return None
        paths.update(answer)
    return sorted(paths)


def in_the_way(
    plan: StackPlan,
    spec: Row,
    specs: Mapping[str, Row],
    leaving: Collection[str],
    named: Collection[str],
    nodes: Collection[str] | None = None,
) -> list[str]:
    """Return the services that have to stop before a service may write to their data.

    If it starts beside what may be its former self, it gets a label for ``late_renames``.

    Parameters:
        specs: all wanted services.
        leaving: the services that the plan removes.
        named: further services that the files know, such as those of other profiles.
        nodes: where the service can start, if that is known.

    Raises:
        UsageError: a service that the files do not name would keep writing.
    """
    snapshot = plan.snapshot
    new_data = _newly_written(snapshot, spec)
    if not new_data:
        return []

    must_stop = []
    for other, old in snapshot.layout.specs.items():
        if other == spec["Name"] or homes.replicas(old) == 0:
            continue
        common = snapshot.overlapping(new_data, written(old))
        if not common:
            continue
        gives_data_up = other in specs and _stops_writing(snapshot, specs[other], common)
        if other in leaving or gives_data_up:
            require_answer(snapshot, other, common)
            must_stop.append(other)
            continue
        is_in_files = other in specs or other in named
        may_both_write = is_in_files or is_shared(spec) or is_shared(old)
        if not may_both_write and _can_reach_same_files(snapshot, spec, old, common, nodes):
            _check_second_writer(plan, spec, old, common)
    _warn_of_plain_containers(plan, new_data)
    return must_stop


def _newly_written(snapshot: StackSnapshot, spec: Row) -> set[str]:
    """Return the sources to which a service's next tasks write, and its present ones do not."""
    if homes.replicas(spec) == 0:
        return set()
    old = snapshot.running.get(spec["Name"])
    if not old or homes.replicas(old) == 0:
        return written(spec)
    return written(spec) - written(old)


def _stops_writing(snapshot: StackSnapshot, wanted: Row, data: list[str]) -> bool:
    """Return whether the wanted version of a service no longer writes to all of some data."""
    if homes.replicas(wanted) == 0:
        return True
    still_written = snapshot.overlapping(data, written(wanted))
    return still_written != data


def _can_reach_same_files(
    snapshot: StackSnapshot, spec: Row, old: Row, common: list[str], nodes: Collection[str] | None
) -> bool:
    """Return whether some common data is on a network, or both services can run on one node."""
    local_data = homes.data_of(spec, disposable=True)
    if any(source not in local_data for source in common):
        return True
    if nodes is None:
        nodes = allowed(snapshot.layout, spec)
    return not possible_nodes(snapshot, old).isdisjoint(nodes)


def _warn_of_plain_containers(plan: StackPlan, data: set[str]) -> None:
    """Warn of the running containers that belong to no service, and write to some data."""
    for writer in plan.snapshot.containers:
        if writer.service or not writer.is_running:
            continue
        common = sorted(data.intersection(writer.sources.values()))
        if common:
            plan.warn(
                f"container {writer.name} on {writer.node} also writes to {', '.join(common)}"
            )


def require_answer(snapshot: StackSnapshot, service: str, data: list[str]) -> None:
    """Raise UsageError if a service last ran on a node that cannot confirm that it has stopped."""
    node = snapshot.last_node(service)
    if node in snapshot.silent:
        raise UsageError(
            f"nothing was changed, because service {service} may still write to {', '.join(data)} "
            f"on {node}, which does not answer",
            hint="run `provision status` to repair that node, and deploy again",
        )


def _check_second_writer(plan: StackPlan, spec: Row, old: Row, common: list[str]) -> None:
    """Refuse a service beside a database that the files do not name, or else warn.

    A tool with its own image and target, such as a backup, belongs beside a database. So only a
    service that looks like the successor of the other one can be refused.
    """
    snapshot = plan.snapshot
    other = old["Name"]
    is_in_this_stack = other in snapshot.running
    if is_in_this_stack and snapshot.health(other).is_done:
        return

    text = f"service {spec['Name']} would write to {', '.join(common)} beside service {other}"
    has_its_image = has_same_image(spec, old)
    has_its_target = any(common_targets(snapshot, spec, old).values())  # Anonymous ones are "".
    if is_in_this_stack:
        may_be_successor = has_its_image or has_its_target
        text += ", which is not in the files"
        otherwise = f"otherwise keep {other} in the files, or {_SHARE}"
        hint = f"if this is a rename, add --prune; {otherwise}"
    else:  # The same server on the same data may belong to a renamed stack.
        may_be_successor = has_its_image and has_its_target and homes.replicas(old) == 1
        otherwise = f"otherwise {_SHARE}"
        hint = f"run `provision docker service scale {other}=0` first, or {_SHARE}"

    warning = text.replace("would write", "writes")
    if not may_be_successor:
        plan.warn(warning)
        return
    reason = _why_both_cannot_write(plan, spec, old, common)
    if reason:
        raise UsageError(f"nothing was changed, because {text}, and {reason}", hint=hint)
    plan.warn(
        f"{warning}; if this is a rename, {_how_to_finish_rename(snapshot, spec, old)}. A program "
        f"that saves only from time to time, such as Redis, then loses what {spec['Name']} has "
        f"stored meanwhile; {otherwise}"
    )
    if is_in_this_stack and homes.replicas(old) == 1 and not is_job(spec):
        add_started_beside(spec, [snapshot.services[other]["ID"]])


def _how_to_finish_rename(snapshot: StackSnapshot, new: Row, old: Row) -> str:
    """Return how a service that runs beside its former self gets all of that one's data."""
    remove_new = f"run `provision docker service rm {new['Name']}`, wait until it has stopped"
    if old["Name"] not in snapshot.running:
        stop_old = f"run `provision docker service scale {old['Name']}=0`"
        return f"{remove_new}, {stop_old}, and deploy again"
    if _has_anonymous_data(snapshot, old):  # Only a service that is created inherits that.
        return f"{remove_new}, and deploy again with --prune"
    return "deploy again with --prune"


def _has_anonymous_data(snapshot: StackSnapshot, spec: Row) -> bool:
    """Return whether a service has an anonymous volume that is kept, or that its update keeps."""
    if kept_volumes(spec):
        return True
    for task in snapshot.containers_of(spec["Name"]):
        for target, source in task.sources.items():
            is_data = holds_data(spec, target) or is_above_data(spec, target)
            if is_data and ANONYMOUS.fullmatch(source):
                return True
    return False


def _why_both_cannot_write(plan: StackPlan, spec: Row, old: Row, common: list[str]) -> str:
    """Return why an old service counts as having files open in the common data, or ""."""
    snapshot = plan.snapshot
    paths = open_files(plan, old, common)
    if paths:
        return f"{old['Name']} has files open there, such as {clean(paths[0])}"
    if paths is not None:  # Its node says that none are open.
        return ""
    if plan.questions:  # The planner runs again once it has the answers.
        return ""
    # If the old service waits for its home, both would start at once when that node returns.
    waits_for_home = homes.has_home(old) and possible_nodes(snapshot, old) <= set(snapshot.silent)
    if waits_for_home or runs_same_command(spec, old):
        return "its node does not tell whether it has files open there"
    return ""


def handover(
    snapshot: StackSnapshot,
    spec: Row,
    stopped: Collection[str],
    updated: Collection[str],
    timeout: float,
) -> list[AwaitStop]:
    """Return the step that waits until a service's data is free, if any is needed.

    Swarm waits only for the task that an update replaces. It ignores those of other services, and
    those that an earlier, interrupted command has begun to stop.

    Parameters:
        stopped: the services that earlier steps stop or remove.
        updated: the services that earlier steps update to other data.
    """
    data = written(spec)
    stopping = {}  # The service of each container to wait for, by the container's ID.
    for writer in snapshot.containers:
        if not (writer.is_running and writer.service):
            continue
        sources = [source for source in writer.sources.values() if may_hold_data(source)]
        if not snapshot.overlapping(data, sources):
            continue
        if writer.service in updated or _is_being_stopped(snapshot, writer):
            stopping[writer.id] = writer.service
    if not stopped and not stopping:
        return []
    return [AwaitStop(stopped, stopping, snapshot.engines, timeout)]


def _is_being_stopped(snapshot: StackSnapshot, writer: Container) -> bool:
    """Return whether Swarm already wants a service's container to end."""
    tasks = snapshot.tasks_of(writer.service)
    if not tasks:  # The service is removed.
        return True
    for task in tasks:
        if writer.name.endswith(task["ID"]):  # Swarm names a container SERVICE.SLOT.TASK_ID.
            return task["DesiredState"] in ("shutdown", "remove")
    return False
