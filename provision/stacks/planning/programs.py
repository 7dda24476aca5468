"""Give a new image a new volume where the earlier one has copied its program, as WordPress does.

Such an image leaves a volume alone that already has a program, so a kept one would never be
updated. The section "Programs in volumes" of docs/reference/data-rules.md has the rules for users.
"""

import posixpath
from dataclasses import dataclass

from provision.access import homes
from provision.agent.cluster.sources import innermost
from provision.agent.cluster.survey.stored import ANONYMOUS
from provision.docker_types import ServiceSpec, image_of
from provision.errors import UsageError
from provision.notices import Notice
from provision.stacks.planning.plan import StackPlan
from provision.stacks.snapshot import AskOpenFiles, AskProgram, Container, Image, Program
from provision.terminal import clean

RENEW = "provision.renew"
"""The label that lists the targets at which each image gets a new volume."""
_NONE = "none"
"""Its value, or a part of it, if the other volumes stay with the programs in them."""


@dataclass(frozen=True, slots=True)
class KeptVolume:
    """An anonymous volume that a service's next task would get again.

    Parameters:
        is_implied: only a mount inside it suggests that it is data.
        is_only_in_image: the files mount nothing at or around it.
    """

    name: str
    target: str
    is_implied: bool
    is_only_in_image: bool = False


def renewed_targets(spec: ServiceSpec) -> list[str]:
    """Return the targets in a service's label ``RENEW``."""
    return [posixpath.normpath(target) for target in _listed(spec) if target != _NONE]


def _listed(spec: ServiceSpec) -> list[str]:
    words = [word.strip() for word in homes.setting(spec, RENEW).split(",")]
    return [word for word in words if word]


def needs_new_volume(
    plan: StackPlan, spec: ServiceSpec, old: ServiceSpec | None, volume: KeptVolume, image: Image
) -> bool:
    """Return whether a service's image gets its own volume.

    Raises:
        UsageError: it would find the earlier image's program beside files that may be data.
    """
    if volume.target in renewed_targets(spec):
        return True
    if _NONE in _listed(spec):
        return False
    snapshot = plan.snapshot
    tasks = snapshot.containers_of(old["Name"]) if old else []
    if old and not _has_other_image(plan, spec, old, image):
        return False
    task = next((task for task in tasks if _has_files_of(task, volume)), None)
    source = task.sources[volume.target] if task else volume.name
    if not snapshot.holders(source):
        return False

    program = None
    if task and task.is_running:
        if _holds_files_open(plan, task, volume.target):
            return False  # It is a database.
        program = _program(plan, task, source)
    # A volume that the files ask for may have the first contents of data, which are saved later.
    is_asked_for = not (volume.is_implied or volume.is_only_in_image)
    if program and not program.later_file and not is_asked_for:
        _name_generated_files(plan, spec, volume, program)
        return True
    # A rollback returns to a release's volumes, and reads no file that could choose.
    if program and plan.can_roll_back:
        raise _old_program_error(spec, volume, program)
    if program or volume.is_implied:
        plan.warn(
            f"service {spec['Name']} keeps {volume.target} in volume {volume.name}, so a program "
            "that an earlier image has copied there is not updated; if these files are no data, "
            f"add the label {_label_with(spec, volume.target)}"
        )
    return False


def _has_files_of(task: Container, volume: KeptVolume) -> bool:
    """Return whether a task mounts a volume, or the anonymous one whose files it is to get."""
    source = task.sources.get(volume.target, "")
    return source == volume.name or bool(ANONYMOUS.fullmatch(source))


def _has_other_image(plan: StackPlan, spec: ServiceSpec, old: ServiceSpec, image: Image) -> bool:
    """Return whether an image differs from the one that a service has run last."""
    for task in plan.snapshot.containers_of(old["Name"]):
        present = plan.snapshot.images.get(task.image_id, {}).get(task.node)
        if present:
            return present.content != image.content
    return image_of(spec) != image_of(old)


def _holds_files_open(plan: StackPlan, task: Container, target: str) -> bool:
    """Return whether a task holds a file open in a volume itself, and not in a mount inside it."""
    paths = plan.ask(AskOpenFiles(task.node, task.id, (target,))) or ()
    targets = [mount.target for mount in task.mounts]
    return any(innermost(path, targets) == target for path in paths)


def _program(plan: StackPlan, task: Container, source: str) -> Program | None:
    if plan.questions:  # The files of a database need not be compared.
        return None
    targets = tuple(mount.target for mount in task.mounts)
    program: Program | None = plan.ask(AskProgram(task.node, task.id, source, targets))
    return program


def _name_generated_files(
    plan: StackPlan, spec: ServiceSpec, volume: KeptVolume, program: Program
) -> None:
    text = f"service {spec['Name']} gets {volume.target} from its new image"
    if not program.generated:
        plan.say(Notice.note(f"{text}, because it has only the earlier image's program there"))
        return
    plan.warn(
        f"{text}, without the files that the earlier one wrote there at its first start "
        f"({clean(', '.join(program.generated[:5]))}); to keep them, roll back, and mount the "
        "volume that stays behind by its name"
    )


def _old_program_error(spec: ServiceSpec, volume: KeptVolume, program: Program) -> UsageError:
    beside = f", beside files such as {clean(program.later_file)}" if program.later_file else ""
    return UsageError(
        f"service {spec['Name']} would keep running the earlier image's program, which is in "
        f"volume {volume.name} at {volume.target}{beside}",
        hint=f"add the label {_label_with(spec, volume.target)} to start with a new volume, or "
        f"{_label_with(spec, _NONE)} if the program updates itself",
    )


def _label_with(spec: ServiceSpec, word: str) -> str:
    return f"`{RENEW}: {', '.join([*_listed(spec), word])}`"
