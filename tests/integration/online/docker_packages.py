"""Repack the recent Docker Engine from Debian testing in the layout of Docker's own packages.

Docker's repository is not reachable everywhere, and Debian's releases have older Engines. The
programs run with Debian 12's libc.
"""

import io
import re
import shutil
import subprocess
import tarfile
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

from tests.integration.online.downloads import cached_folder, download

SYSTEM = "debian.12~bookworm"


@dataclass(frozen=True)
class Package:
    """One of Docker's packages.

    Parameters:
        version_of: the Debian package whose version this package uses.
        programs: the source of each path in this package, as a Debian package and a path in it.
        units: the Debian package that provides each systemd unit to enable and start.
    """

    name: str
    version_of: str
    programs: Mapping[str, tuple[str, str]]
    units: Mapping[str, str] = field(default_factory=dict)
    epoch: str = ""
    depends: str = ""
    conflicts: str = ""


PACKAGES = (
    Package(
        "containerd.io",
        "containerd",
        {
            "usr/bin/containerd": ("containerd", "usr/bin/containerd"),
            "usr/bin/containerd-shim-runc-v2": ("containerd", "usr/bin/containerd-shim-runc-v2"),
            "usr/bin/runc": ("runc", "usr/sbin/runc"),
        },
        {"containerd.service": "containerd"},
        depends="libc6, libseccomp2",
        conflicts="containerd, runc",
    ),
    Package(
        "docker-ce-cli",
        "docker-cli",
        {"usr/bin/docker": ("docker-cli", "usr/bin/docker")},
        epoch="5:",
        conflicts="docker.io",
    ),
    Package(
        "docker-ce",
        "docker.io",
        {
            "usr/bin/dockerd": ("docker.io", "usr/sbin/dockerd"),
            "usr/bin/docker-proxy": ("docker.io", "usr/sbin/docker-proxy"),
        },
        {"docker.socket": "docker.io", "docker.service": "docker.io"},
        epoch="5:",
        depends="containerd.io, docker-ce-cli, iptables, libsystemd0",
        conflicts="docker.io",
    ),
)

_INSTALL = """
set -e
mkdir -p /etc/docker /root/docker-ce
echo '{"features": {"containerd-snapshotter": true}}' > /etc/docker/daemon.json
tar -x -C /root/docker-ce
apt-get -qq update
apt-get -qq install -y --no-install-recommends /root/docker-ce/*.deb
rm -r /root/docker-ce
"""

_POSTINST = """#!/bin/sh
set -e
getent group docker >/dev/null || groupadd --system docker
systemctl daemon-reload
for unit in {units}; do systemctl enable -q "$unit"; deb-systemd-invoke start "$unit"; done
"""


def docker_packages() -> list[Path]:
    """Return the .deb files, and build them on first use."""
    return sorted(cached_folder("docker-ce", _build).glob("*.deb"))


def install_docker(ssh_config: Path, node: str) -> None:
    """Install the packages on a node, with the default image store of Engine 29."""
    with io.BytesIO() as buffer:
        with tarfile.open(fileobj=buffer, mode="w") as archive:
            for file in docker_packages():
                archive.add(file, file.name)
        command = ["ssh", "-F", str(ssh_config), node, _INSTALL]
        result = subprocess.run(command, input=buffer.getvalue(), capture_output=True)
    assert result.returncode == 0, (result.stdout + result.stderr).decode()


def _build(folder: Path) -> None:
    roots = folder / "roots"
    roots.mkdir()
    # runc comes from Debian 12, because the one in testing needs a newer libc.
    sources = {"testing": ("containerd", "docker-cli", "docker.io"), "bookworm": ("runc",)}
    versions = {}
    for release, names in sources.items():
        for file in download(release, names, folder / "downloads"):
            name, version = file.name.split("_")[:2]
            versions[name] = re.sub(r"[^0-9.].*", "", version)
            subprocess.run(["dpkg-deb", "-x", file, roots / name], check=True)
    for package in PACKAGES:
        version = f"{package.epoch}{versions[package.version_of]}-1~{SYSTEM}"
        _repack(package, version, roots, folder / package.name)
    shutil.rmtree(roots)
    shutil.rmtree(folder / "downloads")


def _repack(package: Package, version: str, roots: Path, root: Path) -> None:
    for target, (source, path) in package.programs.items():
        (root / target).parent.mkdir(parents=True, exist_ok=True)
        (roots / source / path).rename(root / target)
    units = root / "lib" / "systemd" / "system"
    for unit, source in package.units.items():
        units.mkdir(parents=True, exist_ok=True)
        text = (roots / source / "usr/lib/systemd/system" / unit).read_text(encoding="utf-8")
        (units / unit).write_text(text.replace("/usr/sbin/", "/usr/bin/"), encoding="utf-8")
    control = root / "DEBIAN"
    control.mkdir()
    fields = {
        "Package": package.name,
        "Version": version,
        "Architecture": _architecture(),
        "Maintainer": "provision's tests <root@localhost>",
        "Depends": package.depends,
        "Conflicts": package.conflicts,
        "Description": "repacked for tests of provision",
    }
    lines = [f"{name}: {value}\n" for name, value in fields.items() if value]
    (control / "control").write_text("".join(lines), encoding="utf-8")
    if package.units:
        script = control / "postinst"
        script.write_text(_POSTINST.format(units=" ".join(package.units)), encoding="utf-8")
        script.chmod(0o755)
    name = f"{package.name}_{version.partition(':')[2] or version}_{_architecture()}.deb"
    options = ("--root-owner-group", "-Znone")
    command = ["dpkg-deb", *options, "-b", str(root), str(root.parent / name)]
    subprocess.run(command, check=True, capture_output=True)
    shutil.rmtree(root)


def _architecture() -> str:
    return subprocess.check_output(["dpkg", "--print-architecture"], text=True).strip()
