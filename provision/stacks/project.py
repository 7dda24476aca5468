"""Find and read the Compose files and variables of `provision deploy stack`."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from provision.compose import Source, for_swarm, load_stack
from provision.compose.build import Build, build_secrets, require_images, take_builds
from provision.compose.document import Document, read_document
from provision.compose.dotenv import parse_dotenv
from provision.compose.image_names import check_image_names
from provision.compose.mistakes import Mistakes
from provision.compose.section import Section
from provision.compose.service import IGNORED_KEYS
from provision.compose.sources import in_first_folder
from provision.compose.stack import Stack, check_stack_name, stack_of
from provision.compose.swarm_rules import check_service
from provision.errors import DataError, Location, UsageError
from provision.text_files import decode, read_bytes

COMPOSE_FILES = ("compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml")
DOTENV = ".env"
STDIN = "-"


@dataclass(frozen=True, slots=True)
class ProjectFiles:
    """The Compose files, and the files with the values of their variables."""

    compose: Sequence[str]
    variables: Sequence[str] = ()


@dataclass(frozen=True, slots=True)
class Project:
    """A stack, and the images to build for it."""

    stack: Stack
    builds: Sequence[Build] = ()


def find_files(stack: str, files: Sequence[str], env_files: Sequence[str]) -> ProjectFiles:
    """Return the given files, or else the usual ones in the current folder.

    Raises:
        UsageError: there is no Compose file.
    """
    if files:
        return ProjectFiles(files, env_files)
    main = next((Path(name) for name in COMPOSE_FILES if Path(name).is_file()), None)
    if main is None:
        raise UsageError(
            f"the Compose file is missing: {Path.cwd()} contains none of "
            f"{', '.join(COMPOSE_FILES)}",
            hint=f"run `provision deploy stack -c FILE {stack}`, or change to the file's folder",
        )
    overrides = [f"{main.stem}.override{suffix}" for suffix in (main.suffix, ".yaml", ".yml")]
    compose = [main.name, *[name for name in overrides if Path(name).is_file()][:1]]
    return ProjectFiles(compose, env_files or ([DOTENV] if Path(DOTENV).is_file() else []))


def read_project(
    name: str,
    files: ProjectFiles,
    environment: Mapping[str, str],
    warn: Callable[[str], None],
    *,
    build: bool = False,
    profiles: Sequence[str] = (),
) -> Project:
    """Read and validate a project, without contacting a node.

    Parameters:
        environment: variables that override those in the files.
        warn: called with each warning, also before an error, which the warning may explain.
        build: read the ``build:`` sections.
        profiles: the active profiles. The default is COMPOSE_PROFILES.

    Raises:
        DataError: a file is invalid.
        UsageError: the stack's name is invalid.
    """
    check_stack_name(name)
    warnings: list[str] = []
    values: dict[str, str] = {}
    for file in files.variables:
        values |= _read_variables(Path(file), {**values, **environment}, warnings)
    variables = _TrackedVariables({**values, **environment})
    sources = read_sources(files.compose)
    profiles = profiles or variables.get("COMPOSE_PROFILES", "").replace(",", " ").split()
    document, mistakes = None, Mistakes()
    builds: list[Build] = []
    try:
        with mistakes.collect():
            document = read_document(sources, variables, ("name", "version"), mistakes)
            document.confidential.files.update(files.variables)
            document = for_swarm.with_profiles(document, profiles, mistakes)
            services, secrets = document.parts["services"], document.parts["secrets"]
            document = _without_build_secrets(document)
            dependencies = for_swarm.translate(name, document, mistakes)
            for key in services.names():
                with mistakes.collect():
                    check_image_names(services.only(key))
            with mistakes.collect():
                if build:
                    builds = take_builds(
                        name, services, Path(sources[0].folder), variables, secrets
                    )
                if build and not builds:
                    warnings.append("--build has no effect, because no service has a build section")
            _skip_unbuilt(services, mistakes, build=build)
            stack = replace(stack_of(name, document, mistakes), dependencies=dependencies)
            for spec in stack.services:
                with mistakes.collect():
                    check_service(services.section(spec["Name"].removeprefix(f"{name}_")), spec)
        mistakes.raise_all()
        return Project(stack, builds)
    finally:
        warnings += document.warnings if document else []
        folders = [Path(sources[0].folder), Path.cwd()]
        for warning in (*warnings, *_ignored_dotenv(folders, files, variables.missing)):
            warn(warning.replace(IGNORED_KEYS["build"], "add --build to build the image"))


def _skip_unbuilt(services: Section, mistakes: Mistakes, *, build: bool) -> None:
    """Keep a build that is invalid or not requested from causing further messages."""
    for name, service in services.sections():
        if not build:
            with mistakes.collect():
                require_images(services.only(name))
        if "build" in service and (build or "image" not in service):
            services.raw(name).update(build=None, image="unbuilt")


def _without_build_secrets(document: Document) -> Document:
    """Keep the secrets that only builds use out of the swarm."""
    services = [service for _, service in document.parts["services"].sections()]
    unused = {entry.text("source") for service in services for entry in build_secrets(service)}
    unused -= {entry.text("source") for service in services for entry in service.entries("secrets")}
    secrets = document.parts["secrets"]
    kept = secrets.only(*(name for name in secrets.names() if name not in unused))
    return replace(document, parts={**document.parts, "secrets": kept})


class _TrackedVariables(Mapping[str, str]):
    """Variables that record the names that were looked up in vain."""

    def __init__(self, values: Mapping[str, str]) -> None:
        self._values = values
        self.missing: set[str] = set()

    def __getitem__(self, name: str) -> str:
        if name not in self._values:
            self.missing.add(name)
        return self._values[name]

    def __iter__(self) -> Iterator[str]:
        return iter(self._values)

    def __len__(self) -> int:
        return len(self._values)


def _read_variables(path: Path, known: Mapping[str, str], warnings: list[str]) -> dict[str, str]:
    try:
        text = read_bytes(path).decode()
    except OSError as error:
        raise DataError(
            f"cannot read {path}: {error.strerror}", hint="pass a readable file to --env-file"
        ) from None
    except UnicodeDecodeError:
        raise DataError(f"{path} is not UTF-8", hint="save the file as UTF-8") from None
    return parse_dotenv(text, str(path), known, warnings)


def _ignored_dotenv(
    folders: Sequence[Path], files: ProjectFiles, missing: set[str]
) -> Iterator[str]:
    """Yield a note per ``.env`` that was not read although it defines missing variables."""
    seen = {Path(file).resolve() for file in files.variables}
    for path in (folder / DOTENV for folder in folders):
        if not missing or not path.is_file() or path.resolve() in seen:
            continue
        seen.add(path.resolve())
        try:
            names = sorted(missing.intersection(_read_variables(path, {}, [])))
        except DataError:
            continue  # The file may belong to another program.
        if names:
            shown = DOTENV if path.parent == Path.cwd() else path
            option = "--env-file" if files.variables else "-c"
            yield (
                f"{shown} defines {', '.join(names)}, but is not read with {option}; "
                f"add `--env-file {shown}` to use it"
            )


def read_stack(name: str, files: Sequence[str], variables: Mapping[str, str]) -> Stack:
    """Load Compose files from this machine. ``-`` means the standard input.

    Raises:
        DataError: a file is invalid.
        UsageError: the stack's name is invalid.
    """
    return load_stack(name, read_sources(files), variables)


def read_sources(files: Sequence[str]) -> list[Source]:
    """Read Compose files from this machine, without parsing them. Raises DataError."""
    return in_first_folder([_source(file) for file in files])


def _source(file: str) -> Source:
    if file == STDIN:
        return Source(sys.stdin.read(), "standard input", f"{Path.cwd()}/", _read_file)
    path = Path(file)
    text = decode(_read_file(file, Location(file)), file)
    return Source(text, file, f"{path.absolute().parent}/", _read_file)


def _read_file(path: str, at: Location) -> bytes:
    try:
        return read_bytes(Path(path).expanduser())
    except RuntimeError:
        raise DataError(f"cannot read {path}: its home folder is unknown", at=at) from None
    except OSError as error:
        raise DataError(f"cannot read {path}: {error.strerror}", at=at) from None
