"""Ansible Vault: encrypt and decrypt text with a password, in the formats 1.1 and 1.2.

The cipher is AES-256 in counter mode with HMAC-SHA256. PBKDF2 derives the keys in 10,000 rounds.
https://docs.ansible.com/ansible/latest/vault_guide/vault_using_encrypted_content.html#ansible-vault-payload-format-1-1-1-2
"""

import hashlib
import hmac
import os
from binascii import Error as HexError
from binascii import hexlify, unhexlify
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from functools import cached_property, lru_cache
from pathlib import Path
from typing import Any, ClassVar

lazy from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes

from provision.errors import DataError

HEADER = "$ANSIBLE_VAULT"
DEFAULT_ID = "default"
_ROUNDS = 10_000
_LINE_LENGTH = 80


def is_encrypted(text: str | bytes) -> bool:
    """Return whether text begins with the header of Ansible Vault."""
    head = text[: len(HEADER)]
    return head == (HEADER if isinstance(head, str) else HEADER.encode())


class Vault:
    """The vault passwords of a run.

    Parameters:
        passwords: the passwords by vault ID. Decryption tries the password for the ID in the text's
            header first, then all others.

    Attributes:
        plaintexts: everything that this process has decrypted, with any vault's passwords.
    """

    plaintexts: ClassVar[set[bytes]] = set()

    def __init__(self, passwords: Mapping[str, str | bytes]) -> None:
        self.secrets = {
            name: secret.encode() if isinstance(secret, str) else bytes(secret)
            for name, secret in passwords.items()
        }

    def __repr__(self) -> str:
        return f"Vault(ids={sorted(self.secrets)})"

    @contextmanager
    def as_files(self) -> Iterator[dict[str, int]]:
        """Provide the passwords by vault ID as file descriptors that a program can inherit."""
        with ExitStack() as stack:
            files = {}
            for name, secret in self.secrets.items():
                readable, writable = os.pipe()
                stack.callback(os.close, readable)
                os.write(writable, secret)
                os.close(writable)
                files[name] = readable
            yield files

    def decrypt(self, text: str | bytes) -> str:
        """Return decrypted text.

        Raises:
            DataError: the text is not encrypted or is damaged, or no password decrypts it.
        """
        return decode(self.decrypt_bytes(text))

    def decrypt_bytes(self, text: str | bytes) -> bytes:
        """Return decrypted data, which can be binary. Raises DataError like ``decrypt``."""
        vault_id, salt, mac, sealed = _parse(text)
        if not self.secrets:
            raise DataError(
                "this is vault-encrypted and no vault password was given",
                hint="use --vault-password-file FILE or --ask-vault-pass",
            )
        vault_ids = sorted(self.secrets, key=lambda name: name != vault_id)
        for name in vault_ids:
            plain = _try_decrypt(self.secrets[name], salt, mac, sealed)
            if plain is not None:
                self.plaintexts.add(plain)
                return plain
        tried_ids = ", ".join(vault_ids)
        raise DataError(
            f"no vault password decrypts this text (vault id '{vault_id}'; tried: {tried_ids})",
            hint="use the password that this text was encrypted with",
        )

    def decrypt_file(self, path: Path, content: bytes) -> bytes:
        """Return the decrypted content of a file. Raises DataError like ``decrypt``."""
        return self.decrypt_bytes(content)

    def substitute_variables(self, path: Path) -> dict[str, Any] | None:
        """Return the variables that replace an encrypted file, or None to decrypt it."""
        return None

    def note_undefined(self, name: str) -> None:
        """Learn that a template has asked for a variable that does not exist."""

    def hint_for_undefined(self, name: str) -> str | None:
        """Return a hint if a variable may be undefined because a file was not decrypted."""
        return None

    def encrypt(
        self, text: str | bytes, vault_id: str | None = None, salt: bytes | None = None
    ) -> str:
        """Return encrypted text for a file, with a newline at the end.

        Parameters:
            vault_id: the ID of the password to use. The default is the first password. IDs other
                than ``default`` are part of the header (format 1.2).
            salt: a fixed salt, for reproducible output. The default is random.

        Raises:
            DataError: there is no password with this ID.
        """
        name = vault_id or next(iter(self.secrets), DEFAULT_ID)
        if name not in self.secrets:
            raise DataError(
                f"there is no vault password with the ID '{name}'",
                hint=f"use --vault-id {name}@FILE",
            )
        plain = text.encode() if isinstance(text, str) else text
        salt = salt or os.urandom(32)
        cipher_key, mac_key, counter = _derive_keys(self.secrets[name], salt)
        padding = 16 - len(plain) % 16
        sealed = _aes(cipher_key, counter, plain + bytes([padding]) * padding)
        mac = hmac.new(mac_key, sealed, hashlib.sha256).digest()
        body = hexlify(b"\n".join(hexlify(part) for part in (salt, mac, sealed))).decode()
        version = "1.1;AES256" if name == DEFAULT_ID else f"1.2;AES256;{name}"
        lines = [body[n : n + _LINE_LENGTH] for n in range(0, len(body), _LINE_LENGTH)]
        return "\n".join([f"{HEADER};{version}", *lines]) + "\n"


