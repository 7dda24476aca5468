"""The files of a cluster that the Vagrantfile and the driver use.

CLUSTER/vagrant/
    Vagrantfile     a copy, so that plain ``vagrant`` works in this folder
    shape.json      settings for the Vagrantfile
    NAME.console    output of the machine's serial console
    NAME.log        Vagrant's output about the machine
    NAME.keys       the machine's public host keys; written when the machine is fully created
    NAME.lock       held while Vagrant works on the machine
"""

from __future__ import annotations

import contextlib
import ipaddress
import json
import shutil
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from provision.errors import UsageError
from provision.machines import subnets
from provision.machines.driver import ClusterSpec, MachineSpec
from provision.machines.releases import RELEASES
from provision.resources import resource

# VirtualBox 6.1.28 and later allow other host-only networks only if networks.conf lists them:
# https://www.virtualbox.org/manual/ch06.html#network_hostonly
_HOST_ONLY = ipaddress.IPv4Network("192.168.56.0/21")
_HOST_ONLY_CONFIGURATION = Path("/etc/vbox/networks.conf")

DEFAULT_BOX = "debian/bookworm64"
_RELEASE_BOX = "debian/{}64"


class ShapeFolder:
    """The folder with the Vagrant files of a cluster."""

    def __init__(self, cluster: ClusterSpec) -> None:
        self.path = cluster.directory / "vagrant"
        self._shape = self.path / "shape.json"

    def read(self) -> dict[str, Any] | None:
        """Return the settings, or None if they have not been written yet."""
        try:
            shape: dict[str, Any] = json.loads(self._shape.read_text(encoding="utf-8"))
        except FileNotFoundError:
            return None
        return shape

    def write(self, shape: Mapping[str, Any]) -> None:
        self.path.mkdir(mode=0o700, parents=True, exist_ok=True)
        _replace(self.path / "Vagrantfile", resource("Vagrantfile").read_text(encoding="utf-8"))
        _replace(self._shape, json.dumps(shape, indent=2) + "\n")

    def console(self, name: str) -> Path:
        return self.path / f"{name}.console"

    def log(self, name: str) -> Path:
        return self.path / f"{name}.log"

    def lock(self, name: str) -> Path:
        return self.path / f"{name}.lock"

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
        self._keys(name).write_text("".join(f"{key}\n" for key in keys), encoding="ascii")

    def forget(self, name: str) -> None:
        """Remove the files of a machine."""
        for path in (self._keys(name), self.console(name), self.log(name), self.lock(name)):
            path.unlink(missing_ok=True)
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
    temporary = path.with_name(f".{path.name}.new")
    temporary.write_text(text, encoding="utf-8")
    temporary.replace(path)


def mark(cluster: ClusterSpec) -> str:
    """Return the description that identifies the cluster's machines in the hypervisor."""
    return f"made by provision for cluster {cluster.name} in {cluster.directory}"


def network_names(cluster: ClusterSpec) -> tuple[str, str]:
    """Return the names of libvirt's networks: the nodes' network, and the NAT network."""
    return f"provision-{cluster.name}", f"provision-{cluster.name}-nat"


def machine_entry(spec: MachineSpec, subnet: str, console: Path) -> dict[str, Any]:
    """Return the settings of one machine for the Vagrantfile."""
    box, url = box_of(spec.image)
    return {
        "name": spec.name,
        "index": spec.index,
        "cpus": int(spec.cpus),
        "memory": spec.memory,
        "disk": spec.disk,
        "box": box,
        "box_url": url,
        "address": subnets.address(subnets.parse(subnet), spec.index),
        "console": str(console.absolute()),
    }


def box_of(image: str | None) -> tuple[str, str | None]:
    """Return a box's name and, if it is a file, its URL.

    Raises:
        UsageError: the file does not exist.
    """
    if image is None:
        return DEFAULT_BOX, None
    if image in RELEASES:
        return _RELEASE_BOX.format(image), None
    if not image.endswith(".box"):
        return image, None
    path = Path(image).expanduser().absolute()
    try:
        stat = path.stat()
    except FileNotFoundError:
        raise UsageError(
            f"the box {image} does not exist",
            hint=f"run `provision image box --output {image}` to build it",
        ) from None
    # Vagrant caches boxes by name, so the name contains the file's modification time and size.
    return f"provision/{path.stem}-{int(stat.st_mtime):x}-{stat.st_size:x}", path.as_uri()


def pick_subnets(cluster: ClusterSpec, provider: str) -> tuple[str, str]:
    """Return the subnets of the nodes' network and of the NAT network.

    Raises:
        UsageError: the requested subnet is in use, VirtualBox refuses it, or no subnet is free.
    """
    used_networks = dict(subnets.host_routes())
    requested = subnets.parse(cluster.subnet) if cluster.subnet else None
    if requested is not None:
        if other := subnets.collision(requested, used_networks):
            raise UsageError(
                f"subnet {requested} overlaps with {other}",
                hint="use another --subnet, or omit it, which selects an unused one",
            )
        if provider == "virtualbox" and not (
            requested.subnet_of(_HOST_ONLY) or _HOST_ONLY_CONFIGURATION.exists()
        ):
            raise UsageError(
                f"VirtualBox allows host-only networks only in {_HOST_ONLY}, not {requested}",
                hint=f"use --subnet 192.168.56.0/24, or allow it in {_HOST_ONLY_CONFIGURATION}",
            )
    candidates = subnets.candidates(cluster.name)
    if provider == "virtualbox":
        candidates = iter(_HOST_ONLY.subnets(new_prefix=24))
    free_subnets = (net for net in candidates if subnets.collision(net, used_networks) is None)
    node_subnet = requested or next(free_subnets, None)
    if node_subnet is None:
        raise UsageError("no unused subnet was found", hint="use --subnet")
    nat_subnet = next((net for net in free_subnets if not net.overlaps(node_subnet)), node_subnet)
    return str(node_subnet), str(nat_subnet)
