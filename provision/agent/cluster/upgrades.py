"""List and install the updates of a node's packages.

Docker and Consul keep their versions through pins that only these runs of apt read. Unlike holds,
they cannot stay in effect after a kill.
"""

from __future__ import annotations

import os
import re
import shlex
import shutil
import subprocess
import tempfile
from contextlib import suppress
from typing import Any, Dict, List, Optional, Tuple

from provision.agent.cluster.restart import write_file
from provision.agent.packages import aptget, dpkg
from provision.agent.task import Completed, ModuleFailed, ModuleTask

ENGINE_PACKAGES = ("docker.io", "docker-ce")
"""The names of the Engine's package from Debian and from Docker."""

PREFERENCES = "/run/provision-upgrade.pref"
"""It is never removed, because an apt that waits for its lock has not read it yet."""

_VERSIONED = (*ENGINE_PACKAGES, "docker-cli", "docker-ce-cli")
DOCKER_PACKAGES = (*_VERSIONED, "containerd", "containerd.io", "runc")
CONSUL_PACKAGES = ("consul", "consul-enterprise")
_KEPT = " ".join((*DOCKER_PACKAGES, "moby-*", *CONSUL_PACKAGES))
_PINS = (
    f"Package: {_KEPT}\nPin: release a=now\nPin-Priority: 1001\n\n"
    f"Package: {_KEPT}\nPin: version *\nPin-Priority: -1\n\n"
)
_UPGRADE = ["upgrade", "--with-new-pkgs", "--fix-broken", "--no-remove"]
_ARGS = {"lock_timeout": aptget.LOCK_TIMEOUT}


def simulate_engine(environment: Dict[str, str], version: str = "") -> Optional[str]:
    """Return apt's simulation of an upgrade of Docker, or None if that is not from a package.

    Parameters:
        version: the prefix within which the Engine stays, such as ``28``.
    """
    task = ModuleTask(_ARGS, env=environment)
    aptget.run(task, ["update"], aptget.LOCK_TIMEOUT)
    # After a killed upgrade, a package may be only unpacked.
    known = filter(None, map(dpkg.packages().find, DOCKER_PACKAGES))
    installed = [p.name for p in known if not p.status.endswith(("config-files", "not-installed"))]
    engines = [name for name in installed if name in ENGINE_PACKAGES]
    if not engines:
        return None
    if version:
        selected = _upgrade_within(task, engines[0], version)
        installed = [f"{name}={selected}" if name in _VERSIONED else name for name in installed]
    words = ["install", "--simulate", "--only-upgrade", "--no-install-recommends", *installed]
    return aptget.run(task, words, aptget.LOCK_TIMEOUT, ("--allow-change-held-packages",)).stdout


def _upgrade_within(task: ModuleTask, package: str, prefix: str) -> str:
    """Return the newest version with a prefix, as the role docker selects it in upgrade.yml."""
    command = ["apt-cache", "policy", package]
    policy = task.run(command, env=aptget.ENVIRONMENT, must_succeed=True).stdout
    installed, candidate = re.findall(r"(?:Installed|Candidate): (\S+)", policy)[:2]
    # apt lists the newest version first. Those above its candidate are pinned away, and those
    # below the installed one are downgrades.
    table = re.findall(r"(?m)^ (?:[*]{3}| {3}) (\S+) ", policy)
    start = table.index(candidate) if candidate in table else 0
    end = [*table, installed].index(installed) + 1
    for version in table[start:end]:
        if re.match(rf"(\d+:)?{re.escape(prefix)}(?![\d:])", version):
            return str(version)
    raise ModuleFailed(
        f"no upgrade leads from {package} {installed} to docker_version={prefix}; "
        f"the newest version is {candidate}"
    )


def simulate_system(environment: Dict[str, str]) -> Optional[str]:
    """Update the package lists, and return apt's simulation of ``install``; None without apt."""
    if not shutil.which("apt-get"):
        return None
    task = ModuleTask(_ARGS, env=environment)
    aptget.update(task, retries=1, max_delay=1, lock_timeout=aptget.LOCK_TIMEOUT)
    return aptget.run(task, [*_UPGRADE, "--simulate"], aptget.LOCK_TIMEOUT, _options()).stdout


def upgradable(environment: Dict[str, str]) -> str:
    """Return the names of all packages that have an update, one per line."""
    task = ModuleTask(_ARGS, env=environment)
    listing = task.run(["apt", "list", "--upgradable"], env=aptget.ENVIRONMENT, must_succeed=True)
    return "\n".join(re.findall(r"(?m)^([^/\s]+)/", listing.stdout))


def install(environment: Dict[str, str]) -> None:
    """Install all updates that remove nothing. Edited configuration files stay."""
    # needrestart would restart Docker and Consul after an update of one of their libraries.
    environment = dict(environment, NEEDRESTART_SUSPEND="1", NEEDRESTART_MODE="l")
    task = _DetachedTask(_ARGS, env=environment)
    try:
        aptget.run(task, _UPGRADE, aptget.LOCK_TIMEOUT, _options())
    except ModuleFailed as error:
        lines = script_output(task.output)
        if not lines:
            raise
        raise ModuleFailed("\n  ".join([f"{error}; the package's script said:", *lines])) from None


def script_output(log: str) -> List[str]:
    """Return the last lines that a package's script printed before dpkg reported its failure."""
    before, separator, _ = log.partition("dpkg: error processing")
    sections = re.split(r"(?m)^(?:Setting up|Preparing to unpack|Processing triggers) .*", before)
    lines = [line.strip() for line in sections[-1].splitlines() if line.strip()]
    return lines[-15:] if separator else []


def _options() -> Tuple[str, ...]:
    """Put the pins before the node's own, because the first match counts. Return apt's options."""
    query = ["apt-config", "shell", "file", "Dir::Etc::Preferences/f"]
    path = shlex.split(ModuleTask({}).run(query, must_succeed=True).stdout)[0].partition("=")[2]
    own_pins = ""
    with suppress(FileNotFoundError), open(path, encoding="utf-8", errors="replace") as file:
        own_pins = file.read()
    write_file(PREFERENCES, _PINS + own_pins)
    return (
        *("-o", "Dir::Etc::Preferences=" + PREFERENCES),
        *("-o", "Dpkg::Options::=--force-confdef", "-o", "Dpkg::Options::=--force-confold"),
    )


class _DetachedTask(ModuleTask):
    """Runs programs that outlive the agent, so that a lost connection does not interrupt dpkg."""

    output = ""
    """Both streams of the last program, in the order in which it wrote them."""

    def run(self, command: Any, *_: Any, **options: Any) -> Completed:
        # The agent kills its descendants when it ends. This shell's child is not one for long.
        shell = ["sh", "-c", '{ "$@" >&2; echo $?; } &', "sh", *command]
        with tempfile.TemporaryFile() as log:
            status = subprocess.run(
                shell,
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=log,
                env={**os.environ, **self.env, **options["env"]},
                start_new_session=True,
                check=False,
            ).stdout
            if not status:
                raise ModuleFailed(f"{command[0]} was killed")
            log.seek(0)
            self.output = log.read().decode(errors="replace")
            return Completed(int(status), "", self.output)
