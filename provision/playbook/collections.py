"""Ansible's collections: find them, and follow the redirects of modules that moved.

https://docs.ansible.com/ansible/latest/collections_guide/collections_using_playbooks.html
"""

import functools
import re
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple

from provision.errors import DataError, nearest
from provision.installed_ansible import ansible_sites, installed_ansible
from provision.located import plain_yaml
from provision.resources import shipped_collection

BUILTIN = ("ansible.builtin", "ansible.legacy")
SHIPPED = "provision.cluster"
DEFAULT_PATH = (Path("~/.ansible/collections"), Path("/usr/share/ansible/collections"))
_FOLDER = "ansible_collections"


class Route(NamedTuple):
    """The routing entry for one plugin in a collection's ``meta/runtime.yml``.

    Parameters:
        redirect: the new full name, if the plugin has moved.
        removed: the reason, if the plugin was removed.
        action: the action plugin that a module needs.
    """

    redirect: str | None = None
    removed: str | None = None
    action: str | None = None


class Collections:
    """Find collections and what they contain.

    Parameters:
        path: folders of collections, which come before the shipped collection and those of the
            installed Ansible.
    """

    def __init__(self, path: Sequence[Path] = DEFAULT_PATH) -> None:
        self._path = [folder.expanduser() for folder in path]
        self._playbook_folders: list[Path] = []
        self._cache: dict[str, Path | None] = {}

    def set_path(self, path: Sequence[Path]) -> None:
        """Replace the folders of collections."""
        self._path = [folder.expanduser() for folder in path]
        self._cache.clear()

    def add_playbook(self, base: Path) -> None:
        """Add the folder ``collections`` beside a playbook. It comes before all others."""
        folder = base / "collections"
        if folder not in self._playbook_folders and folder.is_dir():
            self._playbook_folders.append(folder)
            self._cache.clear()

    def find(self, name: str) -> Path | None:
        """Return the folder of a collection such as ``community.general``, or None."""
        if name not in self._cache:
            namespace, _, short = name.partition(".")
            paths = [folder / namespace / short for folder in self.folders()]
            if name == SHIPPED:
                paths.insert(len(self._playbook_folders) + len(self._path), shipped_collection())
            self._cache[name] = next((path for path in paths if path.is_dir()), None)
        return self._cache[name]

    def of_playbook(self, path: Path) -> str | None:
        """Return the collection that contains a playbook, or None."""
        parts = path.absolute().parts
        if _FOLDER not in parts:
            return None
        start = len(parts) - parts[::-1].index(_FOLDER)
        name = ".".join(parts[start : start + 2])
        folder = self.find(name)
        return name if folder and folder.samefile(Path(*parts[: start + 2])) else None

    def playbook(self, name: str) -> Path | None:
        """Return the file of a playbook by its full name (``my.collection.site``), or None."""
        collection, short = split_name(name)
        folder = self.find(collection) if collection else None
        if folder is None:
            return None
        stem = re.sub(r"\.(ya?ml|json)$", "", short).replace(".", "/")
        paths = (folder / "playbooks" / f"{stem}.{ending}" for ending in ("yml", "yaml", "json"))
        return next((path for path in paths if path.is_file()), None)

    def playbook_names(self, collection: str) -> list[str]:
        """Return the short names of a collection's playbooks."""
        folder = self.find(collection)
        return sorted({path.stem for path in folder.glob("playbooks/*.y*ml")}) if folder else []

    def role_names(self, collection: str) -> list[str]:
        """Return the short names of a collection's roles."""
        folder = self.find(collection)
        return sorted(path.name for path in folder.glob("roles/*/")) if folder else []

    def playbook_hint(self, name: str) -> str | None:
        """Return a hint for a missing playbook, if its name starts with an installed collection."""
        collection, short = split_name(name)
        names = self.playbook_names(collection) if collection and "/" not in name else []
        if not names:
            return None
        if match := nearest(short, names):
            return f"did you mean '{collection}.{match}'?"
        return f"run `provision doc {collection}` to list its playbooks"

    def folders(self) -> list[Path]:
        """Return all folders of collections, highest precedence first."""
        return [
            folder if folder.name == _FOLDER else folder / _FOLDER
            for folder in (*self._playbook_folders, *self._path, *ansible_sites())
        ]

    def names(self) -> list[str]:
        """Return the names of all installed collections."""
        names = {
            f"{entry.parent.name}.{entry.name}"
            for folder in self.folders()
            for entry in folder.glob("*/*")
            if (entry / "plugins").is_dir() or (entry / "roles").is_dir()
        }
        return sorted({*names, SHIPPED})

    def route(self, kind: str, collection: str, name: str) -> Route:
        """Return a collection's routing entry for a plugin.

        Parameters:
            kind: ``modules``, ``action`` or ``module_utils``.
        """
        if collection in BUILTIN:
            return _route(_builtin_entry(kind, name))
        path = self.find(collection)
        if path is None:
            return Route()
        return _route(_mapping(_mapping(_runtime(path).get("plugin_routing")).get(kind)).get(name))

    def plugin_folder(self, kind: str, name: str) -> Path | None:
        """Return the folder in which a plugin with a full name would be, unless it has moved."""
        collection, short = split_name(name)
        folder = self.find(collection) if collection else None
        if folder is None or self.route(kind, collection, short) != Route():
            return None
        return folder / "plugins" / kind

    def action_groups(self, collection: str) -> Mapping[str, Any]:
        """Return the groups of modules that a collection declares."""
        path = self.find(collection) if collection not in BUILTIN else None
        return _mapping(_runtime(path).get("action_groups")) if path else {}


