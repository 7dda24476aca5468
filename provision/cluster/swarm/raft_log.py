"""Decrypt and rewrite a manager's Raft log. Keys and contents stay in this process's memory.

Formats: api/types.proto (MaybeEncryptedRecord) and manager/deks.go in
https://github.com/moby/swarmkit, and the packages wal and snap of https://github.com/etcd-io/etcd
"""

import base64
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress

from nacl.exceptions import CryptoError
from nacl.secret import SecretBox

from provision.access.view import Node
from provision.agent.cluster.file_formats import crc32c, swarm_records
from provision.cluster.steps.operation import Operation, convert_no_answer
from provision.cluster.swarm import autolock, state

Change = Callable[[bytes], bytes]
Field = tuple[int, int | bytes]
"""A field of a Protocol Buffers message: its number, and its value."""

MAX_SIZE = 2 << 30

_RECORD = re.compile(rb"\x08\x01\x12([\x80-\xff]{0,4}[\x00-\x7f])")
_ENTRY_RECORD, _CHECKSUM_RECORD = 2, 4


def decrypted(data: bytes, keys: Sequence[bytes]) -> Iterator[bytes]:
    """Yield the records in any file that one of the keys opens. They are authenticated."""
    for match in _RECORD.finditer(data):
        end = match.end() + _read_number(match[1], 0)[0]
        for key in keys if data[end : end + 2] == b"\x1a\x18" else ():
            with suppress(CryptoError):
                yield SecretBox(key).decrypt(data[match.end() : end], data[end + 2 : end + 26])


def read_keys(operation: Operation, manager: Node, folder: str) -> list[bytes]:
    """Return the keys of the log in a manager's swarm folder. Raises MachineError."""
    secrets = operation.cluster.store.read_secrets()
    texts = f"{secrets.get(autolock.KEY, '')} {secrets.get(autolock.PREVIOUS_KEYS, '')}".split()
    unlock_keys = [base64.b64decode(text.rpartition("-")[2] + "==") for text in texts]
    command = ("sed", "-En", "s/^raft-dek(-pending)?: //p", f"{folder}/{state.KEY_FILE}")
    with convert_no_answer():
        headers = operation.view.output(manager, *command, action="read the keys of its log")
    keys: list[bytes] = []
    for header in map(base64.b64decode, headers.split()):
        keys += [header[2:]] if header[:2] == b"\x12\x20" else decrypted(header, unlock_keys)
    return keys


def with_services(
    files: Mapping[str, bytes], keys: Sequence[bytes], change: Change
) -> dict[str, bytes]:
    """Return the log's files, by path, with a change applied to each version of each service.

    Entries keep their terms and indexes, so managers agree if all get the same change.

    Raises:
        ValueError: a file is damaged.
    """
    # InternalRaftRequest.action.service and Snapshot.store.services
    in_entry = _encrypted(keys, lambda data: edit(data, (2, 3), change))
    in_snapshot = _encrypted(keys, lambda data: edit(data, (3, 2), change))

    def change_entry(entry: bytes) -> bytes:
        is_membership = dict(parse(entry)).get(1)
        return entry if is_membership else edit(entry, (4,), in_entry)

    result = dict(files)
    for path in sorted(path for path in files if path.endswith(".snap")):
        snapshot = part(files[path], 2)
        if crc32c(snapshot, 0) != dict(parse(files[path])).get(1):
            raise ValueError(f"{path} has a wrong checksum")
        snapshot = edit(snapshot, (1,), in_snapshot)
        result[path] = join([(1, crc32c(snapshot, 0)), (2, snapshot)])
    return result | dict(_rewritten_segments(files, change_entry))


def _rewritten_segments(files: Mapping[str, bytes], change: Change) -> Iterator[tuple[str, bytes]]:
    """Change the entries. Each record has a checksum of all data so far, also in earlier files."""
    old_sum = new_sum = None
    for path in sorted(path for path in files if path.endswith(".wal")):
        frames = []
        for record in swarm_records(files[path]):
            fields = dict(parse(record))
            if old_sum is None or new_sum is None:
                old_sum = new_sum = int(fields.get(2, 0))
            if fields.get(1) != _CHECKSUM_RECORD:
                old_sum = crc32c(data := part(record, 3), old_sum)
                if fields.get(1) == _ENTRY_RECORD:
                    fields[3] = data = change(data)
                new_sum = crc32c(data, new_sum)
            if fields.get(2, 0) != old_sum:
                raise ValueError(f"{path} has a wrong checksum")
            body = join(list({**fields, 2: new_sum}.items()))
            padding = -len(body) % 8
            frames += [len(body).to_bytes(7, "little"), bytes([padding and 0x80 | padding])]
            frames += [body, bytes(padding)]
        yield path, b"".join(frames)


def _encrypted(keys: Sequence[bytes], change: Change) -> Change:
    def change_record(record: bytes) -> bytes:
        for box in map(SecretBox, keys):
            with suppress(CryptoError):
                old = box.decrypt(part(record, 2), part(record, 3))
                break
        else:
            return record  # Docker ignores what precedes the last rotation of the key, too.
        if (new := change(old)) == old:
            return record
        sealed = box.encrypt(new)
        return join([(1, 1), (2, sealed.ciphertext), (3, sealed.nonce)])

    return change_record


def parse(message: bytes) -> list[Field]:
    """Return the fields of a message without fixed-width numbers. Raises ValueError."""
    fields: list[Field] = []
    offset = 0
    while offset < len(message):
        tag, offset = _read_number(message, offset)
        value, offset = _read_number(message, offset)
        if tag & 7 == 0:
            fields.append((tag >> 3, value))
        elif tag & 7 == 2 and offset + value <= len(message):
            fields.append((tag >> 3, message[offset : offset + value]))
            offset += value
        else:
            raise ValueError("a record has an unknown format")
    return fields


def join(fields: Sequence[Field]) -> bytes:
    """Return the message with these fields."""
    return b"".join(
        _number(number << 3) + _number(value)
        if isinstance(value, int)
        else _number(number << 3 | 2) + _number(len(value)) + value
        for number, value in fields
    )


def part(message: bytes, *path: int) -> bytes:
    """Return a nested message or text, which is empty if it is missing."""
    for number in path:
        message = b"".join(v for n, v in parse(message) if n == number and isinstance(v, bytes))
    return message


def edit(message: bytes, path: Sequence[int], change: Change) -> bytes:
    """Change every nested message at a path of field numbers."""
    if not path:
        return change(message)
    return join(
        [
            (n, edit(v, path[1:], change) if n == path[0] and isinstance(v, bytes) else v)
            for n, v in parse(message)
        ]
    )


def _read_number(data: bytes, offset: int) -> tuple[int, int]:
    value = 0
    for index, byte in enumerate(data[offset : offset + 10]):
        value |= (byte & 0x7F) << 7 * index
        if byte < 0x80:
            return value, offset + index + 1
    raise ValueError("a record is cut short")


def _number(value: int) -> bytes:
    return bytes([value]) if value < 0x80 else bytes([value & 0x7F | 0x80]) + _number(value >> 7)
