"""Read the recorded files of the releases."""

import json
import subprocess
from collections.abc import Mapping
from pathlib import Path

from provision.cluster.swarm.backup import read_backup
from provision.inventory.vault import DEFAULT_ID, Vault

DATA = Path(__file__).parent / "data"
RELEASES = sorted(folder.name for folder in DATA.glob("*"))

FORMAT_1_EARLY, FORMAT_1 = "ba4b41a", "d951c54f"
"""The folders of the two builds of 0.1.0. The early one has no provision.yaml."""

ROOT = Path("/tmp/provision-recording")
"""The folder with the workspaces during a recording. Its path is part of the recorded files."""

CLUSTER = "archived"
NETWORK = "10.213.77."
PASSPHRASE = "throwaway passphrase"
"""The password of the exports, the repository and, from 0.9.0 on, the other backups."""

KEY, VALUE = "recorded/greeting", "hello"
"""An entry in Consul's key-value store."""

SECRET = "recorded-secret"
"""The name of a secret in the swarm."""

STORE_DATA = f"printf {VALUE} | docker secret create {SECRET} -"

IMAGE = "127.0.0.1:9/shell:1"
"""An image with nothing but links into /usr, which its services mount from their node."""

CREATE_IMAGE = (
    'cd "$(mktemp -d)" && ln -s usr/bin usr/lib usr/lib64 . && '
    f"tar -c bin lib lib64 | docker import - {IMAGE}"
)

BACKUP = "cluster-backup.tar.gz"
WITH_BACKUP = [release for release in RELEASES if (DATA / release / BACKUP).exists()]

STACK, VERSIONS = "shop", ("one", "two")
"""The stack in a cluster backup, and the text that each of its releases has in several places."""

UNUSED = "spare"
"""From 0.6.0 on, a volume of the stack that no service mounts. It has the file ``note``."""

USAGE = "usage.json"
"""From 0.7.0 on, the configs with the usage records of that stack."""

WITH_USAGE = [release for release in RELEASES if (DATA / release / USAGE).exists()]

REPLACEMENT = "replacement.tar.gz"
WITH_REPLACEMENT = [release for release in RELEASES if (DATA / release / REPLACEMENT).exists()]

WORKER, WORKER_STACK = f"{CLUSTER}-node-2", "depot"
"""The node whose replacement was interrupted, and the stack that has its home there."""

INVENTORY = """\
[swarm_managers]
web.example.org swarm_availability=active swarm_node_labels='{"tier": "web"}'

[swarm_workers]
left-out.example.org

[all:vars]
swarm_autolock=false
swarm_task_history=3
swarm_certificate_hours=2400
"""
"""From 0.7.0 on, the file hosts.ini, from which the workspace ``inventory`` was created."""

WITH_INVENTORY = [release for release in RELEASES if (DATA / release / "inventory.json").exists()]

REHEARSED = """\
[swarm_managers]
web ansible_host=192.0.2.11

[databases]
db ansible_host=192.0.2.21
"""
"""From 0.8.0 on, the file servers.ini, from which the workspace ``rehearsal`` was created."""

WITH_REHEARSAL = [release for release in RELEASES if (DATA / release / "rehearsal.json").exists()]

SWARM_RECORD = "swarm-inventory.json"
"""The file in which a node keeps the labels and swarm settings that its inventory has set."""


def version_of(release: str) -> str:
    """Return the version that wrote a folder or a record, for the IDs of tests."""
    return {FORMAT_1_EARLY: "0.1.0-early", FORMAT_1: "0.1.0"}.get(release, release)


def state_id(release: str) -> str:
    """Return the ID of a test that opens a release's state or exports."""
    number = json.loads(files(release, "docker")["state.json"])["version"]
    return f"format-{number}-of-{version_of(release)}"


def backup_content(release: str, name: str) -> bytes:
    """Return a release's swarm.tar.gz or consul.snap, decrypted if necessary."""
    return read_backup(DATA / release / name, Vault({DEFAULT_ID: PASSPHRASE}))


def unpack_backup(release: str, folder: Path) -> Path:
    """Write the restic repository of a release into a folder, and return its path."""
    subprocess.run(["tar", "-xzf", DATA / release / BACKUP, "-C", folder], check=True)
    return folder / "repository"


def files(release: str, workspace: str) -> dict[str, str]:
    """Return the contents of a recorded cluster's files by path."""
    contents: dict[str, str] = json.loads((DATA / release / f"{workspace}.json").read_text())
    return contents


def unpack(
    release: str,
    workspace: str,
    root: Path,
    *,
    name: str = CLUSTER,
    replacements: Mapping[str, str] | None = None,
) -> Path:
    """Write a recorded cluster into the workspace ``root``, and return its folder."""
    replacements = {str(ROOT / workspace): str(root), CLUSTER: name, **(replacements or {})}

    def moved(text: str) -> str:
        if text.startswith("-----BEGIN"):
            return text
        for old, new in replacements.items():
            text = text.replace(old, new)
        return text

    folder = root / "clusters" / name
    for path, text in files(release, workspace).items():
        file = folder / moved(path)
        file.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
        file.touch(mode=0o600)
        file.write_text(moved(text))
    return folder