def _route(entry: Any) -> Route:
    if not isinstance(entry, dict):
        return Route()
    tombstone = entry.get("tombstone")
    removed = str(tombstone.get("warning_text") or "it was removed") if tombstone else None
    return Route(entry.get("redirect"), removed, entry.get("action_plugin"))


@functools.cache
def _runtime(collection: Path) -> Mapping[str, Any]:
    """Return the contents of a collection's ``meta/runtime.yml``."""
    try:
        path = collection / "meta" / "runtime.yml"
        return _mapping(plain_yaml(path.read_text(encoding="utf-8"), str(path)))
    except OSError, UnicodeDecodeError, DataError:
        return {}


def _mapping(value: Any) -> Mapping[str, Any]:
    return value if isinstance(value, dict) else {}


def _builtin_entry(kind: str, name: str) -> Any:
    """Return an entry of ansible-core's own routing.

    Parse only this entry, because parsing the whole file takes a second.
    """
    _, _, rest = _builtin_sections().get(kind, "").partition(f"\n    {name}:\n")
    match = re.match(r"(?:      .*\n)+", rest)
    return plain_yaml(match[0], name) if match else None


@functools.cache
def _builtin_sections() -> dict[str, str]:
    ansible = installed_ansible()
    if ansible is None:
        return {}
    try:
        text = (ansible.core / "config" / "ansible_builtin_runtime.yml").read_text("utf-8")
    except OSError:
        return {}
    parts = re.split(r"\n  (\w+):(?=\n)", text)
    return {kind: f"{section}\n" for kind, section in zip(parts[1::2], parts[2::2], strict=True)}


def follow_redirects(collections: Collections, kind: str, name: str) -> tuple[str, Route]:
    """Return the current full name of a plugin that may have moved, and its last Route."""
    seen: set[str] = set()
    while True:
        collection, _, short = name.rpartition(".")
        route = collections.route(kind, collection, short)
        if route.redirect is None or name in seen:
            return name, route
        seen.add(name)
        name = route.redirect


def split_name(name: str) -> tuple[str, str]:
    """Split ``community.general.ini_file`` into ``("community.general", "ini_file")``.

    The collection of a short name is "". Names of modules in subfolders contain more dots.
    """
    words = name.split(".", 2)
    return (f"{words[0]}.{words[1]}", words[2]) if len(words) == 3 else ("", name)
