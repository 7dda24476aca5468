"""Encode forms with files as multipart/form-data (RFC 7578)."""

from __future__ import annotations

import base64
import json
import mimetypes
import os
import re
from typing import Any, Callable, List, Mapping, Tuple
from uuid import uuid4

from provision.agent.task import ModuleFailed


def encode(fields: Any, read: Callable[[str], bytes]) -> Tuple[bytes, str]:
    """Return the body and its Content-Type.

    Parameters:
        fields: name -> text, or a dict with ``content``, ``filename`` and ``mime_type``. A list
            repeats the field. Content is sent unchanged, as the RFC requires. Use
            ``multipart_encoding: base64`` for servers that expect it encoded.
        read: returns the content of a ``filename`` without ``content``.

    Raises:
        ModuleFailed: the fields are invalid.
    """
    if not isinstance(fields, Mapping):
        raise ModuleFailed("body has to be a dictionary of fields with body_format=form-multipart")
    boundary = uuid4().hex
    lines: List[bytes] = []
    for name, value in fields.items():
        items = value if isinstance(value, list) else [value]
        for item in items:
            head, content = _part(str(name), item, read)
            lines += [b"--" + boundary.encode(), *head, b"", content]
    lines += [b"--" + boundary.encode() + b"--", b""]
    return b"\r\n".join(lines), f"multipart/form-data; boundary={boundary}"


def _part(name: str, value: Any, read: Callable[[str], bytes]) -> Tuple[List[bytes], bytes]:
    disposition = f'Content-Disposition: form-data; name="{_quoted(name)}"'
    if not isinstance(value, Mapping):
        return [disposition.encode()], _text(value)
    filename, content = value.get("filename"), value.get("content")
    if filename is None and content is None:
        raise ModuleFailed(f"the field '{name}' of body needs content or filename")
    kind = value.get("mime_type")
    if filename is not None:
        base = os.path.basename(str(filename))
        disposition += f'; filename="{_quoted(base)}"'
        kind = kind or mimetypes.guess_type(base)[0] or "application/octet-stream"
    body = read(str(filename)) if content is None else _text(content)
    head = [disposition.encode()]
    if kind:
        head.append(f"Content-Type: {kind}".encode())
    if value.get("multipart_encoding") == "base64":
        head.append(b"Content-Transfer-Encoding: base64")
        body = base64.encodebytes(body).rstrip(b"\n").replace(b"\n", b"\r\n")
    return head, body


def _text(value: Any) -> bytes:
    if isinstance(value, bytes):
        return value
    text = value if isinstance(value, str) else json.dumps(value)
    return text.encode("utf-8", "surrogateescape")


def _quoted(text: str) -> str:
    return re.sub(r'["\r\n]', lambda match: f"%{ord(match.group()):02X}", text)
