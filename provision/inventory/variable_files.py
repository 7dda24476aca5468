"""Variable files, including those in the folders group_vars and host_vars."""

from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from provision import text_files
from provision.errors import DataError, InventoryError, Location
from provision.inventory.vault import HEADER, Vault, decode, is_encrypted
from provision.located import location_of, parse_yaml

EXTENSIONS = ("", ".yml", ".yaml", ".json")

EXTRA_VARS_FILES: set[str] = set()
"""The files of ``-e @FILE``. They often hold secrets, so no cache stores their text."""


def load_variables(
    path: Path, vault: Vault | None = None, *, may_be_list: bool = False
) -> dict[str, Any]:
    """Return the variables in a YAML or JSON file, which can be encrypted.

    Parameters:
        may_be_list: also accept a list of mappings, as ``vars_files`` does. Later ones win.

    Raises:
        DataError: the file cannot be read or decrypted, or is not a mapping.
    """
    data = read_yaml(path, vault)
    if data is None:
        return {}
    if may_be_list and isinstance(data, list) and all(isinstance(part, dict) for part in data):
        data = {name: value for part in data for name, value in part.items()}
    if not isinstance(data, dict):
        raise DataError(
            f"a variable file must be a mapping of names to values, not a {type_name(data)}",
            at=Location(str(path), 1, 1),
        )
    for name in data:
        if not isinstance(name, str):
            raise DataError(
                f"the variable name {name!r} is not a string",
                at=getattr(data, "key_at", {}).get(name),
            )
    return data


def read_text(path: Path, vault: Vault | None, encoding: str = "utf-8") -> str:
    """Return the contents of a text file, decrypted if necessary.

    Raises:
        DataError: the file cannot be read or decrypted, or is not text in this encoding.
    """
    content = _read(path, vault, Path.read_bytes)
    if isinstance(content, str):
        return content
    try:
        return content.decode("utf-8-sig" if encoding == "utf-8" else encoding)
    except UnicodeDecodeError as error:
        line = content[: error.start].count(b"\n") + 1
        raise DataError(
            f"this file is not {encoding.upper()} text", at=Location(str(path), line)
        ) from None
    except LookupError:
        raise DataError(f"there is no encoding '{encoding}'", at=Location(str(path))) from None


def read_source(path: Path, vault: Vault | None, *, escape: bool = False) -> str:
    """Return the text of a file that will be parsed, decrypted if necessary.

    Parameters:
        escape: as for ``text_files.decode``.

    Raises:
        DataError: the file cannot be read, decrypted or decoded, or is too large.
    """
    content = _read(path, vault, text_files.read_bytes)
    if isinstance(content, str):
        return content
    return text_files.decode(content, str(path), escape=escape)


def _read(path: Path, vault: Vault | None, read: Callable[[Path], bytes]) -> bytes | str:
    """Return the bytes of a file, or its text if it is encrypted."""
    at = Location(str(path))
    try:
        content = read(path)
    except (OSError, ValueError) as error:  # ValueError: the name contains a null byte
        reason = getattr(error, "strerror", None) or error
        raise DataError(f"cannot read this file: {reason}", at=at) from None
    if not is_encrypted(content):
        return content
    try:
        return decode((vault or Vault({})).decrypt_file(path, content))
    except DataError as error:
        error.at = at
        raise


def read_yaml(path: Path, vault: Vault | None) -> Any:
    """Return the contents of a YAML file, decrypted if necessary.

    Raises:
        DataError: the file cannot be read or decrypted, or is not YAML.
    """
    if vault and is_encrypted_file(path):
        variables = vault.substitute_variables(path)
        if variables is not None:
            return variables
    return parse_yaml(read_source(path, vault), str(path), trusted=True)


def is_encrypted_file(path: Path) -> bool:
    """Return whether a path is a regular file that is encrypted. A pipe can be read only once."""
    try:
        if not path.is_file():
            return False
        with path.open("rb") as file:
            return is_encrypted(file.read(len(HEADER)))
    except OSError, ValueError:
        return False


