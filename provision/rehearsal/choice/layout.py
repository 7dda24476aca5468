"""Tell from the place of a file in a repository what it can mean for a playbook."""

import os
import re
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from provision.inventory import substitutes

_NOTICE = re.compile(
    r"(?i)(.*/)?(readme|licen[cs]e|copying|copyright|changelog|contributing|authors|codeowners)"
    r"(\.(md|rst|txt|adoc))?"
)
_PAGE = re.compile(r"(?i).*\.(md|rst|adoc)|docs?/.*")
_OF_TOOLS = re.compile(
    r"(.*/)?(\.(github|gitlab|circleci|vscode|idea)/.*|molecule/.*|renovate\.json|mkdocs\.yml"
    r"|\.config/(ansible-lint|yamllint).*"
    r"|\.(gitignore|editorconfig|ansible-lint.*|yamllint.*|pre-commit.*|travis\.yml|gitlab-ci\.yml))"
)
_CONTENT = ("files", "templates", "tasks", "handlers", "vars", "defaults", "meta")
_FOR_ALL = re.compile(
    r"(.*/)?(ansible\.cfg|(provision|requirements)\.ya?ml|\.gitattributes|\.gitmodules"
    rf"|{re.escape(substitutes.FILE)}|(\w+_plugins|library|module_utils|ansible_collections)/.*)"
)
_PLAY = re.compile(r"(?m)^[ -]{2,6}(hosts|(ansible\.builtin\.)?import_playbook):")
_LIST = re.compile(r"(?:\s*(?:#.*|---.*)?\n)*+ *- ")
_VARIABLE_FOLDERS = ("group_vars", "host_vars")
_READING_PLUGINS = ("action_plugins", "filter_plugins", "lookup_plugins", "test_plugins")


def is_for_all(name: Path) -> bool:
    """Return whether a file can change any task, as settings and plugins can."""
    is_content = not {"files", "templates"}.isdisjoint(name.parts)
    return bool(_FOR_ALL.fullmatch(name.as_posix())) and not is_content and not is_document(name)


def is_document(name: Path) -> bool:
    """Return whether a file is for readers or for other tools, unless a play names it."""
    return is_about_project(name) or bool(_PAGE.fullmatch(name.as_posix()))


def is_about_project(name: Path) -> bool:
    """Return whether a document is one from which no program builds anything, such as a site."""
    return any(pattern.fullmatch(name.as_posix()) for pattern in (_NOTICE, _OF_TOOLS))


def is_aside(name: Path) -> bool:
    """Return whether a role's own tasks do not use one of its files."""
    return bool(name.parts) and name.parts[0] not in _CONTENT and is_document(name)


def has_variables(name: Path) -> bool:
    return not set(name.parts).isdisjoint(_VARIABLE_FOLDERS)


def is_playbook(file: Path) -> bool:
    with suppress(OSError):
        if file.suffix in (".yml", ".yaml") and set(file.parts[-2:]).isdisjoint(_CONTENT):
            text = file.read_text("utf-8-sig", "replace")
            return bool(_LIST.match(text) and _PLAY.search(text))
    return False


def is_in_role(file: Path, root: Path) -> bool:
    """Return whether a file belongs to one of the roles below a repository's top."""
    return any(
        folder.parent.name == "roles" or any((folder / "tasks").glob("main.*"))
        for folder in file.parents
        if root in folder.parents and not any(map(is_playbook, folder.glob("*.y*ml")))
    )


def is_named_by_script(file: Path, inventory: Path) -> bool:
    """Return whether an inventory is a script that has a file's name in quotes."""
    if not inventory.is_file() or not os.access(inventory, os.X_OK):
        return False
    name = re.escape(file.name)
    return bool(re.search(rf"""[/'"]{name}['"]""", inventory.read_text("utf-8", "replace")))


def needs_its_name(name: str) -> bool:
    """Return whether a template in a path is unlikely to stand for this entry of a folder."""
    return name.startswith(".") or name in ("roles", "collections", *_VARIABLE_FOLDERS)


def plugin_files(folder: Path) -> Iterator[Path]:
    """Yield the plugins beside a playbook that can read variables."""
    for name in _READING_PLUGINS:
        yield from sorted((folder / name).glob("*.py"))


def without_extension(name: str) -> str:
    return re.sub(r"\.(ya?ml|json)$", "", name)


def names_in(file: Path, root: Path) -> Iterator[str]:
    """Yield the parts of a path that could be the name of a host or a group."""
    for part in file.relative_to(root).parts if file.is_relative_to(root) else [file.name]:
        yield from pieces(part)


def pieces(name: str) -> Iterator[str]:
    """Yield the runs of neighboring words in a name, such as `web1` for `port_web1`."""
    edges = [match.start() for match in re.finditer(r"[._-]", name)]
    starts, ends = [0, *(edge + 1 for edge in edges)], [*edges, len(name)]
    yield from (name[start:end] for start in starts for end in ends if start < end)
