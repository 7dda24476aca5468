"""Filters for checksums, password hashes, UUIDs and vault-encrypted text."""

import hashlib
from collections.abc import Callable
from typing import Any
lazy import uuid

from provision.errors import DataError, TemplateError
from provision.inventory.vault import Vault, is_encrypted
from provision.located import Ciphertext
from provision.templating.crypt import hash_password
from provision.templating.reads import note_secret
from provision.templating.undefined import Undecryptable, Undefined, takes_undefined
from provision.templating.values import USED_PASSWORDS

# Use Ansible's namespace, so that both tools generate the same UUIDs.
_NAMESPACE = "361E6D51-FAEC-444A-9079-341386DA8E2E"


def get_hash(data: Any, hashtype: str = "sha1") -> str:
    """Return the hexadecimal digest of text."""
    try:
        digest = hashlib.new(hashtype)
    except ValueError:
        raise TemplateError(f"there is no hash '{hashtype}'", hint="use sha256 or sha512") from None
    digest.update(data if isinstance(data, bytes) else str(data).encode("utf-8", "surrogateescape"))
    return digest.hexdigest()


def sha1(data: Any) -> str:
    """Return the SHA-1 digest of text."""
    return get_hash(data, "sha1")


def md5(data: Any) -> str:
    """Return the MD5 digest of text."""
    return get_hash(data, "md5")


def password_hash(
    password: Any,
    hashtype: str = "sha512",
    salt: str | None = None,
    salt_size: int | None = None,
    rounds: int | None = None,
    ident: str | None = None,
) -> str:
    """Return the hash of a password for /etc/shadow, with a random salt if none is given.

    Without a salt the hash differs on every use, so a task that sets it always reports a change.
    """
    if not isinstance(password, str):
        raise TemplateError(
            "password_hash needs text", hint="quote a password that consists of digits"
        )
    return hash_password(password, hashtype, salt, salt_size, rounds, ident)


def to_uuid(string: Any, namespace: str = _NAMESPACE) -> str:
    """Return a UUID that is always the same for the same text."""
    try:
        namespace_uuid = uuid.UUID(str(namespace))
    except ValueError:
        raise TemplateError(f"'{namespace}' is not a UUID") from None
    return str(uuid.uuid5(namespace_uuid, str(string)))


def vault(
    data: Any,
    secret: str,
    salt: str | int | None = None,
    vault_id: str = "filter_default",
    wrap_object: bool = False,
    **_: Any,
) -> str:
    """Encrypt text with a password in the format of Ansible Vault.

    With ``wrap_object``, ``to_yaml`` writes the result as a ``!vault`` value.
    """
    USED_PASSWORDS.add(str(secret))
    text = Vault({vault_id: secret}).encrypt(str(data), salt=str(salt).encode() if salt else None)
    return Ciphertext(text, unsafe=True) if wrap_object else text


@takes_undefined
def unvault(vaulted: Any, secret: Any, **_: Any) -> Any:
    """Decrypt vault-encrypted text with a password. Return other text unchanged."""
    if isinstance(vaulted, Undefined) and isinstance(vaulted.failure, Undecryptable):
        vaulted = vaulted.failure.ciphertext
    if isinstance(secret, Undefined):
        return secret
    if not isinstance(vaulted, str) or not is_encrypted(vaulted):
        return vaulted
    USED_PASSWORDS.add(str(secret))
    note_secret()
    try:
        return Vault({"default": secret}).decrypt(vaulted)
    except DataError as error:
        raise TemplateError(error.message, hint=error.hint) from None


HASHING: dict[str, Callable[..., Any]] = {
    "hash": get_hash,
    "checksum": sha1,
    "sha1": sha1,
    "md5": md5,
    "password_hash": password_hash,
    "to_uuid": to_uuid,
    "vault": vault,
    "unvault": unvault,
}
