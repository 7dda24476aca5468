"""Read from a Linux program which CPU it is for, and whether it needs libraries. Source: elf(5)."""

import os
import platform
import struct
from contextlib import suppress
from pathlib import Path

MAGIC = b"\x7fELF"

_BY_NAME = {"x86_64": "amd64", "aarch64": "arm64", "armv7l": "arm"}
_BY_NUMBER = {40: "arm", 62: "amd64", 183: "arm64"}
_PT_INTERP = 3
_PATH_MAX = 4096
# The offset, entry size and length of the table of segments; the type and offset of a segment.
_LAYOUTS_32 = "<28xI10x2H", "<2I"
_LAYOUTS_64 = "<32xQ14x2H", "<I4xQ"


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
    return loader(path) is not None


def loader(path: Path) -> str | None:
    """Return the path of the loader that starts a program with a known ``architecture``."""
    with path.open("rb") as file, suppress(struct.error):
        header = file.read(64)
        table, entry = _LAYOUTS_64 if header[4] == 2 else _LAYOUTS_32
        offset, size, count = struct.unpack_from(table, header)
        file.seek(offset)
        for _ in range(count):
            kind, start = struct.unpack_from(entry, file.read(size))
            if kind == _PT_INTERP:
                file.seek(start)
                return os.fsdecode(file.read(_PATH_MAX).partition(b"\0")[0])
    return None
