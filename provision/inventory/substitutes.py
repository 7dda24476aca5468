"""Substitutes: plain values that replace everything encrypted in a rehearsal.

    vault_token: x                   # a variable, in all encrypted places
    group_vars/db/vault.yml:         # the variables of one file, or its !vault values
      vault_db_password: x
    roles/web/files/tls.key: |       # the text of an encrypted file
      x
    not encrypted: [vault_port]      # names that only look like those of secrets

A substitute is read in the place of the encrypted value, so it has that value's precedence.
"""

import os
import re
from collections.abc import Callable, Iterator, Mapping
from functools import cache, cached_property
from itertools import chain
from pathlib import Path
from typing import Any

from provision import text_files
from provision.errors import DataError, Location, UsageError
from provision.inventory.vault import LazyVault, Vault, is_encrypted
from provision.located import LocatedDict, VaultText, load_yaml, location_of, parse_yaml

FILE = "vault-substitutes.yml"
VARIABLE = "PROVISION_SUBSTITUTES"
"""The environment variable that names another file, or is ``off``."""

SECRET_NAME = r"vault(?:ed)?_\w+|[A-Za-z]\w*_vault"
"""The usual names of the variables in encrypted files."""
NOT_ENCRYPTED = "not encrypted"

KeyPath = tuple[str, ...]

_TASK_FOLDERS = ("tasks", "handlers")
_HOW_TO_START = (
    f"run `provision init --with substitutes` to write {FILE}, whose plain values replace the "
    "encrypted ones in rehearsals"
)


def find(inventory: str) -> Substitutes | None:
    """Return the substitutes for the rehearsal of an inventory, or None.

    Raises:
        UsageError: the environment names a file that does not exist.
        DataError: the file is not valid.
    """
    named = os.environ.get(VARIABLE)
    if named == "off":
        return None
    file = Path(named) if named else next(_files_around(Path(inventory).absolute()), None)
    if file is None:
        return None
    try:
        return _read(file.absolute(), text_files.read_bytes(file))
    except OSError as error:
        raise UsageError(
            f"cannot read the substitutes in {file}: {error.strerror}",
            hint=f"correct ${VARIABLE}, or unset it" if named else None,
        ) from None


def _files_around(inventory: Path) -> Iterator[Path]:
    """Yield the files above an inventory within its repository, then that of the current folder."""
    for folder in inventory.parents if inventory.exists() else ():
        file = folder / FILE
        # The file may contain templates, and anybody can create one in /tmp.
        if file.is_file() and file.stat().st_uid == inventory.stat().st_uid:
            yield file
        if (folder / ".git").exists():
            break
    if Path(FILE).is_file():
        yield Path(FILE)


@cache
def _read(file: Path, content: bytes) -> Substitutes:
    """Return the same object for the same file, so that it knows all that a command has read."""
    at = Location(_shown(file))
    if is_encrypted(content):
        raise DataError(
            "substitutes cannot be encrypted", at=at, hint="write plain, made-up values"
        )
    entries = parse_yaml(text_files.decode(content, at.file), at.file, trusted=True) or {}
    if not isinstance(entries, dict) or not all(isinstance(key, str) for key in entries):
        raise DataError(
            "substitutes must be a mapping of variables and files to values",
            at=at,
            hint="write lines such as `vault_db_password: rehearsal`",
        )
    for keys, text in encrypted_values(entries):
        raise DataError(
            f"the substitute for {keys[-1]} cannot be encrypted",
            at=text.at,
            hint="write a plain, made-up value",
        )
    return Substitutes(file, entries)


