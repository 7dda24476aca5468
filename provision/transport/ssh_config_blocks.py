"""Find the targets to which the same blocks of the user's SSH configuration apply.

One ``ssh -G`` then answers for all of them, which matters for thousands of hosts.
"""

import re
import subprocess
from collections.abc import Hashable, Iterable
from dataclasses import replace
from pathlib import Path

from provision import processes
from provision.errors import UsageError
from provision.transport import openssh
from provision.transport.target import Target

_READ_FILE = re.compile(r"(?m)^debug1: Reading configuration data (.+?)\r?$")
_HOST = re.compile(r"(?im)^\s*host[\s=]+(.*)")
_CONDITION = re.compile(
    r"(?im)^\s*(match[\s=](?!\s*(final\s+)?all\s*$)|canonicalizehostname|(user|proxyjump)\b.*%)"
)
"""With such a line, only ssh can tell which settings a host gets."""


def alike(targets: Iterable[Target]) -> list[list[Target]]:
    """Group the targets whose settings differ only in their address and in `HostName`."""
    patterns: dict[Hashable, list[re.Pattern[str]] | None] = {}
    groups: dict[Hashable, list[Target]] = {}
    for target in targets:
        files = (target.ssh_config, target.ssh_arguments)
        if files not in patterns:
            patterns[files] = _patterns(target)
        key: Hashable = target.name
        if (known := patterns[files]) is not None:
            blocks = tuple(bool(pattern.fullmatch(target.address)) for pattern in known)
            key = (replace(target, name="", address="any"), blocks)
        groups.setdefault(key, []).append(target)
    return list(groups.values())


def _patterns(target: Target) -> list[re.Pattern[str]] | None:
    """Return the patterns of all `Host` lines, or None if more than those decides."""
    try:
        command = openssh.command(replace(target, ssh_executable="ssh"), "-G", "-v")
        result = processes.run(
            command, capture_output=True, timeout=openssh.SETTINGS_TIMEOUT, mode="background"
        )
        files = _READ_FILE.findall(result.stderr.decode(errors="replace"))
        text = "\n".join(Path(file).read_text("utf-8", "replace") for file in files)
    except OSError, UsageError, subprocess.TimeoutExpired:
        return None
    if result.returncode or _CONDITION.search(text):
        return None
    words = {word.strip('"!') for line in _HOST.findall(text) for word in line.split()}
    escaped = (re.escape(word).replace(r"\*", ".*").replace(r"\?", ".") for word in words)
    return [re.compile(pattern, re.IGNORECASE) for pattern in escaped]
