"""Build a node's root file system from packages with mmdebstrap."""

import grp
import os
import pwd
import re
import shlex
import shutil
import subprocess
import threading
from collections import deque
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import IO

from provision import processes
from provision.errors import MachineError
from provision.machines import recipes
from provision.machines.debian_sources import Mirror
from provision.machines.driver import Progress
from provision.machines.proxies import apt_options, with_proxies
from provision.machines.recipes import packages

CLEANUP_TIMEOUT = 60
"""Seconds in which an interrupted mmdebstrap unmounts and removes its temporary folder."""

_CHUNK = 1 << 18
_MIN_MEMORY_FOR_TMPFS = 6 << 30

_REMEDIES = {
    "no space left|enough free space": "set TMPDIR to a folder with 1 GB of free space",
    "chroot mode|subuid|newuidmap": "run `make prerequisites` in provision's checkout",
    "failed to fetch": "check apt's mirror and the proxy in HTTP_PROXY",
}
"""Maps patterns in mmdebstrap's log to the action that fixes the problem."""

_STEPS = {
    "running apt-get update": "reading the package lists",
    "downloading packages": "downloading packages",
    "extracting archives": "unpacking packages",
    "installing essential packages": "installing essential packages",
    "installing remaining packages": "installing the other packages",
    "cleaning package lists": "cleaning up",
    "creating tarball": "importing the image",
}
"""Maps the beginnings of mmdebstrap's log lines to steps. Other lines show commands and paths."""

# Use a private tmpfs: mmdebstrap mounts /dev/shm into its temporary folder, so it could empty the
# host's /dev/shm after a failure. A private tmpfs also disappears if the build is killed.
_MOUNT_TMPFS = 'mount -t tmpfs tmpfs /dev/shm && TMPDIR=/dev/shm exec "$@"'

# Debian 12 would install all of Perl only to move these folders to /usr. Ubuntu 22.04 would leave
# them where they are, unlike on its servers.
_MERGE_USR = """
set -e
cd "$1"
for folder in bin sbin lib lib64; do mkdir -p usr/$folder; ln -s usr/$folder $folder; done
printf 'Package: usrmerge\\nPin: version *\\nPin-Priority: -1\\n' > etc/apt/preferences.d/usrmerge
"""

# The SSH server would create an RSA key, which is slow, and which setup.sh removes anyway.
_SKIP_HOST_KEY = 'mkdir -p "$1/etc/ssh" && touch "$1/etc/ssh/ssh_host_rsa_key"'

# apt runs the script outside the new root for the essential packages, and inside for the others.
_DECOMPRESS = """
cat > "$1/etc/apt/apt.conf.d/decompress" <<END
Acquire::CompressionTypes::Order:: "gz";
DPkg::Pre-Install-Pkgs { "cd '$1' 2>/dev/null || cd /; sh ./decompress-packages"; };
END
"""


def mmdebstrap_command(release: str, recipe: Path, mirror: Mirror) -> list[str]:
    """Return the command that writes a node's root file system as a tar to standard output."""
    init, setup = recipe / "provision-node-init", recipes.read(recipe, "setup.sh", release)

    def upload(name: str, destination: str) -> str:
        return shlex.join(["upload", str(recipe / name), destination])

    command = [
        "mmdebstrap",
        "--variant=minbase",
        "--format=tar",
        f"--include={','.join(packages(recipe, release))}",
        f"--setup-hook={upload('decompress-packages', '/decompress-packages')}",
        f"--setup-hook={_DECOMPRESS}",
        # With --dpkgopt, mmdebstrap would start a slow filter for each essential package.
        f"--extract-hook={upload('dpkg.cfg', '/etc/dpkg/dpkg.cfg.d/provision')}",
        f"--essential-hook={_SKIP_HOST_KEY}",
        f"--customize-hook=copy-in {shlex.quote(str(init))} /usr/local/sbin",
        # Pass the script as text: without root, the hook's user may be unable to read the file.
        f'--customize-hook=chroot "$1" sh -c {shlex.quote(setup)}',
        '--customize-hook=rm "$1/decompress-packages" "$1/etc/apt/apt.conf.d/decompress"',
        *(f"--aptopt={option}" for option in apt_options()),
    ]
    if release in ("bookworm", "jammy"):
        command.append(f"--setup-hook={_MERGE_USR}")
        command.append('--customize-hook=rm "$1/etc/apt/preferences.d/usrmerge"')
    command += mirror.mmdebstrap_options
    return [*command, release, "-", *mirror.lines]


