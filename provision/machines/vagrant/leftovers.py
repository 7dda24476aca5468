"""Remove what a killed command has left in VirtualBox.

VirtualBox's service copies disks on behalf of VBoxManage. If that is killed, the service continues,
keeps the disks locked until it has finished, and registers the result.
"""

import contextlib
import re
from collections.abc import Iterator
from pathlib import Path

from provision.errors import MachineError
from provision.machines.driver import Progress
from provision.machines.vagrant import programs, virtualbox
from provision.paths import is_missing
from provision.waiting import attempts

_COPY_TIMEOUT = 900

# Vagrant imports a box under such a name. It then renames the machine, or takes a snapshot from
# which it clones others.
_IMPORTED = re.compile(r'^"provision-.+_\d{13}_\d+" \{(.+)\}$', re.M)


def wait_for_copies(folder: Path, progress: Progress) -> None:
    """Wait until VirtualBox no longer uses the disks in a folder.

    Raises:
        MachineError: a disk stays locked.
    """
    for elapsed in attempts(_COPY_TIMEOUT, interval=1):
        states = [disk.get("State", "") for disk in _disks(folder)]
        if not any(state.startswith(("locked", "creating")) for state in states):
            return
        if not elapsed:
            progress("", "waiting for VirtualBox, which still copies a disk for an earlier run")
    raise MachineError(
        f"VirtualBox still locks a disk in {folder} after {_COPY_TIMEOUT // 60} minutes",
        hint="shut down VirtualBox's machines, end the process VBoxSVC, and run the command again",
    )


def close_disks(folder: Path) -> None:
    """Unregister the unused disks in a folder, including those whose files are gone."""
    for disk in _disks(folder):
        programs.run(["VBoxManage", "closemedium", "disk", disk["UUID"]])


def remove_imports() -> None:
    """Remove the copies of provision's boxes that Vagrant imported, but never used.

    The caller must hold the creation lock.
    """
    for machine in _IMPORTED.findall(programs.output_of(["VBoxManage", "list", "vms"])):
        settings = virtualbox.settings_of(machine)
        if _has_never_run(settings) and "SnapshotName" not in settings:
            programs.run(["VBoxManage", "unregistervm", machine, "--delete"])


@contextlib.contextmanager
def removing_disk_copies(machine: str, progress: Progress) -> Iterator[None]:
    """Delete the copies of a box's disk after the block has removed a machine that never ran.

    Vagrant resizes a disk through copies in the machine's folder. While that folder exists, no
    other machine can get the name.
    """
    settings = virtualbox.settings_of(machine)
    if not _has_never_run(settings):
        yield
        return
    folder = Path(settings["CfgFile"]).parent
    wait_for_copies(folder, progress)
    yield
    close_disks(folder)
    in_use = {Path(disk["Location"]).name for disk in _disks(folder)}
    with contextlib.suppress(OSError):
        for file in folder.glob("*-disk[0-9]*"):
            if file.name not in in_use:
                file.unlink()
        folder.rmdir()


def _disks(folder: Path) -> list[dict[str, str]]:
    return [
        disk
        for disk in virtualbox.list_objects("hdds", first_field="UUID")
        if Path(disk.get("Location", "/")).resolve().is_relative_to(folder.resolve())
    ]


def _has_never_run(settings: dict[str, str]) -> bool:
    return settings.get("VMState") == "poweroff" and is_missing(settings.get("LogFldr", "/"))
