"""The files of a cluster that the Vagrantfile and the driver use.

CLUSTER/vagrant/
    Vagrantfile     a copy, so that plain ``vagrant`` works in this folder
    shape.json      settings for the Vagrantfile
    NAME.console    output of the machine's serial console
    NAME.log        Vagrant's output about the machine
    NAME.keys       the machine's public host keys; written when the machine is fully created
    NAME.lock       held while Vagrant works on the machine
"""

import contextlib
import json
import shutil
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from provision import whole_file
from provision.errors import DataError, Location
from provision.machines import subnets
from provision.machines.driver import ClusterSpec, MachineSpec
from provision.machines.places import VAGRANT_FOLDER
from provision.resources import resource


class ShapeFolder:
    """The folder with the Vagrant files of a cluster."""

    def __init__(self, cluster: ClusterSpec) -> None:
        self._cluster = cluster
        self.path = cluster.directory / VAGRANT_FOLDER
        self.shape_file = self.path / "shape.json"

    def read(self) -> dict[str, Any] | None:
        """Return the settings, or None if they have not been written yet."""
        try:
            shape: dict[str, Any] = json.loads(self.shape_file.read_text(encoding="utf-8"))
        except FileNotFoundError:
            return None
        except ValueError as error:
            raise DataError(
                f"the settings of the cluster's virtual machines are damaged: {error}",
                at=Location(str(self.shape_file)),
                hint="correct the file or restore it from a backup; Vagrant needs it to find them",
            ) from error
        return shape

    def write(self, shape: Mapping[str, Any]) -> None:
        self.path.mkdir(mode=0o700, parents=True, exist_ok=True)
        _replace(self.path / "Vagrantfile", resource("Vagrantfile").read_text(encoding="utf-8"))
        _replace(self.shape_file, json.dumps(shape, indent=2) + "\n")

    def instance_name(self, name: str) -> str:
        """Return a machine's name in Vagrant and in the hypervisor.

        A machine keeps its first name, also if the cluster's state is lost.
        """
        for entry in (self.read() or {}).get("machines", ()):
            if entry["name"] == name:
                return instance_of(entry)
        return self._cluster.instance_name(name)

    def console(self, name: str) -> Path:
        return self.path / f"{name}.console"

    def log(self, name: str) -> Path:
        return self.path / f"{name}.log"

    def lock(self, name: str) -> Path:
        return self.path / f"{name}.lock"

    def spare(self, name: str) -> Path:
        """Return the folder with the copy of a machine's records; see ``survivors``."""
        return self.path / f"{name}.records"

    def last_output(self, name: str, lines: int) -> str:
        """Return the end of a machine's console output, or of Vagrant's output if there is none."""
        for path in (self.console(name), self.log(name)):
            with contextlib.suppress(FileNotFoundError):
                if text := path.read_text(encoding="utf-8", errors="replace").strip():
                    return "\n".join(text.replace("\r", "").splitlines()[-lines:])
        return ""

    def host_keys(self, name: str) -> tuple[str, ...]:
        """Return a machine's host keys, or an empty tuple if it is incomplete."""
        try:
            return tuple(self._keys(name).read_text(encoding="ascii").splitlines())
        except FileNotFoundError:
            return ()

    def pin(self, name: str, keys: Sequence[str]) -> None:
        _replace(self._keys(name), "".join(f"{key}\n" for key in keys))

    def forget(self, name: str) -> None:
        """Remove the files of a machine."""
        for path in (self._keys(name), self.console(name), self.log(name), self.lock(name)):
            path.unlink(missing_ok=True)
        shutil.rmtree(self.spare(name), ignore_errors=True)
        shape = self.read()
        if shape is not None:
            shape["machines"] = [entry for entry in shape["machines"] if entry["name"] != name]
            self.write(shape)

    def remove(self) -> None:
        shutil.rmtree(self.path, ignore_errors=True)

    def _keys(self, name: str) -> Path:
        return self.path / f"{name}.keys"


def _replace(path: Path, text: str) -> None:
    """Replace a file atomically: Vagrant may be reading it for another machine."""
    whole_file.write(path, text, mode=whole_file.ORDINARY)


def mark(cluster: ClusterSpec) -> str:
    """Return the description that identifies the cluster's machines in the hypervisor."""
    return f"made by provision for cluster {cluster.name} in {cluster.directory}"


def network_names(cluster: ClusterSpec) -> tuple[str, str]:
    """Return the names of libvirt's networks: the nodes' network, and the NAT network."""
    return f"provision-{cluster.name}", f"provision-{cluster.name}-nat"


def instance_of(entry: Mapping[str, Any]) -> str:
    """Return the name in Vagrant and in the hypervisor, given a machine's settings."""
    return str(entry.get("instance", entry["name"]))


def machine_entry(
    spec: MachineSpec,
    subnet: str,
    console: Path,
    source: tuple[str, str | None],
    instance: str,
) -> dict[str, Any]:
    """Return the settings of one machine for the Vagrantfile.

    Parameters:
        source: name and URL of its box.
        instance: its name in Vagrant and in the hypervisor.
    """
    box, url = source
    return {
        "name": spec.name,
        "instance": instance,
        "host_name": spec.host_name or None,
        "index": spec.index,
        "cpus": int(spec.cpus),
        "memory": spec.memory,
        "disk": spec.disk,
        "box": box,
        "box_url": url,
        "address": subnets.address(subnets.parse(subnet), spec.index),
        "console": str(console.absolute()),
    }


def spec_of(entry: Mapping[str, Any]) -> MachineSpec:
    """Return the names, CPUs and memory in a machine's settings."""
    name, host_name = entry["name"], entry.get("host_name") or ""
    return MachineSpec(name, entry["index"], entry["cpus"], entry["memory"], host_name=host_name)
