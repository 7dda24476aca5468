"""Keep anonymous volumes like named ones. Swarm gives each task a new one, and deletes the old.

The section "Anonymous volumes" of docs/reference/data-rules.md has the rules for users.
"""

import hashlib
import re
from collections.abc import Iterable

from provision.access import homes
from provision.agent.cluster.survey.stored import ANONYMOUS, may_hold_data
from provision.agent.docker.stack_specs import STACK_LABEL
from provision.docker_types import MountSpec, ServiceSpec, replicas
from provision.errors import UsageError
from provision.notices import Notice
from provision.stacks.planning.earlier_releases.carry_over import is_carried_over
from provision.stacks.planning.images import Images
from provision.stacks.planning.losses import DISPOSE
from provision.stacks.planning.plan import StackPlan
from provision.stacks.planning.programs import RENEW, KeptVolume, needs_new_volume, renewed_targets
from provision.stacks.snapshot import AskFiles, AskIsUntouched, Container, Image
from provision.stacks.specs import SCRATCH, is_disposable, is_within, mounts, put_mount
from provision.stacks.steps.data import KeepVolume


def _suffix(target: str) -> str:
    """Return how the name of a kept volume ends, such as ``_data-bd4741`` for ``/data``."""
    words = re.sub(r"[^A-Za-z0-9]+", "-", target).strip("-")
    digest = hashlib.sha256(target.encode()).hexdigest()
    return f"_{words[-40:]}-{digest[:6]}"


def kept_name(service: str, target: str) -> str:
    """Return the usual name under which a service's anonymous volume is kept."""
    return f"{service}{_suffix(target)}"


def _separate_name(container: Container, target: str) -> str:
    """Return the volume for the anonymous files of a container that its successor does not get."""
    return kept_name(f"{container.service}-{container.sources[target][:8]}", target)


def is_anonymous(mount: MountSpec) -> bool:
    """Return whether a mount is a writable volume without a name."""
    return mount["Type"] == "volume" and not mount.get("Source") and not mount.get("ReadOnly")


def kept_volumes(spec: ServiceSpec) -> dict[str, MountSpec]:
    """Return the mounts that stand for anonymous volumes. Their names end with their targets."""
    kept = {}
    for target, mount in mounts(spec).items():
        if mount.get("Source", "").endswith(_suffix(target)):
            kept[target] = mount
    return kept


def has_only_kept_volumes(spec: ServiceSpec) -> bool:
    """Return whether all data of a service is in volumes that stand for anonymous ones."""
    return homes.data_of(spec).keys() <= {mount["Source"] for mount in kept_volumes(spec).values()}


def _writes_to_disk(mount: MountSpec) -> bool:
    return mount["Type"] != "tmpfs" and not mount.get("ReadOnly")


def _is_below_data(spec: ServiceSpec, target: str) -> bool:
    """Return whether a path has no mount of its own, and the nearest one around it holds data."""
    service_mounts = mounts(spec)
    if target in service_mounts:
        return False
    outer_targets = [outer for outer in service_mounts if is_within(target, outer)]
    if not outer_targets:
        return False
    nearest_mount = service_mounts[max(outer_targets, key=len)]
    if not _writes_to_disk(nearest_mount):
        return False
    return not homes.says_disposable(homes.labels_of(nearest_mount))


def _is_below_mount(spec: ServiceSpec, target: str) -> bool:
    """Return whether a service has a mount at a path, or around it."""
    return any(is_within(target, outer) for outer in mounts(spec))


def is_above_data(spec: ServiceSpec, target: str) -> bool:
    """Return whether a service writes to a volume or folder inside an unmounted path.

    Its user means to keep the image's data, which may lie beside that mount.
    """
    if target in mounts(spec):
        return False
    for inner, mount in mounts(spec).items():
        if not is_within(inner, target) or not _writes_to_disk(mount):
            continue
        if SCRATCH.fullmatch(inner) or is_disposable(spec, inner):
            continue
        source = mount.get("Source") or "anonymous"  # A volume without a name counts as well.
        if may_hold_data(source):
            return True
    return False


def _has_mount_inside(spec: ServiceSpec, target: str) -> bool:
    return any(inner != target and is_within(inner, target) for inner in mounts(spec))


def holds_data(spec: ServiceSpec, target: str) -> bool:
    """Return whether the next update of a running service would keep an anonymous volume."""
    if SCRATCH.fullmatch(target):
        return False
    # A service that is not carried over already has a name for each declared volume to keep.
    is_declared_and_undecided = target in mounts(spec) and is_carried_over(spec)
    return is_declared_and_undecided or _is_below_data(spec, target)


