"""Read the ``build:`` sections of services.

Source: https://docs.docker.com/reference/compose-file/build/
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path

from provision.agent.docker.registries import full_name, is_id
from provision.compose.long_form import CONTENT_KEY
from provision.compose.section import Section
from provision.errors import DataError

_KEYS = (
    "args", "cache_from", "context", "dockerfile", "labels", "network", "no_cache", "pull",
    "secrets", "target",
)  # fmt: skip
_BUILDKIT = re.compile(
    r"(?im)^\s*(RUN\s+--|(COPY|ADD)\s+(--\S+\s+)*--(?!from|chown)"
    r"|(RUN|COPY|ADD)\s(.*\s)?\d?<<-?['\"]?[a-z_]|ADD\s.*(git@|://\S+\.git[\s#]))"
)
_AUTOMATIC_ARGUMENT = re.compile(r"\b(?:TARGET|BUILD)(?:PLATFORM|OS|ARCH|VARIANT|STAGE)\b")


@dataclass(frozen=True, slots=True)
class Build:
    """The settings of one image's build.

    Parameters:
        image: the name in the Compose file, with its tag.
    """

    image: str
    context: Path
    dockerfile: Path
    args: Mapping[str, str] = field(repr=False)
    labels: Mapping[str, str]
    cache_from: list[str]
    target: str | None
    network: str | None
    platform: str | None
    no_cache: bool
    pull: bool
    secrets: Mapping[str, bytes] = field(default_factory=dict, repr=False)

    @property
    def needs_buildkit(self) -> bool:
        """Return whether Docker's classic builder would refuse the build, or misread it."""
        text = self._instructions()
        automatic = set(_AUTOMATIC_ARGUMENT.findall(text)) - set(self.args)
        return bool(self.secrets or self.own_ignore_file or automatic or _BUILDKIT.search(text))

    @property
    def has_stages(self) -> bool:
        """Return whether there are several stages, of which only BuildKit skips the unused ones."""
        return len(re.findall(r"(?im)^\s*FROM\s", self._instructions())) > 1

    @property
    def own_ignore_file(self) -> Path | None:
        """Return the file beside the Dockerfile that replaces ``.dockerignore``, if it exists."""
        path = Path(f"{self.dockerfile}.dockerignore")
        return path if path.is_file() else None

    def _instructions(self) -> str:
        """Return the Dockerfile without comments, with one instruction per line."""
        text = self.dockerfile.read_text(encoding="utf-8-sig", errors="replace")
        return re.sub(r"\\[ \t]*\n", "", re.sub(r"(?m)^[ \t]*#.*\n?", "", text))


def take_builds(
    stack: str,
    services: Section,
    folder: Path,
    variables: Mapping[str, str],
    secrets: Section | None = None,
) -> list[Build]:
    """Remove the ``build:`` sections from services, name their images, and return the builds.

    Parameters:
        folder: the folder that relative paths start from.
        variables: the values of build arguments that have none.
        secrets: the top-level secrets.

    Raises:
        DataError: a section is invalid, or its folder or Dockerfile does not exist.
    """
    builds: dict[str, Build] = {}
    for name, service in services.sections():
        if "build" not in service:
            continue
        image = service.text("image") or _default_name(stack, name)
        if "@" in image or is_id(image):
            raise service.invalid("image", "a name for a build", "write NAME or NAME:TAG")
        build = _build(service, full_name(image), folder, variables)
        build = replace(build, secrets=_secrets(service, secrets))
        if builds.setdefault(build.image, build) != build:
            raise DataError(
                f"{service.name} builds image {image} with other settings than an earlier service",
                at=service.location("build"),
                hint="give it another image name, or remove one of the build sections",
            )
        settings = services.raw(name)
        settings["image"] = image
        del settings["build"]
        settings.pop("platform", None)
    return list(builds.values())


def require_images(services: Section) -> None:
    """Raise DataError for a service that has only a ``build:`` section."""
    for _, service in services.sections():
        if "build" in service and not service.text("image"):
            raise DataError(
                f"{service.name} has no image", at=service.at, hint="add --build to build it"
            )


def build_secrets(service: Section) -> list[Section]:
    """Return the entries of ``build.secrets`` in their long form."""
    if not isinstance(service.raw("build"), dict):
        return []
    build = service.section("build")
    entries = (e if isinstance(e, dict) else {"source": e} for e in build.items("secrets"))
    return [Section(entry, f"{build.name}.secrets", build.location("secrets")) for entry in entries]


def _secrets(service: Section, declared: Section | None) -> dict[str, bytes]:
    contents = {}
    for entry in build_secrets(service):
        source = entry.text("source") or ""
        content = declared.section(source).raw(CONTENT_KEY) if declared else None
        if content is None:
            raise entry.invalid("source", "a top-level secret with `file` or `environment`")
        if not re.fullmatch(r"[\w./-]+", target := entry.text("target") or source):
            raise entry.invalid("target", "a name of letters, digits, '_', '.' and '-'")
        contents[target] = content
    return contents


def _default_name(stack: str, service: str) -> str:
    return "-".join(re.findall(r"[a-z0-9]+", f"{stack} {service}".lower()))


def _build(service: Section, image: str, folder: Path, variables: Mapping[str, str]) -> Build:
    section = service.section("build")
    section.allow_only(_KEYS)
    path = section.text("context") or "."
    context = (folder / (Path(path).expanduser() if path.startswith("~/") else path)).resolve()
    if not context.is_dir():
        raise section.invalid(
            "context", "a folder on this machine", f"write a path that starts at {folder}"
        )
    dockerfile = context / (section.text("dockerfile") or "Dockerfile")
    if not dockerfile.is_file():
        raise DataError(
            f"{section.name} needs {dockerfile}, which does not exist",
            at=section.location("dockerfile"),
            hint="create the file, or set dockerfile to its path in the context",
        )
    args = {
        name: variables.get(name) if value is None else value
        for name, value in section.pairs("args").items()
    }
    return Build(
        image,
        context,
        dockerfile,
        {name: value for name, value in args.items() if value is not None},
        section.labels("labels"),
        section.texts("cache_from"),
        section.text("target"),
        section.text("network"),
        service.text("platform"),
        bool(section.flag("no_cache")),
        bool(section.flag("pull")),
    )
