"""Define a compatibility case: a playbook, its files, and how it is run."""

import hashlib
import json
import re
import shlex
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path
from typing import Any

CASES = Path(__file__).with_name("cases")
INVENTORY = """\
[web]
web1
web2

[db]
db1

[all:vars]
ansible_connection=local
ansible_python_interpreter=/usr/bin/python3
"""
"""The default inventory. It is written to the file ``hosts`` if a case has no inventory."""

NODE_INVENTORY = """\
[web]
web1
web2

[db]
db1

[all:vars]
ansible_host={address}
ansible_port={port}
ansible_user={user}
ansible_ssh_private_key_file={key_file}
ansible_ssh_common_args='-o UserKnownHostsFile={known_hosts} -o IdentitiesOnly=yes'
ansible_python_interpreter=/usr/bin/python3
"""
"""The inventory of a case on a real node. All hosts are the same node."""

_KEYS = ("run", "differs", "exit", "says", "server", "node", "ansible", "output")
_RECORDED_KEYS = "|".join(key for key in _KEYS if key != "differs")
_DESCRIPTION = re.compile(rf"^#(?! *(?:{_RECORDED_KEYS}):).*\n".encode(), re.MULTILINE)
"""The comment lines that can change without a new recording: the description and ``differs``."""


@dataclass(frozen=True)
class Case:
    """A playbook ``AREA/NAME.yml``, with its files in the folder ``AREA/NAME`` if it has any.

    The comment at the top of the playbook describes the case. Lines such as ``# key: value`` in it
    set options:

    - ``run``: arguments of a run in addition to the inventory and the playbook. Several runs use
      the same work folder one after the other, which can show idempotence. The default is one run
      without arguments.
    - ``differs``: what provision does differently on purpose, and why, for the documentation. The
      keys ``exit`` (exit codes) and ``says`` (messages) then define the expected outcome.
    - ``node``: run over SSH as root on a real node. ``work`` is a folder on that node, and is
      compared afterwards. Cases share the node and must undo their changes.
    - ``output``: compare the printed output too, except what ``tool.py`` removes.
    - ``ansible``: provision finds the real Ansible and can run its modules.
    - ``server``: serve the scratch folder over HTTP. The playbook receives the ``port``.
    """

    path: Path
    runs: tuple[tuple[str, ...], ...]
    about: str
    differs: str = ""
    exits: tuple[int, ...] = ()
    says: tuple[str, ...] = ()
    server: bool = False
    node: bool = False
    ansible: bool = False
    output: bool = False
    files: tuple[Path, ...] = field(default=(), repr=False)

    @property
    def name(self) -> str:
        return f"{self.path.parent.name}/{self.path.stem}"

    @property
    def companion(self) -> Path:
        return self.path.with_suffix("")

    @property
    def recording(self) -> Path:
        return self.path.with_suffix(".json")

    @cached_property
    def checksum(self) -> str:
        """The checksum of all files of the case, without the description and ``differs``."""
        digest = hashlib.sha256((NODE_INVENTORY if self.node else INVENTORY).encode())
        for file in (self.path, *self.files):
            content = file.read_bytes()
            if file == self.path:
                content = _DESCRIPTION.sub(b"", content)
            digest.update(str(file.relative_to(CASES)).encode() + b"\0" + content)
        return digest.hexdigest()[:16]

    def recorded(self) -> dict[str, Any] | None:
        """Return the recorded outcome of ansible-playbook, or None if it is missing or outdated."""
        if not self.recording.is_file():
            return None
        recording: dict[str, Any] = json.loads(self.recording.read_text(encoding="utf-8"))
        return recording if recording["case"] == self.checksum else None


def read(path: Path) -> Case:
    """Read a case from its playbook."""
    keys: dict[str, list[str]] = {key: [] for key in _KEYS}
    description_lines = []
    for line in path.read_text(encoding="utf-8").splitlines():
        if not line.startswith("#"):
            break
        text = line[1:].strip()
        key, colon, value = text.partition(":")
        if colon and key in keys:
            keys[key].append(value.strip())
        else:
            description_lines.append(text)
    folder = path.with_suffix("")
    files = sorted(file for file in folder.rglob("*") if file.is_file() and file.suffix != ".pyc")
    return Case(
        path=path,
        runs=tuple(tuple(shlex.split(words)) for words in keys["run"] or [""]),
        about=" ".join(description_lines),
        differs=" ".join(keys["differs"]),
        exits=tuple(int(word) for word in " ".join(keys["exit"]).split()),
        says=tuple(keys["says"]),
        server=bool(keys["server"]),
        node=bool(keys["node"]),
        ansible=bool(keys["ansible"]),
        output=bool(keys["output"]),
        files=tuple(files),
    )


def all_cases() -> list[Case]:
    """Return all cases, sorted by area and name."""
    return [read(path) for path in sorted(CASES.glob("*/*.yml"))]
