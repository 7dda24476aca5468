"""Check and write archives in the OCI layout, which names each file after its digest.

Source: https://github.com/opencontainers/image-spec/blob/main/image-layout.md
"""

import hashlib
import io
import json
import tarfile
from collections.abc import Callable, Collection, Generator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import IO, Any

from provision.agent.docker.registries import DOCKER_HUB, registry_of, split_name

CHUNK = 1 << 18
_TYPE = "application/vnd.oci.image."
_COMPRESSIONS = {b"\x1f\x8b\x08": "+gzip", b"\x28\xb5\x2f": "+zstd"}


@dataclass(frozen=True, slots=True)
class Blob:
    """A file of an archive, with the end of its media type as ``kind``."""

    file: str
    kind: str
    digest: str
    size: int

    @property
    def descriptor(self) -> dict[str, Any]:
        """Return the reference to this file in a manifest or an index."""
        return {"mediaType": _TYPE + self.kind, "digest": self.digest, "size": self.size}


def blobs_in(path: Path) -> list[Blob]:
    """Return the configuration and then the layers of the one image that `docker save` wrote."""
    with tarfile.open(path) as archive:
        image = json.load(_open(archive, "manifest.json"))[0]
        blobs = [_blob(image["Config"], "config.v1+json", _open(archive, image["Config"]))]
        return blobs + [
            _blob(name, "layer.v1.tar", _open(archive, name)) for name in image["Layers"]
        ]


def write_layout(
    whole: Path, part: Path, name: str, blobs: Sequence[Blob], omitted: Collection[str]
) -> None:
    """Copy an image's archive to the OCI layout, without the files that have certain digests."""
    config, *layers = (blob.descriptor for blob in blobs)
    kind = "manifest.v1+json"
    manifest = {"schemaVersion": 2, "mediaType": _TYPE + kind, "config": config, "layers": layers}
    entry = _blob("", kind, io.BytesIO(json.dumps(manifest).encode())).descriptor
    entry["annotations"] = {
        "io.containerd.image.name": _with_registry(name),
        "org.opencontainers.image.ref.name": split_name(name)[1],
    }
    documents = {
        _path(entry["digest"]): manifest,
        "index.json": {"schemaVersion": 2, "manifests": [entry]},
        "oci-layout": {"imageLayoutVersion": "1.0.0"},
    }
    with tarfile.open(whole) as archive, tarfile.open(part, "w") as output:

        def add(path: str, size: int, content: IO[bytes]) -> None:
            member = tarfile.TarInfo(path)
            member.size = size
            output.addfile(member, content)

        for digest, blob in {blob.digest: blob for blob in blobs}.items():
            if digest not in omitted:
                add(_path(digest), blob.size, _open(archive, blob.file))
        for path, document in documents.items():
            data = json.dumps(document).encode()
            add(path, len(data), io.BytesIO(data))


def relay(read: Callable[[int], bytes], count: int) -> Generator[bytes, None, bool]:
    """Yield an archive, and return whether it has ``count`` images with all their layers.

    An incomplete archive is yielded without its end, so that its receivers can still be stopped.
    Other formats than the OCI layout count as complete.
    """
    files: set[str] = set()
    documents: dict[str, Any] = {}
    while any(header := read(tarfile.BLOCKSIZE)):
        try:
            member = tarfile.TarInfo.frombuf(header, "utf-8", "replace")
        except tarfile.HeaderError:  # The size of a layer above 8 GiB is not in its header.
            files.clear()
            break
        yield header
        files.add(member.name)
        remaining = member.size + -member.size % tarfile.BLOCKSIZE
        while remaining and (chunk := read(min(remaining, CHUNK))):
            remaining -= len(chunk)
            if member.size <= CHUNK and chunk.startswith((b"{", b"[")):
                with suppress(ValueError):
                    documents[member.name] = json.loads(chunk[: member.size])
            yield chunk
    if "oci-layout" in files and _count_complete(documents, files) < count:
        return False
    yield header
    yield from iter(lambda: read(CHUNK), b"")
    return True


def _count_complete(documents: dict[str, Any], files: set[str]) -> int:
    layers = {row["Config"]: row.get("Layers") or () for row in documents.get("manifest.json", ())}
    # manifest.json lists only one platform per image, which may not be the one that was pulled.
    for manifest in (d for d in documents.values() if "layers" in d and "config" in d):
        entries = manifest["layers"] or ()
        if all(".tar" in entry["mediaType"] for entry in entries):  # not an attestation
            paths = [_path(entry["digest"]) for entry in entries]
            layers.setdefault(_path(manifest["config"]["digest"]), paths)
    return sum(files.issuperset([config, *paths]) for config, paths in layers.items())


def _open(archive: tarfile.TarFile, name: str) -> IO[bytes]:
    with suppress(KeyError):
        if file := archive.extractfile(name):
            return file
    raise tarfile.ReadError(f"the archive has no file {name}")


def _blob(name: str, kind: str, file: IO[bytes]) -> Blob:
    start = file.read(3)
    digest = hashlib.sha256(start)
    while chunk := file.read(CHUNK):
        digest.update(chunk)
    kind += _COMPRESSIONS.get(start, "")
    return Blob(name, kind, f"sha256:{digest.hexdigest()}", file.tell())


def _path(digest: str) -> str:
    return f"blobs/{digest.replace(':', '/')}"


def _with_registry(name: str) -> str:
    """Return an image's name as containerd stores it."""
    name = name.removeprefix("index.docker.io/").removeprefix("docker.io/")
    if "/" not in name:
        return f"docker.io/library/{name}"
    has_host = registry_of(name) != DOCKER_HUB or "." in name.partition("/")[0]
    return name if has_host else f"docker.io/{name}"
