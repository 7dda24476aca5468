"""Bring back a VM that was removed from its hypervisor, or from Vagrant, without its disk.

Vagrant forgets such a machine, and would create an empty one. A copy of its records prevents that.
"""

import shutil
from pathlib import Path

from provision import whole_file
from provision.machines.vagrant import provider as providers
from provision.machines.vagrant import virtualbox
from provision.machines.vagrant.programs import output_of, run_checked, succeeds
from provision.machines.vagrant.shape import ShapeFolder
from provision.paths import is_missing

_DEFINITION = "definition"
"""The file with libvirt's XML, or with the path of VirtualBox's."""


def remember(folder: ShapeFolder, provider: str, name: str) -> None:
    """Copy what Vagrant and the hypervisor know about a machine."""
    if provider == "docker" or not (_records(folder, provider, name) / "id").exists():
        return
    instance = folder.instance_name(name)
    if provider == "libvirt":
        definition = output_of([*providers.virsh(), "dumpxml", "--inactive", instance])
    else:
        definition = virtualbox.settings_of(instance).get("CfgFile", "")
    if definition:
        shutil.copytree(_records(folder, provider, name), folder.spare(name), dirs_exist_ok=True)
        whole_file.write(folder.spare(name) / _DEFINITION, definition)


def replace_machine(folder: ShapeFolder, name: str, identity: str, definition: str) -> None:
    """Let the copy of the records name another machine of VirtualBox."""
    whole_file.write(folder.spare(name) / "id", identity)
    whole_file.write(folder.spare(name) / _DEFINITION, definition)


def has_disk(folder: ShapeFolder, provider: str, name: str) -> bool:
    """Return whether the files of a remembered machine still exist."""
    definition = folder.spare(name) / _DEFINITION
    if not definition.exists():
        return False
    if provider == "libvirt":
        return providers.exists(provider, folder.instance_name(name))
    return not is_missing(definition.read_text(encoding="utf-8"))


def reattach(folder: ShapeFolder, provider: str, name: str) -> None:
    """Register a surviving machine where it is missing. Raises MachineError."""
    if not has_disk(folder, provider, name):
        return
    definition, records = folder.spare(name) / _DEFINITION, _records(folder, provider, name)
    instance = folder.instance_name(name)
    if provider == "libvirt":
        if not succeeds([*providers.virsh(), "domstate", instance]):
            run_checked([*providers.virsh(), "define", str(definition)], name)
    elif not providers.exists(provider, instance):
        run_checked(["VBoxManage", "registervm", definition.read_text(encoding="utf-8")], name)
    if not (records / "id").exists():
        outdated = shutil.ignore_patterns(_DEFINITION, "index_uuid")
        shutil.copytree(folder.spare(name), records, ignore=outdated, dirs_exist_ok=True)


def _records(folder: ShapeFolder, provider: str, name: str) -> Path:
    return folder.path / ".vagrant" / "machines" / folder.instance_name(name) / provider
