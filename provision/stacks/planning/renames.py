"""Recognize a new service as the new name of one that the files lack.

The first table of "Renames and shared data" in docs/reference/compose.md has the rules for users.
"""

import copy
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass

from provision.agent.docker.registries import full_name, split_name
from provision.docker_types import ServiceSpec, container, replicas
from provision.errors import UsageError
from provision.stacks.planning import writers
from provision.stacks.planning.images import written_name
from provision.stacks.planning.plan import StackPlan
from provision.stacks.planning.volumes import inherit, inherit_image_volumes
from provision.stacks.snapshot import AskIsGone, AskLockFiles, StackSnapshot
from provision.stacks.specs import changes, mounts

_PURPOSE = (
    "Labels.",
    "EndpointSpec.Ports",
    "TaskTemplate.Placement.Constraints",
    *(
        f"TaskTemplate.ContainerSpec.{key}"
        for key in ("Env", "Labels", "Mounts", "Configs", "Secrets", "Hostname", "User", "Dir")
    ),
)
"""The settings that can give two services with one image and one command different purposes."""

_OWN_LABELS = ("Labels.provision.", "Labels.com.docker.stack.")


@dataclass(frozen=True, slots=True, order=True)
class _Similarity:
    """How alike a new and an old service are. The first field that differs decides.

    Parameters:
        named_targets: the number of targets at which both have the same volume or path.
        targets: that number, with the targets at which both have anonymous volumes.
        closeness: the number of settings that differ, negated so that fewer ones rank higher.
    """

    named_targets: int
    has_same_image: bool
    targets: int
    closeness: int


@dataclass(frozen=True, slots=True, order=True)
class _Candidate:
    """A possible rename. Among equally similar ones, the names decide."""

    similarity: _Similarity
    new_name: str
    old_name: str

    def shares_service_with(self, other: _Candidate) -> bool:
        return self.new_name == other.new_name or self.old_name == other.old_name


def find_renames(
    plan: StackPlan,
    specs: Mapping[str, ServiceSpec],
    orphans: Collection[str],
    leaving: Collection[str],
    files: Sequence[str],
) -> dict[str, str]:
    """Return the former name of each new service that continues one which the files lack.

    Parameters:
        specs: the wanted services.
        orphans: the running services that the files lack.
        leaving: the services that the command removes anyway, as with --prune.
        files: the names of the Compose files.

    Raises:
        UsageError: it is unclear whose anonymous volumes a service gets.
    """
    snapshot = plan.snapshot
    candidates = []
    for new_name in specs.keys() - snapshot.running.keys():
        new = specs[new_name]
        if writers.is_shared(new):
            continue
        for old_name in orphans:
            old = snapshot.live[old_name]
            if _can_be_rename(plan, new, old, files, is_leaving=old_name in leaving):
                candidates.append(_Candidate(_similarity(snapshot, new, old), new_name, old_name))
    return _pick_most_similar(snapshot, candidates)


def _can_be_rename(
    plan: StackPlan, new: ServiceSpec, old: ServiceSpec, files: Sequence[str], *, is_leaving: bool
) -> bool:
    """Return whether a new service has enough in common with an old one to take its place."""
    snapshot = plan.snapshot
    common_targets = writers.common_targets(snapshot, new, old)
    has_its_data = bool(common_targets or writers.common_data(snapshot, new, old))
    has_its_image_and_data = writers.has_same_image(new, old) and has_its_data
    if is_leaving:
        has_its_data_at_same_target = any(common_targets.values())  # Anonymous ones are "".
        return has_its_image_and_data or has_its_data_at_same_target
    return has_its_image_and_data and _must_replace(plan, new, old, files)


def _must_replace(
    plan: StackPlan, new: ServiceSpec, old: ServiceSpec, files: Sequence[str]
) -> bool:
    """Return whether a new service replaces one that the user has not asked to remove.

    A web server and its worker often share an image and a volume, so these prove nothing.
    """
    if not writers.runs_same_command(new, old):
        return False
    if _is_edited_name(plan.snapshot, new, old, files):
        return True
    common_data = writers.common_data(plan.snapshot, new, old)
    if not common_data:
        return False
    # Equal workers may come from a file each, so the likeness alone proves nothing either.
    is_alike = _is_only_renamed(plan.snapshot, new, old)
    if is_alike and _has_left_its_files(plan, old, files):
        return True
    if is_alike and _has_lock_file(plan, old, common_data):
        return True
    return bool(writers.open_files(plan, old, common_data))


