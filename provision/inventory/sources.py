"""Read inventory sources: files, folders, scripts, and lists of hosts."""

from __future__ import annotations

import re
from collections.abc import Sequence
from pathlib import Path

from provision.errors import DataError, InventoryError, Location
from provision.inventory.ini_format import read_ini
from provision.inventory.inventory import Inventory
from provision.inventory.model import InventoryData
from provision.inventory.script import is_script, read_script, read_with_ansible
from provision.inventory.variable_files import read_source
from provision.inventory.vault import Vault
from provision.inventory.yaml_format import PluginNeeded, read_yaml
from provision.located import parse_yaml

YAML_EXTENSIONS = (".yml", ".yaml", ".json")
IGNORED_EXTENSIONS = (
    *(".pyc", ".pyo", ".swp", ".bak", "~", ".rpm", ".md", ".txt", ".rst"),
    *(".orig", ".cfg", ".retry"),
)
IGNORED_FOLDERS = ("group_vars", "host_vars", "vars_plugins")

STRICT_HINT = "use --strict to treat this as an error"
"""The end of warnings about mistakes that Ansible accepts."""

_INI_SECTION = re.compile(r"^\s*\[[^\]]+\]\s*$", re.MULTILINE)


def load_inventory(
    sources: Sequence[str],
    *,
    vault: Vault | None = None,
    strict: bool = True,
    merges: bool = False,
    group_names: str = "ignore",
) -> Inventory:
    """Read inventory sources. Variables of later sources have the higher precedence.

    Parameters:
        sources: files (YAML, INI, or executable scripts), folders of such files, or lists of hosts
            with at least one comma, such as ``web1,web2,``.
        vault: passwords for encrypted files.
        strict: treat a missing source as an error instead of a warning.
        merges: merge dictionaries that are set in several places, instead of replacing them.
        group_names: how to treat characters in group names that are invalid in variable names:
            ``ignore`` them, ``never`` replace them but warn, replace them ``silently``, or
            ``always`` replace them and warn.

    Raises:
        InventoryError: a source cannot be read or is invalid.
    """
    data, folders = _read(sources, vault, strict, InventoryData(merges, group_names))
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
    plugin: PluginNeeded | None = None
    for source in sources:
        path = Path(source)
        if "," in source and not _exists(path):
            _read_host_list(source, data)
        elif not strict and not _exists(path):
            data.warnings.append(f"there is no inventory {path}; {STRICT_HINT}")
        else:
            try:
                _read_path(path, data, vault)
            except PluginNeeded as error:
                plugin = error
            folders.append(_variables_folder(path))
    if plugin is not None:
        # Read all sources again, because plugins such as `constructed` use their hosts.
        data = data.new()
        read_with_ansible(sources, vault, strict, plugin.at, data)
    data.source = None
    data.complete()
    return data, list(dict.fromkeys(folders))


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
    data.source = source
    for entry in filter(None, (part.strip() for part in source.split(","))):
        data.add_entry(entry, data.groups["ungrouped"], Location(f"inventory '{source}'"))


def _read_path(path: Path, data: InventoryData, vault: Vault | None) -> None:
    at = Location(str(path))
    if not _exists(path):
        raise InventoryError(
            "this inventory does not exist",
            at=at,
            hint=f"add a comma for a list of hosts: -i '{path},'" if "/" not in str(path) else None,
        )
    try:
        if path.is_dir():
            for entry in sorted(path.iterdir(), key=lambda entry: entry.name):
                if not _is_ignored(entry):
                    _read_path(entry, data, vault)
            return
        data.source = str(path)
        if is_script(path):
            read_script(path, data)
        else:
            _read_file(path, data, vault)
    except OSError as error:
        raise InventoryError(f"cannot read this inventory: {error.strerror}", at=at) from None


def _exists(path: Path) -> bool:
    try:
        return path.exists()
    except (OSError, ValueError):  # the name is too long or contains a null byte
        return False


def _is_ignored(entry: Path) -> bool:
    if entry.is_dir():
        return entry.name in IGNORED_FOLDERS or entry.name.startswith(".")
    return entry.name.startswith(".") or entry.name.endswith((*IGNORED_EXTENSIONS, ".ini~"))


def _read_file(path: Path, data: InventoryData, vault: Vault | None) -> None:
    try:
        text = read_source(path, vault, escape=path.suffix not in YAML_EXTENSIONS)
        if path.suffix in YAML_EXTENSIONS:
            read_yaml(parse_yaml(text, str(path), trusted=True), str(path), data)
        elif path.suffix or _INI_SECTION.search(text):
            read_ini(text, str(path), data)
        else:
            _read_unknown_format(text, str(path), data)
    except DataError as error:
        if isinstance(error, InventoryError):
            raise
        raise InventoryError(error.message, at=error.at, hint=error.hint) from None


def _read_unknown_format(text: str, file: str, data: InventoryData) -> None:
    """Read a file without extension or INI section: as YAML if it is a mapping, or else as INI."""
    try:
        parsed = parse_yaml(text, file, trusted=True)
    except DataError:  # also for a comment that is not UTF-8
        parsed = None
    if isinstance(parsed, dict):
        read_yaml(parsed, file, data)
    else:
        read_ini(text, file, data)
