"""Read and write tar and zip archives through one interface."""

from __future__ import annotations

import bz2
import gzip
import hashlib
import lzma
import os
import shutil
import stat
import struct
import tarfile
import time
import zipfile
import zlib
from contextlib import contextmanager
from functools import partial
from typing import IO, Any, Callable, Iterable, Iterator, List, NamedTuple, Optional, Tuple, Union

from provision.agent.filesystem import files, safe_path
from provision.agent.task import ModuleFailed, Unsupported


class Member(NamedTuple):
    """One entry of an archive.

    Parameters:
        kind: file, directory, link (symbolic), hard, or other (devices and the like).
        mode: permission bits, or None if the archive has none.
        mtime: seconds since the epoch.
        target: what a link points to.
        uid, gid: -1 if the archive has none.
        open: opens the content of a file.
    """

    name: str
    kind: str
    mode: Optional[int]
    mtime: float
    size: int
    target: str
    uid: int
    gid: int
    owner: str
    group: str
    open: Callable[[], IO[bytes]]
    in_zip: bool = False


Source = Union[str, IO[bytes]]


@contextmanager
def members(source: Source, name: str) -> Iterator[Iterator[Member]]:
    """Yield the members of a tar (plain, gz, bz2, xz) or zip archive in order, while reading it.

    Parameters:
        source: a path, or a seekable binary file.
        name: the archive's name in messages.

    Raises:
        ModuleFailed: the file is not such an archive, or is damaged.
        Unsupported: only the programs tar and unzip can read its compression.
    """
    head = _head(source)
    for magic, compression in _OTHER_COMPRESSIONS:
        if head.startswith(magic):
            raise Unsupported(f"{name} is compressed with {compression}; {_SUPPORTED}")
    try:
        if _is_zip(source):
            _rewind(source)
            with zipfile.ZipFile(source) as archive:
                yield _zip_members(archive)
            return
        with _open_tar(source) as tar:
            yield _tar_members(tar)
    except (tarfile.TarError, zipfile.BadZipFile, EOFError, zlib.error, lzma.LZMAError) as error:
        raise ModuleFailed(f"{name} cannot be unpacked: {error}; {_SUPPORTED}") from None


_SUPPORTED = "supported: tar, tar.gz, tar.bz2, tar.xz and zip"
_OTHER_COMPRESSIONS = (
    (b"\x28\xb5\x2f\xfd", "zstd"),
    (b"\x50\x2a\x4d\x18", "zstd"),  # from pzstd
    (b"LZIP\x01", "lzip"),
    (b"\x89LZO", "lzop"),
    (b"\x1f\x9d", "compress"),
)
_MAGIC_NUMBERS = {"gz": b"\x1f\x8b", "bz2": b"BZh", "xz": b"\xfd7zXZ", "zip": b"PK\x03\x04"}


def format_of(source: Source) -> str:
    """Return one of `FORMATS`, judging by the first bytes. Raises OSError."""
    head = _head(source)
    return next((kind for kind, magic in _MAGIC_NUMBERS.items() if head.startswith(magic)), "tar")


def handler(source: Source) -> str:
    """Return the name of the handler that Ansible reports for this archive. Raises OSError."""
    return {"gz": "TgzArchive", "zip": "ZipArchive"}.get(format_of(source), "TarArchive")


def _head(source: Source) -> bytes:
    if isinstance(source, str):
        with open(source, "rb") as file:
            return file.read(8)
    source.seek(0)
    head = source.read(8)
    source.seek(0)
    return head


def _is_zip(source: Source) -> bool:
    """Return whether a file is a zip archive, and not a tar archive that ends with one."""
    if not zipfile.is_zipfile(source):
        return False
    try:
        with _open_tar(source):
            return False
    except tarfile.TarError:
        return True


def _open_tar(source: Source) -> tarfile.TarFile:
    _rewind(source)
    return tarfile.open(source) if isinstance(source, str) else tarfile.open(fileobj=source)


def _rewind(source: Source) -> None:
    if not isinstance(source, str):
        source.seek(0)


def _tar_members(archive: tarfile.TarFile) -> Iterator[Member]:
    for info in archive:
        kind = "other"
        if info.isdir():
            kind = "directory"
        elif info.issym():
            kind = "link"
        elif info.islnk():
            kind = "hard"
        elif info.isfile():
            kind = "file"
        yield Member(
            info.name,
            kind,
            info.mode & 0o7777,
            float(info.mtime),
            info.size,
            info.linkname,
            info.uid,
            info.gid,
            info.uname,
            info.gname,
            partial(_open_in_tar, archive, info),
        )
    _check_end(archive)


def _check_end(archive: Any) -> None:
    """Find damage that tarfile takes for the end, and reach the compression's checksum."""
    file = archive.fileobj
    if file.tell() != archive.offset + tarfile.BLOCKSIZE or file.read(tarfile.BLOCKSIZE).strip(
        b"\0"
    ):
        # This is not the usual end of two empty blocks. Seeking backward decompresses again.
        file.seek(archive.offset)
        if file.read(tarfile.BLOCKSIZE).strip(b"\0"):
            raise tarfile.ReadError("a member's header is damaged")
    try:
        while file.read(1 << 20):
            pass
    except OSError as error:
        if "Not a gzipped file" not in str(error):  # other data after the end is harmless
            raise tarfile.ReadError(str(error)) from None


def _open_in_tar(archive: tarfile.TarFile, info: tarfile.TarInfo) -> IO[bytes]:
    file = archive.extractfile(info)
    if file is None:
        raise ModuleFailed(f"{info.name} in the archive has no content")
    return file


