"""Read from a Linux program which CPU it is for, and whether it needs libraries. Source: elf(5)."""

from __future__ import annotations

import platform
import struct
from contextlib import suppress
from pathlib import Path

MAGIC = b"\x7fELF"

_BY_NAME = {"x86_64": "amd64", "aarch64": "arm64", "armv7l": "arm"}
_BY_NUMBER = {40: "arm", 62: "amd64", 183: "arm64"}
_PT_INTERP = 3


def own_architecture() -> str:
    """Return Docker's name for this machine's CPU."""
    return _BY_NAME.get(platform.machine(), platform.machine())


def architecture(path: Path) -> str:
    """Return Docker's name for a program's CPU; "" for other files and unknown CPUs."""
    with path.open("rb") as file:
        header = file.read(20)
    number = int.from_bytes(header[18:], "little")
    return _BY_NUMBER.get(number, "") if header.startswith(MAGIC) else ""


def needs_loader(path: Path) -> bool:
    """Return whether a program with a known ``architecture`` is linked dynamically."""
    with path.open("rb") as file, suppress(struct.error):
        header = file.read(64)
        layout = "<32xQ14x2H" if header[4] == 2 else "<28xI10x2H"
        offset, size, count = struct.unpack_from(layout, header)
        file.seek(offset)
        return any(struct.unpack_from("<I", file.read(size)) == (_PT_INTERP,) for _ in range(count))
    return False
