"""Keep anonymous volumes like named ones. Swarm gives each task a new one, and deletes the old."""

from __future__ import annotations

import hashlib
import re
from collections.abc import Iterable, Iterator
from itertools import count

from provision.access import homes
from provision.agent.cluster.survey.stored import may_hold_data
from provision.agent.docker.stack_specs import STACK_LABEL
from provision.errors import UsageError
from provision.stacks.planning.carry_over import is_carried_over
from provision.stacks.planning.images import Images
from provision.stacks.planning.plan import Plan
from provision.stacks.snapshot import AskFiles
from provision.stacks.specs import SCRATCH, Row, Spec, is_disposable, is_within, mounts, put_mount
from provision.stacks.steps.data import KeepVolume


def _suffix(target: str) -> str:
    words = re.sub(r"[^A-Za-z0-9]+", "-", target).strip("-")[-40:]
    return f"_{words}-{hashlib.sha256(target.encode()).hexdigest()[:6]}"


def is_anonymous(mount: Row) -> bool:
    return mount["Type"] == "volume" and not (mount.get("Source") or mount.get("ReadOnly"))


def kept_volumes(spec: Row) -> dict[str, Spec]:
    """Return the mounts that stand for anonymous volumes. Their names end with their targets."""
    return {t: m for t, m in mounts(spec).items() if m.get("Source", "").endswith(_suffix(t))}


def _is_below_data(spec: Row, target: str) -> bool:
    own = mounts(spec)
    outer = own.get(max((t for t in own if is_within(target, t)), key=len, default=""))
    if outer is None or target in own or outer["Type"] == "tmpfs" or outer.get("ReadOnly"):
        return False
    return (outer.get("VolumeOptions", {}).get("Labels") or {}).get(
        homes.SETTING
    ) != homes.DISPOSABLE


def is_above_data(spec: Row, target: str) -> bool:
    """Return whether a service writes to a volume or folder inside an unmounted path.

    Its user means to keep the image's data, which may lie beside that mount.
    """
    own = mounts(spec)
    return target not in own and any(
        is_within(inner, target)
        and mount["Type"] != "tmpfs"
        and may_hold_data(mount.get("Source") or "anonymous")
        and not (mount.get("ReadOnly") or SCRATCH.fullmatch(inner) or is_disposable(spec, inner))
        for inner, mount in own.items()
    )


def kept_name(service: str, target: str) -> str:
    return f"{service}{_suffix(target)}"


def holds_data(spec: Row, target: str) -> bool:
    """Return whether the next update of a running service would keep an anonymous volume."""
    is_declared = target in mounts(spec) and is_carried_over(spec)
    return not SCRATCH.fullmatch(target) and (is_declared or _is_below_data(spec, target))


def _is_abandoned(old: Row, new: Row, target: str) -> bool:
    """Return whether an anonymous volume may hold data that a new mount, or none, leaves behind."""
    mount = mounts(new).get(target)
    if SCRATCH.fullmatch(target) or (mount and is_anonymous(mount)):
        return False
    # Until its first update, nobody may have read the note about an image's other volumes.
    is_unwarned = is_carried_over(old) and not is_carried_over(new) and homes.replicas(old) == 1
    return bool(mount) or target in mounts(old) or _is_below_data(old, target) or is_unwarned


def inherit(spec: Spec, old: Row) -> None:
    """Give a service the volumes that it has, or that it had under its former name."""
    for target, mount in sorted(kept_volumes(old).items()):
        own = mounts(spec).get(target)
        is_with_data = _is_below_data(spec, target) or is_above_data(spec, target)
        if is_anonymous(own) if own else is_with_data:
            put_mount(spec, target, mount)


