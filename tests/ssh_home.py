"""Give a test its own ``~/.ssh``.

OpenSSH takes the home folder from the user database, not from ``HOME``. Wrappers of ``ssh`` and
``scp`` therefore name the test's configuration file. A later ``-F`` on the command line wins.
"""

import os
import shlex
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import pytest


@dataclass(frozen=True)
class SshHome:
    """A home folder. Paths in its configuration must be absolute, because ssh expands ``~``."""

    folder: Path

    @property
    def config(self) -> Path:
        return self.folder / ".ssh" / "config"

    @property
    def known_hosts(self) -> Path:
        return self.folder / ".ssh" / "known_hosts"

    def configure(self, text: str) -> None:
        """Add lines before the existing ones, so that they take precedence."""
        self.config.write_text(f"{text}\n{self.config.read_text()}")

    def trust(self, host: str, key: str) -> None:
        """Add a key as ``TYPE BASE64`` to known_hosts."""
        with self.known_hosts.open("a") as file:
            file.write(f"{host} {key}\n")


@contextmanager
def ssh_home(folder: Path) -> Iterator[SshHome]:
    """Make this process and its children use a new home folder, without an ssh-agent."""
    home = SshHome(folder)
    home.config.parent.mkdir(parents=True, mode=0o700)
    home.known_hosts.touch()
    home.config.write_text(f'Host *\n  UserKnownHostsFile "{home.known_hosts}"\n')
    programs = folder / "bin"
    programs.mkdir()
    commands = {
        "ssh": [shutil.which("ssh"), "-F", home.config],
        "scp": [shutil.which("scp"), "-S", programs / "ssh"],
    }
    for name, command in commands.items():
        (programs / name).write_text(f'#!/bin/sh\nexec {shlex.join(map(str, command))} "$@"\n')
        (programs / name).chmod(0o755)
    with pytest.MonkeyPatch.context() as environment:
        cache = os.environ.get("XDG_CACHE_HOME", Path.home() / ".cache")
        environment.setenv("XDG_CACHE_HOME", str(cache))
        environment.setenv("HOME", str(folder))
        environment.setenv("PATH", str(programs), prepend=os.pathsep)
        environment.delenv("SSH_AUTH_SOCK", raising=False)
        yield home
