"""Install the files through which other programs on this machine get the guard of a rehearsal.

They are the same for all runs and have no data. They stay, because a job can outlive its run, and
would find the real ssh without them. They are not in the user's home, so that a task can become
another user.
"""

import hashlib
import os
import re
import shlex
import shutil
import stat
import sys
import tempfile
from pathlib import Path

from provision import whole_file
from provision.agent import guard
from provision.agent.guard.ssh_tools import ONLY_MACHINES, TOOLS
from provision.errors import UsageError

_WRAPPER = """#!/bin/sh
exec {python} -I -S -c {code} "$@"
"""
_CODE = (
    "import sys; sys.path.append({folder!r}); from provision_guard.ssh_tools import main; "
    "main({kind!r}, {name!r}, sys.argv[1:])"
)


def installed_tools() -> dict[str, str]:
    """Return the paths of the programs that need a wrapper, by name."""
    folders = [folder for folder in os.get_exec_path() if "/provision-guard-" not in folder]
    paths = {name: shutil.which(name, path=os.pathsep.join(folders)) for name in TOOLS}
    return {name: path for name, path in paths.items() if path}


def temporary_root() -> Path:
    """Return a temporary folder whose programs can run, and whose path needs no quotes.

    Raises:
        UsageError: there is none.
    """
    for folder in ("/tmp", "/var/tmp", tempfile.gettempdir(), "/dev/shm"):
        is_usable = re.fullmatch(r"[\w./-]+", folder) and os.access(folder, os.W_OK)
        if is_usable and not os.statvfs(folder).f_flag & getattr(os, "ST_NOEXEC", 0):
            return Path(folder)
    raise UsageError(
        "this machine cannot be kept from the real servers, because no program can run in /tmp",
        hint="set TMPDIR to a folder that is not mounted with noexec, and has no space in its path",
    )


def install() -> Path:
    """Return the folder with the guard's files. Raises UsageError or OSError."""
    sources = {file.name: file.read_bytes() for file in Path(guard.__file__).parent.glob("*.py")}
    tools = sorted(installed_tools())
    identity = repr((sorted(sources.items()), tools, sys.executable, _WRAPPER, _CODE))
    folder = _own_folder() / hashlib.sha256(identity.encode()).hexdigest()[:12]
    files = {f"python/provision_guard/{name}": content for name, content in sources.items()}
    files["python/sitecustomize.py"] = sources["startup.py"]
    for kind in ("bin", ONLY_MACHINES):
        for name in tools:
            code = _CODE.format(folder=str(folder / "python"), kind=kind, name=name)
            text = _WRAPPER.format(python=shlex.quote(sys.executable), code=shlex.quote(code))
            files[f"{kind}/{name}"] = os.fsencode(text)
    for name, content in files.items():
        _write(folder / name, content)
    return folder


def _own_folder() -> Path:
    root = temporary_root()
    folder = root / f"provision-guard-{os.geteuid()}"
    folder.mkdir(mode=0o700, exist_ok=True)
    info = folder.lstat()
    is_own = stat.S_ISDIR(info.st_mode) and info.st_uid == os.geteuid()
    if not is_own or info.st_mode & 0o022:
        folder = Path(tempfile.mkdtemp(prefix="provision-guard-", dir=root))
    folder.chmod(0o755)
    return folder


def _write(file: Path, content: bytes) -> None:
    """Write a file that all users can run, unless it is there. A cleaner may have removed it."""
    if file.is_file() and file.read_bytes() == content and file.stat().st_mode & 0o001:
        os.utime(file)
        return
    for folder in reversed(file.parents[:3]):
        folder.mkdir(mode=0o755, exist_ok=True)
        folder.chmod(0o755)
    whole_file.write(file, content, mode=0o755)
    file.chmod(0o755)
