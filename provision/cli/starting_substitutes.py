"""Propose a project's file of substitutes, from the names that can be read without a password."""

import os
import re
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import count
from pathlib import Path

from provision import text_files
from provision.errors import DataError
from provision.inventory.substitutes import SECRET_NAME, encrypted_values, key_of, spellings
from provision.inventory.variable_files import EXTENSIONS, is_encrypted_file
from provision.located import dump_data, load_yaml

_HEADER = """\
# Rehearsals use these plain values in place of everything that is encrypted, so they need no vault
# password. Real servers never get them. Commit this file, and put no real secret into it.
#
# Below the path of a file are its variables or its !vault values, or else its whole text.
# A variable at the top level stands in every encrypted place. Each value may need a valid form.
"""
_CANDIDATES = "# No plain file seems to define these variables. Uncomment the encrypted ones.\n"
_SKIPPED = re.compile(r"\..*|node_modules|site-packages|ansible_collections|molecule|__pycache__")
_REFERENCE = re.compile(rf"(?<![\w./-])({SECRET_NAME})(?![\w/(-])")
_PLAIN_USE = re.compile(r"\{\{-?\s*([A-Za-z]\w*)(?![\w(])(?![^}]*\|\s*d(?:efault)?\b)")
_MAGIC = re.compile(
    r"(ansible|inventory|role|template)_\w+|item|loop|omit|not|vars|hostvars|groups|group_names|"
    r"play_hosts|playbook_dir|true|false|none",
    re.IGNORECASE,
)
_EXPRESSION = re.compile(r"\{\{.*?\}\}|\{%.*?%\}", re.DOTALL)
_DEFINITION = re.compile(
    r"^[ \t-]*(\w+)[ \t]*[:=]|(?:register:|_var:|set|for \w+,|for) +['\"]?(\w+)", re.MULTILINE
)
_VARIABLE_FOLDERS = {"group_vars", "host_vars", "vars", "defaults"}
_TEXT_FOLDERS = {"files", "templates", "tasks", "handlers"}
_SOURCES = (*EXTENSIONS, ".ini", ".j2")


def propose(inventory: Path | None) -> str | None:
    """Return the text of the file, or None if nothing below the current folder is encrypted."""
    files = [*_files()]
    encrypted = [file for file in files if is_encrypted_file(file)]
    texts = {file: _text(file) for file in files if file.suffix in _SOURCES}
    inventories = [file for file in encrypted if _is_part_of(inventory, file)]
    encrypted = [file for file in encrypted if file not in inventories]
    variable_files = [file for file in encrypted if _has_variables(file)]
    names: dict[Path | None, list[str]] = {file: [] for file in variable_files}
    references = _undefined(texts, _vault_names) if variable_files else {}
    for name, users in references.items():
        for home in _homes(users, variable_files):
            names.setdefault(home, []).append(name)
    for file, text in texts.items():
        if "!vault" in text and (inline := _inline_names(file)):
            names[file] = inline
    if not (names or encrypted or inventories):
        return None

    numbers = count(1)
    parts = [_HEADER]
    for home in sorted(names, key=lambda home: home is not None):
        parts.append(_section(home, {name: _value(name, next(numbers)) for name in names[home]}))
    for file in encrypted:
        if file not in variable_files:
            parts.append(dump_data({_key(file): f"substitute for {file.name}"}))
    for file in inventories:
        parts.append(f"# {_key(file)}: |\n#   the text of an inventory with the same groups\n")
    other_names = _undefined(texts, _required_names).keys() - references if variable_files else ()
    if other_names:
        lines = (f"# {name}: {_value(name, next(numbers))}\n" for name in sorted(other_names))
        parts.append(_CANDIDATES + "".join(lines))
    return "\n".join(parts)


def _files() -> Iterator[Path]:
    for folder, subfolders, names in os.walk(Path()):
        is_environment = "pyvenv.cfg" in names
        subfolders[:] = sorted(
            n for n in subfolders if not (is_environment or _SKIPPED.fullmatch(n))
        )
        yield from filter(Path.is_file, (Path(folder, name) for name in sorted(names)))


def _text(file: Path) -> str:
    with suppress(OSError, DataError):
        return text_files.read_bytes(file).decode(errors="replace")
    return ""


def _section(home: Path | None, values: Mapping[str, str]) -> str:
    if home is None:
        return dump_data(values)
    if values:
        return dump_data({_key(home): values})
    heading = dump_data({_key(home): None}).removesuffix(" null\n")
    return f"{heading}\n  # NAME: VALUE\n"


def _key(file: Path) -> str:
    return key_of(file, Path())


def _is_part_of(inventory: Path | None, file: Path) -> bool:
    return inventory in (file, file.parent)


def _has_variables(file: Path) -> bool:
    folders = set(file.parts[:-1])
    if folders & _VARIABLE_FOLDERS:
        return True
    return file.suffix in (".yml", ".yaml") and not folders & _TEXT_FOLDERS


def _vault_names(text: str) -> list[str]:
    """Return the names such as ``vault_token`` in the expressions of a text."""
    return _REFERENCE.findall(" ".join(_EXPRESSION.findall(text)))


def _required_names(text: str) -> list[str]:
    """Return the variables with which expressions begin, unless they have a default."""
    return [name for name in _PLAIN_USE.findall(text) if not _MAGIC.fullmatch(name)]


def _undefined(
    texts: Mapping[Path, str], names_in: Callable[[str], list[str]]
) -> dict[str, list[Path]]:
    """Return the files that use each name which no plain file defines."""
    defined = {
        match[1] or match[2]
        for file, text in texts.items()
        if file.suffix != ".j2"
        for match in _DEFINITION.finditer(text)
    }
    users: dict[str, list[Path]] = {}
    for file, text in texts.items():
        for name in dict.fromkeys(names_in(text)):
            if name not in defined:
                users.setdefault(name, []).append(file)
    return users


def _homes(users: Sequence[Path], variable_files: Sequence[Path]) -> Sequence[Path | None]:
    """Return the encrypted files that probably define a name, or None in place of unknown ones."""
    if len(variable_files) == 1:
        return variable_files
    homes = []
    for user in users:
        # The files in group_vars itself belong to different groups.
        is_of_one_owner = user.parent.name not in ("", "group_vars", "host_vars")
        siblings = [file for file in variable_files if file.parent == user.parent]
        if not (is_of_one_owner and siblings):
            return [None]
        homes += siblings
    return list(dict.fromkeys(homes))


def _inline_names(file: Path) -> list[str]:
    """Return the shortest name of each ``!vault`` value that no other one in the file has."""
    try:
        paths = [keys for keys, _ in encrypted_values(load_yaml(file)) if keys]
    except DataError:
        return []
    uses = Counter(name for keys in paths for name in spellings(keys))

    def shortest(names: Sequence[str]) -> str:
        clear = (name for name in reversed(names) if uses[name] == 1 and not name[0].isdigit())
        return next(clear, names[0])

    return [shortest(spellings(keys)) for keys in paths]


def _value(name: str, number: int) -> str:
    """Return a value of the form that a name suggests. No two are equal."""
    last_word = re.split(r"[._]", name.lower().removesuffix("_vault"))[-1]
    if "mail" in name.lower() and last_word in ("mail", "email", "address"):
        return f"substitute{number}@example.test"
    if last_word in ("ip", "ipv4", "address", "host"):
        return f"198.51.100.{number % 254 + 1}"
    if last_word in ("domain", "hostname", "fqdn"):
        return f"substitute{number}.test"
    if last_word == "port":
        return str(20000 + number)
    return f"substitute{number}"
