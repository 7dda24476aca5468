"""The agent's code as a zip for nodes, and the command that starts it."""

from __future__ import annotations

import base64
import functools
import hashlib
import io
import os
import threading
import zlib
from dataclasses import dataclass, field
from pathlib import Path

import provision.agent
from provision.agent import loader

ZIP_TIMESTAMP = (1980, 1, 1, 0, 0, 0)
HASH_LENGTH = 32
_reading = threading.Lock()

# Python 2 must be able to parse this line. It contains no single quote, newline or exclamation
# mark, because it passes through the user's login shell, which may be csh.
_BOOTSTRAP_TEMPLATE = (
    "import sys;"
    "sys.path=[p for p in sys.path if p];"
    "import os,zlib,base64;"
    "v=sys.version_info;"
    "v<(3,7)and(os.write(1,({magic}+{old}%v[:2]).encode()),os._exit(0));"
    "exec(zlib.decompress(base64.b64decode({source})))"
)


@dataclass(frozen=True, slots=True)
class Payload:
    """The code that is sent to nodes.

    Parameters:
        files: path in the payload -> content.
        name: the hash of the files, which is also the name of the cache directory.
        checksum: the result of ``loader.checksum`` for the unpacked files.
    """

    files: dict[str, bytes] = field(repr=False)
    name: str
    checksum: str

    @classmethod
    def of(cls, files: dict[str, bytes]) -> Payload:
        """Create a payload from files."""
        ordered = {name: files[name] for name in sorted(files)}
        digest, value = hashlib.sha256(), 0
        for name, content in ordered.items():
            digest.update(b"%s %d\0" % (name.encode(), len(content)) + content)
            if name.endswith(".py"):
                value = zlib.crc32(name.encode() + b"\0" + content, value)
        return cls(ordered, digest.hexdigest()[:HASH_LENGTH], f"{value:08x}")

    def command(self, python: str) -> list[str]:
        """Return the command for this interpreter, without site-packages and PYTHON* variables."""
        return [python, "-S", "-E", "-X", "utf8", "-c", _boot(), self.name, self.checksum]

    def zipped(self) -> bytes:
        """Return the zip for nodes that lack the code. The zip is reproducible."""
        import zipfile

        out = io.BytesIO()
        with zipfile.ZipFile(out, "w", zipfile.ZIP_DEFLATED) as archive:
            for name, content in self.files.items():
                entry = zipfile.ZipInfo(name, ZIP_TIMESTAMP)
                entry.external_attr = 0o600 << 16
                entry.compress_type = zipfile.ZIP_DEFLATED
                archive.writestr(entry, content)
        return out.getvalue()


def payload() -> Payload:
    """Return the agent of this checkout or wheel. It is read once."""
    with _reading:
        return _read()


@functools.lru_cache(maxsize=1)
def _read() -> Payload:
    root = str(Path(provision.agent.__file__).parent)
    contents = {"provision/__init__.py": b""}
    # pathlib would take three times as long, and all hosts wait for this.
    for folder, _, files in os.walk(root):
        below = "provision/agent" + folder[len(root) :]
        for name in files:
            if name.endswith(".py"):
                with open(f"{folder}/{name}", "rb", buffering=0) as file:  # noqa: PTH123
                    contents[f"{below}/{name}"] = file.read()
    return Payload.of(contents)


@functools.lru_cache(maxsize=1)
def _boot() -> str:
    source = base64.b64encode(zlib.compress(Path(loader.__file__).read_bytes(), 9)).decode()
    magic = '"' + loader.MAGIC.replace("\n", "\\n") + '"'
    return _BOOTSTRAP_TEMPLATE.format(magic=magic, old='" old %d.%d\\n"', source=f'"{source}"')
