"""Encrypt and authenticate text with a passphrase.

scrypt derives the keys. AES-256-GCM encrypts and authenticates the text, with the header as
associated data: https://www.rfc-editor.org/rfc/rfc7914, https://csrc.nist.gov/pubs/sp/800/38/d/final

Ansible Vault's format is too weak for files that are sent by mail, because it uses only 10,000
rounds of PBKDF2. It also cannot distinguish a wrong passphrase from a damaged file. This format has
a second key, which verifies the passphrase. Unlike GCM alone, it binds the file to one passphrase.
"""

import base64
import hmac
import json
import os
import re
import textwrap
import zlib
from binascii import Error as Base64Error
from collections.abc import Mapping
from typing import Any

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.kdf.scrypt import Scrypt

from provision.errors import DataError, UsageError

MAGIC = "provision-cluster-export"
VERSION = 6
"""The format of exports. It changes with the layout of their contents, including the state."""

MIN_LENGTH = 12
"""The minimum length of a passphrase. Anyone with the file can try to guess it offline."""

# The cost is 128 MiB and about half a second per guess. The bounds protect users from files that
# require much more memory.
_COST = {"n": 1 << 17, "r": 8, "p": 1}
_BOUNDS = {"n": 1 << 20, "r": 16, "p": 4}
_MAX_SIZE = 32 << 20


def seal(plain: bytes, passphrase: str) -> str:
    """Return the encrypted text: two lines of header, then base64.

    Raises:
        UsageError: the passphrase is too short.
    """
    if len(passphrase) < MIN_LENGTH:
        raise UsageError(
            f"the passphrase has only {len(passphrase)} characters",
            hint=f"use at least {MIN_LENGTH}, because anyone with the file can try to guess it",
        )
    salt, nonce = os.urandom(16), os.urandom(12)
    key, proof = _derive_keys(passphrase, salt, _COST)
    header = {
        "kdf": {"name": "scrypt", **_COST, "salt": _to_base64(salt)},
        "cipher": {"name": "AES-256-GCM", "nonce": _to_base64(nonce)},
        "proof": _to_base64(proof),
    }
    head = f"{MAGIC} {VERSION}\n{json.dumps(header)}"
    body = AESGCM(key).encrypt(nonce, zlib.compress(plain, 9), head.encode())
    return "\n".join([head, *textwrap.wrap(_to_base64(body), 76)]) + "\n"


def unseal(text: str, passphrase: str) -> bytes:
    """Decrypt the output of ``seal``.

    Raises:
        DataError: the text is damaged, has a later format, or is not an export.
        UsageError: the passphrase is wrong.
    """
    lines = [line.strip() for line in text.strip().splitlines()]
    if not lines or not lines[0].startswith(f"{MAGIC} "):
        raise DataError(
            "this is not an exported cluster",
            hint="use a file that `provision cluster export FILE` has written",
        )
    version = lines[0].removeprefix(f"{MAGIC} ")
    if not re.fullmatch("[1-9][0-9]{0,5}", version):
        raise _damaged_error()
    if int(version) > VERSION:
        raise DataError(
            f"the export was written by a later version: format {version}; this version reads "
            f"formats 1 to {VERSION}",
            hint="upgrade provision",
        )
    try:
        header = json.loads(lines[1])
        cost, salt = _cost(header["kdf"]), _from_base64(header["kdf"]["salt"])
        nonce, proof = _from_base64(header["cipher"]["nonce"]), _from_base64(header["proof"])
        body = _from_base64("".join(lines[2:]))
    except IndexError, KeyError, TypeError, ValueError, Base64Error:
        raise _damaged_error() from None
    key, expected_proof = _derive_keys(passphrase, salt, cost)
    if not hmac.compare_digest(proof, expected_proof):
        raise UsageError(
            "the passphrase is wrong",
            hint="try again; if the passphrase is right, the first two lines of the file were "
            "changed",
        )
    try:
        compressed = AESGCM(key).decrypt(nonce, body, "\n".join(lines[:2]).encode())
    except InvalidTag, ValueError:
        raise _damaged_error() from None
    return zlib.decompressobj().decompress(compressed, _MAX_SIZE)


def _derive_keys(passphrase: str, salt: bytes, cost: Mapping[str, int]) -> tuple[bytes, bytes]:
    """Return the key for the encryption, and the value that verifies the passphrase."""
    key_material = Scrypt(salt=salt, length=64, **cost).derive(passphrase.encode())
    return key_material[:32], hmac.digest(key_material[32:], MAGIC.encode(), "sha256")


def _cost(kdf: Mapping[str, Any]) -> dict[str, int]:
    cost = {name: int(kdf[name]) for name in _COST}
    if kdf["name"] != "scrypt" or any(not 0 < cost[name] <= _BOUNDS[name] for name in cost):
        raise ValueError("the cost is not valid")
    return cost


def _damaged_error() -> DataError:
    return DataError(
        "the export is damaged or incomplete; nothing was imported",
        hint="ask the sender for the file again",
    )


def _to_base64(data: bytes) -> str:
    return base64.b64encode(data).decode()


def _from_base64(text: str) -> bytes:
    return base64.b64decode(text, validate=True)
