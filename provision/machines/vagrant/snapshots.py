"""Copy VMs into a snapshot's folder. The hypervisors' own snapshots would end with their machine.

FOLDER/
    shape.json          the Vagrantfile's settings
    NAME/keys           the machine's public host keys
    NAME/records/       what Vagrant knows about it; see ``survivors``
    NAME/volumes/       libvirt: its volumes, whose backing file is the box
    NAME/saved/         VirtualBox: a full clone, which is not registered
"""

import html
import json
import re
import shutil
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

from provision import whole_file
from provision.errors import MachineError, UsageError
from provision.machines.vagrant import survivors, virtualbox
from provision.machines.vagrant.programs import output_of, run, run_checked, succeeds
from provision.machines.vagrant.provider import virsh
from provision.machines.vagrant.shape import ShapeFolder

_COPY_TIMEOUT = 7200
_POOL = ("--pool", "default")
_SAME_HARDWARE = "--options=keepallmacs,keephwuuids"


def save(
    folder: ShapeFolder,
    shape: Mapping[str, Any],
    names: Sequence[str],
    target: Path,
    start: Callable[[str], object],
) -> None:
    """Copy machines while none of them runs.

    Parameters:
        start: resumes a machine of VirtualBox.

    Raises:
        ProvisionError: the provider has no disks, or cannot copy them.
    """
    provider = shape["provider"]
    if provider not in ("libvirt", "virtualbox"):
        raise UsageError(
            f"Vagrant's provider {provider} has no snapshots",
            hint="create the cluster with --driver docker",
        )
    for name in names:
        survivors.remember(folder, provider, name)
        shutil.copytree(folder.spare(name), target / name / "records")
        whole_file.write(target / name / "keys", "\n".join(folder.host_keys(name)))
    whole_file.write(target / "shape.json", json.dumps(shape))
    with ExitStack() as stack:
        for name in names:
            instance = folder.instance_name(name)
            if provider == "libvirt":
                stack.enter_context(_suspended(instance))
            elif virtualbox.settings_of(instance).get("VMState") in ("running", "paused"):
                run_checked(["VBoxManage", "controlvm", instance, "savestate"], name, _COPY_TIMEOUT)
                stack.callback(start, name)
        for name in names:
            copy = _save_volumes if provider == "libvirt" else _save_clone
            copy(folder.instance_name(name), target / name)


def check(names: Sequence[str], source: Path) -> None:
    """Raise MachineError if a file of the snapshot or the box below a disk is missing."""
    for name in names:
        if lacking := _lacking_part(name, source):
            raise MachineError(f"{source / name} has no {lacking}", hint="remove this snapshot")
        for note in (source / name).glob("volumes/*.box"):
            box = note.read_text(encoding="utf-8")
            if not succeeds([*virsh(), "vol-info", box]):
                raise MachineError(
                    f"the saved disk of {name} needs {box}, which libvirt no longer has",
                    hint="create a machine from the same box, which brings that file back",
                )


def _lacking_part(name: str, source: Path) -> str | None:
    """Name a part that the restore of a machine needs, and that the snapshot lacks."""
    try:
        names = [entry["name"] for entry in _saved_shape(source)["machines"]]
    except OSError, ValueError, LookupError, TypeError:
        names = []
    copy = source / name
    has_volume = any(file.stat().st_size for file in copy.glob("volumes/*.img"))
    has_clone = (copy / "saved" / "saved.vbox").exists() and any(copy.glob("saved/**/*.v[dm]*"))
    parts = {
        "disk": has_volume or has_clone,
        "entry in shape.json": name in names,
        "host keys": (copy / "keys").exists(),
        "records of Vagrant": any(copy.glob("records/*")),
    }
    return next((part for part, is_present in parts.items() if not is_present), None)


def _saved_shape(source: Path) -> Any:
    return json.loads((source / "shape.json").read_text(encoding="utf-8"))


def add_settings(folder: ShapeFolder, name: str, source: Path) -> None:
    """Let the Vagrantfile know a saved machine again."""
    saved = _saved_shape(source)
    others = (folder.read() or {}).get("machines", [])
    entries = {entry["name"]: entry for entry in others}
    entries[name] = next(entry for entry in saved["machines"] if entry["name"] == name)
    folder.write({**saved, "machines": sorted(entries.values(), key=lambda e: int(e["index"]))})


def restore(folder: ShapeFolder, provider: str, name: str, source: Path) -> None:
    """Create a stopped machine from its copy, after ``add_settings``. Raises MachineError."""
    instance, copy = folder.instance_name(name), source / name
    shutil.copytree(copy / "records", folder.spare(name), dirs_exist_ok=True)
    if provider == "libvirt":
        for file in sorted(copy.glob("volumes/*.img")):
            size = str(file.stat().st_size)
            run_checked(
                [*virsh(), "vol-create-as", *_POOL, file.name, size, "--allocation=0"], name
            )
            run_checked([*virsh(), "vol-upload", *_POOL, file.name, str(file)], name, _COPY_TIMEOUT)
    else:
        settings = _restore_clone(instance, copy)
        survivors.replace_machine(folder, name, settings["UUID"], settings["CfgFile"])
    survivors.reattach(folder, provider, name)
    folder.pin(name, (copy / "keys").read_text(encoding="ascii").splitlines())


@contextmanager
def _suspended(instance: str) -> Iterator[None]:
    """Pause a running domain. One that a killed command has paused goes on afterward too."""
    state = output_of([*virsh(), "domstate", instance]).strip()
    try:
        if state == "running":
            run_checked([*virsh(), "suspend", instance], instance)
        yield
    finally:
        if state in ("running", "paused"):
            run([*virsh(), "resume", instance])


def _save_volumes(instance: str, target: Path) -> None:
    (target / "volumes").mkdir()
    for volume in (f"{instance}.img", f"{instance}_1.img"):  # the disk, and a cloud image's seed
        description = output_of([*virsh(), "vol-dumpxml", *_POOL, volume])
        if not description and volume != f"{instance}.img":
            continue
        file = target / "volumes" / volume
        run_checked([*virsh(), "vol-download", *_POOL, volume, str(file)], instance, _COPY_TIMEOUT)
        if box := re.search(r"<backingStore>\s*<path>(.*)</path>", description):
            whole_file.write(file.with_suffix(".box"), html.unescape(box[1]))


def _save_clone(instance: str, target: Path) -> None:
    options = ["--name=saved", f"--basefolder={target}", _SAME_HARDWARE]
    run_checked(["VBoxManage", "clonevm", instance, *options], instance, _COPY_TIMEOUT)


def _restore_clone(instance: str, copy: Path) -> dict[str, str]:
    """Clone a saved machine under its own name, and return the new machine's settings."""
    file = str(copy / "saved" / "saved.vbox")
    run(["VBoxManage", "registervm", file])  # A killed command may have done that.
    try:
        options = [f"--name={instance}", "--register", _SAME_HARDWARE]
        run_checked(["VBoxManage", "clonevm", file, *options], instance, _COPY_TIMEOUT)
    finally:
        run(["VBoxManage", "unregistervm", file])
    if virtualbox.settings_of(instance).get("VMState") == "saved":
        # The machine would wake up with the clock and the connections of the past.
        run_checked(["VBoxManage", "discardstate", instance], instance)
    return virtualbox.settings_of(instance)


def unregister(source: Path) -> None:
    """Let VirtualBox forget the clones that a killed restore has registered."""
    for file in source.glob("*/saved/saved.vbox"):
        run(["VBoxManage", "unregistervm", str(file)])
