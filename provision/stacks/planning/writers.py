"""Compare who writes to which data before and after a deployment.

The second table of "Renames and shared data" in docs/reference/compose.md has the rules for users.
"""

from collections.abc import Collection, Mapping

from provision.access import homes
from provision.agent.cluster.sources import MEMORY
from provision.agent.cluster.survey.stored import may_hold_data
from provision.agent.docker.service_state import assess
from provision.cluster.placement.rules import allowed
from provision.docker_types import ServiceSpec, container, image_of, replicas, service_labels
from provision.errors import UsageError
from provision.stacks.planning.losses import SHARE
from provision.stacks.planning.plan import StackPlan
from provision.stacks.planning.volumes import is_anonymous, kept_volumes
from provision.stacks.snapshot import AskOpenFiles, Container, StackSnapshot
from provision.stacks.specs import SCRATCH, has_driver, mounts, overlapping, repository
from provision.stacks.steps.data import AwaitStop
from provision.terminal import clean

_SHARE = f"{SHARE} to the service if both may write"

SWARMS_PATIENCE = 60
"""The seconds after which an update starts a new task, even if the old one has not stopped."""


def written(spec: ServiceSpec) -> set[str]:
    """Return the volumes and paths that a service writes to, including those on a network."""
    labels = {key: text for key, text in service_labels(spec).items() if key != homes.FROZEN}
    sources = set(homes.data_of({**spec, "Labels": labels}, disposable=True))
    for mount in mounts(spec).values():
        if not has_driver(mount) or mount.get("ReadOnly"):
            continue
        if homes.declared_kind(mount) != MEMORY:
            sources.add(mount["Source"])
    return sources


def data_targets(spec: ServiceSpec) -> dict[str, str]:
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


def common_targets(snapshot: StackSnapshot, new: ServiceSpec, old: ServiceSpec) -> dict[str, str]:
    """Return those of ``data_targets`` at which both have the same data, or anonymous volumes."""
    old_targets = data_targets(old)
    common = {}
    if has_same_image(new, old) and replicas(new) in (0, 1):
        # The new service has yet to get its mounts for the image's VOLUMEs.
        unmounted = _anonymous_targets(snapshot, old) - mounts(new).keys()
        common = dict.fromkeys(sorted(unmounted), "")
    for target, source in data_targets(new).items():
        if target not in old_targets:
            continue
        old_source = old_targets[target]
        if source == old_source or snapshot.is_same(source, old_source):
            common[target] = source
    return common


def _anonymous_targets(snapshot: StackSnapshot, spec: ServiceSpec) -> set[str]:
    """Return where a single replica has files in anonymous volumes, be they kept or not."""
    targets = set(kept_volumes(spec))
    if replicas(spec) != 1 or homes.is_disposable(spec):
        return targets
    for task in snapshot.containers_of(spec["Name"]):
        for target, source in task.sources.items():
            is_unnamed = target not in mounts(spec) and not SCRATCH.fullmatch(target)
            if is_unnamed and snapshot.has_files(task.node, source):
                targets.add(target)
    return targets


def common_data(snapshot: StackSnapshot, new: ServiceSpec, old: ServiceSpec) -> list[str]:
    """Return the sources of a new service that an old one writes to as well, at any target."""
    return snapshot.overlapping(written(new), written(old))


def has_same_image(first: ServiceSpec, second: ServiceSpec) -> bool:
    """Return whether two services use one repository, or each a build with its service's name."""
    if repository(image_of(first)) == repository(image_of(second)):
        return True
    return _has_image_named_after_it(first) and _has_image_named_after_it(second)


def _has_image_named_after_it(spec: ServiceSpec) -> bool:
    """Return whether a service's image has the name that a build without ``image`` gets."""
    image_name = repository(image_of(spec)).replace("_", "-")
    service_name = str(spec["Name"]).lower().replace("_", "-")
    return image_name == service_name


