"""Find and read the Compose files and variables of `provision deploy stack`."""

import copy
import os
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path

from provision.compose import Source, for_swarm, load_stack
from provision.compose.build import Build, build_secrets, require_images, take_builds
from provision.compose.confidential import Confidential
from provision.compose.document import Document, read_document
from provision.compose.dotenv import parse_dotenv
from provision.compose.image_names import check_image_names
from provision.compose.mistakes import Mistakes
from provision.compose.reading import Reading
from provision.compose.section import Section
from provision.compose.service import IGNORED_KEYS
from provision.compose.sources import in_first_folder
from provision.compose.stack import DotenvEffect, Readings, Stack, check_stack_name, stack_of
from provision.compose.swarm_rules import check_service
from provision.docker_types import ServiceSpec
from provision.errors import DataError, Location, UsageError
from provision.text_files import decode, read_bytes

COMPOSE_FILES = ("compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml")
OVERRIDE_FILES = (
    "compose.override.yml", "compose.override.yaml",
    "docker-compose.override.yml", "docker-compose.override.yaml",
)  # fmt: skip
DOTENV = ".env"
STDIN = "-"


@dataclass(frozen=True, slots=True)
class ProjectFiles:
    """The Compose files, and the files with the values of their variables.

    Parameters:
        earlier: the files that releases up to 0.5.0 chose, if they are other ones.
        is_dotenv_implied: the Compose files were named, and ``variables`` were not.
    """

    compose: Sequence[str]
    variables: Sequence[str] = ()
    earlier: ProjectFiles | None = field(default=None, compare=False)
    is_dotenv_implied: bool = False


@dataclass(frozen=True, slots=True)
class Project:
    """A stack, and the images to build for it."""

    stack: Stack
    builds: Sequence[Build] = ()


def find_files(stack: str, files: Sequence[str], env_files: Sequence[str]) -> ProjectFiles:
    """Return the given files, and otherwise those that `docker compose` reads in this folder.

    Raises:
        UsageError: there is no Compose file.
        DataError: a file with variables is invalid.
    """
    if files and env_files:
        return ProjectFiles(files, env_files)
    given = env_files or [name for name in os.getenv("COMPOSE_ENV_FILES", "").split(",") if name]
    is_disabled = os.getenv("COMPOSE_DISABLE_ENV_FILE", "").lower() in ("1", "t", "true")
    variables = given or ([] if is_disabled else _first_of(DOTENV))
    main = _first_of(*COMPOSE_FILES)
    compose = files or _listed_files(variables) or (main and main + _first_of(*OVERRIDE_FILES))
    if not compose:
        raise UsageError(
            f"the Compose file is missing: {Path.cwd()} contains none of "
            f"{', '.join(COMPOSE_FILES)}",
            hint=f"run `provision deploy stack -c FILE {stack}`, or change to the file's folder",
        )
    folder = Path(compose[0]).parent
    if not (given or is_disabled or folder.resolve() == Path.cwd()):
        variables = [*_first_of(str(folder / DOTENV)), *variables]
    if files:
        return ProjectFiles(files, variables, is_dotenv_implied=bool(variables))
    chosen = earlier = ProjectFiles(compose, variables)
    for path in map(Path, main):
        overrides = (f"{path.stem}.override{suffix}" for suffix in (path.suffix, ".yaml", ".yml"))
        earlier = ProjectFiles(main + _first_of(*overrides), env_files or _first_of(DOTENV))
    return chosen if earlier == chosen else replace(chosen, earlier=earlier)


def _first_of(*names: str) -> list[str]:
    return [name for name in names if Path(name).is_file()][:1]