def _is_abandoned(old: ServiceSpec, new: ServiceSpec, target: str) -> bool:
    """Return whether an anonymous volume may hold data that a new mount, or none, leaves behind."""
    if SCRATCH.fullmatch(target):
        return False
    new_mount = mounts(new).get(target)
    if new_mount:
        return not is_anonymous(new_mount)
    if target in mounts(old) or _is_below_data(old, target):
        return True
    # Until its first update, nobody may have read the note about an image's other volumes.
    is_first_update = is_carried_over(old) and not is_carried_over(new)
    return is_first_update and replicas(old) == 1


def inherit(spec: ServiceSpec, old: ServiceSpec) -> None:
    """Give a service the volumes that it has, or that it had under its former name."""
    for target, kept_mount in sorted(kept_volumes(old).items()):
        wanted_mount = mounts(spec).get(target)
        if wanted_mount:
            still_needs_it = is_anonymous(wanted_mount)
        else:  # It stands for a VOLUME of the image.
            still_needs_it = _is_below_data(spec, target) or is_above_data(spec, target)
        if still_needs_it:
            put_mount(spec, target, kept_mount)


def inherit_image_volumes(spec: ServiceSpec, old: ServiceSpec, image: Image | None) -> None:
    """Give a single replica the volumes that it has for ``VOLUME``s which its file does not mount.

    Parameters:
        image: the service's image. If that is unknown, it may declare any of them.
    """
    for target, kept_mount in unclaimed_volumes(spec, old).items():
        if image is None or target in image.volumes:
            put_mount(spec, target, kept_mount)


def unclaimed_volumes(spec: ServiceSpec, old: ServiceSpec) -> dict[str, MountSpec]:
    """Return a service's kept volumes that only a ``VOLUME`` of its image can still ask for."""
    if not _keeps_image_volumes(spec):
        return {}
    return {target: m for target, m in kept_volumes(old).items() if target not in mounts(spec)}


def _keeps_image_volumes(spec: ServiceSpec) -> bool:
    return replicas(spec) in (0, 1) and not homes.is_disposable(spec)


def has_only_files_of_image(plan: StackPlan, container: Container, target: str) -> bool:
    """Return whether Docker has filled an anonymous volume, and its task has changed nothing."""
    if not plan.ask(AskFiles(container.image_id, target)):
        return False
    return bool(plan.ask(AskIsUntouched(container.node, container.id, container.sources[target])))


def _is_or_was_single(spec: ServiceSpec, old: ServiceSpec | None) -> bool:
    """Return whether a service has at most one replica, or has had its data on one node so far."""
    if replicas(spec) in (0, 1):
        return True
    if not old:
        return False
    return replicas(old) == 1 or homes.has_home(old)


