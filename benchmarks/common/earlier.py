"""Install an earlier revision of provision, which uses the current Python and libraries."""

import os
import subprocess
from dataclasses import dataclass, field
from pathlib import Path

from common import peers
from common.measure import Failed


@dataclass(frozen=True)
class Program:
    """A `provision` command, and the variables with which it runs."""

    path: Path
    env: dict[str, str] = field(default_factory=dict)


def install(revision: str, folder: Path) -> Program:
    """Install a Git revision of this repository into a folder.

    Raises:
        Failed: Git does not know the revision.
    """
    archive, target = folder / "source.tar", folder / "installed"
    command = ["git", "archive", "--prefix=source/", f"--output={archive}", "--end-of-options"]
    if subprocess.run([*command, revision], cwd=peers.HERE.parent, check=False).returncode:
        raise Failed(f"cannot read the revision {revision}; name a commit or a tag")
    install = [peers.peer("pip"), "install", "-q", "--no-deps", "--target", target, archive]
    subprocess.run(install, check=True)
    return Program(target / "bin" / "provision", {"PYTHONPATH": os.fspath(target)})


def version(program: Program) -> str:
    """Return the version that a program reports, such as ``0.7.0``."""
    env = {**os.environ, **program.env}
    return subprocess.check_output([program.path, "--version"], env=env, text=True).split()[-1]