def runs_same_command(first: ServiceSpec, second: ServiceSpec) -> bool:
    """Return whether two services have the same image, entrypoint and command."""
    for key in ("Command", "Args"):
        first_words = container(first).get(key) or []
        second_words = container(second).get(key) or []
        if first_words != second_words:
            return False
    return has_same_image(first, second)


def is_shared(spec: ServiceSpec) -> bool:
    """Return whether a service has the label that lets it write beside any other one."""
    return homes.setting(spec, homes.SETTING) == homes.SHARED


def shares(spec: ServiceSpec, source: str) -> bool:
    """Return whether a service, or its volume for a source, has the label for shared data."""
    for mount in mounts(spec).values():
        is_that_source = source in (mount.get("Source"), homes.real_source(spec, mount))
        if is_that_source and homes.labels_of(mount).get(homes.SETTING) == homes.SHARED:
            return True
    return is_shared(spec)


def possible_nodes(snapshot: StackSnapshot, spec: ServiceSpec) -> set[str]:
    """Return the nodes on which a running service can have tasks."""
    if homes.has_home(spec):
        return {snapshot.layout.records[spec["Name"]].node}
    return set(allowed(snapshot.layout, spec))


def open_files(plan: StackPlan, old: ServiceSpec, data: Collection[str]) -> list[str] | None:
    """Return the files that a service holds open in some data, or None if that is unknown."""
    snapshot = plan.snapshot
    name = old["Name"]
    node = snapshot.layout.records[name].node if homes.has_home(old) else snapshot.last_node(name)
    if replicas(old) != 0 and node in snapshot.silent:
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
    spec: ServiceSpec,
    specs: Mapping[str, ServiceSpec],
    leaving: Collection[str],
    named: Collection[str],
    nodes: Collection[str],
) -> list[str]:
    """Return the services that have to stop before a service may write to their data.

    Parameters:
        specs: all wanted services.
        leaving: the services that the plan removes.
        named: further services that the files know, such as those of other profiles.
        nodes: where the service can start.

    Raises:
        UsageError: a service or container that the files do not name would keep writing.
    """
    snapshot = plan.snapshot
    new_data = _newly_written(snapshot, spec)
    if not new_data:
        return []

    must_stop = []
    for other, old in snapshot.layout.specs.items():
        if other == spec["Name"] or replicas(old) == 0:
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
        if is_in_files or _has_finished(snapshot, old):
            continue
        contested = [source for source in common if not _may_both_write(spec, old, source)]
        if contested and _can_reach_same_files(snapshot, spec, old, contested, nodes):
            raise _second_writer(snapshot, spec, other, contested)
    _refuse_plain_containers(snapshot, spec, new_data, nodes)
    return must_stop


def _newly_written(snapshot: StackSnapshot, spec: ServiceSpec) -> set[str]:
    """Return the sources to which a service's next tasks write, and its present ones do not."""
    if replicas(spec) == 0:
        return set()
    old = snapshot.running.get(spec["Name"])
    if not old or replicas(old) == 0:
        return written(spec)
    return written(spec) - written(old)


def _stops_writing(snapshot: StackSnapshot, wanted: ServiceSpec, data: list[str]) -> bool:
    """Return whether the wanted version of a service no longer writes to all of some data."""
    if replicas(wanted) == 0:
        return True
    still_written = snapshot.overlapping(data, written(wanted))
    return still_written != data


def _can_reach_same_files(
    snapshot: StackSnapshot,
    spec: ServiceSpec,
    old: ServiceSpec,
    common: list[str],
    nodes: Collection[str],
) -> bool:
    """Return whether some common data is on a network, or both services can run on one node."""
    local_data = homes.data_of(spec, disposable=True)
    if any(source not in local_data for source in common):
        return True
    return not possible_nodes(snapshot, old).isdisjoint(nodes)


def _has_finished(snapshot: StackSnapshot, spec: ServiceSpec) -> bool:
    """Return whether a service of any stack has done its work, and starts no further task."""
    tasks = snapshot.tasks_of(spec["Name"])
    service = next(row for row in snapshot.objects.services if row["Spec"]["Name"] == spec["Name"])
    return assess(service, tasks, [row for _, row in snapshot.layout.entries]).is_done


