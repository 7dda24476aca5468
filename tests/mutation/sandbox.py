"""Run pytest where code that deletes the wrong files or connects to the wrong host does no harm.

bubblewrap gives it a network with only loopback, and its own processes, /tmp and home. It sees the
system's programs and the checkout read-only, and no socket of a Docker Engine or an SSH agent.
"""

import os
import shutil
import subprocess
import sys
from pathlib import Path

from tests.mutation.scope import ROOT

SHARED = Path("/mutation")
"""The place of the records inside the sandbox."""

_SYSTEM = ("/usr", "/etc", "/bin", "/sbin", "/lib", "/lib64", sys.base_prefix, sys.prefix)
_COPIED = ("playbooks", "provision", "tests")
_ISOLATE = ("bwrap", "--unshare-all", "--unshare-user", "--die-with-parent", "--new-session")


def require():
    """Exit unless tests can run in a sandbox, as an ordinary user."""
    if os.geteuid() == 0:
        sys.exit(
            "error: mutants break code that deletes, so they do not run as root\n"
            "hint: run this as an ordinary user who can read the checkout: "
            f"runuser -u USER -- {sys.executable} -m tests.mutation"
        )
    if not (shutil.which("bwrap") and shutil.which("rsync")):
        sys.exit(
            "error: the sandbox for mutants needs bwrap and rsync\n"
            "hint: sudo apt-get install bubblewrap rsync"
        )
    if subprocess.run([*_ISOLATE, "--ro-bind", "/", "/", "true"]).returncode:
        sys.exit(
            "error: bwrap cannot create the sandbox for mutants\n"
            "hint: allow user namespaces for ordinary users, or use a virtual machine"
        )


def command(copy, shared):
    """Update a copy of the code and the tests, and return the start of a command that sees it."""
    copy.mkdir(parents=True, exist_ok=True)
    options = ["--archive", "--delete", "--exclude=__pycache__", "--exclude=.venv*"]
    subprocess.run(["rsync", *options, *_COPIED, copy], cwd=ROOT, check=True)
    words = [*_ISOLATE, "--proc", "/proc", "--dev", "/dev", "--tmpfs", "/tmp", "--dir", "/tmp/home"]
    for path in (*_SYSTEM, ROOT):
        words += ["--ro-bind-try", path, path]
    for name in _COPIED:
        words += ["--bind", copy / name, ROOT / name]
    for path in ROOT.glob("tests/compat/.venv*"):
        words += ["--ro-bind", path, path]
    for lock in ROOT.glob("tests/compat/.venv*/.installing"):  # Tests open it for writing.
        (copy / "lock").touch()
        words += ["--bind", copy / "lock", lock]
    words += ["--bind", shared, SHARED, "--remount-ro", "/", "--chdir", ROOT, "--clearenv"]
    environment = {
        "HOME": "/tmp/home",
        "HYPOTHESIS_STORAGE_DIRECTORY": "/tmp/hypothesis",
        "LANG": "C.UTF-8",
        "PATH": f"{sys.prefix}/bin:/usr/local/bin:/usr/bin:/bin",
        "PYTHONHASHSEED": "0",
    }
    for name, value in environment.items():
        words += ["--setenv", name, value]
    return words
