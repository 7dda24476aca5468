"""Create password hashes for /etc/shadow and htpasswd files: sha512, sha256, md5 and bcrypt.

https://www.akkadia.org/drepper/SHA-crypt.txt
"""

from __future__ import annotations

import hashlib
import secrets
from collections.abc import Callable
from typing import Any, NamedTuple

from provision.errors import TemplateError

_ALPHABET = "./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
_BCRYPT_ALPHABET = "./ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"


class _Kind(NamedTuple):
    """The limits of a hash method.

    Parameters:
        salt: the maximum length of a salt.
        rounds: Ansible's default, so that the same salt gives the same hash.
    """

    salt: int
    rounds: int
    fewest: int
    most: int


_KINDS = {
    "sha512": _Kind(16, 656_000, 1000, 999_999_999),
    "sha256": _Kind(16, 535_000, 1000, 999_999_999),
    "md5": _Kind(8, 1000, 1000, 1000),
    "bcrypt": _Kind(22, 12, 4, 31),
}


def hash_password(
    password: str,
    kind: str = "sha512",
    salt: str | None = None,
    salt_size: int | None = None,
    rounds: int | None = None,
    ident: str | None = None,
) -> str:
    """Return the hash of a password.

    Parameters:
        kind: sha512, sha256, md5 or bcrypt.
        salt: characters of ``./0-9A-Za-z``: up to 16, for md5 up to 8, for bcrypt exactly 22;
            random if None.
        salt_size: the length of a random salt.
        rounds: the number of rounds; for bcrypt its logarithm.
        ident: the version of bcrypt: 2, 2a, 2b or 2y.

    Raises:
        TemplateError: the kind, the salt or the number of rounds is not supported.
    """
    kind = _canonical(kind)
    limits = _KINDS[kind]
    if not salt:
        length = min(salt_size or limits.salt, limits.salt)
        salt = "".join(secrets.choice(_ALPHABET) for _ in range(length))
    if len(salt) > limits.salt or any(char not in _ALPHABET for char in salt):
        raise TemplateError(
            "this salt is not valid",
            hint=f"use up to {limits.salt} characters of ./0-9A-Za-z",
        )
    count = limits.rounds if rounds is None else int(rounds)
    if not limits.fewest <= count <= limits.most:
        raise TemplateError(
            f"{rounds} rounds are not supported", hint=f"use {limits.fewest} to {limits.most}"
        )
    if kind == "bcrypt":
        return _bcrypt(password, salt, count, ident or "2b")
    if kind == "md5":
        return f"$1${salt}${_md5(password.encode(), salt.encode())}"
    name, digest, size = (
        ("6", hashlib.sha512, 64) if kind == "sha512" else ("5", hashlib.sha256, 32)
    )
    raw = _digest(password.encode(), salt.encode(), count, digest, size)
    rounds_field = "" if count == 5000 else f"rounds={count}$"  # 5000 is the default of crypt
    return f"${name}${rounds_field}{salt}${_encode(raw, size)}"


def salt_length(kind: str) -> int:
    """Return the length of a new salt. Raises TemplateError if the kind is not supported."""
    return _KINDS[_canonical(kind)].salt


def _canonical(kind: str) -> str:
    kind = "bcrypt" if kind == "blowfish" else kind.removesuffix("_crypt")
    if kind not in _KINDS:
        raise TemplateError(
            f"password hashes of kind '{kind}' are not supported",
            hint=f"use one of {', '.join(_KINDS)}",
        )
    return kind


def _bcrypt(password: str, salt: str, rounds: int, ident: str) -> str:
    import bcrypt

    if len(salt) != 22:
        raise TemplateError("bcrypt needs a salt of 22 characters")
    # The last character encodes only two bits.
    last = _BCRYPT_ALPHABET[_BCRYPT_ALPHABET.index(salt[-1]) & 0b110000]
    setting = f"${ident}${rounds:02}${salt[:-1]}{last}"
    try:
        return bcrypt.hashpw(password.encode(), setting.encode()).decode()
    except ValueError as error:
        raise TemplateError(f"bcrypt: {error}", hint="set ident to 2, 2a, 2b or 2y") from None


def _md5(key: bytes, salt: bytes) -> str:
    """Return a hash as FreeBSD's MD5-based crypt creates it."""
    first = hashlib.md5(key + b"$1$" + salt)
    first.update(_repeat(hashlib.md5(key + salt + key).digest(), len(key)))
    bits = len(key)
    while bits:
        first.update(b"\0" if bits & 1 else key[:1])
        bits >>= 1
    raw = first.digest()
    for number in range(1000):
        raw = hashlib.md5(_round(number, raw, key, salt)).digest()
    triples = [[n, n + 6, n + 12] for n in range(4)] + [[4, 10, 5]]
    encoded = "".join(_encode_triple([raw[place] for place in triple], 4) for triple in triples)
    return encoded + _encode_triple([0, 0, raw[11]], 2)


def _round(number: int, raw: bytes, key: bytes, salt: bytes) -> bytes:
    """Return the input of one round, which MD5-crypt and SHA-crypt build in the same way."""
    middle = (salt if number % 3 else b"") + (key if number % 7 else b"")
    return key + middle + raw if number & 1 else raw + middle + key


def _digest(key: bytes, salt: bytes, rounds: int, digest: Callable[..., Any], size: int) -> bytes:
    length = len(key)
    alternate_digest = digest(key + salt + key).digest()
    first = digest(key + salt + _repeat(alternate_digest, length))
    bits = length
    while bits:
        first.update(alternate_digest if bits & 1 else key)
        bits >>= 1
    start = first.digest()
    p = _repeat(digest(key * length).digest(), length)
    s = _repeat(digest(salt * (16 + start[0])).digest(), len(salt))
    # The text around the previous digest repeats every 42 rounds.
    round_inputs = [_round(number, b"", p, s) for number in range(42)]
    cycle = [(text, b"") if number & 1 else (b"", text) for number, text in enumerate(round_inputs)]
    raw: bytes = start
    for start_round in range(0, rounds, 42):
        for before, after in cycle[: rounds - start_round]:
            raw = digest(before + raw + after).digest()
    return raw[:size]


def _repeat(block: bytes, length: int) -> bytes:
    return (block * (length // len(block) + 1))[:length]


def _encode(raw: bytes, size: int) -> str:
    """Encode a digest in crypt's own Base64 with crypt's own byte order."""
    if size == 64:
        triples = [_rotated(n, n + 21, n + 42, n) for n in range(21)]
        last, width = [0, 0, 63], 2
    else:
        triples = [_rotated(n, n + 10, n + 20, -n) for n in range(10)]
        last, width = [-1, 31, 30], 3
    encoded = "".join(_encode_triple([raw[i] for i in triple], 4) for triple in triples)
    return encoded + _encode_triple([raw[i] if i > 0 else 0 for i in last], width)


def _rotated(a: int, b: int, c: int, turns: int) -> list[int]:
    triple = [a, b, c]
    turns %= 3
    return triple[turns:] + triple[:turns]


def _encode_triple(triple: list[int], width: int) -> str:
    value = (triple[0] << 16) | (triple[1] << 8) | triple[2]
    return "".join(_ALPHABET[(value >> (6 * n)) & 63] for n in range(width))