def _may_both_write(new: ServiceSpec, old: ServiceSpec, source: str) -> bool:
    """Return whether a label shares a source, or both services have given up its files."""
    if shares(new, source) or shares(old, source):
        return True
    return _gives_up(new, source) and _gives_up(old, source)


def _gives_up(spec: ServiceSpec, source: str) -> bool:
    is_local = source in homes.data_of(spec, disposable=True)
    return homes.is_disposable(spec) or (is_local and source not in homes.data_of(spec))


def _second_writer(
    snapshot: StackSnapshot, spec: ServiceSpec, other: str, data: list[str]
) -> UsageError:
    """Return the refusal of a service that would write beside one which the files do not name."""
    text = f"service {spec['Name']} would write to {', '.join(data)} beside service {other}"
    if other in snapshot.running:
        text += ", which is not in the files"
        hint = f"if this is a rename, add --prune; otherwise keep {other} in the files, or {_SHARE}"
    else:
        stop = "rm {}" if replicas(snapshot.layout.specs[other]) is None else "scale {}=0"
        hint = f"run `provision docker service {stop.format(other)}` first, or {_SHARE}"
    return UsageError(f"nothing was changed, because {text}", hint=hint)


def _refuse_plain_containers(
    snapshot: StackSnapshot, spec: ServiceSpec, data: set[str], nodes: Collection[str]
) -> None:
    """Raise UsageError if a running container that belongs to no service writes to some data."""
    for writer in snapshot.containers:
        if writer.service or not writer.is_running:
            continue
        if writer.node not in nodes:
            continue
        common = sorted(data.intersection(writer.sources.values()))
        contested = [source for source in common if not shares(spec, source)]
        if contested and writer.labels.get(homes.SETTING) != homes.SHARED:
            name = clean(writer.name)
            raise UsageError(
                f"nothing was changed, because service {spec['Name']} would write to "
                f"{', '.join(contested)} beside container {name} on {writer.node}",
                hint=f"run `provision ssh {writer.node} sudo docker stop {name}` first, or "
                f"{_SHARE}",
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


def handover(
    snapshot: StackSnapshot,
    spec: ServiceSpec,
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
    specs = snapshot.layout.specs
    ending = [specs[name] for name in (*stopped, *stopping.values()) if name in specs]
    longest = max(map(grace_period, ending), default=0)
    if longest >= SWARMS_PATIENCE:  # Such a task may need all of its time.
        timeout += longest
    return [AwaitStop(stopped, stopping, snapshot.engines, timeout)]


def grace_period(spec: ServiceSpec) -> float:
    """Return the seconds that a service's ``stop_grace_period`` gives a task, or 0 without one."""
    return float(container(spec).get("StopGracePeriod", 0)) / 10**9


def must_stop_first(old: ServiceSpec, new: ServiceSpec) -> bool:
    """Return whether Swarm's update could start a task beside the only writer of some data."""
    if replicas(old) != 1 or replicas(new) == 0:
        return False
    if grace_period(old) < SWARMS_PATIENCE or homes.is_disposable(new):
        return False
    # A kept volume may have got its name, and the running task's files, only in this plan.
    kept = {mount["Source"] for mount in kept_volumes(new).values()}
    common = overlapping(written(new), {*written(old), *kept})
    return any(not shares(new, source) for source in common)


def _is_being_stopped(snapshot: StackSnapshot, writer: Container) -> bool:
    """Return whether Swarm already wants a service's container to end."""
    tasks = snapshot.tasks_of(writer.service)
    if not tasks:  # The service is removed.
        return True
    for task in tasks:
        if writer.name.endswith(task["ID"]):  # Swarm names a container SERVICE.SLOT.TASK_ID.
            return task["DesiredState"] in ("shutdown", "remove")
    return False
