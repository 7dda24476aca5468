"""Measure a node's disks, and keep the time of the last backup on them."""

from __future__ import annotations

import os
import shutil
from typing import List, Sequence, Tuple

from provision.agent.filesystem import files


def free_space(paths: Sequence[str]) -> List[Tuple[str, int]]:
    """Return the mount point and the free bytes of each path, which need not exist."""
    disks = []
    for path in paths:
        disk = os.path.realpath("/" + path.lstrip("/"))
        while not os.path.ismount(disk):
            disk = os.path.dirname(disk)
        disks.append((disk, shutil.disk_usage(disk).free))
    return disks


def write_record(path: str, text: str) -> None:
    """Replace a small file atomically, and create its folder if necessary."""
    os.makedirs(os.path.dirname(path), exist_ok=True)
    files.replace(path, text.encode())