def _is_only_renamed(snapshot: StackSnapshot, new: ServiceSpec, old: ServiceSpec) -> bool:
    """Return whether a new service would do just what a single running one does, in any file.

    Two services that are meant to run side by side, such as blue and green, differ in something.
    """
    if replicas(old) != 1 or snapshot.health(old["Name"]).is_done:
        return False
    if _tag(new) != _tag(old):
        return False
    successor = copy.deepcopy(new)
    inherit(successor, old)
    inherit_image_volumes(successor, old, image=None)
    paths = [path for path in changes(old, successor) if not path.startswith(_OWN_LABELS)]
    return not any(path.startswith(_PURPOSE) for path in paths)


def _has_left_its_files(plan: StackPlan, old: ServiceSpec, files: Sequence[str]) -> bool:
    """Return whether each file that deployed a service is gone, or is one of these and lacks it."""
    other_files = [file for file in _earlier_files(plan.snapshot, old, files) if file not in files]
    answers = [plan.ask(AskIsGone(file)) for file in other_files]
    return all(answers)


def _has_lock_file(plan: StackPlan, old: ServiceSpec, data: Sequence[str]) -> bool:
    """Return whether a lock file or a PID file claims some data where a service runs."""
    nodes = {task.node for task in plan.snapshot.containers_of(old["Name"]) if task.is_running}
    answers = [plan.ask(AskLockFiles(node, tuple(data))) for node in nodes]
    return any(answers)


def _tag(spec: ServiceSpec) -> str:
    return split_name(full_name(written_name(spec)))[1]


def _is_edited_name(
    snapshot: StackSnapshot, new: ServiceSpec, old: ServiceSpec, files: Sequence[str]
) -> bool:
    """Return whether the files that deployed a service now have it under another name."""
    return was_in_files(snapshot, old["Name"], files) and _environment(new) == _environment(old)


def was_in_files(snapshot: StackSnapshot, service: str, files: Sequence[str]) -> bool:
    """Return whether these very Compose files have deployed a running service."""
    return list(_earlier_files(snapshot, snapshot.running[service], files)) == list(files)


def _earlier_files(
    snapshot: StackSnapshot, old: ServiceSpec, files: Sequence[str]
) -> Sequence[str]:
    """Return the files that deployed a service. Without a record, these are the present ones."""
    usage = snapshot.usage.get(snapshot.stack)
    return usage.files.get(old["Name"], files) if usage else files


def _environment(spec: ServiceSpec) -> list[str]:
    return sorted(container(spec).get("Env") or ())


def _similarity(snapshot: StackSnapshot, new: ServiceSpec, old: ServiceSpec) -> _Similarity:
    common_targets = writers.common_targets(snapshot, new, old)
    named_targets = [target for target, source in common_targets.items() if source]
    return _Similarity(
        named_targets=len(named_targets),
        has_same_image=writers.has_same_image(new, old),
        targets=len(common_targets),
        closeness=-len(changes(old, new)),
    )


def _pick_most_similar(snapshot: StackSnapshot, candidates: list[_Candidate]) -> dict[str, str]:
    """Return former names by new name, each service in at most one pair. Raises UsageError."""
    former_names = {}
    while candidates:
        best = max(candidates)
        rivals = [other for other in candidates if other.shares_service_with(best)]
        _refuse_risky_tie(snapshot, best, rivals)
        former_names[best.new_name] = best.old_name
        candidates = [other for other in candidates if other not in rivals]
    return former_names


def _refuse_risky_tie(snapshot: StackSnapshot, best: _Candidate, rivals: list[_Candidate]) -> None:
    """Raise UsageError if a wrong guess could give a service another one's anonymous volume.

    Parameters:
        rivals: the candidates that share a service with the best one, including itself.
    """
    tied = [rival for rival in rivals if rival.similarity == best.similarity]
    if len(tied) == 1:
        return
    if any(_may_have_anonymous_files(snapshot, rival.old_name) for rival in rivals):
        raise UsageError(
            f"nothing was changed, because it is unclear whether {best.new_name} is the new name "
            f"of service {best.old_name}, which has an anonymous volume",
            hint="rename or add one service per deployment",
        )


def _may_have_anonymous_files(snapshot: StackSnapshot, service: str) -> bool:
    """Return whether a service has an anonymous volume that is not known to be empty."""
    spec = snapshot.live[service]
    targets = [target for target, source in writers.data_targets(spec).items() if not source]
    if not targets:
        return False
    nodes = writers.possible_nodes(snapshot, snapshot.running[service])
    if any(node not in snapshot.copies for node in nodes):
        return True

    # The Spec names a volume that provision keeps, and a container one that Docker has named.
    volumes = [mounts(spec)[target].get("Source", "") for target in targets]
    for task in snapshot.containers_of(service):
        volumes += [task.sources[target] for target in targets if target in task.sources]
    return any(snapshot.holders(volume) for volume in volumes)
