"""Read the files of a project that its services mount."""

import os
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from itertools import islice
from pathlib import Path
from typing import NoReturn

from provision.compose.confidential import Confidential
from provision.compose.long_form import PROJECT_KEY
from provision.compose.stack import Stack
from provision.stacks.ignored_files import ignored_by_git
from provision.stacks.request import ProjectFile, ProjectPath
from provision.stacks.specs import binds

MAX_FILES, MAX_FILE_KIB, MAX_KIB = 100, 500, 2048
"""The limits of one mount. Every manager keeps all configs in memory."""

SKIPPED = (".provision", ".git", ".gitkeep", ".gitignore", ".keep", ".DS_Store", "__pycache__")


def read_paths(stack: Stack) -> dict[str, ProjectPath]:
    """Return the project's mounted paths by their absolute names."""
    sources = set()
    for spec, section in zip(stack.services, stack.sections.get("services", ()), strict=False):
        targets = [e.text("target") for e in section.entries("volumes") if e.raw(PROJECT_KEY)]
        sources |= {mount["Source"] for mount in binds(spec) if mount["Target"] in targets}
    return {source: _read_path(Path(source), stack.confidential) for source in sorted(sources)}


def _read_path(top: Path, confidential: Confidential) -> ProjectPath:
    path = ProjectPath(os.path.relpath(top, confidential.folder), "file")
    try:
        if not os.path.lexists(top):
            return replace(path, kind="missing", error="it does not exist")
        if top.is_dir():
            names = sorted(entry.name for entry in islice(top.iterdir(), MAX_FILES))
            path = replace(path, kind="folder", entries=[n for n in names if n not in SKIPPED])
        contents = _read(top)
        private, files = _private(contents, confidential), []
        ignored = ignored_by_git(contents, Path(confidential.folder))
        for file, content in contents.items():
            name, status = str(file.relative_to(top)), file.stat()
            owner = status.st_uid, status.st_gid
            files.append(
                ProjectFile(name, content, status.st_mode, owner, file in private, file in ignored)
            )
    except OSError as error:
        return replace(path, error=str(error.strerror or error))
    return replace(path, files=files)


def _refuse(reason: object) -> NoReturn:
    raise reason if isinstance(reason, OSError) else OSError(reason)


def _walk(top: Path) -> Iterator[Path]:
    for folder, folders, names in os.walk(top, onerror=_refuse):
        folders[:] = [name for name in folders if name not in SKIPPED]
        yield from (Path(folder, name) for name in folders if Path(folder, name).is_symlink())
        yield from (Path(folder, name) for name in names if name not in SKIPPED)


def _read(top: Path) -> dict[Path, bytes]:
    """Return the content of a file, or of a folder's files. Raises OSError."""
    files = sorted(islice(_walk(top), MAX_FILES + 1)) if top.is_dir() else [top]
    sizes = [file.stat().st_size / 1024 for file in files]
    if len(files) > MAX_FILES or max(sizes, default=0) >= MAX_FILE_KIB or sum(sizes) > MAX_KIB:
        _refuse(
            f"the limits are {MAX_FILES} files, {MAX_FILE_KIB} KiB each and {MAX_KIB} KiB in all"
        )
    for file in files:
        if not (file.is_file() and file.resolve().is_relative_to(top.resolve())):
            _refuse(f"{file} is a link or a special file")
    return {file: file.read_bytes() for file in files}


def _is_env(path: Path) -> bool:
    return path.name.startswith(".env") or path.name.endswith(".env")


def _private(files: Mapping[Path, bytes], confidential: Confidential) -> set[Path]:
    """Return the files that must travel as secrets."""
    project = Path(confidential.folder).resolve()
    # Comparing contents also finds the links to a secret, and its copies.
    contents = set()
    for path in (
        *map(Path, confidential.files),
        *filter(_is_env, (*files, *project.glob("*.env*"))),
    ):
        with suppress(OSError, RuntimeError):  # The files of other profiles need not exist.
            file = path.expanduser()
            if file.is_file() and file.stat().st_size < MAX_FILE_KIB * 1024:
                contents.add(file.read_bytes())

    def is_enclosed(file: Path) -> bool:
        # The folders around the whole project, such as a home, say nothing about one of its files.
        folders = (*file.resolve().parents, *map(Path.resolve, file.parents))
        return any(not f.stat().st_mode & 0o001 for f in folders if not project.is_relative_to(f))

    return {
        file
        for file, content in files.items()
        if not file.stat().st_mode & 0o004
        or file.name.startswith(".env")
        or b"PRIVATE KEY" in content
        or (content.strip() and (content in contents or is_enclosed(file)))
    }