def in_own_group(command: list[str]) -> list[str]:
    """Return a command that runs with the user's own primary group.

    After ``newgrp docker`` the primary group is ``docker``, and newuidmap refuses to work.
    """
    user = pwd.getpwuid(os.getuid())
    if os.getgid() == user.pw_gid or user.pw_uid == 0:
        return command
    return ["sg", grp.getgrgid(user.pw_gid).gr_name, "-c", shlex.join(command)]


def build_root[Result](
    release: str,
    recipe: Path,
    mirror: Mirror,
    progress: Progress,
    *,
    take: Callable[[Iterator[bytes]], Result],
    discard: Callable[[Result], None],
) -> Result:
    """Build a root file system, and pass its tar to a function while it is being written.

    Parameters:
        take: reads the tar and returns what it created, such as an image ID.
        discard: removes the result of ``take`` if the tar turns out to be incomplete.

    Raises:
        MachineError: mmdebstrap or ``take`` failed.
    """
    result: Result | None = None
    take_error: MachineError | None = None
    with processes.running(
        in_own_group(_in_memory(mmdebstrap_command(release, recipe, mirror))),
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        env=with_proxies(),
        cwd="/",  # without root, mmdebstrap's user may not be able to enter the current folder
        mode="background",  # if it fails, mmdebstrap sends signals to its whole process group
        grace=CLEANUP_TIMEOUT,
    ) as process:
        assert process.stdout is not None
        assert process.stderr is not None
        tail: deque[str] = deque(maxlen=12)
        reporter = threading.Thread(target=_report_steps, args=(process.stderr, tail, progress))
        reporter.start()
        chunks = _Chunks(process.stdout)
        try:
            result = take(chunks)
        except BaseException as error:
            if not (isinstance(error, MachineError) and chunks.ended):
                process.stdout.close()
                processes.stop(process, grace=CLEANUP_TIMEOUT)
                raise
            take_error = error  # the tar may be incomplete, or ``take`` rejected a complete one
        finally:
            reporter.join()
        process.wait()
    if process.returncode:
        if result is not None:
            discard(result)
        log = "".join(f"\n  {line}" for line in tail)
        raise MachineError(
            f"cannot build the node image: mmdebstrap failed with exit code {process.returncode}",
            hint=f"{_remedy(log)}; last log lines:{log}",
        )
    if take_error is not None:
        raise take_error
    assert result is not None
    return result


def _remedy(log: str) -> str:
    """Return the action that most likely fixes a failure of mmdebstrap."""
    for pattern, remedy in _REMEDIES.items():
        if re.search(pattern, log, re.IGNORECASE):
            return f"{remedy}, then run the same command again"
    return "run the same command again"


def _in_memory(command: list[str]) -> list[str]:
    """Return a command that keeps its temporary files in memory, if this machine allows it."""
    prefix = ["unshare", "--mount", "sh", "-c", _MOUNT_TMPFS, "sh"]
    memory = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")
    if "TMPDIR" in os.environ or memory < _MIN_MEMORY_FOR_TMPFS or not shutil.which("unshare"):
        return command
    trial = processes.run([*prefix, "true"], capture_output=True)
    return command if trial.returncode else [*prefix, *command]


def _report_steps(stream: IO[bytes], tail: deque[str], progress: Progress) -> None:
    """Report mmdebstrap's steps, and keep its last lines for an error message."""
    is_script = False  # mmdebstrap repeats a failed hook, which would displace the hook's error.
    for raw in stream:
        line = raw.decode(errors="replace").rstrip()
        if line.startswith(("I: ", "W: ", "E: ")):
            is_script = "command failed: chroot" in line
        if not is_script:
            tail.append(line)
        for beginning, step in _STEPS.items():
            if line.startswith(f"I: {beginning}"):
                progress("", f"node image: {step}")


class _Chunks:
    """An iterator over the chunks of a stream that records whether it has reached the end."""

    def __init__(self, stream: IO[bytes]) -> None:
        self._stream = stream
        self.ended = False

    def __iter__(self) -> _Chunks:
        return self

    def __next__(self) -> bytes:
        if chunk := self._stream.read(_CHUNK):
            return chunk
        self.ended = True
        raise StopIteration
