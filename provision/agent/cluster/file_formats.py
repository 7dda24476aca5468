"""Tell whether a file of Docker, containerd or Consul is intact. In case of doubt, it is.

Each test takes a path, only reads, and raises OSError if it cannot.
Formats: https://github.com/etcd-io/bbolt, the package wal of https://github.com/etcd-io/etcd, and
https://github.com/hashicorp/raft-wal
"""

from __future__ import annotations

import base64
import json
import os
import re
import struct
import time
from contextlib import suppress
from functools import lru_cache
from typing import BinaryIO, Iterator, List, NamedTuple, Optional, Set, Tuple

UUID = rb"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}"

SECONDS_PER_FILE = 5.0
"""After this time, the rest of a large file counts as intact."""

_BRANCH, _LEAF, _FREELIST = 0x01, 0x02, 0x10
_NO_FREELIST = 2**64 - 1


def read(path: str, size: int = -1) -> bytes:
    """Return a file's content, or nothing if it does not exist."""
    with suppress(FileNotFoundError), open(path, "rb") as file:
        return file.read(size)
    return b""


def is_text(path: str) -> bool:
    """Return False for control characters, which zeros and garbage have, and no editor writes."""
    return not re.search(rb"[\x00-\x08\x0e-\x1a]", read(path))


def is_json(path: str) -> bool:
    with suppress(ValueError, RecursionError):
        data = read(path)
        json.loads(data.decode(json.detect_encoding(data), "replace"))  # as tolerant as Go
        return True
    return False


def is_id(path: str) -> bool:
    return re.fullmatch(UUID, read(path).strip().lower()) is not None


def is_keyring(path: str) -> bool:
    with suppress(ValueError, TypeError):
        keys = [base64.b64decode(key, validate=True) for key in json.loads(read(path))]
        return bool(keys) and all(len(key) in (16, 24, 32) for key in keys)
    return False


def is_pem(path: str) -> bool:
    """Return whether all blocks are complete and can be decoded."""
    text = read(path)
    pattern = rb"-----BEGIN ([A-Z0-9 ]+)-----\s*\n((?:[\w-]+:[ -~]*\r?\n)*)([^-]+)-----END \1-----"
    blocks = re.findall(pattern, text)
    with suppress(ValueError, IndexError, RecursionError):
        for _, headers, body in blocks:
            content = base64.b64decode(b"".join(body.split()), validate=True)
            if b"ENCRYPTED" not in headers:
                _check_der(content)
        return 0 < len(blocks) == text.count(b"-----BEGIN") == text.count(b"-----END")
    return False


def _check_der(data: bytes) -> None:
    while data:
        size, start = data[1], 2
        if size & 0x80:
            start += size & 0x7F
            size = int.from_bytes(data[2:start], "big")
        _require(data[0] > 0 and start + size <= len(data))
        if data[0] & 0x20:  # It consists of further values.
            _check_der(data[start : start + size])
        data = data[start + size :]


def _require(condition: bool) -> None:
    if not condition:
        raise ValueError("the file is damaged")


class _Meta(NamedTuple):
    page_size: int
    root: int
    freelist: int
    pages: int
    transaction: int


def _meta_at(file: BinaryIO, offset: int) -> Optional[_Meta]:
    data = os.pread(file.fileno(), 64, offset + 16).ljust(64, b"\0")
    magic, *fields, checksum = struct.unpack("=I4xI4xQ8x4Q", data)
    digest = 0xCBF29CE484222325  # FNV-1a
    for byte in data[:56]:
        digest = (digest ^ byte) * 0x100000001B3 % 2**64
    return _Meta(*fields) if magic == 0xED0CDAED and checksum in (0, digest) else None


def _meta(file: BinaryIO) -> _Meta:
    """Return the newest of Bolt's two headers. It survives the loss of either."""
    first = _meta_at(file, 0)
    second = _meta_at(file, first.page_size if first else os.sysconf("SC_PAGE_SIZE"))
    meta = max(filter(None, (first, second)), key=lambda header: header.transaction)
    _require(meta.pages * meta.page_size <= os.fstat(file.fileno()).st_size)
    return meta


def is_database(path: str) -> bool:
    """Return whether a Bolt database has a header and its size. Bolt initializes an empty file."""
    with suppress(ValueError), open(path, "rb") as file:
        return not file.read(1) or bool(_meta(file))
    return False


def has_intact_pages(path: str) -> bool:
    """Return whether the pages of a Bolt database form a tree. Values have no checksums."""
    with suppress(ValueError, struct.error), open(path, "rb") as file:
        if file.read(1):
            _Database(file).check()
        return True
    return False


