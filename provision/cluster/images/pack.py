"""Create images from files, without a Docker Engine, in the format of `docker save`.

The same files always result in the same image ID, so that nodes do not get the same image twice.
Format: https://github.com/moby/moby/blob/master/image/spec/v1.2.md
"""

import hashlib
import io
import json
import os
import stat
import tarfile
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path, PurePosixPath
from typing import IO, Any, BinaryIO

from provision import whole_file
from provision.agent.docker.registries import full_name
from provision.cluster.images import elf
from provision.errors import UsageError

_LAYER = "layer/layer.tar"
_EPOCH = "1970-01-01T00:00:00Z"


@dataclass(frozen=True, slots=True)
class Settings:
    """The configuration of an image's containers.

    Parameters:
        ports: the exposed ports, such as ``80/tcp``.
    """

    entrypoint: Sequence[str] = ()
    command: Sequence[str] = ()
    environment: Sequence[str] = ()
    user: str = ""
    workdir: str = ""
    ports: Sequence[str] = ()
    labels: Mapping[str, str] = field(default_factory=dict)

    def config(self) -> dict[str, Any]:
        """Return the settings in the format of the Engine's API."""
        path = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
        has_path = any(line.startswith("PATH=") for line in self.environment)
        ports = [port if "/" in port else f"{port}/tcp" for port in self.ports]
        config = {
            "Entrypoint": list(self.entrypoint),
            "Cmd": list(self.command),
            "Env": [*([] if has_path else [path]), *self.environment],
            "User": self.user,
            "WorkingDir": self.workdir,
            "ExposedPorts": {port: {} for port in ports},
            "Labels": dict(self.labels),
        }
        return {key: value for key, value in config.items() if value}


def pack(name: str, tree: Tree, settings: Settings, archive: Path) -> str:
    """Write the archive of an image atomically, and return the image's ID.

    Parameters:
        name: the name, with or without a tag.

    Raises:
        UsageError: there is nothing to pack, or the archive cannot be written.
    """
    if not (tree.files or tree.texts):
        raise UsageError("there is nothing to pack", hint="use --program, --deb, --wheel or --add")
    try:
        archive.absolute().parent.stat()  # A mistyped folder is an error, and is not created.
        with (
            tempfile.TemporaryFile() as layer,
            whole_file.replacing(archive, mode=whole_file.ORDINARY) as temporary,
            temporary.open("wb") as file,
        ):
            tree.write(layer)
            image_id = _write(full_name(name), layer, settings, tree.architecture, file)
    except OSError as error:
        raise UsageError(f"cannot write {archive}: {error.strerror}") from None
    return image_id


def _digest(file: BinaryIO) -> str:
    file.seek(0)
    digest = hashlib.sha256()
    while chunk := file.read(1 << 20):
        digest.update(chunk)
    return digest.hexdigest()


def _write(
    name: str, layer: BinaryIO, settings: Settings, architecture: str, file: IO[bytes]
) -> str:
    layer_digest = _digest(layer)
    config = {
        "architecture": architecture,
        "os": "linux",
        "created": _EPOCH,
        "config": settings.config(),
        "rootfs": {"type": "layers", "diff_ids": [f"sha256:{layer_digest}"]},
        "history": [{"created": _EPOCH, "created_by": "provision image pack"}],
    }
    text = json.dumps(config, sort_keys=True).encode()
    config_digest = hashlib.sha256(text).hexdigest()
    manifest = [{"Config": f"{config_digest}.json", "RepoTags": [name], "Layers": [_LAYER]}]
    with tarfile.open(fileobj=file, mode="w") as archive:
        entry = tarfile.TarInfo(_LAYER)
        entry.size = layer.seek(0, os.SEEK_END)
        layer.seek(0)
        archive.addfile(entry, layer)
        for path, data in (
            (f"{config_digest}.json", text),
            ("manifest.json", json.dumps(manifest).encode()),
        ):
            entry = tarfile.TarInfo(path)
            entry.size = len(data)
            archive.addfile(entry, io.BytesIO(data))
    return f"sha256:{config_digest}"


