"""Let playbooks find the role or collection in whose checkout they are, and its requirements."""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from provision.galaxy import galaxy_cache
from provision.installed_ansible import ansible_program as ansible_program
from provision.invocation.ansible_cfg import AnsibleSettings
from provision.located import load_yaml
from provision.playbook.collections import DEFAULT_PATH, SHIPPED

_REQUIREMENTS = (
    "requirements", "meta/requirements", "roles/requirements", "collections/requirements",
    "tests/requirements",
)  # fmt: skip
_NAME = re.compile(r"\w[\w.-]*")


@dataclass(frozen=True, slots=True)
class Checkout:
    """The folders of the role and of the collection around a path. Each may be None."""

    role: Path | None = None
    collection: Path | None = None

    @classmethod
    def around(cls, path: Path) -> Checkout:
        """Search from a file or folder up to the root of its repository."""
        role, path = None, path.resolve()
        for folder in (path, *path.parents):
            if (folder / "galaxy.yml").is_file():
                return cls(role or (folder if is_role(folder) else None), folder)
            # A scenario or a folder of tests may have a tasks/main.yml of its own.
            is_helper = folder.parent.name == "molecule" or folder.name == "tests"
            if role is None and is_role(folder) and not is_helper:
                role = folder
            if (folder / ".git").exists():
                break
        return cls(role)

    @property
    def folders(self) -> list[Path]:
        return [folder for folder in (self.role, self.collection) if folder]

    def install(self, files: Sequence[Path], configured: AnsibleSettings) -> list[Path]:
        """Install what these files and galaxy.yml require, and return the folders in the cache."""
        wanted = [(file, load_yaml(file)) for file in dict.fromkeys(files)]
        # provision has its own versions of all modules that the shipped roles use.
        if self.collection and ".".join(_collection_name(self.collection)) != SHIPPED:
            galaxy = self.collection / "galaxy.yml"
            versions = _mapping(_mapping(load_yaml(galaxy)).get("dependencies"))
            entries = [{"name": name, "version": version} for name, version in versions.items()]
            wanted.append((galaxy, {"collections": entries}))
        root = next(iter(self.folders), Path.cwd())
        collections = configured.get("collections_path", DEFAULT_PATH)
        return [
            galaxy_cache.install(file, content, root, collections)
            for file, content in wanted
            if (any(content.values()) if isinstance(content, dict) else content)
        ]

    def search_paths(
        self, scratch: Path, installed: Sequence[Path], configured: AnsibleSettings
    ) -> dict[str, str]:
        """Return Ansible's variables with which the checkout comes before any installed copy.

        Parameters:
            scratch: receives links to the checkout.
            installed: the result of ``install``.
        """
        for name, target in dict(self._links()).items():
            (scratch / name).parent.mkdir(parents=True, exist_ok=True)
            (scratch / name).symlink_to(target)
        roles = [
            scratch / "roles",
            *([self.collection / "roles"] if self.collection else []),
            *configured.get("roles_path", ()),
            *(folder / "roles" for folder in installed),
            *configured.roles_path,
            *([self.role.parent] if self.role else []),
        ]
        collections = [
            scratch,
            *installed,
            *configured.get("collections_path", DEFAULT_PATH),
        ]
        return galaxy_cache.path_variables(roles, collections)

    def _links(self) -> Iterator[tuple[str, Path]]:
        if self.role:
            yield from ((f"roles/{name}", self.role) for name in _role_names(self.role))
        if self.collection:
            words = _collection_name(self.collection)
            if all(map(_NAME.fullmatch, words)):
                yield "/".join(["ansible_collections", *words]), self.collection


def is_role(folder: Path) -> bool:
    return any(path for part in ("tasks", "meta") for path in (folder / part).glob("main*"))


def yaml_files(folder: Path, *stems: str) -> list[Path]:
    """Return the files with these names and either extension that exist."""
    paths = (folder / f"{stem}.{extension}" for stem in stems for extension in ("yml", "yaml"))
    return [path for path in paths if path.is_file()]


def requirement_files(folders: Sequence[Path]) -> list[Path]:
    return [file for folder in folders for file in yaml_files(folder, *_REQUIREMENTS)]


def _mapping(value: Any) -> Mapping[str, Any]:
    return value if isinstance(value, dict) else {}


def _collection_name(collection: Path) -> list[str]:
    """Return the namespace and the name in a collection's galaxy.yml."""
    galaxy = _mapping(load_yaml(collection / "galaxy.yml"))
    return [str(galaxy.get(key, "")) for key in ("namespace", "name")]


def _role_names(role: Path) -> list[str]:
    """Return the name of a role's folder, and its name in Galaxy with and without a namespace."""
    info: dict[str, Any] = {}
    for file in yaml_files(role, "meta/main"):
        info |= _mapping(_mapping(load_yaml(file)).get("galaxy_info"))
    short = str(info.get("role_name") or re.sub(r"^ansible[-_](role[-_])?|^.*\.", "", role.name))
    owner = str(info.get("namespace") or info.get("author") or "")
    names = [short, f"{owner}.{short}", f"{owner.lower()}.{short}"]
    return [role.name, *filter(_NAME.fullmatch, names)]
