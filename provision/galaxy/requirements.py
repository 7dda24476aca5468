"""Provide the roles and collections that a repository of playbooks requires, and lacks.

What is installed stays in use, because `provision play` and ansible-playbook would use it, too.
"""

import os
import re
from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

lazy from packaging.specifiers import InvalidSpecifier, SpecifierSet

from provision.errors import DataError
from provision.galaxy import galaxy_cache
from provision.galaxy.checkout import is_role
from provision.installed_ansible import project_requirements
from provision.invocation.ansible_cfg import AnsibleSettings
from provision.located import load_yaml
from provision.notices import Notice
from provision.playbook.collections import DEFAULT_PATH, Collections
from provision.printing import inform

_KINDS = ("roles", "collections")
_RELEASE = re.compile(r"v?\d+(\.\d+)+")


@dataclass(frozen=True, slots=True)
class _Requirement:
    """An entry of a requirements file. Its kind is one of ``_KINDS``."""

    kind: str
    name: str
    version: str
    entry: Any


def of_project(
    playbook: Path, configured: AnsibleSettings, done: Collection[Path] = ()
) -> dict[str, str]:
    """Install what is missing, and return Ansible's variables with which a playbook finds it.

    Parameters:
        done: the files that are installed already.
    """
    base = playbook.absolute().parent
    roles = [base / "roles", *configured.roles_path]
    collections = [*configured.get("collections_path", _default_collections())]
    has_vendored = (base / "collections" / "ansible_collections").is_dir()
    existing = [base / "collections", *collections] if has_vendored else collections
    installed = Collections(existing)
    caches = []
    for file in project_requirements(base):
        if file.resolve() in done:
            continue
        missing: dict[str, list[Any]] = {kind: [] for kind in _KINDS}
        for requirement in _read(file):
            if folder := _find(requirement, base, roles, installed):
                _compare_versions(file, requirement, folder)
            else:
                missing[requirement.kind].append(requirement.entry)
        if any(missing.values()):
            cache = galaxy_cache.install(file, missing, Path.cwd(), existing, is_shared=True)
            caches.append(cache)
    if not caches:
        return {}
    roles_path = [*configured.roles_path, *(cache / "roles" for cache in caches)]
    return galaxy_cache.path_variables(roles_path, [*collections, *caches])


def _default_collections() -> Sequence[Path]:
    home = os.environ.get("ANSIBLE_HOME")
    return (Path(home, "collections"), *DEFAULT_PATH) if home else DEFAULT_PATH


def _read(file: Path) -> list[_Requirement]:
    """Return the requirements in a file. It has none if it belongs to another tool, like conda."""
    try:
        content = load_yaml(file)
        sections = content if isinstance(content, dict) else {"roles": content}
        roles = [*_with_included(_entries(sections.get("roles")))]
    except DataError as error:
        inform(
            Notice.warning(
                f"the requirements in {os.path.relpath(file)} are ignored: {error.message}"
            )
        )
        return []
    return [*map(_role, roles), *map(_collection, _entries(sections.get("collections")))]


def _entries(section: Any) -> list[Any]:
    entries = section if isinstance(section, list) else ()
    return [entry for entry in entries if isinstance(entry, str | dict)]


def _with_included(entries: Sequence[Any]) -> Iterator[Any]:
    for entry in entries:
        if isinstance(entry, dict) and "include" in entry:
            yield from _entries(load_yaml(Path(str(entry["include"]))))
        else:
            yield entry


def _role(entry: Any) -> _Requirement:
    """Return a role with the name of its folder. Its source may be ``SOURCE,VERSION,NAME``."""
    fields = entry if isinstance(entry, dict) else {"src": entry}
    text = str(fields.get("src") or fields.get("role") or fields.get("name") or "")
    source, version, name, *_ = [*map(str.strip, text.split(",")), "", ""]
    if fields.get("src") and fields.get("name"):
        name = str(fields["name"])
    if not name:
        name = re.sub(r"\.(git|tar\.gz)$", "", source.rstrip("/").rpartition("/")[2])
    return _Requirement("roles", name, str(fields.get("version") or version), entry)


def _collection(entry: Any) -> _Requirement:
    fields = entry if isinstance(entry, dict) else {"name": entry}
    name, version = (str(fields.get(key) or "") for key in ("name", "version"))
    return _Requirement("collections", name, version, entry)


def _find(
    requirement: _Requirement, base: Path, roles: Sequence[Path], installed: Collections
) -> Path | None:
    name = requirement.name
    if requirement.kind == "collections":  # The name of one from a URL or a path is not known.
        return installed.find(name) if re.fullmatch(r"\w+\.\w+", name) else None
    folders = [folder / name for folder in roles if name]
    folders += [base / name] if name and is_role(base / name) else []
    return next(filter(os.path.isdir, folders), None)


def _compare_versions(file: Path, requirement: _Requirement, folder: Path) -> None:
    version = _installed_version(folder)
    if version and not _satisfies(version, requirement.version):
        inform(
            Notice.warning(
                f"{os.path.relpath(file)} requires {requirement.name} {requirement.version}, "
                f"but the test uses version {version} in {folder}; remove or update that folder"
            )
        )


def _installed_version(folder: Path) -> str:
    """Return the version that ansible-galaxy has recorded, or "" for a folder of the project."""
    for record in (galaxy_cache.ROLE_RECORD, galaxy_cache.COLLECTION_RECORD):
        with suppress(DataError, AttributeError):
            content = load_yaml(folder / record)
            return str(content.get("collection_info", content).get("version") or "")
    return ""


def _satisfies(version: str, required: str) -> bool:
    """Return whether a version is in a range such as ``>=1.0,<2``. A branch cannot be compared."""
    if not _RELEASE.fullmatch(version):
        return True
    parts = (part.strip() for part in required.split(","))
    ranges = [f"=={part}" if _RELEASE.fullmatch(part) else part for part in parts]
    try:
        return version in SpecifierSet(",".join(ranges))
    except InvalidSpecifier:
        return True