@dataclass(slots=True)
class Tree:
    """The contents of an image, by path. Later additions override earlier ones.

    Parameters:
        files: the paths of files or symbolic links on this machine.
        links: the targets of additional symbolic links.
        texts: the contents of additional files.
    """

    files: dict[str, Path] = field(default_factory=dict)
    links: dict[str, str] = field(default_factory=dict)
    texts: dict[str, bytes] = field(default_factory=dict)

    def add(self, source: Path, target: str) -> None:
        """Add a file, or the contents of a folder.

        Raises:
            UsageError: the file does not exist, or the target is not an absolute path.
        """
        root = PurePosixPath(target)
        if not root.is_absolute() or ".." in root.parts:
            raise UsageError(f"'{target}' is not an absolute path in the image")
        if source.is_dir() and not source.is_symlink():
            for path in sorted(source.rglob("*")):
                if path.is_symlink() or path.is_file():
                    self.files[str(root / path.relative_to(source))] = path
        elif source.is_symlink() or source.is_file():
            self.files[str(root)] = source
        else:
            raise UsageError(f"the file {source} does not exist")

    @property
    def size(self) -> int:
        """Return the size of all files in bytes."""
        return sum(path.stat().st_size for path in self.files.values() if not path.is_symlink())

    @property
    def architecture(self) -> str:
        """Return the CPU that all programs are for, or else this machine's."""
        cpus = {elf.architecture(p) for p in self.files.values() if not p.is_symlink()} - {""}
        return cpus.pop() if len(cpus) == 1 else elf.own_architecture()

    def write(self, file: IO[bytes]) -> None:
        """Write a tar archive. It is sorted and has no timestamps, so it is reproducible."""
        entries = {**self._file_entries(), **self._generated_entries()}
        with tarfile.open(fileobj=file, mode="w", format=tarfile.GNU_FORMAT) as archive:
            for folder in sorted(set(_parents(entries))):
                entry = tarfile.TarInfo(folder)
                entry.type = tarfile.DIRTYPE
                entry.mode = 0o1777 if folder == "tmp" else 0o755
                archive.addfile(entry)
            for name in sorted(entries):
                entry, content = entries[name]
                if isinstance(content, Path):
                    with content.open("rb") as source:
                        archive.addfile(entry, source)
                else:
                    archive.addfile(entry, io.BytesIO(content) if content is not None else None)

    def _file_entries(self) -> dict[str, tuple[tarfile.TarInfo, Path | bytes | None]]:
        entries: dict[str, tuple[tarfile.TarInfo, Path | bytes | None]] = {}
        for path, source in self.files.items():
            name = path.lstrip("/")
            if source.is_symlink():
                entries[name] = _link(name, str(source.readlink())), None
                continue
            entry = tarfile.TarInfo(name)
            entry.size = source.stat().st_size
            entry.mode = 0o755 if source.stat().st_mode & stat.S_IXUSR else 0o644
            entries[name] = entry, source
        return entries

    def _generated_entries(self) -> dict[str, tuple[tarfile.TarInfo, Path | bytes | None]]:
        entries: dict[str, tuple[tarfile.TarInfo, Path | bytes | None]] = {}
        for path, points_to in self.links.items():
            name = path.lstrip("/")
            entries[name] = _link(name, points_to), None
        for path, text in self.texts.items():
            entry = tarfile.TarInfo(path.lstrip("/"))
            entry.size = len(text)
            entry.mode = 0o644
            entries[entry.name] = entry, text
        return entries


def _link(name: str, points_to: str) -> tarfile.TarInfo:
    entry = tarfile.TarInfo(name)
    entry.type, entry.linkname, entry.mode = tarfile.SYMTYPE, points_to, 0o777
    return entry


def _parents(entries: Mapping[str, object]) -> Iterator[str]:
    yield "tmp"
    for name in entries:
        for parent in PurePosixPath(name).parents:
            if str(parent) != ".":
                yield str(parent)
