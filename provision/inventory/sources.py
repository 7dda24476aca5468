"""Read inventory sources: files, folders, scripts, and lists of hosts."""

import re
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from provision import outside
from provision.errors import DataError, InventoryError, Location
from provision.inventory.ini_format import read_ini
from provision.inventory.inventory import Inventory
from provision.inventory.model import InventoryData
from provision.inventory.script import is_script, read_script
from provision.inventory.toml_format import parse_toml
from provision.inventory.variable_files import read_source
from provision.inventory.vault import Vault
from provision.inventory.yaml_format import plugin_location, read_yaml
from provision.located import parse_yaml
from provision.paths import is_missing
lazy from provision.inventory import plugins

YAML_EXTENSIONS = (".yml", ".yaml", ".json")
IGNORED_EXTENSIONS = (
    *(".pyc", ".pyo", ".swp", ".bak", "~", ".rpm", ".md", ".txt", ".rst"),
    *(".orig", ".cfg", ".retry"),
)
IGNORED_FOLDERS = ("group_vars", "host_vars", "vars_plugins")

STRICT_HINT = "use --strict to treat this as an error"
"""The end of warnings about mistakes that Ansible accepts."""

_INI_SECTION = re.compile(r"^\s*\[[^\]]+\]\s*$", re.MULTILINE)
_PLUGIN_KEY = re.compile(r"^plugin: ", re.MULTILINE)


@dataclass(frozen=True)
class _Part:
    """A file, or a list of hosts.

    Parameters:
        read: adds its content to an inventory. It is None for the configuration of a plugin.
        plugin_at: where that configuration names the plugin.
    """

    name: str
    read: Callable[[InventoryData], None] | None = None
    is_script: bool = False
    plugin_at: Location | None = None


def load_inventory(
    sources: Sequence[str],
    *,
    vault: Vault | None = None,
    strict: bool = True,
    merges: bool = False,
    group_names: str = "ignore",
    ignored_extensions: Sequence[str] | None = None,
    ignored_patterns: Sequence[str] = (),
) -> Inventory:
    """Read inventory sources. Variables of later sources have the higher precedence.

    Parameters:
        sources: files (YAML, INI, TOML, or executable scripts), folders of such files, or lists of
            hosts with at least one comma, such as ``web1,web2,``.
        vault: passwords for encrypted files.
        strict: treat a missing source as an error instead of a warning.
        merges: merge dictionaries that are set in several places, instead of replacing them.
        group_names: how to treat characters in group names that are invalid in variable names:
            ``ignore`` them, ``never`` replace them but warn, replace them ``silently``, or
            ``always`` replace them and warn.
        ignored_extensions: the files in folders that are no sources, instead of the usual ones.
        ignored_patterns: regular expressions for the names of more such files and folders.

    Raises:
        InventoryError: a source cannot be read or is invalid.
    """
    data = InventoryData(merges, group_names)
    data.ignored_extensions, data.ignored_patterns = ignored_extensions, ignored_patterns
    data, folders = _read(sources, vault, strict, data)
    return Inventory(data, folders, vault, sources)


def refresh_inventory(inventory: Inventory) -> None:
    """Read the sources of an inventory again, including scripts.

    As in Ansible, files in group_vars and host_vars are not read again.

    Raises:
        InventoryError: a source cannot be read or is invalid.
    """
    data, _ = _read(inventory.sources, inventory.vault, strict=False, data=inventory.new_data())
    inventory.replace(data)


def _read(
    sources: Sequence[str], vault: Vault | None, strict: bool, data: InventoryData
) -> tuple[InventoryData, list[Path]]:
    """Return the contents of all sources, and the folders of their variable files."""
    folders: list[Path] = []
    parts: list[_Part] = []
    for source in sources:
        path = Path(source)
        if "," in source and not path.exists():
            parts.append(_Part(source, partial(_read_host_list, source)))
        elif not strict and not path.exists():
            data.warnings.append(f"there is no inventory {path}; {STRICT_HINT}")
        else:
            parts += _parts_of(path, vault, data)
            folders.append(_variables_folder(path))
    if any(part.plugin_at or part.is_script for part in parts):
        outside.note(outside.PROGRAM)
    if any(part.plugin_at for part in parts):
        parts = _with_ansible(parts, sources, vault, strict)
    for part in parts:
        data.source = part.name
        if part.read is None:
            data.warnings.append(f"ansible-core's settings leave out the inventory {part.name}")
            continue
        with _inventory_errors(Path(part.name)):
            part.read(data)
    data.source = None
    data.complete()
    return data, list(dict.fromkeys(folders))