_ZIP_ENCRYPTED, _ZIP_UTF8 = 0x1, 0x800
_ZIP_DOS_SYSTEMS = (0, 6, 10, 11, 14)
_ZIP_METHODS = (zipfile.ZIP_STORED, zipfile.ZIP_DEFLATED, zipfile.ZIP_BZIP2, zipfile.ZIP_LZMA)


def _zip_members(archive: zipfile.ZipFile) -> Iterator[Member]:
    for info in archive.infolist():
        name = _zip_name(info)
        unix_mode = info.external_attr >> 16
        open_member = partial(_open_in_zip, archive, info)
        kind, target = "file", ""
        if name.endswith("/"):
            kind = "directory"
        elif stat.S_ISLNK(unix_mode):
            with open_member() as file:
                kind, target = "link", os.fsdecode(file.read())
        if info.compress_type not in _ZIP_METHODS:
            raise Unsupported(f"'{name}' has a compression method that only unzip can read")
        # unzip also drops the set-ID and sticky bits.
        mode = unix_mode & 0o777 or None
        size = info.file_size
        yield Member(
            name, kind, mode, _zip_time(info), size, target, -1, -1, "", "", open_member, True
        )


def _zip_field(info: zipfile.ZipInfo, wanted: int) -> bytes:
    """Return the content of an extra field, or nothing."""
    extra = info.extra
    while len(extra) >= 4:
        number, size = struct.unpack("<HH", extra[:4])
        if number == wanted:
            return extra[4 : 4 + size]
        extra = extra[4 + size :]
    return b""


def _zip_name(info: zipfile.ZipInfo) -> str:
    """Return a member's name. Many programs write UTF-8 without setting the flag for it."""
    name, is_from_dos = info.filename, info.create_system in _ZIP_DOS_SYSTEMS
    if not info.flag_bits & _ZIP_UTF8:
        raw = _zip_field(info, 0x7075)[5:] or name.encode("cp437")  # the Unicode path field
        try:
            name = raw.decode("utf-8")
        except UnicodeDecodeError:
            name = name if is_from_dos else os.fsdecode(raw)
    return name.replace("\\", "/") if is_from_dos and "/" not in name else name


def _zip_time(info: zipfile.ZipInfo) -> float:
    """Prefer the extended timestamp, because the other has no time zone and only even seconds."""
    field = _zip_field(info, 0x5455)
    if len(field) >= 5 and field[0] & 1:
        return float(int.from_bytes(field[1:5], "little"))
    return time.mktime((*info.date_time, 0, 0, -1))


def _open_in_zip(archive: zipfile.ZipFile, info: zipfile.ZipInfo) -> IO[bytes]:
    if info.flag_bits & _ZIP_ENCRYPTED:
        raise ModuleFailed(
            f"'{info.filename}' in the archive is encrypted; set extra_opts to [-P, PASSWORD]"
        )
    return archive.open(info)


FORMATS = ("bz2", "gz", "tar", "xz", "zip")
Members = Iterable[Tuple[str, str]]
"""Pairs of a path and its name in the archive."""


def write_archive(members: Members, path: str, kind: str) -> None:
    """Write an archive. Raises OSError."""
    if kind == "zip":
        with zipfile.ZipFile(path, "w", zipfile.ZIP_DEFLATED, allowZip64=True) as archive:
            for source, name in members:
                with safe_path.pinned(source) as pinned:
                    archive.write(pinned, name)
        return
    mode: Any = "w" if kind == "tar" else f"w:{kind}"
    with tarfile.open(path, mode) as tar:
        for source, name in members:
            info: Any = tar.gettarinfo(source, name)
            if info is None:  # a socket
                continue
            if not info.isreg():
                tar.addfile(info)
                continue
            with safe_path.pinned(source, follow=False) as pinned, open(pinned, "rb") as file:
                tar.addfile(info, file)


def compress(source: str, path: str, kind: str) -> None:
    """Compress one file, or put it into an archive if ``kind`` is tar or zip. Raises OSError."""
    if kind in ("tar", "zip"):
        write_archive([(source, os.path.basename(source))], path, kind)
        return
    with safe_path.pinned(source) as pinned, open(pinned, "rb") as source_file, _open_compressed(
        path, kind, "wb"
    ) as compressed_file:
        shutil.copyfileobj(source_file, compressed_file, 1 << 20)


def _open_compressed(path: str, kind: str, mode: Any) -> IO[bytes]:
    opener: Any = {"gz": gzip.open, "bz2": bz2.open, "xz": lzma.open}[kind]
    file: IO[bytes] = opener(path, mode)
    return file


def is_archive(path: str) -> bool:
    """Return whether the file is a tar or zip archive, and not only a compressed file."""
    try:
        return _is_zip(path) or tarfile.is_tarfile(path)
    except OSError:
        return False


def contents(path: str) -> List[Any]:
    """Return a description of the content of an archive or compressed file, for comparison."""
    if is_archive(path):
        with members(path, path) as entries:
            listing = [(m.name, m.kind, m.mode, m.target, _digest(m)) for m in entries]
        if listing:  # any file that begins with zeros looks like an empty tar archive
            return listing
    for kind in ("gz", "bz2", "xz"):
        try:
            with _open_compressed(path, kind, "rb") as file:
                return [hashlib.sha1(file.read()).hexdigest()]
        except (OSError, EOFError, lzma.LZMAError):
            continue
    return [files.digest(path)]


def _digest(member: Member) -> Optional[str]:
    if member.kind != "file":
        return None
    digest = hashlib.sha1()
    try:
        with member.open() as file:
            for chunk in iter(lambda: file.read(1 << 20), b""):
                digest.update(chunk)
    except ModuleFailed:
        return None
    return digest.hexdigest()
