"""Create password hashes for /etc/shadow and htpasswd files, as Ansible would on this machine."""

import secrets
from typing import NamedTuple

lazy import bcrypt
lazy from passlib import hash as methods

from provision.errors import TemplateError
from provision.templating.once import once_each
lazy from provision.templating import libxcrypt

_ALPHABET = "./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
_BCRYPT_ALPHABET = "./ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"


class _Kind(NamedTuple):
    """The limits of a hash method.

    Parameters:
        ident: its name in a hash.
        salt: the maximum length of a salt.
        rounds: Ansible's default, so that the same salt gives the same hash.
    """

    ident: str
    salt: int
    rounds: int
    fewest: int
    most: int


_KINDS = {
    "sha512": _Kind("6", 16, 656_000, 1000, 999_999_999),
    "sha256": _Kind("5", 16, 535_000, 1000, 999_999_999),
    "md5": _Kind("1", 8, 0, 0, 1000),
    "bcrypt": _Kind("2b", 22, 12, 4, 31),
    "yescrypt": _Kind("y", 16, 5, 1, 11),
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
        kind: sha512, sha256, md5, bcrypt, or with libxcrypt also yescrypt.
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
    try:
        return _hashed(
            str(password), kind, str(salt), count, (kind == "bcrypt" and ident) or limits.ident
        )
    except ValueError as error:
        raise TemplateError(f"cannot hash this password: {error}") from None


@once_each(256)
def _hashed(password: str, kind: str, salt: str, count: int, ident: str) -> str:
    """Return a hash. Hosts often share one, which takes about half a second."""
    if kind == "bcrypt" and len(salt) != 22:
        raise TemplateError("bcrypt needs a salt of 22 characters")
    if library := libxcrypt.library():
        return libxcrypt.crypt(library, password.encode(), ident, count, salt.encode())
    if kind == "yescrypt":
        raise TemplateError("yescrypt needs libxcrypt on this machine")
    if kind == "bcrypt":
        return _bcrypt(password, salt, count, ident)
    settings = {"salt": salt} if kind == "md5" else {"salt": salt, "rounds": count}
    return str(getattr(methods, f"{kind}_crypt").using(**settings).hash(password))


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
    # The last character encodes only two bits.
    last = _BCRYPT_ALPHABET[_BCRYPT_ALPHABET.index(salt[-1]) & 0b110000]
    setting = f"${ident}${rounds:02}${salt[:-1]}{last}"
    try:
        return bcrypt.hashpw(password.encode(), setting.encode()).decode()
    except ValueError as error:
        raise TemplateError(f"bcrypt: {error}", hint="set ident to 2, 2a, 2b or 2y") from None
