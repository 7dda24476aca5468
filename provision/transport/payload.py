"""The agent's code as a zip for nodes, and the command that starts it."""

import base64
import functools
import hashlib
import io
import os
import threading
import zlib
from dataclasses import dataclass
from pathlib import Path
lazy import zipfile

import provision.agent
from provision.agent import loader

ZIP_TIMESTAMP = (1980, 1, 1, 0, 0, 0)
HASH_LENGTH = 32
_reading = threading.Lock()
_zipping = threading.Lock()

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


@dataclass(frozen=True, eq=False, repr=False)
class Payload:
    """The code that is sent to nodes.

    Parameters:
        files: maps each path in the payload to the file's content.
        name: the hash of the files, which is also the name of the cache directory.
        checksum: the result of ``loader.checksum`` for the unpacked files.
    """

    files: dict[str, bytes]
    name: str
    checksum: str

    @classmethod
    def of(cls, files: dict[str, bytes]) -> Payload:
        """Create a payload from files."""
        sorted_files = {name: files[name] for name in sorted(files)}
        digest, crc = hashlib.sha256(), 0
        for name, content in sorted_files.items():
            digest.update(b"%s %d\0" % (name.encode(), len(content)) + content)
            if name.endswith(".py"):
                crc = zlib.crc32(name.encode() + b"\0" + content, crc)
        return cls(sorted_files, digest.hexdigest()[:HASH_LENGTH], f"{crc:08x}")

    def command(self, python: str) -> list[str]:
        """Return the command that starts the agent without site-packages or PYTHON* variables."""
        return [python, "-S", "-E", "-X", "utf8", "-c", _boot(), self.name, self.checksum]

    def zipped(self) -> bytes:
        """Return the zip for nodes that lack the code. It is reproducible, and built only once."""
        with _zipping:
            return self._zip

    @functools.cached_property
    def _zip(self) -> bytes:
        buffer = io.BytesIO()
        with zipfile.ZipFile(buffer, "w", zipfile.ZIP_DEFLATED) as archive:
            for name, content in self.files.items():
                entry = zipfile.ZipInfo(name, ZIP_TIMESTAMP)
                entry.external_attr = 0o600 << 16
                entry.compress_type = zipfile.ZIP_DEFLATED
                archive.writestr(entry, content)
        return buffer.getvalue()


def payload() -> Payload:
    """Return the agent's code from this checkout or wheel. The files are read only once."""
    with _reading:
        return _read()


@functools.lru_cache(maxsize=1)
def _read() -> Payload:
    root = str(Path(provision.agent.__file__).parent)
    contents = {"provision/__init__.py": b""}
    # pathlib would take three times as long, and every host waits for the payload.
    for folder, _, files in os.walk(root):
        payload_folder = "provision/agent" + folder[len(root) :]
        for name in files:
            if name.endswith(".py"):
                with open(f"{folder}/{name}", "rb", buffering=0) as file:  # noqa: PTH123
                    contents[f"{payload_folder}/{name}"] = file.read()
    return Payload.of(contents)


@functools.lru_cache(maxsize=1)
def _boot() -> str:
    source = base64.b64encode(zlib.compress(Path(loader.__file__).read_bytes(), 9)).decode()
    magic = '"' + loader.MAGIC.replace("\n", "\\n") + '"'
    return _BOOTSTRAP_TEMPLATE.format(magic=magic, old='" old %d.%d\\n"', source=f'"{source}"')
