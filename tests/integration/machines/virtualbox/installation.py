"""Unpack the real VirtualBox from Debian unstable, and put it on the PATH behind vboxmanage.py."""

import contextlib
import os
import re
import secrets
import shlex
import shutil
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from provision.machines.docker.engine import Engine
from provision.machines.docker.node_image import NodeImages
from provision.machines.places import cache_directory
from tests.integration import command_line

from .debian_image import mirror, mmdebstrap, publish, run, work_folder


def programs() -> Path:
    """Return a /usr folder with VirtualBox and its libraries."""
    path = cache_directory() / "tests" / "virtualbox"
    with work_folder(path) as work:
        if not path.exists():
            mmdebstrap(
                "sid",
                *("--variant=extract", "--include=virtualbox"),
                '--aptopt=Acquire::Check-Valid-Until "false"',  # the mirror may be a snapshot
                cwd=work,
                components="main contrib",
            )
            run("tar", "-xf", "root.tar", "--no-same-owner", "./usr", cwd=work)
            (work / "usr").rename(path)
    return path


@dataclass(frozen=True)
class Host:
    """A machine with VirtualBox and Vagrant, whose files are all in one folder."""

    folder: Path
    environment: dict[str, str]

    def provision(self, *arguments: str, expect: int | None = 0, **variables: str) -> str:
        result = command_line.provision(
            *arguments,
            folder=self.folder,
            env={**self.environment, **variables},
            expect=expect,
            timeout=7200,
        )
        return result.stdout + result.stderr

    def run(self, *command: str, **variables: str) -> subprocess.CompletedProcess[str]:
        environment = {**os.environ, **self.environment, **variables}
        return subprocess.run(
            command, cwd=self.folder, env=environment, capture_output=True, text=True, timeout=600
        )

    def manage(self, *arguments: str) -> str:
        """Run VBoxManage and return its output."""
        result = self.run("VBoxManage", *arguments)
        assert result.returncode == 0, result.stderr
        return result.stdout

    def publish_image(self) -> None:
        """Let the host download Debian's image."""
        publish(self.folder / "mirror")

    def machines(self) -> list[str]:
        return re.findall(r'^"(.+)"', self.manage("list", "vms"), re.M)


@contextlib.contextmanager
def host(folder: Path) -> Iterator[Host]:
    """Yield a host without boxes, and clean up afterwards."""
    manage = folder / "bin" / "VBoxManage"
    manage.parent.mkdir(parents=True)
    command = [sys.executable, "-I", "-S", str(Path(__file__).with_name("vboxmanage.py"))]
    manage.write_text(f'#!/bin/sh\nexec {shlex.join(command)} "$@"\n')
    manage.chmod(0o755)
    with mirror(folder / "mirror") as url:
        environment = {
            "PATH": f"{manage.parent}:{os.environ['PATH']}:/usr/sbin",
            "PROVISION_CLOUD_IMAGES": url,
            "VAGRANT_CHECKPOINT_DISABLE": "1",
            "VAGRANT_HOME": str(folder / "vagrant"),
            "VAGRANT_SERVER_URL": f"{url}/no-registry",
            # Without this, VBoxManage would connect to the user's VBoxSVC and see their machines.
            "VBOX_IPC_SOCKETID": f"provision-{secrets.token_hex(4)}",
            "VBOX_NODE_IMAGE": node_image() if os.geteuid() else "",
            "VBOX_PROGRAMS": str(programs()),
            "VBOX_USER_HOME": str(folder / "VirtualBox"),
            "XDG_CACHE_HOME": str(folder / "cache"),
        }
        virtualbox = Host(folder, environment)
        virtualbox.manage("setproperty", "machinefolder", str(folder / "VirtualBox VMs"))
        try:
            yield virtualbox
        finally:
            for name in reversed(virtualbox.machines()):
                virtualbox.run("VBoxManage", "controlvm", name, "poweroff")
                virtualbox.run("VBoxManage", "unregistervm", name, "--delete")
            for name in re.findall(r"^Name: +(.+)", virtualbox.manage("list", "hostonlyifs"), re.M):
                virtualbox.run("VBoxManage", "hostonlyif", "remove", name)
            for name in ("cache", "vagrant"):
                shutil.rmtree(folder / name, ignore_errors=True)


def node_image() -> str:
    return NodeImages(Engine()).ensure(None, lambda _machine, _line: None)