def _with_ansible(
    parts: Sequence[_Part], sources: Sequence[str], vault: Vault | None, strict: bool
) -> list[_Part]:
    """Let ansible-core run the plugins. It runs the scripts too, so that each runs only once."""
    plugin_at = next(part.plugin_at for part in parts if part.plugin_at)
    files = [Path(part.name) for part in parts if part.plugin_at or part.is_script]
    changes = plugins.changes_of(files, sources, vault, strict, plugin_at)

    def with_changes(part: _Part) -> _Part:
        if Path(part.name) not in changes:
            return part
        at = part.plugin_at or Location(part.name)
        return _Part(part.name, partial(plugins.apply_changes, changes[Path(part.name)], at))

    return list(map(with_changes, parts))


def _variables_folder(path: Path) -> Path:
    """Return the folder that has the group_vars and host_vars of a source.

    As in Ansible, links are not followed, except for those that `up` makes to a cluster's state.
    """
    if path.is_dir():
        return path
    if path.is_symlink():
        target = path.readlink()
        if path.absolute().parts[-4:] == (".provision", *target.parts[-3:]):
            return target.parent
    return path.parent


def _read_host_list(source: str, data: InventoryData) -> None:
    for entry in filter(None, (part.strip() for part in source.split(","))):
        data.add_entry(entry, data.groups["ungrouped"], Location(f"inventory '{source}'"))


def _parts_of(
    path: Path, vault: Vault | None, data: InventoryData, *, in_folder: bool = False
) -> Iterator[_Part]:
    at = Location(str(path))
    if is_missing(path):
        raise InventoryError(
            "this inventory does not exist",
            at=at,
            hint=f"add a comma for a list of hosts: -i '{path},'" if "/" not in str(path) else None,
        )
    with _inventory_errors(path):
        if path.is_dir():
            for entry in sorted(path.iterdir(), key=lambda entry: entry.name):
                if not _is_ignored(entry, data) and not _is_other_document(entry, vault, data):
                    yield from _parts_of(entry, vault, data, in_folder=True)
        elif is_script(path):
            yield _Part(str(path), partial(read_script, path), is_script=True)
        else:
            yield _parse_file(path, vault, in_folder=in_folder)


@contextmanager
def _inventory_errors(path: Path) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        message = f"cannot read this inventory: {error.strerror}"
        raise InventoryError(message, at=Location(str(path))) from None
    except InventoryError:
        raise
    except DataError as error:
        raise InventoryError(error.message, at=error.at, hint=error.hint) from None


def _is_ignored(entry: Path, data: InventoryData) -> bool:
    name, extensions = entry.name, data.ignored_extensions
    if name.startswith(".") or any(_matches(p, name, data) for p in data.ignored_patterns):
        return True
    if entry.is_dir():
        return name in IGNORED_FOLDERS
    return name.endswith(IGNORED_EXTENSIONS if extensions is None else tuple(extensions))


def _matches(pattern: str, name: str, data: InventoryData) -> bool:
    try:
        return bool(re.search(pattern, name))
    except re.error as error:
        warning = f"ignoring {pattern!r} in ignore_patterns: it is no regular expression: {error}"
        if warning not in data.warnings:
            data.warnings.append(warning)
        return False


def _is_other_document(file: Path, vault: Vault | None, data: InventoryData) -> bool:
    """Return whether a file that is usually ignored, such as README.md, is no inventory."""
    if not file.name.endswith(IGNORED_EXTENSIONS) or file.is_dir() or is_script(file):
        return False
    try:
        if read := _parse_file(file, vault).read:
            read(data.new())
    except DataError:
        data.warnings.append(
            f"ignoring {file}, which is not a valid inventory; "
            "add its extension to inventory_ignore_extensions"
        )
        return True
    return False


def _parse_file(path: Path, vault: Vault | None, *, in_folder: bool = False) -> _Part:
    """Tell a file's format from its extension, or else from its content."""
    file = str(path)
    may_be_ini = path.suffix not in YAML_EXTENSIONS
    text = read_source(path, vault, escape=may_be_ini)
    if path.suffix == ".toml" and (groups := parse_toml(text, file)):
        return _Part(file, partial(read_yaml, groups, file, in_folder=in_folder))
    looks_like_ini = bool(path.suffix or _INI_SECTION.search(text))
    as_ini = _Part(file, partial(read_ini, text, file))
    # A plugin can accept any extension, such as .config.
    if may_be_ini and looks_like_ini and not _PLUGIN_KEY.search(text):
        return as_ini
    try:
        parsed = parse_yaml(text, file, trusted=True)
    except DataError:  # also for a comment that is not UTF-8
        if may_be_ini:
            return as_ini
        raise
    if plugin_at := plugin_location(parsed, file):
        return _Part(file, plugin_at=plugin_at)
    if may_be_ini and not isinstance(parsed, dict):
        return as_ini
    return _Part(file, partial(read_yaml, parsed, file, in_folder=in_folder))
