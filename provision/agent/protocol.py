"""The message format between controller and agent.

A frame has two big-endian unsigned 32-bit lengths, then the message as ASCII JSON, then the blob:
raw bytes such as file content. Both directions use the same format.

Controller to agent:
    {"id": 7, "module": "apt", "args": {...}, "check": false, "diff": false,
     "timeout": 300.0 or null, "env": {...},            blob: content for copy and the like
     "stream": true to get output while the module runs,
     "chain": 3, if it was sent before the results of earlier requests were known,
     "become": {"profiles": false}, to answer "outdated" if sudo or su would start another agent,
     "as_new_login": true, to answer "outdated" if a new login would,
     "as_ansible": true, "nothing_pending": true, see ``ModuleTask``,
     "others": true, if other users have agents on the node,
     "outlives_connection": true, to finish the module if the channel closes,
     "last": true to end the agent after the answer}
    {"last": true}                                      ends the agent after earlier requests
    {"stop": true}                                      ends the agent and its programs at once
    {"others_ended": true}                              answers "end_others"
    {"ping": 3}                                         checks the connection while a module runs
Agent to controller:
    {"hello": {...}}                                    once, first; see the package ``facts``
    {"id": 7, "output": "text"}                         any number, while a module runs
    {"pong": 3}
    {"id": 7, "dropped": true}                          an earlier request of its chain failed
    {"id": 7, "outdated": true}                         did not run; see ``login_state``
    {"id": 7, "end_others": true}                       at most once; see ``other_agents``
    {"id": 7, "result": {...}}                          blob: content for slurp/fetch
    {"id": 7, "error": {"kind": "failed" | "timeout" | "arguments" | "crash",
                        "message": ..., "result": {...}, "traceback": ...}}
    The last two contain "seconds", the duration on the node.
"""

from __future__ import annotations

import json
import struct
from typing import Any, BinaryIO, Callable, Dict, Tuple

HEADER = struct.Struct("!II")
MAX_MESSAGE = 256 * 1024 * 1024
MAX_BLOB = 2**32 - 1
MAX_REPLY_BLOB = 512 * 1024 * 1024
"""The controller holds the content of one reply per host in memory."""
OPEN_FILES = "PROVISION_OPEN_FILES"
"""The entry of a request's ``env`` that sets the soft limit of open files for its module."""


def date_as_text(value: Any) -> str:
    """Encode a date for ``json.dumps``, since YAML turns text such as 2020-01-02 into dates."""
    if not hasattr(value, "isoformat"):
        raise TypeError("{} is not a JSON type".format(type(value).__name__))
    return str(value.isoformat())


class FrameError(Exception):
    """The stream contains something other than frames, or was cut off."""


def encode(message: Dict[str, Any], blob: bytes = b"") -> bytes:
    """Return a whole frame. Raises ``FrameError`` if it exceeds the limits above."""
    if len(blob) > MAX_REPLY_BLOB:
        raise FrameError(f"content of {len(blob)} bytes is too large; the limit is 512 MiB")
    return head(message, len(blob)) + blob


def head(message: Dict[str, Any], size: int) -> bytes:
    """Return a frame without its blob of ``size`` bytes. Raises ``FrameError``."""
    # ASCII, because undecodable bytes of a program's output are lone surrogates here.
    body = json.dumps(message, separators=(",", ":"), default=date_as_text).encode("ascii")
    if len(body) > MAX_MESSAGE:
        raise FrameError(f"a message of {len(body)} bytes is too large; the limit is 256 MiB")
    if size > MAX_BLOB:
        raise FrameError(f"a frame of {len(body)} + {size} bytes is too large")
    return HEADER.pack(len(body), size) + body


def decode(read_exactly: Callable[[int], bytes]) -> Tuple[Dict[str, Any], bytes]:
    """Return the next frame.

    Parameters:
        read_exactly: returns exactly that many bytes, or raises EOFError.

    Raises:
        EOFError: the stream ended between frames.
        FrameError: the stream contains something other than frames.
    """
    message, size = decode_head(read_exactly)
    if size > MAX_REPLY_BLOB:
        raise FrameError(f"the announced content of {size} bytes is too large")
    return message, read_exactly(size) if size else b""


def decode_head(read_exactly: Callable[[int], bytes]) -> Tuple[Dict[str, Any], int]:
    """Return the next frame's message and the size of its blob. Raises the same as ``decode``."""
    body_length, blob_length = HEADER.unpack(read_exactly(HEADER.size))
    if body_length > MAX_MESSAGE:
        raise FrameError(f"the announced message of {body_length} bytes is too large")
    body = read_exactly(body_length)
    try:
        message = json.loads(body.decode("ascii"))
    except (ValueError, RecursionError) as error:
        raise FrameError(f"a message is not JSON: {error}") from None
    if not isinstance(message, dict):
        raise FrameError(f"a message is a JSON {type(message).__name__}, not an object")
    return message, blob_length


def reader(stream: BinaryIO) -> Callable[[int], bytes]:
    """Return a ``read_exactly`` for a blocking binary stream."""

    def read_exactly(size: int) -> bytes:
        data = stream.read(size)
        if data is None or len(data) < size:
            raise EOFError
        return data

    return read_exactly
