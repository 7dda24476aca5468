"""Check and change the CPUs and the memory of Vagrant's machines.

Vagrant applies the size in shape.json whenever it boots a VM. The size there changes only while the
VM is off, so it is always the one with which the VM runs, also after an interrupted command.
"""

from collections.abc import Mapping, Sequence
from typing import Any

from provision.errors import UsageError
from provision.machines import host_limits
from provision.machines.docker.engine_host import check_shape
from provision.machines.driver import MachineSpec
from provision.machines.vagrant import provider
from provision.machines.vagrant.programs import run_checked
from provision.machines.vagrant.shape import ShapeFolder


def check(specs: Sequence[MachineSpec]) -> None:
    """Raise UsageError if this host cannot run VMs of these sizes."""
    check_shape(host_limits.size(), specs)
    for spec in specs:
        if spec.cpus != int(spec.cpus):
            raise UsageError(
                f"{spec.name} cannot have {spec.cpus:g} CPUs", hint="use a whole number"
            )


def refuse_suspended(name: str, state: str) -> None:
    """Raise UsageError for a VM that would resume with its old size instead of booting."""
    if state in ("saved", "paused"):
        raise UsageError(
            f"{name} cannot be resized, because it is suspended",
            hint=f"run `provision machine start {name}`, then the same command again",
        )


def change(folder: ShapeFolder, shape: Mapping[str, Any], spec: MachineSpec) -> None:
    """Set the size with which a stopped machine starts. Raises MachineError."""
    instance = folder.instance_name(spec.name)
    if shape["provider"] == "docker" and provider.exists("docker", instance):
        # Vagrant sets limits only on new containers, where Docker allows as much swap as memory.
        limits = [f"--memory={spec.memory}m", f"--memory-swap={2 * spec.memory}m"]
        run_checked(["docker", "update", *limits, f"--cpus={spec.cpus:g}", instance], spec.name)
    size = {"cpus": int(spec.cpus), "memory": spec.memory}
    entries = [entry | size if entry["name"] == spec.name else entry for entry in shape["machines"]]
    folder.write({**shape, "machines": entries})
