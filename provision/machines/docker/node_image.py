"""The image from which nodes start. It is built once per Docker Engine from images/node."""

import hashlib
import json
import os
import platform
import re
import shutil
import tempfile
from collections.abc import Iterator
from pathlib import Path

lazy from docker.errors import DockerException, ImageNotFound
lazy from requests.exceptions import RequestException

from provision.errors import MachineError, UsageError
from provision.machines import recipes, ubuntu_sources
from provision.machines.debian_sources import (
    AUTHORITIES,
    Mirror,
    archive_mirror,
    host_mirror,
    possible_mirrors,
)
from provision.machines.docker.engine import Engine, docker_errors
from provision.machines.driver import Progress
from provision.machines.filelock import file_lock
from provision.machines.installing import how_to_install
from provision.machines.mmdebstrap import build_root
from provision.machines.places import cache_directory
from provision.machines.proxies import apt_options, download_proxies
from provision.machines.release_file import host_authorities
from provision.machines.releases import (
    DEFAULT_RELEASE,
    distribution,
    has_ended,
    is_codename,
    is_ubuntu,
    needs_cgroup_v2,
    system_name,
)
from provision.notices import Notice
from provision.resources import resource
from provision.terminal import clean

REPOSITORY = "provision-node"
LABEL = "provision.node"
SOURCES = ("auto", "registry", "mmdebstrap")

# Seconds to wait for a registry if mmdebstrap can build the image instead.
_REGISTRY_TIMEOUT = 3
_RECIPE = (
    "Dockerfile",
    "decompress-packages",
    "dpkg.cfg",
    "packages.txt",
    "provision-node-init",
    "setup.sh",
)
_ARCHITECTURES = {"amd64": "x86_64", "arm64": "aarch64"}
"""Maps the names that Podman and macOS use to those of Docker and Linux."""
_CONFIGURATION = ("ENV", "LABEL", "ENTRYPOINT", "CMD")
_NO_MMDEBSTRAP = "mmdebstrap is not installed"
_NO_UBUNTU_MIRROR = "apt on this machine has no Ubuntu mirror that offers this release"
_NO_UBUNTU_KEYRING = "this machine lacks the keys of Ubuntu's archive"
_LOG_LINES = 8
_INSTALLING = "installing packages"
_STEPS = {
    "FROM ": "getting the base image",
    "RUN apt-get ": _INSTALLING,
    "RUN sh /tmp/node/setup.sh": "configuring the system",
}
"""Maps the beginnings of the Dockerfile's slow instructions to what they do."""


def configuration(recipe: Path) -> list[str]:
    """Return the Dockerfile's instructions for ``docker import``."""
    lines = (recipe / "Dockerfile").read_text(encoding="utf-8").splitlines()
    return [line for line in lines if line.split(" ")[0] in _CONFIGURATION]


def build_step(output: str) -> str | None:
    """Return the step that a message of ``docker build`` begins, or None for other output."""
    for instruction, step in _STEPS.items():
        if re.match(rf"Step \d+/\d+ : {re.escape(instruction)}", output):
            return step
    return None


def base_image(release: str) -> str:
    """Return the name of the official image of a release in a registry.

    ``PROVISION_REGISTRY`` replaces Docker Hub. It can contain a path.
    """
    registry = os.environ.get("PROVISION_REGISTRY", "").rstrip("/")
    return f"{registry}/{_official_image(release)}" if registry else _official_image(release)


def _official_image(release: str) -> str:
    return f"{distribution(release).lower()}:{release}"


def image_name(release: str, recipe: Path, mirror: Mirror | None) -> str:
    """Return ``provision-node:RELEASE-HASH``, with a hash of everything that affects the image."""
    digest = hashlib.sha256()
    if (base := base_image(release)) != _official_image(release):
        digest.update(base.encode() + b"\0")
    for file in _RECIPE:
        digest.update(recipes.read(recipe, file, release).encode() + b"\0")
    digest.update(repr(mirror.lines if mirror else ()).encode())
    return f"{REPOSITORY}:{release}-{digest.hexdigest()[:12]}"


def _mmdebstrap_remedy(obstacle: str) -> str | None:
    """Return the action that lets mmdebstrap build the image, if there is one."""
    if obstacle == _NO_MMDEBSTRAP:
        return how_to_install("mmdebstrap")
    if obstacle == _NO_UBUNTU_MIRROR:
        return ubuntu_sources.SET_MIRROR
    if obstacle == _NO_UBUNTU_KEYRING:
        return ubuntu_sources.INSTALL_KEYRING
    return None


def _registry_hint(release: str, mmdebstrap_obstacle: str | None) -> str:
    """Return the hint for an image that could not be built from a registry's base image."""
    system = distribution(release)
    if mmdebstrap_obstacle is None:
        return f"remove the option image-source=registry to build it from {system} packages"
    hint = (
        f"check that `docker pull {base_image(release)}` works and that containers reach "
        f"{system}'s mirrors, or set PROVISION_REGISTRY to another registry"
    )
    if remedy := _mmdebstrap_remedy(mmdebstrap_obstacle):
        return f"{remedy} to build it without a registry, or {hint}"
    return hint