class LazyVault(Vault):
    """A vault that gets its passwords on first use, because that may run a script or ask."""

    def __init__(self, read: Callable[[], Vault | None]) -> None:
        self._read = read

    @cached_property
    def secrets(self) -> dict[str, bytes]:  # type: ignore[override]
        vault = self._read()
        return vault.secrets if vault else {}


def decode(plain: bytes) -> str:
    """Return decrypted data as text. Raises DataError if it is not UTF-8."""
    try:
        return plain.decode()
    except UnicodeDecodeError:
        raise DataError("the decrypted data is not UTF-8 text") from None


def _parse(text: str | bytes) -> tuple[str, bytes, bytes, bytes]:
    lines = (text.decode("ascii", "replace") if isinstance(text, bytes) else text).split()
    header = lines[0].split(";") if lines else []
    if len(header) < 3 or header[0] != HEADER:
        raise DataError(
            f"this is not vault-encrypted, because it does not begin with {HEADER};1.1;AES256"
        )
    if header[1] not in ("1.1", "1.2") or header[2] != "AES256":
        raise DataError(
            f"vault format {header[1]} with {header[2]} is not supported",
            hint="encrypt the text again in format 1.1 or 1.2 with AES256",
        )
    vault_id = header[3] if len(header) > 3 else DEFAULT_ID
    try:
        salt, mac, sealed = (unhexlify(p) for p in unhexlify("".join(lines[1:])).split(b"\n"))
    except HexError, ValueError:
        raise DataError("this vault text is damaged: part of it is missing or changed") from None
    return vault_id, salt, mac, sealed


def _try_decrypt(secret: bytes, salt: bytes, mac: bytes, sealed: bytes) -> bytes | None:
    cipher_key, mac_key, counter = _derive_keys(secret, salt)
    if not hmac.compare_digest(mac, hmac.new(mac_key, sealed, hashlib.sha256).digest()):
        return None
    plain = _aes(cipher_key, counter, sealed)
    return plain[: -plain[-1]] if plain else plain


@lru_cache(maxsize=1024)
def _derive_keys(secret: bytes, salt: bytes) -> tuple[bytes, bytes, bytes]:
    key_material = hashlib.pbkdf2_hmac("sha256", secret, salt, _ROUNDS, 80)
    return key_material[:32], key_material[32:64], key_material[64:80]


def _aes(key: bytes, counter: bytes, data: bytes) -> bytes:
    encryptor = Cipher(algorithms.AES(key), modes.CTR(counter)).encryptor()
    return encryptor.update(data) + encryptor.finalize()