class _Database:
    def __init__(self, file: BinaryIO) -> None:
        self._file, self._meta = file, _meta(file)
        self._used: Set[int] = set()

    def check(self) -> None:
        """Raise ValueError or struct.error at the first contradiction."""
        if self._meta.freelist != _NO_FREELIST:
            page = self._page(self._meta.freelist)
            kind, count, long_count = struct.unpack_from("=8xHH4xQ", page)
            count, start = (long_count, 24) if count == 0xFFFF else (count, 16)
            _require(kind == _FREELIST)
            for number in set(struct.unpack_from(f"={count}Q", page, start)):
                self._claim(number)
        deadline = time.monotonic() + SECONDS_PER_FILE
        stack = [self._children(self._page(self._meta.root))]
        while stack and time.monotonic() < deadline:
            child = next(stack[-1], None)
            if child is None:
                stack.pop()
            else:
                stack.append(self._children(*child))

    def _claim(self, number: int) -> None:
        _require(2 <= number < self._meta.pages and number not in self._used)
        self._used.add(number)

    def _page(self, number: int) -> bytes:
        self._claim(number)
        size, descriptor = self._meta.page_size, self._file.fileno()
        own_number, overflow = struct.unpack("=Q4xI", os.pread(descriptor, 16, number * size))
        _require(own_number == number)
        for offset in range(overflow):
            self._claim(number + 1 + offset)
        return os.pread(descriptor, (1 + overflow) * size, number * size)

    def _children(self, page: bytes, least: bytes = b"") -> Iterator[Tuple[bytes, bytes]]:
        """Check a page's entries, and yield the pages below it, each with its least key."""
        kind, count = struct.unpack_from("=8xHH", page)
        _require(kind == _LEAF or (kind == _BRANCH and count > 0))
        for at in range(16, 16 + 16 * count, 16):
            if kind == _BRANCH:
                flags = size = 0
                offset, key_size, child = struct.unpack_from("=IIQ", page, at)
            else:
                flags, offset, key_size, size = struct.unpack_from("=4I", page, at)
            start = at + offset + key_size
            key = page[at + offset : start]
            _require(key_size > 0 and start + size <= len(page) and key >= least)
            least = key + b"\0"
            if kind == _BRANCH:
                yield self._page(child), key
            elif flags & 1:  # A bucket. A small one has its page in the value.
                (root,) = struct.unpack_from("=Q", page, start)
                yield self._page(root) if root else page[start + 16 : start + size], b""


def swarm_records(segment: bytes) -> Iterator[bytes]:
    """Yield the records of a swarm's log, up to the zeros that reserve space. Raises ValueError."""
    offset = 0
    while any(segment[offset : offset + 7]):
        size = int.from_bytes(segment[offset : offset + 7], "little")
        if offset + 8 + size > len(segment):
            raise ValueError("a record is cut short")
        yield segment[offset + 8 : offset + 8 + size]
        offset += 8 + size + (segment[offset + 7] & 7)


def is_swarm_log(path: str) -> bool:
    """Return whether each record has the checksum of all data so far, and none follows a gap."""
    segment, deadline = read(path), time.monotonic() + SECONDS_PER_FILE
    number, total, end = rb"[\x80-\xff]{0,9}[\x00-\x7f]", 0, 0
    with suppress(ValueError):
        for record in swarm_records(segment):
            if time.monotonic() > deadline:
                return True
            head = re.match(rb"\x08[\x01-\x05]\x10(%s)(?:\x1a%s|\Z)" % (number, number), record)
            if head is None:
                return False
            stored = sum((byte & 0x7F) << 7 * place for place, byte in enumerate(head[1]))
            # The first record has the checksum of the earlier files.
            total = crc32c(record[head.end() :], total) if end else stored
            _require(total == stored)
            end += 8 + len(record) + -len(record) % 8
        return segment.count(0, end) >= len(segment) - end
    return False


def is_consul_log(path: str) -> bool:
    """Return whether each batch of a segment has its checksum, and none follows a gap."""
    segment, deadline = read(path), time.monotonic() + SECONDS_PER_FILE
    start, offset = 0, 32  # The header belongs to the first batch.
    while offset + 8 <= len(segment) and segment[offset] in (1, 2, 3):
        if time.monotonic() > deadline:
            return True
        kind, value = struct.unpack_from("<B3xI", segment, offset)
        if kind != 3:
            offset += 8 + value + -value % 8
        elif crc32c(segment[start:offset], 0) == value:
            start = offset = offset + 8
        else:
            break
    return segment.count(0, start) == len(segment) - start


def crc32c(data: bytes, start: int) -> int:
    """Continue a CRC-32C."""
    table, value = _crc_table(), start ^ 0xFFFFFFFF
    for byte in data:
        value = table[(value ^ byte) & 0xFF] ^ value >> 8
    return value ^ 0xFFFFFFFF


@lru_cache(maxsize=1)
def _crc_table() -> List[int]:
    table = list(range(256))
    for _ in range(8):
        table = [value >> 1 ^ 0x82F63B78 * (value & 1) for value in table]
    return table
