"""Mark a node as a cluster's own, and find out who may log in to it."""

from __future__ import annotations

import os
import pwd
import subprocess
from contextlib import suppress
from typing import List

from provision.agent.cluster.start_files import CONSUL_CONFIG
from provision.agent.cluster.survey.owner import MARK
from provision.agent.filesystem import files

CERTIFICATE = "/etc/docker/tls/cert.pem"


def write_mark(text: str) -> None:
    """Replace the mark. An empty text releases the node."""
    # An empty mark distinguishes a node that keeps its certificate from one of an earlier release.
    if text or os.path.exists(CERTIFICATE):
        with suppress(FileExistsError):
            os.makedirs(os.path.dirname(MARK))
            os.chmod(os.path.dirname(MARK), 0o755)  # nosec B103
        files.replace(MARK, text.encode(), mode=0o644)
    elif os.path.exists(MARK):
        os.remove(MARK)


def has_own_consul() -> bool:
    """Return whether an agent that the role has configured runs, or starts at boot."""
    # The first line of either file tells the role's agents from those of other clusters.
    paths = filter(os.path.isfile, (CONSUL_CONFIG, os.path.dirname(CONSUL_CONFIG) + "/join.hcl"))
    return any(b"# Written by role consul" in files.read_bytes(path) for path in paths) and any(
        subprocess.call(["systemctl", question, "--quiet", "consul"]) == 0
        for question in ("is-active", "is-enabled")
    )


def files_with_key(key: str) -> List[str]:
    """Search the files of all accounts, because somebody may have added a key to another one."""
    paths = []
    for home in sorted({account.pw_dir for account in pwd.getpwall()}):
        for path in (home + "/.ssh/authorized_keys", home + "/.ssh/authorized_keys2"):
            if os.path.isfile(path):
                with suppress(OSError), open(path, "rb") as file:
                    paths += [path] if any(key.encode() in line for line in file) else []
    return paths