class Volumes:
    """The anonymous volumes of one plan.

    Attributes:
        moves: the steps that rescue the files of running services, by service.
    """

    def __init__(self, plan: Plan, images: Images, specs: Iterable[Row]) -> None:
        self._plan, self._snapshot, self._images = plan, plan.snapshot, images
        self._specs = list(specs)
        self.moves: dict[str, list[KeepVolume]] = {}

    def keep(self, spec: Spec, former: str, *, is_leaving: bool = False) -> None:
        """Name the anonymous volumes of a service whose tasks are new or about to end.

        Parameters:
            former: the name under which it runs, if it does.
            is_leaving: it is removed, so only the files that can be reached are kept.
        """
        name, old = spec["Name"], self._snapshot.running.get(former)
        if homes.setting(spec, homes.SETTING) == homes.DISPOSABLE:
            return
        if is_leaving and not any(
            c.node in self._snapshot.copies for c in self._snapshot.containers_of(name)
        ):
            return
        is_single = homes.replicas(spec) in (0, 1) or bool(
            old and (homes.replicas(old) == 1 or homes.has_home(old))
        )
        for target in list(self._unkept(spec, is_new=old is None)):
            recorded = self._recorded(name, target) or ("" if old else self._left(spec, target))
            if not (is_single or recorded):
                self._plan.warn(
                    f"each task of service {name} starts with an empty {target}, because only a "
                    "single replica keeps an anonymous volume; give the volume a name to keep it"
                )
                continue
            mount = mounts(spec).get(target, {"Type": "volume", "Target": target})
            options = {
                **mount.get("VolumeOptions", {}),
                "Labels": {STACK_LABEL: self._snapshot.stack},
            }
            # After an interrupted rename, any next deployment finds it under the former name.
            source = recorded or self._new_name(former, target)
            put_mount(spec, target, {**mount, "Source": source, "VolumeOptions": options})
            self._plan.say(f"note: service {name} keeps {target} in volume {source}")
        if old:
            self.moves[name] = list(self._rescue(spec, old))

    def _unkept(self, spec: Row, *, is_new: bool) -> Iterator[str]:
        own = mounts(spec)
        has_data = any(not m.get("ReadOnly") and m["Type"] != "tmpfs" for m in own.values())
        image = self._images.details(spec, pulls=True) if has_data else None
        for target in image.volumes if image else ():
            if SCRATCH.fullmatch(target):
                continue
            # Above a mount, an image's own files are its program, which each update has to renew.
            if _is_below_data(spec, target) or (
                is_above_data(spec, target) and not self._image_fills(spec, target)
            ):
                yield target
        for target, mount in own.items():
            if not is_anonymous(mount) or SCRATCH.fullmatch(target):
                continue
            # An image that declares a volume expects its files to change there.
            may_fill = (
                image
                and target not in image.volumes
                and not mount.get("VolumeOptions", {}).get("NoCopy")
            )
            if not (may_fill and self._image_fills(spec, target)):
                yield target
            elif is_new:
                self._plan.say(
                    f"note: each task of service {spec['Name']} gets {target} from its image; if "
                    "that is data, give the volume a name"
                )

    def _image_fills(self, spec: Row, target: str) -> bool:
        return bool(self._plan.ask(AskFiles(self._images.present_name(spec), target)))

    def _recorded(self, service: str, target: str) -> str:
        """Return the volume that a service's home has for a target, or ""."""
        home = self._snapshot.layout.records.get(service)
        names = (s for s in (home.data if home else ()) if s.endswith(_suffix(target)))
        return next((name for name in names if self._is_free(name, service)), "")

    def _left(self, spec: Row, target: str) -> str:
        """Return the volume that a removed service had below the same data, or name its like."""
        snapshot, name = self._snapshot, spec["Name"]
        left = {
            (volume, bool(homes.data_of(spec).keys() & {*home.data}))
            for service, home in snapshot.layout.records.items()
            if service.startswith(f"{snapshot.stack}_") and service not in snapshot.layout.specs
            if all(other["Name"] != service for other in self._specs)
            if snapshot.holders(volume := self._recorded(service, target))
        }
        if len(own := [volume for volume, is_below in left if is_below]) == 1:
            return own[0]
        if others := sorted({volume for volume, _ in left} - {self._new_name(name, target)}):
            self._plan.warn(
                f"service {name} does not get the files that removed services had in {target}; "
                f"to use them, mount the volume {' or '.join(others)} there"
            )
        return ""

    def _new_name(self, service: str, target: str) -> str:
        names = (f"{service}{f'-{n}' * (n > 1)}{_suffix(target)}" for n in count(1))
        return next(name for name in names if self._is_free(name, service))

    def _is_free(self, volume: str, service: str) -> bool:
        """Return whether no other service has a volume. A renamed one keeps the old name's."""
        others = (
            s for s in (*self._specs, *self._snapshot.running.values()) if s["Name"] != service
        )
        return all(m.get("Source") != volume for spec in others for m in mounts(spec).values())

    def _rescue(self, spec: Row, old: Row) -> Iterator[KeepVolume]:
        """Yield the steps that move the files of a running service's anonymous volumes."""
        snapshot, name, before = self._snapshot, old["Name"], mounts(old)
        last = snapshot.last_node(name)
        awaited = [t for t in kept_volumes(spec) if not before.get(t, {}).get("Source")]
        awaited += [
            target
            for target, mount in before.items()
            if is_anonymous(mount) and mounts(spec).get(target) != mount
        ]
        if last and awaited and not (last in snapshot.engines and last in snapshot.copies):
            raise UsageError(
                f"nothing was changed, because service {name} may have data in {awaited[0]} on "
                f"{last}, which does not answer",
                hint=f"run `provision status` to repair that node, or add the label "
                f"`{homes.SETTING}: {homes.DISPOSABLE}` to the service",
            )
        for task in snapshot.containers_of(name)[:1]:
            for target, source in task.sources.items():
                if not re.fullmatch("[0-9a-f]{64}", source) or task.node not in snapshot.holders(
                    source
                ):
                    continue
                mount = mounts(spec).get(target, {})
                if source in (mount.get("Source"), before.get(target, {}).get("Source")):
                    continue
                labels = homes.data_of(spec).get(mount.get("Source", ""))
                if (
                    labels is not None
                    and mount["Type"] == "volume"
                    and not snapshot.holders(mount["Source"])
                ):
                    yield KeepVolume(task.node, source, mount["Source"], labels, target)
                elif _is_abandoned(old, spec, target):
                    spare = f"{name}-{source[:8]}{_suffix(target)}"
                    self._plan.leave(
                        source,
                        [task.node],
                        f"warning: the files in {target} of service {name} stay behind in volume "
                        f"{spare} on {task.node}",
                    )
                    yield KeepVolume(
                        task.node, source, spare, {STACK_LABEL: snapshot.stack}, target
                    )

    def copies(self) -> homes.Copies:
        """Return the data of the nodes as it is after the moves."""
        copies = {node: dict(own) for node, own in self._snapshot.copies.items()}
        for step in (step for steps in self.moves.values() for step in steps):
            copies[step.node][step.name] = copies[step.node][step.anonymous]
        return copies