def _package_sources(release: str, mirror: Mirror | None) -> Iterator[tuple[str, Mirror]]:
    """Yield the sources with which to try a build, each with its name."""
    if mirror:
        yield "this machine's mirror", mirror
    yield "the base image's own sources", Mirror((), None)
    if archive := archive_mirror(release):
        yield "Debian's archive", archive


def last_lines(output: str) -> str:
    """Return the end of a step's output, indented, without colors, passwords and Docker's lines."""
    output = re.sub(r"\x1b\[[0-9;]*m|(?<=://)[^/\s]*@", "", output)
    noise = r"\s*$| ---> |Step \d+/|Removing intermediate container"
    lines = [line for line in output.splitlines() if not re.match(noise, line)]
    return "".join(f"\n    {clean(line)}" for line in lines[-_LOG_LINES:])


class _AptFailed(MachineError):
    """apt failed during a build. The message contains its last lines."""


class NodeImages:
    """Find or build node images on a Docker Engine.

    Parameters:
        source: ``registry``, ``mmdebstrap``, or ``auto`` for the first one that works.
    """

    def __init__(self, engine: Engine, source: str = "auto") -> None:
        self._engine = engine
        self._source = source
        self._recipe = resource("images", "node")

    def ensure(self, requested: str | None, progress: Progress) -> str:
        """Return the name of a machine's image, and build the image if necessary.

        Parameters:
            requested: codename, image based on a node image, or None for the default.

        Raises:
            UsageError: the given image does not exist or is not a node image, or the Engine cannot
                run the release.
            MachineError: the image cannot be built.
        """
        release = requested or DEFAULT_RELEASE
        if not is_codename(release):
            return self.require(release)
        self.require_bootable(release)
        name = self.name(release)
        if self._exists(name):
            return name
        with file_lock(
            cache_directory() / "node-image.lock",
            lambda pid: progress("", f"node image: waiting for process {pid}, which builds it"),
        ):
            if not self._exists(name):
                find_mirror = ubuntu_sources.host_mirror if is_ubuntu(release) else host_mirror
                self._create(name, release, find_mirror(release), progress)
        return name

    def require_bootable(self, release: str) -> None:
        """Raise UsageError if the systemd of a release cannot start on this Engine."""
        if needs_cgroup_v2(release) and str(self._engine.info.get("CgroupVersion", "1")) == "1":
            raise UsageError(
                f"containers with {system_name(release)} cannot boot on this Docker Engine, "
                "because it has cgroup v1",
                hint="use the release noble, use VMs with `--driver vagrant`, or boot the Engine's "
                "host with the kernel parameter systemd.unified_cgroup_hierarchy=1",
            )

    def name(self, requested: str | None) -> str:
        """Return the same name as ``ensure``, without checking or building the image."""
        release = requested or DEFAULT_RELEASE
        if not is_codename(release):
            return release
        mirrors = ubuntu_sources.possible_mirrors() if is_ubuntu(release) else possible_mirrors()
        return image_name(release, self._recipe, mirrors)

    def require(self, name: str) -> str:
        """Return the name of an image if it exists and is a node image."""
        try:
            with docker_errors(f"look for image {name}"):
                image = self._engine.client.images.get(name)
        except MachineError as error:
            if isinstance(error.__cause__, ImageNotFound):
                raise UsageError(
                    f"the Docker Engine has no image {name}", hint=f"run `docker pull {name}`"
                ) from error
            raise
        if LABEL not in image.labels:
            raise UsageError(
                f"image {name} is not a node image: it lacks the label {LABEL}",
                hint=f"build it FROM {self.name(None)}, or use the codename of a release",
            )
        return name

    def _exists(self, name: str) -> bool:
        with docker_errors(f"look for image {name}"):
            return bool(self._engine.client.api.images(name=name))

    def _create(self, name: str, release: str, mirror: Mirror | None, progress: Progress) -> None:
        obstacle = self._mmdebstrap_obstacle(release, mirror)
        if self._source == "mmdebstrap" and obstacle:
            raise MachineError(
                f"cannot build the node image with mmdebstrap: {obstacle}",
                hint=_mmdebstrap_remedy(obstacle)
                or "remove the option image-source=mmdebstrap to build it from a registry",
            )
        if mirror is None or obstacle or self._source == "registry":
            # There is no alternative, so wait for the registry as long as the Engine does.
            try:
                self._build(name, release, mirror, progress)
            except MachineError as error:
                hint = error.hint or _registry_hint(release, obstacle)
                if has_ended(release):
                    hint += (
                        f"; if the mirrors have dropped {release}, set PROVISION_DEBIAN_ARCHIVE to "
                        "the URL of Debian's archive"
                    )
                raise MachineError(error.message, hint=hint) from error
            return
        if self._source == "auto" and self._has_base(release, progress):
            try:
                self._build(name, release, mirror, progress)
            except MachineError as error:
                reason = error.message.splitlines()[0].removesuffix(":")
                progress("", f"node image: {reason}; building it with mmdebstrap instead")
            else:
                return
        self._build_from_packages(name, release, mirror, progress)

    def _mmdebstrap_obstacle(self, release: str, mirror: Mirror | None) -> str | None:
        """Return why the image cannot be built from packages, or None if it can."""
        if mirror is None and is_ubuntu(release):
            return _NO_UBUNTU_MIRROR
        if mirror is None:
            return "apt on this machine has no Debian mirror that offers this release"
        engine_architecture, host_architecture = (
            _ARCHITECTURES.get(name, name)
            for name in (str(self._engine.info.get("Architecture")), platform.machine())
        )
        if engine_architecture != host_architecture:
            return f"this machine is {host_architecture}, and the Engine is {engine_architecture}"
        if not shutil.which("mmdebstrap"):
            return _NO_MMDEBSTRAP
        if is_ubuntu(release) and mirror.keyring is None:
            return _NO_UBUNTU_KEYRING
        return None

    def base_answers(self, release: str, timeout: int = _REGISTRY_TIMEOUT) -> bool:
        """Return whether the Engine has the base image or can get it from a registry."""
        base = base_image(release)
        if self._exists(base):
            return True
        try:
            self._engine.connect(timeout).images.get_registry_data(base)
        except DockerException, RequestException:
            return False
        return True

    def _has_base(self, release: str, progress: Progress) -> bool:
        if self.base_answers(release):
            return True
        progress("", f"node image: no registry provides {base_image(release)}")
        return False

    def _build(self, name: str, release: str, mirror: Mirror | None, progress: Progress) -> None:
        """Build the image from a base image, with the first package sources that work."""
        base = base_image(release)
        progress("", f"node image: building {name} from {base}")
        failures = ""
        for description, sources in _package_sources(release, mirror):
            if failures:
                progress("", Notice.warning(f"apt failed in the node image; trying {description}"))
            try:
                self._run_dockerfile(name, release, sources, progress)
            except _AptFailed as error:
                failures += f"\n  with {description}:{error.message}"
            else:
                return
        raise MachineError(
            f"cannot build the node image {name}, because apt failed:{failures}",
            hint="check that containers reach these servers, set HTTP_PROXY and HTTPS_PROXY if "
            "they need a proxy, then run the same command again",
        )

    def _run_dockerfile(self, name: str, release: str, mirror: Mirror, progress: Progress) -> None:
        options = (*apt_options(), *mirror.tls_options)
        with docker_errors(f"build {name}"):
            with tempfile.TemporaryDirectory(prefix="provision-node-") as context:
                for file in _RECIPE:
                    text = recipes.read(self._recipe, file, release)
                    Path(context, file).write_text(text, encoding="utf-8")
                    shutil.copymode(self._recipe / file, Path(context, file))
                if mirror.tls_options:
                    shutil.copyfile(host_authorities(), Path(context, Path(AUTHORITIES).name))
                stream = self._engine.client.api.build(
                    path=context,
                    tag=name,
                    rm=True,
                    forcerm=True,
                    decode=True,
                    buildargs={
                        "BASE": base_image(release),
                        "SOURCES": "\n".join(mirror.lines),
                        "APT_OPTIONS": "".join(f"{option};\n" for option in options),
                        # Docker does not store the values of these predefined arguments.
                        **(download_proxies() or {}),
                    },
                )
            step, output = None, ""
            for message in stream:
                if error := message.get("error"):
                    log = last_lines(output)
                    if step == _INSTALLING and re.search(r"(?m)^ +E: ", log):
                        raise _AptFailed(log)
                    raise MachineError(f"cannot build {name}: {error.strip()}{log}")
                text = str(message.get("stream", ""))
                if text.startswith("Step "):
                    step, output = build_step(text), ""
                    if step:
                        progress("", f"node image: {step}")
                output += text

    def _build_from_packages(
        self, name: str, release: str, mirror: Mirror, progress: Progress
    ) -> None:
        progress("", f"node image: building {name} with mmdebstrap, about half a minute")
        image = build_root(
            release, self._recipe, mirror, progress, take=self._import, discard=self._remove
        )
        # Tag the image last, so that an incomplete one is never used.
        with docker_errors(f"tag {name}"):
            repository, _, tag = name.partition(":")
            self._engine.client.api.tag(image, repository, tag)
        progress("", f"node image: {name} is ready")

    def _remove(self, image: str) -> None:
        self._engine.client.images.remove(image, force=True)

    def _import(self, chunks: Iterator[bytes]) -> str:
        with docker_errors("import the node image"), self._engine.for_images() as client:
            response = client.api.import_image_from_stream(
                chunks, changes=configuration(self._recipe)
            )
        result = json.loads(response.strip().splitlines()[-1])
        if "error" in result:
            raise MachineError(f"cannot import the node image: {result['error']}")
        return str(result["status"])
