"""Copy files to and from machines: command lines for scp, rsync and sshfs."""

import platform
import re
import shlex
import shutil
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from provision import whole_file
from provision.cluster.connections import node_ssh
from provision.cluster.connections.machine_lookup import ClusterMachine
from provision.errors import UsageError
from provision.machines.installing import how_to_install

# As with scp, a colon after a slash belongs to a local path.
_REMOTE = re.compile(r"(?:(?P<user>[^@/:]+)@)?(?P<machine>[^/:@]+):(?P<path>.*)", re.DOTALL)

_REMOTE_SHELL = """#!/bin/sh
found= previous=
for word; do
    shift
    [ "$previous" = -l ] && skip=yes || skip=$found
    case $skip,$word in
    ,--) ;;
{cases}
    *) set -- "$@" "$word";;
    esac
    previous=$word
done
exec {client} "$@"
"""

Find = Callable[[str], ClusterMachine]


@contextmanager
def copy_command(
    find: Find, source: str, target: str, *, recursive: bool, quiet: bool, delta: bool
) -> Iterator[list[str]]:
    """Yield the command that copies files. The command is only valid inside the ``with`` block.

    Parameters:
        find: returns a machine by name.
        source, target: paths. At least one of them is ``[user@]machine:path``.
        delta: use rsync, which copies only differences.

    Raises:
        UsageError: neither path is on a machine, or a program is missing.
    """
    machines: list[ClusterMachine] = []
    paths = [_full_path(find, text, machines) for text in (source, target)]
    if not machines:
        raise UsageError(
            "neither path is on a machine",
            hint="write the path as MACHINE:PATH, for example `provision scp FILE "
            "swarm-node-1:/tmp/`",
        )
    if delta and len(machines) == 2:
        raise UsageError("rsync does not copy between two machines", hint="omit -d")
    client = program("rsync", "rsync") if delta else program("scp", "ssh")
    shell = str(_remote_shell(machines))
    command = (
        [client, "-e", shlex.quote(shell), "--progress"] if delta else [client, "-S", shell, "-3"]
    )
    command += [*(["-r"] if recursive else []), *(["-q"] if quiet else [])]
    yield [*command, "--", *paths]


def mount_command(machine: ClusterMachine, path: str, folder: Path) -> list[str]:
    """Return the command that mounts a machine's folder.

    Raises:
        UsageError: sshfs or the local folder is missing.
    """
    sshfs = program("sshfs", "sshfs")
    if not folder.is_dir():
        raise UsageError(f"the folder {folder} does not exist", hint=f"run `mkdir -p {folder}`")
    # sshfs splits this value at spaces, and the list of options at commas.
    shell = re.sub(r"[\\ ]", r"\\\g<0>", str(_remote_shell([machine])))
    option = "ssh_command=" + re.sub(r"[\\,]", r"\\\g<0>", shell)
    return [sshfs, "-o", option, f"{machine.name}:{path}", str(folder.absolute())]


def unmount_command(folder: Path) -> list[str]:
    """Return the command that unmounts a folder."""
    if platform.system() == "Darwin":  # macOS has no fusermount.
        return ["umount", str(folder.absolute())]
    return [program("fusermount3", "sshfs", "fusermount"), "-u", str(folder.absolute())]


def remote(text: str) -> tuple[str, str] | None:
    """Return the machine and the path of ``machine:path``, or None for a local path."""
    match = _REMOTE.fullmatch(text)
    return (match["machine"], match["path"]) if match else None


def program(name: str, package: str, *alternatives: str) -> str:
    """Return the path of a program.

    Parameters:
        package: the name of the program for ``how_to_install``.
        alternatives: other names of the program.

    Raises:
        UsageError: the program is not installed.
    """
    for candidate in (name, *alternatives):
        if path := shutil.which(candidate):
            return path
    raise UsageError(f"{name} is not installed on this machine", hint=how_to_install(package))


def _full_path(find: Find, text: str, machines: list[ClusterMachine]) -> str:
    match = _REMOTE.fullmatch(text)
    if match is None:
        return text
    machine = find(match["machine"])
    machines.append(machine)
    user = f"{match['user']}@" if match["user"] else ""
    return f"{user}{machine.name}:{match['path']}"


def _remote_shell(machines: Sequence[ClusterMachine]) -> Path:
    """Write a program that scp, rsync and sshfs run instead of ssh, and return its path.

    It replaces the name of a machine with the machine's options and destination, which the programs
    could not pass for two machines. It is not a temporary file, because /tmp may be noexec.
    """
    logins = {machine.name: node_ssh.command(machine.cluster, machine.name) for machine in machines}
    cases = "\n".join(
        f'    ,{shlex.quote(name)}) found=yes; set -- "$@" {shlex.join(login[1:])};;'
        for name, login in logins.items()
    )
    folder = machines[0].cluster.store.directory / "remote-shells"
    folder.mkdir(mode=0o700, exist_ok=True)
    file = folder / "+".join(logins)
    client = shlex.quote(logins[machines[0].name][0])
    whole_file.write(file, _REMOTE_SHELL.format(cases=cases, client=client), mode=0o700)
    return file
