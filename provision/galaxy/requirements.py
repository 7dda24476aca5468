"""Provide the roles and collections that a repository of playbooks requires.

What is installed stays in use if it has the required version, so that no download is needed.
"""

import os
import re
from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

lazy from packaging.specifiers import InvalidSpecifier, SpecifierSet

from provision.errors import DataError, UsageError
from provision.galaxy import galaxy_cache
from provision.galaxy.checkout import is_role
from provision.installed_ansible import ansible_command, project_requirements
from provision.invocation.ansible_cfg import AnsibleSettings
from provision.located import load_yaml
from provision.notices import Notice
from provision.playbook.collections import DEFAULT_PATH, Collections
from provision.printing import inform

_KINDS = ("roles", "collections")
_COLLECTION_NAME = re.compile(r"\w+\.\w+")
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
    """Install what is needed, and return Ansible's variables with which a playbook finds it.

    Parameters:
        done: the files that are installed already.

    Raises:
        UsageError: the playbook would get another version than a file requires.
    """
    base = playbook.absolute().parent
    roles = list(configured.roles_path)
    collections = [*configured.get("collections_path", _default_collections())]
    has_vendored = (base / "collections" / "ansible_collections").is_dir()
    existing = [base / "collections", *collections] if has_vendored else collections
    installed, files = Collections(existing), project_requirements(base)
    before: list[Path] = []
    after: list[Path] = []
    for file in files:
        if file.resolve() in done:
            continue
        missing: list[_Requirement] = []
        outdated: list[_Requirement] = []
        for requirement in _read(file):
            folder = _find(requirement, base, [base / "roles", *roles], installed)
            if folder is None:
                missing.append(requirement)
            elif not _has_version(folder, requirement):
                outdated.append(requirement)
        # The dependencies of a missing role must not hide the project's own roles.
        for caches, wanted in ((after, missing), (before, outdated)):
            if wanted:
                caches.append(_install(file, wanted, existing))
    roles = [*(c / "roles" for c in before), *roles, *(c / "roles" for c in after)]
    collections = [*before, *after, *collections]
    require_versions(files, base, roles, collections)
    return galaxy_cache.path_variables(roles, collections) if before or after else {}


def _install(file: Path, wanted: Sequence[_Requirement], existing: Sequence[Path]) -> Path:
    """Return the cache's folder. Raises UsageError if an installed copy could stand in unseen."""
    content = {kind: [own.entry for own in wanted if own.kind == kind] for kind in _KINDS}
    folder = galaxy_cache.install(file, content, Path.cwd(), existing, is_shared=True)
    names = [own.name for own in wanted if own.kind == "collections"]
    has_unknown_name = not all(map(_COLLECTION_NAME.fullmatch, names))
    if has_unknown_name and not galaxy_cache.is_complete(folder):
        raise UsageError(
            f"cannot install the collections that {os.path.relpath(file)} names by a URL or a "
            "path, so the playbook could get other versions",
            hint="correct the cause in the warning above, or remove these entries",
        )
    return folder


def require_versions(
    files: Sequence[Path], base: Path, roles: Sequence[Path], collections: Sequence[Path]
) -> None:
    """Raise UsageError if a playbook in ``base`` would get another version than is required."""
    installed = Collections([base / "collections", *collections])
    for file in files:
        for requirement in _read(file, warns=False):
            folder = _find(requirement, base, [base / "roles", *roles], installed)
            if folder and not _has_version(folder, requirement):
                shown = os.path.relpath(file)
                command = ansible_command("ansible-galaxy", "install", "--force", "-r", shown)
                raise UsageError(
                    f"{shown} requires {requirement.name} {requirement.version}, but the playbook "
                    f"would get version {_installed_version(folder) or 'unknown'} in {folder}",
                    hint=f"remove that folder, or update it with `{command}`",
                )


def replaced(file: Path, successor: Path) -> set[str]:
    """Return the names that a later form of a requirements file requires otherwise."""
    later = _read(successor, warns=False) if successor.is_file() else []
    return {own.name for own in _read(file, warns=False) if own not in later} - {""}


def is_installed(folder: Path) -> bool:
    """Return whether ansible-galaxy has installed a role or a collection in a folder."""
    records = (galaxy_cache.ROLE_RECORD, galaxy_cache.COLLECTION_RECORD)
    return any((folder / record).is_file() for record in records)


def _default_collections() -> Sequence[Path]:
    home = os.environ.get("ANSIBLE_HOME")
    return (Path(home, "collections"), *DEFAULT_PATH) if home else DEFAULT_PATH


def _read(file: Path, *, warns: bool = True) -> list[_Requirement]:
    """Return the requirements in a file. It has none if it belongs to another tool, like conda."""
    try:
        content = load_yaml(file)
        sections = content if isinstance(content, dict) else {"roles": content}
        roles = [*_with_included(_entries(sections.get("roles")))]
    except DataError as error:
        if warns:
            shown = os.path.relpath(file)
            inform(Notice.warning(f"the requirements in {shown} are ignored: {error.message}"))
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
        return installed.find(name) if _COLLECTION_NAME.fullmatch(name) else None
    folders = [folder / name for folder in roles if name]
    folders += [base / name] if name and is_role(base / name) else []
    return next(filter(os.path.isdir, folders), None)


def _has_version(folder: Path, requirement: _Requirement) -> bool:
    """Return whether a folder fulfills a requirement. The project's own folders always do."""
    if not is_installed(folder) or requirement.version in ("", "*"):
        return True
    version = _installed_version(folder)
    if requirement.kind == "collections":
        return _satisfies(version, requirement.version)
    return version.removeprefix("v") == requirement.version.removeprefix("v")  # a git reference


def _installed_version(folder: Path) -> str:
    """Return the version that ansible-galaxy has recorded, or "" for a folder of the project."""
    for record in (galaxy_cache.ROLE_RECORD, galaxy_cache.COLLECTION_RECORD):
        with suppress(DataError, AttributeError):
            content = load_yaml(folder / record)
            return str(content.get("collection_info", content).get("version") or "")
    return ""


def _satisfies(version: str, required: str) -> bool:
    """Return whether a version is in a range such as ``>=1.0,<2``."""
    if not _RELEASE.fullmatch(version):  # such as a prerelease, which only its own pin selects
        return version in required
    parts = (part.strip() for part in required.split(","))
    ranges = [f"=={part}" if _RELEASE.fullmatch(part) else part for part in parts]
    try:
        return version in SpecifierSet(",".join(ranges))
    except InvalidSpecifier:  # A collection does not record the branch that it is from.
        return True