def _listed_files(env_files: Sequence[str]) -> list[str]:
    """Return the files in COMPOSE_FILE."""
    values = _variables(env_files, os.environ, Reading.COMPOSE, [])
    separator = values.get("COMPOSE_PATH_SEPARATOR") or os.pathsep
    names = [name for name in values.get("COMPOSE_FILE", "").split(separator) if name]
    for name in names:
        if not Path(name).is_file():
            origin = "the environment" if "COMPOSE_FILE" in os.environ else " or ".join(env_files)
            raise UsageError(
                f"COMPOSE_FILE in {origin} names {name}, which is not a file",
                hint=f"correct it, with '{separator}' between the files, or choose them with -c",
            )
    return names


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
    sources = read_sources(files.compose)
    confidential = Confidential(sources[0].folder)
    read = partial(_read, name, environment, confidential, build=build, profiles=profiles)
    project, chosen_reading = read(files, sources, Reading.COMPOSE, warn)
    if files.is_dotenv_implied:
        with suppress(DataError):  # Files that need the variables were never deployed without.
            plain = read(ProjectFiles(files.compose), sources, Reading.COMPOSE, lambda text: None)
            specs = (_specs_by_name(project.stack), _specs_by_name(plain[0].stack))
            effect = DotenvEffect(files.variables, *specs)
            project = replace(project, stack=replace(project.stack, unread_dotenv=effect))
    if chosen_reading == "2":
        return project
    earlier: Stack | DataError
    try:
        sources = read_sources(files.earlier.compose) if files.earlier else sources
        earlier = read(files.earlier or files, sources, Reading.EARLIER, lambda text: None)[0].stack
    except DataError as error:
        earlier = error
    stack = project.stack
    if earlier == stack:
        return project
    names = [*files.earlier.compose, *files.earlier.variables] if files.earlier else []
    current = replace(stack, **copy.deepcopy(stack.data()))
    readings = Readings(current, earlier, names, is_earlier_chosen=chosen_reading == "1")
    return replace(project, stack=replace(stack, readings=readings))


def _specs_by_name(stack: Stack) -> dict[str, ServiceSpec]:
    return {spec["Name"]: copy.deepcopy(spec) for spec in stack.services}


def _read(
    name: str,
    environment: Mapping[str, str],
    confidential: Confidential,
    files: ProjectFiles,
    sources: Sequence[Source],
    reading: Reading,
    warn: Callable[[str], None],
    *,
    build: bool,
    profiles: Sequence[str],
) -> tuple[Project, str | None]:
    """Return one reading of a project, and ``Document.chosen_reading``."""
    warnings: list[str] = []
    values = _variables(files.variables, environment, reading, warnings)
    if reading is Reading.COMPOSE:
        values.setdefault("COMPOSE_PROJECT_NAME", name)
    variables = _TrackedVariables(values)
    profiles = profiles or variables.get("COMPOSE_PROFILES", "").replace(",", " ").split()
    document, mistakes = None, Mistakes()
    builds: list[Build] = []
    try:
        with mistakes.collect():
            document = read_document(
                sources, variables, ("name", "version"), mistakes, reading, confidential
            )
            chosen_reading = document.chosen_reading
            document.confidential.files.update(files.variables)
            declared = list(document.parts["services"].names())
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
            inactive = [f"{name}_{key}" for key in declared if key not in services.names()]
            stack = stack_of(name, document, mistakes)
            names = [os.path.relpath(file) for file in files.compose]
            stack = replace(stack, dependencies=dependencies, inactive=inactive, files=names)
            for spec in stack.services:
                with mistakes.collect():
                    check_service(services.section(spec["Name"].removeprefix(f"{name}_")), spec)
        mistakes.raise_all()
        return Project(stack, builds), chosen_reading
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


def _variables(
    files: Sequence[str], environment: Mapping[str, str], reading: Reading, warnings: list[str]
) -> dict[str, str]:
    """Return the variables of files, and those of the environment, which override them."""
    values = dict(environment)
    for file in files:
        text = reading.with_line_feeds(_read_text(Path(file)))
        values |= {**parse_dotenv(text, file, values, warnings), **environment}
    return values


def _read_text(path: Path) -> str:
    try:
        return read_bytes(path).decode()
    except OSError as error:
        raise DataError(
            f"cannot read {path}: {error.strerror}", hint="pass a readable file to --env-file"
        ) from None
    except UnicodeDecodeError:
        raise DataError(f"{path} is not UTF-8", hint="save the file as UTF-8") from None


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
            names = sorted(missing.intersection(_variables([str(path)], {}, Reading.COMPOSE, [])))
        except DataError:
            continue  # The file may belong to another program.
        if names:
            shown = DOTENV if path.parent == Path.cwd() else path
            yield (
                f"{shown} defines {', '.join(names)}, but is not read with --env-file; "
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