class EncryptedFiles:
    """Tells which values come from encrypted files. It opens each file only once."""

    def __init__(self) -> None:
        self._is_encrypted: dict[str, bool] = {}

    def contain(self, value: Any) -> bool:
        """Return whether a text, a key or a container is written in an encrypted file."""
        location = location_of(value)
        if location is None:
            return False
        if location.file not in self._is_encrypted:
            self._is_encrypted[location.file] = is_encrypted_file(Path(location.file))
        return self._is_encrypted[location.file]


class VariableFolder:
    """The ``group_vars`` and ``host_vars`` in the folder of an inventory or playbook.

    Both folders are listed only once, so that a host without variable files needs no system call.
    """

    def __init__(self, folder: Path, vault: Vault | None) -> None:
        self.folder = folder
        self._vault = vault
        self._entries = {name: _entries(folder / name) for name in ("group_vars", "host_vars")}
        self._loaded: dict[tuple[str, str], list[tuple[Path, dict[str, Any]]]] = {}

    def of_group(self, name: str) -> list[tuple[Path, dict[str, Any]]]:
        """Return the variable files of a group and their contents, lowest precedence first."""
        return self._read("group_vars", name)

    def of_host(self, name: str) -> list[tuple[Path, dict[str, Any]]]:
        """Return the variable files of a host and their contents, lowest precedence first."""
        return self._read("host_vars", name)

    def ignored_files(self) -> Iterator[str]:
        """Yield a warning for each file that is ignored because of another with the same name."""
        for subfolder, names in self._entries.items():
            for name in names:
                stem, dot, extension = name.rpartition(".")
                if not dot or f".{extension}" not in EXTENSIONS:
                    continue
                used_name = next(stem + suffix for suffix in EXTENSIONS if stem + suffix in names)
                if used_name != name:
                    path = self.folder / subfolder
                    yield f"{path / name} is ignored, because {path / used_name} exists"

    def _read(self, subfolder: str, name: str) -> list[tuple[Path, dict[str, Any]]]:
        files = self._loaded.get((subfolder, name))
        if files is None:
            files = [(path, self._load(path)) for path in self._files(subfolder, name)]
            self._loaded[subfolder, name] = files
        return files

    def _load(self, path: Path) -> dict[str, Any]:
        try:
            return load_variables(path, self._vault)
        except DataError as error:
            raise InventoryError(error.message, at=error.at, hint=error.hint) from None

    def _files(self, subfolder: str, name: str) -> list[Path]:
        for extension in EXTENSIONS:
            if name + extension not in self._entries[subfolder]:
                continue
            path = self.folder / subfolder / (name + extension)
            if path.is_dir():
                return list(_walk(path)) if not extension else []
            return [path]
        return []


def _entries(folder: Path) -> frozenset[str]:
    try:
        return frozenset(entry.name for entry in folder.iterdir())
    except FileNotFoundError, NotADirectoryError:
        return frozenset()
    except OSError as error:
        raise InventoryError(
            f"cannot read this folder: {error.strerror}", at=Location(str(folder))
        ) from None


def _walk(folder: Path) -> Iterator[Path]:
    for entry in sorted(folder.iterdir(), key=lambda path: path.name):
        if entry.name.startswith(".") or entry.name.endswith("~"):
            continue
        if entry.is_dir():
            if not entry.suffix:  # as in Ansible, which skips folders such as old.bak
                yield from _walk(entry)
        elif entry.suffix in EXTENSIONS:
            yield entry


def type_name(value: Any) -> str:
    """Return the name of a value's type in YAML, for error messages."""
    if value is None:
        return "null value"
    for type_, name in ((bool, "boolean"), (str, "string"), (dict, "mapping"), (list, "list")):
        if isinstance(value, type_):
            return name
    return "number" if isinstance(value, int | float) else type(value).__name__