class Volumes:
    """The anonymous volumes of one plan.

    Parameters:
        renews: a new image may get a new volume. A rollback has the volumes of its release.
        written: the services as their files have them, without the volumes that they inherit.

    Attributes:
        moves: the steps that rescue the files of running services, by service.
        renewed: the volumes that take the place of those with an earlier image's program.
    """

    def __init__(
        self,
        plan: StackPlan,
        images: Images,
        specs: Iterable[ServiceSpec],
        *,
        renews: bool = True,
        written: Iterable[ServiceSpec] = (),
    ) -> None:
        self._renews = renews
        self._written = {spec["Name"]: spec for spec in written}
        self.renewed: set[str] = set()
        self._plan = plan
        self._snapshot = plan.snapshot
        self._images = images
        self._specs = list(specs)
        self._wanted = {spec["Name"] for spec in self._specs}
        self.moves: dict[str, list[KeepVolume]] = {}

    def all_moves(self) -> list[KeepVolume]:
        """Return the moves of all services."""
        moves = []
        for service_moves in self.moves.values():
            moves += service_moves
        return moves

    def copies(self) -> homes.Copies:
        """Return the data of the nodes as it is after the moves."""
        copies = {node: dict(node_copies) for node, node_copies in self._snapshot.copies.items()}
        for move in self.all_moves():
            copies[move.node][move.name] = copies[move.node][move.anonymous]
        return copies

    def keep(self, spec: ServiceSpec, former: str, *, is_leaving: bool = False) -> None:
        """Name the anonymous volumes of a service whose tasks are new or about to end.

        Parameters:
            former: the name under which it runs, if it does.
            is_leaving: it is removed, so only the files that can be reached are kept.
        """
        name = spec["Name"]
        if homes.is_disposable(spec):
            return
        if is_leaving and not self._has_reachable_container(name):
            return
        old = self._snapshot.running.get(former)
        inherited = kept_volumes(spec)
        for target in self._targets_to_keep(spec, former):
            # A first start under the new name may have left a volume without the old one's files.
            owner = former if self._has_unnamed_volume(former, target) else name
            volume = self._recorded_volume(owner, target)
            if not volume and not old:
                volume = self._volume_of_removed_service(spec, target)
            if not volume and _is_or_was_single(spec, old):
                # After an interrupted rename, any next deployment finds it under the former name.
                volume = self._unused_name(former, target)
            if volume:
                self._mount(spec, target, volume)
            else:
                self._plan.warn(
                    f"each task of service {name} starts with an empty {target}, because only a "
                    "single replica keeps an anonymous volume; give the volume a name to keep it"
                )
        if self._renews and not is_leaving:
            self._renew_programs(spec, old)
        for target, mount in kept_volumes(spec).items():
            if mount != inherited.get(target):
                self._plan.say(
                    Notice.note(f"service {name} keeps {target} in volume {mount['Source']}")
                )
        if old:
            self._require_last_node(spec, old)
            self.moves[name] = self._rescue(spec, old)

    def _has_unnamed_volume(self, service: str, target: str) -> bool:
        containers = self._snapshot.containers_of(service)
        return any(ANONYMOUS.fullmatch(c.sources.get(target, "")) for c in containers)

    def _has_reachable_container(self, service: str) -> bool:
        containers = self._snapshot.containers_of(service)
        return any(container.node in self._snapshot.copies for container in containers)

    def _mount(self, spec: ServiceSpec, target: str, volume: str) -> None:
        """Mount a named volume of the stack in place of an anonymous one."""
        mount = mounts(spec).get(target, {"Type": "volume", "Target": target})
        options = mount.get("VolumeOptions", {}).copy()
        options["Labels"] = {STACK_LABEL: self._snapshot.stack}
        put_mount(spec, target, {**mount, "Source": volume, "VolumeOptions": options})

    def _renew_programs(self, spec: ServiceSpec, old: ServiceSpec | None) -> None:
        """Replace the kept volumes that hold a program with those of the service's image."""
        name = spec["Name"]
        kept = kept_volumes(spec)
        image = self._images.details(spec, pulls=True) if kept or renewed_targets(spec) else None
        if image is None:
            return
        for target in renewed_targets(spec):
            if target not in kept:
                self._plan.warn(
                    f"the label {RENEW} of service {name} has no effect on {target}, because it "
                    "keeps no anonymous volume there"
                )
        version = image.content.rpartition(":")[2][:8]
        for target, mount in kept.items():
            if f"-{version}" in mount["Source"]:  # This image has filled it.
                continue
            is_implied = target in image.volumes and _has_mount_inside(spec, target)
            is_only_in_image = not _is_below_mount(self._written.get(name, spec), target)
            volume = KeptVolume(mount["Source"], target, is_implied, is_only_in_image)
            may_be_renewed = is_implied or is_only_in_image
            is_half_renewed = may_be_renewed and self._was_set_aside(old, target)
            if is_half_renewed or needs_new_volume(self._plan, spec, old, volume, image):
                new_volume = kept_name(f"{name}-{version}", target)
                self._mount(spec, target, new_volume)
                self.renewed.add(new_volume)

    def _was_set_aside(self, old: ServiceSpec | None, target: str) -> bool:
        """Return whether an interrupted deployment has taken a task's files at a target away."""
        for container in self._snapshot.containers_of(old["Name"]) if old else ():
            volumes = self._snapshot.volumes.get(container.node, {})
            if target in container.sources and _separate_name(container, target) in volumes:
                return True
        return False

    def _targets_to_keep(self, spec: ServiceSpec, former: str) -> list[str]:
        """Return the targets of a service's anonymous volumes that count as data."""
        is_new = former not in self._snapshot.running
        has_data = any(_writes_to_disk(mount) for mount in mounts(spec).values())
        has_volumes = any(task.sources for task in self._snapshot.containers_of(former))
        # Without a node that can be examined, a new volume could get no home.
        can_keep = _keeps_image_volumes(spec) and bool(self._snapshot.copies or has_volumes)
        if not (has_data or can_keep):
            return []  # Its image need not be pulled to read its VOLUMEs.
        image = self._images.details(spec, pulls=True)
        declared = image.volumes if image else self._present_image_volumes(former)
        targets = [target for target in declared if self._is_data_volume(spec, target)]
        for target, mount in mounts(spec).items():
            if not is_anonymous(mount) or SCRATCH.fullmatch(target):
                continue
            if not self._shows_files_of_image(spec, target, image):
                targets.append(target)
            elif is_new:
                self._plan.say(
                    Notice.note(
                        f"each task of service {spec['Name']} gets {target} from its image; if "
                        "that is data, give the volume a name"
                    )
                )
        return targets

    def _present_image_volumes(self, service: str) -> list[str]:
        """Return the unnamed ``VOLUME``s of a running service that its image does not fill.

        A new image that no node has yet, as in a dry run, is likely to declare the same ones.
        """
        old = self._snapshot.running.get(service)
        if not old:
            return []
        targets = set()
        for task in self._snapshot.containers_of(service):
            for target in task.sources.keys() - mounts(old).keys():
                is_filled = self._plan.ask(AskFiles(task.image_id, target))
                if not is_filled or _is_below_data(old, target):
                    targets.add(target)
        return sorted(targets)

    def _is_data_volume(self, spec: ServiceSpec, target: str) -> bool:
        """Return whether a ``VOLUME`` of a service's image, which it does not mount, is kept."""
        if SCRATCH.fullmatch(target) or target in mounts(spec):
            return False
        if _is_below_data(spec, target):
            return True
        is_alone = _keeps_image_volumes(spec) and not _is_below_mount(spec, target)
        if not (is_alone or is_above_data(spec, target)):
            return False
        # An image's own files are its program, which each update has to renew.
        return not self._image_has_files(spec, target)

    def _shows_files_of_image(self, spec: ServiceSpec, target: str, image: Image | None) -> bool:
        """Return whether an anonymous mount only serves to get a folder of the image."""
        if image is None:
            return False
        if target in image.volumes:  # An image that declares a volume expects changes there.
            return False
        if mounts(spec)[target].get("VolumeOptions", {}).get("NoCopy"):
            return False
        return self._image_has_files(spec, target)

    def _image_has_files(self, spec: ServiceSpec, target: str) -> bool:
        return bool(self._plan.ask(AskFiles(self._images.present_name(spec), target)))

    def _recorded_volume(self, service: str, target: str) -> str:
        """Return the volume that a service's home has for a target, or ""."""
        home = self._snapshot.layout.records.get(service)
        if home is None:
            return ""
        for source in home.data:
            if source.endswith(_suffix(target)) and self._is_free(source, service):
                return source
        return ""

    def _volume_of_removed_service(self, spec: ServiceSpec, target: str) -> str:
        """Return the one volume that a removed service with the same data had at a target, or "".

        Without such a volume, those that other removed services had there count as a loss.
        """
        name = spec["Name"]
        volumes = set()
        volumes_beside_same_data = set()
        for service, home in self._snapshot.layout.records.items():
            if not self._is_removed_from_stack(service):
                continue
            volume = self._recorded_volume(service, target)
            if not self._snapshot.holders(volume):
                continue
            volumes.add(volume)
            if any(source in home.data for source in homes.data_of(spec)):
                volumes_beside_same_data.add(volume)
        if len(volumes_beside_same_data) == 1:
            return volumes_beside_same_data.pop()

        volumes.discard(self._unused_name(name, target))  # The service gets this one by its name.
        for volume in sorted(volumes):
            self._plan.lose(
                volume,
                self._snapshot.holders(volume),
                f"service {name} does not get the files that a removed service had in {target}, "
                f"which are in volume {volume}",
                f"to use them, mount {volume} at {target}",
            )
        return ""

    def _is_removed_from_stack(self, service: str) -> bool:
        """Return whether a name is of this stack, but neither the swarm nor the plan has it."""
        if not service.startswith(f"{self._snapshot.stack}_"):
            return False
        if service in self._snapshot.layout.specs:
            return False
        return service not in self._wanted

    def _unused_name(self, service: str, target: str) -> str:
        """Return the usual name of a kept volume, with a number if another service has that."""
        volume = kept_name(service, target)
        number = 1
        while not self._is_free(volume, service):
            number += 1
            volume = kept_name(f"{service}-{number}", target)
        return volume

    def _is_free(self, volume: str, service: str) -> bool:
        """Return whether no other service has a volume. A renamed one keeps the old name's."""
        for spec in (*self._specs, *self._snapshot.running.values()):
            if spec["Name"] == service:
                continue
            if any(mount.get("Source") == volume for mount in mounts(spec).values()):
                return False
        return True

    def _require_last_node(self, spec: ServiceSpec, old: ServiceSpec) -> None:
        """Raise UsageError if files have to be rescued on a node that does not answer."""
        snapshot = self._snapshot
        name = old["Name"]
        last_node = snapshot.last_node(name)
        if not last_node:
            return
        if last_node in snapshot.engines and last_node in snapshot.copies:
            return
        targets = _changed_anonymous_targets(old, spec)
        if targets:
            raise UsageError(
                f"nothing was changed, because service {name} may have data in {targets[0]} on "
                f"{last_node}, which does not answer",
                hint=f"run `provision status` to repair that node, or {DISPOSE} to the service",
            )

    def _rescue(self, spec: ServiceSpec, old: ServiceSpec) -> list[KeepVolume]:
        """Return the steps that move the files in the anonymous volumes of the first replica."""
        containers = self._snapshot.containers_of(old["Name"])
        if not containers:
            return []
        first_replica = containers[0]
        moves = []
        for target in first_replica.sources:
            move = self._rescue_target(spec, old, first_replica, target)
            if move:
                moves.append(move)
        return moves

    def _present_volume(self, spec: ServiceSpec, container: Container, target: str) -> str:
        """Return the volume that has the files of a container's anonymous one.

        A task can outlive the deployment that has set its files aside: that one was interrupted,
        or has changed only the constraints.
        """
        node, source = container.node, container.sources[target]
        separate = _separate_name(container, target)
        has_moved = self._snapshot.has_files(node, separate)
        if not has_moved or self._snapshot.has_files(node, source):
            return source
        is_mounted = any(mount.get("Source") == separate for mount in mounts(spec).values())
        return separate if self._is_free(separate, spec["Name"]) and not is_mounted else source

    def _rescue_target(
        self, spec: ServiceSpec, old: ServiceSpec, container: Container, target: str
    ) -> KeepVolume | None:
        """Return the step that saves a container's files at a target, if they need one.

        They go to the volume that the service now mounts there, or else to a separate one.
        """
        snapshot = self._snapshot
        node = container.node
        source = container.sources[target]
        has_files = snapshot.has_files(node, source)
        # A program such as Redis may write its first file only when it stops.
        may_get_files = container.is_running and source in snapshot.copies.get(node, {})
        if not ANONYMOUS.fullmatch(source) or not (has_files or may_get_files):
            return None
        new_mount = mounts(spec).get(target, {})
        new_source = new_mount.get("Source", "")
        old_source = mounts(old).get(target, {}).get("Source")
        if source in (new_source, old_source):  # The user mounts it by Docker's name.
            return None

        data = homes.data_of(spec)
        is_data_volume = new_source in data and new_mount["Type"] == "volume"
        _, options = homes.driver_of(new_mount)  # A rename cannot reach a device or a quota.
        can_take_files = is_data_volume and not options and new_source not in self.renewed
        if can_take_files and not snapshot.holders(new_source):
            origin = self._present_volume(spec, container, target)
            return KeepVolume(node, origin, new_source, data[new_source], target)
        is_for_data = (
            target in mounts(old) or _is_below_data(old, target) or is_above_data(old, target)
        )
        if not (has_files or is_for_data) or not _is_abandoned(old, spec, target):
            return None
        separate_volume = _separate_name(container, target)
        problem = (
            f"the files in {target} of service {old['Name']} stay behind in volume "
            f"{separate_volume} on {node}"
        )
        is_needed = spec["Name"] in self._wanted and not is_disposable(spec, target)
        is_program = new_source in self.renewed
        if not has_files:  # Only the check after the deployment can tell whether it gets any.
            self._plan.say(Notice.note(problem))
            if is_program:
                self._plan.leave(separate_volume, [node])
        elif is_needed and not (
            is_program or has_only_files_of_image(self._plan, container, target)
        ):
            remedy = f"to keep them, mount a new named volume at {target}"
            self._plan.lose(source, [node], problem, remedy)
        else:
            self._plan.leave(source, [node], Notice.warning(problem))
        if not has_files and self._was_set_aside(old, target):
            return None
        return KeepVolume(node, source, separate_volume, {STACK_LABEL: snapshot.stack}, target)


def _changed_anonymous_targets(old: ServiceSpec, new: ServiceSpec) -> list[str]:
    """Return the targets at which an update names, replaces or removes an anonymous volume."""
    old_mounts = mounts(old)
    targets = []
    for target in kept_volumes(new):
        had_name = bool(old_mounts.get(target, {}).get("Source"))
        if not had_name:
            targets.append(target)
    for target, old_mount in old_mounts.items():
        if is_anonymous(old_mount) and mounts(new).get(target) != old_mount:
            targets.append(target)
    return targets
