"""Read public SSH keys from files."""

import base64
from collections.abc import Sequence
from pathlib import Path

lazy from cryptography.exceptions import UnsupportedAlgorithm
lazy from cryptography.hazmat.primitives.serialization import load_ssh_public_key

from provision.errors import UsageError
from provision.transport.known_hosts import fingerprint


def read_public_keys(path: Path) -> tuple[str, ...]:
    """Return the keys of a .pub file as ``type base64``.

    Raises:
        UsageError: the file cannot be read, or a line is not a public key.
    """
    try:
        text = path.read_text(encoding="utf-8")
    except (OSError, UnicodeDecodeError) as error:
        reason = getattr(error, "strerror", None) or "the file is not UTF-8 text"
        raise UsageError(f"cannot read the key {path}: {reason}") from None
    if "PRIVATE KEY" in text:
        raise UsageError(
            f"{path} is a private key, which must stay with its owner",
            hint=f"use the public key, which is usually in {path}.pub",
        )
    lines = [line.strip() for line in text.splitlines()]
    keys = tuple(_parse_key(line, path) for line in lines if line and not line.startswith("#"))
    if not keys:
        raise UsageError(f"{path} contains no key")
    return keys


def format_fingerprint(key: str) -> str:
    """Return the fingerprint of a key as ``ED25519 SHA256:...``, like ``ssh-keygen -l``."""
    kind, blob = key.split()[:2]
    name = kind.removeprefix("sk-").removeprefix("ssh-").partition("@")[0]
    return f"{name.upper()} {fingerprint(base64.b64decode(blob))}"


def find_private_key(keys: Sequence[str], folder: Path) -> Path | None:
    """Return the private key in a folder that belongs to one of the public keys, or None."""
    for public_file in sorted(folder.glob("*.pub")):
        try:
            fields = public_file.read_text(encoding="utf-8").split()
        except OSError, UnicodeDecodeError:
            continue
        private_file = public_file.with_suffix("")
        if " ".join(fields[:2]) in keys and private_file.is_file():
            return private_file
    return None


def _parse_key(line: str, path: Path) -> str:

    kind, blob, *_ = (*line.split(" "), "")
    try:
        if not kind.startswith("sk-"):
            load_ssh_public_key(f"{kind} {blob}".encode())
        elif kind.encode() not in base64.b64decode(blob, validate=True):
            raise ValueError(kind)
    except ValueError, UnsupportedAlgorithm:
        raise UsageError(
            f"{path} is not a public SSH key: {line[:30]}...",
            hint="use lines as in id_ed25519.pub, without options before the key",
        ) from None
    return f"{kind} {blob}"