class Substitutes(Vault):
    """A vault without passwords, which answers with the entries of a file of substitutes."""

    def __init__(self, file: Path, entries: Mapping[str, Any]) -> None:
        super().__init__({})
        self.file, self._entries = file, entries
        self._variables = {name: value for name, value in entries.items() if name.isidentifier()}
        self._by_file = {
            (file.parent / name).resolve(): value
            for name, value in entries.items()
            if not name.isidentifier()
        }
        self._replaced: set[Path] = set()
        self._variable_files: set[Path] = set()
        self._not_encrypted = entries.get(NOT_ENCRYPTED) or ()
        self._undefined: set[str] = set()

    def apart(self) -> Substitutes:
        """Return the same substitutes for a reader whose use of them does not count as a run's."""
        return Substitutes(self.file, self._entries)

    def decrypt(self, text: str | bytes) -> str:
        """Return the substitute for a ``!vault`` value. Raises DataError if there is none."""
        at = location_of(text)
        path = Path(at.file).resolve() if at else None
        keys = _keys_of(path, str(text)) if path else None
        if path is None or not keys:
            raise DataError(
                "this encrypted value is in no YAML file, so it cannot have a substitute",
                hint=f"move it to group_vars or host_vars, or set {VARIABLE}=off to use the vault",
            )
        own = self._mapping(path)
        values = [own[name] for name in spellings(keys) if name in own]
        values += [self._variables[keys[-1]]] if keys[-1] in self._variables else []
        if not values:
            raise DataError(
                f"'{keys[-1]}' in {_shown(path)} is encrypted, and has no substitute",
                hint=f"add `{keys[-1]}: VALUE` to {self.name}",
            )
        if isinstance(values[0], dict | list | None):
            raise DataError(f"the substitute for '{keys[-1]}' in {self.name} must be text")
        self._replaced.add(path)
        return str(values[0])

    def decrypt_file(self, path: Path, content: bytes) -> bytes:
        text = self._by_file.get(path.resolve())
        if not isinstance(text, str):
            raise DataError(
                f"{_shown(path)} is encrypted, and {self.name} has no text that replaces it",
                hint=f"add `{self._key(path)}: TEXT` to that file",
            )
        self._replaced.add(path.resolve())
        return text.encode()

    def substitute_variables(self, path: Path) -> dict[str, Any] | None:
        path = path.resolve()
        if isinstance(self._by_file.get(path), str) or path.parent.name in _TASK_FOLDERS:
            return None
        self._replaced.add(path)
        self._variable_files.add(path)
        return LocatedDict({**self._variables, **self._mapping(path)})

    def hint_for_undefined(self, name: str) -> str | None:
        if not self._variable_files:
            return None
        skipped = f"an encrypted file that was skipped ({_listed(self._variable_files)})"
        return f"if '{name}' is in {skipped}, add it to {self.name}"

    def note_undefined(self, name: str) -> None:
        if self._variable_files and re.fullmatch(SECRET_NAME, name):
            self._undefined.add(name)

    def require_complete(self) -> None:
        """Raise UsageError if a run may have used a default in the place of a secret."""
        if not self._variables:
            files = {path for path in self._variable_files if self._by_file.get(path) is None}
            for key in sorted(map(self._key, files)):
                raise UsageError(
                    f"{self.name} has no substitutes for the variables in {_listed(files)}, so the "
                    "playbook has run without them",
                    hint=f"add them below `{key}:`, or write `{key}: {{}}` if it needs none",
                )
        of_files = (own for own in self._by_file.values() if isinstance(own, dict))
        known = {*self._not_encrypted, *self._variables, *chain.from_iterable(of_files)}
        if names := ", ".join(sorted(self._undefined - known)):
            raise UsageError(
                f"the playbook has run without {names}, which may be in "
                f"{_listed(self._variable_files)}",
                hint=f"add a substitute to {self.name}, or else `{NOT_ENCRYPTED}: [{names}]`",
            )

    @property
    def name(self) -> str:
        """Return the file's path for messages."""
        return _shown(self.file)

    def differences(self) -> list[str]:
        """Return the lines of a verdict about what has been replaced."""
        empty = {
            path for path in self._variable_files if not (self._variables or self._mapping(path))
        }
        lines = []
        if replaced := self._replaced - empty:
            lines.append(f"substitutes from {self.name} replace the secrets in {_listed(replaced)}")
        if empty:
            lines.append(f"{self.name} has no substitutes for the variables in {_listed(empty)}")
        return lines

    def _mapping(self, path: Path) -> Mapping[str, Any]:
        entry = self._by_file.get(path)
        has_names = isinstance(entry, dict) and all(isinstance(name, str) for name in entry)
        if entry is not None and not has_names:
            raise DataError(
                f"the substitutes for {self._key(path)} in {self.name} must be a mapping of names "
                "to values"
            )
        return entry or {}

    def _key(self, path: Path) -> str:
        return key_of(path.resolve(), self.file.parent.resolve())


class WithoutSubstitutes(LazyVault):
    """The vault of a rehearsal that has no substitutes. It needs a password only to decrypt."""

    def __init__(self, read: Callable[[], Vault | None]) -> None:
        super().__init__(read)
        self._problem = ""

    @cached_property
    def secrets(self) -> dict[str, bytes]:  # type: ignore[override]
        try:
            vault = self._read()
            return vault.secrets if vault else {}
        except UsageError as error:  # ansible.cfg may name a file that only its authors have.
            self._problem = error.message
            return {}

    def decrypt_bytes(self, text: str | bytes) -> bytes:
        try:
            return super().decrypt_bytes(text)
        except DataError as error:
            if self.secrets:
                raise
            raise DataError(
                f"this is vault-encrypted, and {self._problem}" if self._problem else error.message,
                hint=f"{_HOW_TO_START}; or use --vault-password-file FILE or --ask-vault-pass",
            ) from None


def encrypted_values(data: Any, keys: KeyPath = ()) -> Iterator[tuple[KeyPath, VaultText]]:
    """Yield each ``!vault`` value of a document, with the keys and indexes that lead to it."""
    if isinstance(data, VaultText):
        yield keys, data
    elif isinstance(data, dict | list):
        for key, value in data.items() if isinstance(data, dict) else enumerate(data):
            yield from encrypted_values(value, (*keys, str(key)))


def spellings(keys: KeyPath) -> list[str]:
    """Return the names of a nested value, longest first: ``db.password``, then ``password``."""
    return [".".join(keys[start:]) for start in range(len(keys))]


def key_of(path: Path, folder: Path) -> str:
    """Return the key of a file in the substitutes that are in a folder."""
    key = os.path.relpath(path, folder)
    return f"./{key}" if key.isidentifier() else key


def _keys_of(path: Path, ciphertext: str) -> KeyPath | None:
    if not path.is_file():
        return None
    return _keys_by_ciphertext(path, path.stat().st_mtime_ns).get(ciphertext)


@cache
def _keys_by_ciphertext(path: Path, version: int) -> dict[str, KeyPath]:
    keys_by_ciphertext: dict[str, KeyPath] = {}
    for keys, text in encrypted_values(load_yaml(path)):
        keys_by_ciphertext.setdefault(str(text), keys)
    return keys_by_ciphertext


def _shown(path: Path) -> str:
    folder = Path.cwd()
    return str(path.relative_to(folder) if path.is_relative_to(folder) else path)


def _listed(paths: set[Path]) -> str:
    return ", ".join(sorted(map(_shown, paths.copy())))
