"""Build the images of a stack, with this machine's Docker or on a manager.

BuildKit builds them. Without a client for it, the classic builder takes the builds that it can.
"""

import os
import re
import shutil
import sys
import tempfile
import uuid
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from urllib.parse import urlsplit

from provision import processes
from provision.agent.docker.build import build as build_on_engine
from provision.agent.docker.engine_api import Engine
from provision.agent.docker.images import content_of, find_image
from provision.agent.task import ModuleFailed
from provision.cluster.cluster import Cluster
from provision.cluster.connections.engines import engine_errors, manager_of
from provision.cluster.connections.machine_lookup import ClusterMachine
from provision.cluster.images import node_client
from provision.cluster.images.availability import ask_registry
from provision.cluster.images.names import add_name, version_name
from provision.cluster.images.source import ImageSource, local_engine
from provision.cluster.steps.caller import current
from provision.compose.build import Build
from provision.errors import MachineError, ProvisionError, TaskFailed
from provision.machines.places import cache_directory
from provision.notices import Notice
from provision.stacks.docker_client import client_environment

_CLIENT_SETTING = re.compile(
    r"""PATH|HOME|TMPDIR|SSH_(AUTH_SOCK|ASKPASS)|SSL_CERT_(FILE|DIR)|XDG_[A-Z]+_(HOME|DIRS?)
    |LD_(PRELOAD|LIBRARY_PATH|AUDIT)|BUILDX_(BUILDER|CONFIG)|BUILDKIT_(HOST|PROGRESS)
    |DOCKER_(HOST|CONTEXT|CONFIG|CERT_PATH|TLS|TLS_VERIFY|API_VERSION|BUILDKIT|DEFAULT_PLATFORM)
    |DOCKER_CONTENT_TRUST(_SERVER)?|NO_PROXY|no_proxy""",
    re.VERBOSE,
)
"""Variables that would change how the docker client itself works. None of them holds a secret."""
_PROXIES = ("HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY")
# Attestations would give each unchanged build a new ID in the containerd image store.
_BUILDKIT = {"DOCKER_BUILDKIT": "1", "BUILDX_NO_DEFAULT_ATTESTATIONS": "1"}
_BUILDKIT_NETWORKS = (None, "", "default", "host", "none")
_SYNTAX = re.compile(r"(?i)\A(?:#.*=.*\n)*?#[ \t]*syntax[ \t]*=[ \t]*(\S+)")
_SHOWN_LINES = 30
_HINT = "correct the Dockerfile or its files, and deploy again; no service was changed"


def build_images(
    cluster: Cluster, builds: Sequence[Build], *, on_manager: bool = False
) -> dict[str, ImageSource | None]:
    """Build images, and tag each with its version.

    Parameters:
        on_manager: build on a manager even if this machine can build.

    Returns:
        The source per image name, or None for a build on a manager, which a dry run skips.

    Raises:
        TaskFailed: a build failed.
    """
    if not builds:
        return {}
    node, manager = manager_of(cluster)
    local = None if on_manager else _local_builder(manager)
    sources: dict[str, ImageSource | None] = {}
    for build in builds:
        source = _build_locally(local, build) if local else None
        if source is None and current().check:
            current().narrate(f"{build.image} would be built on {node}")
        elif source is None:
            current().narrate(f"building {build.image} on {node}")
            with _temporary_name(manager) as name:
                _build_on_manager(cluster, node, manager, build, name)
                source = _tag_version(manager, node, build, name)
        sources[build.image] = source
    return sources


@contextmanager
def _temporary_name(engine: Engine) -> Iterator[str]:
    """Name a build. Its real name may belong to a running service, and must not move yet."""
    name = f"provision-build:{uuid.uuid4().hex}"
    try:
        yield name
    finally:
        with suppress(ModuleFailed):
            engine.delete(f"/images/{name}", {"noprune": True})


def _build_locally(engine: Engine, build: Build) -> ImageSource | None:
    """Build on this machine. Return None if that takes BuildKit, and the client cannot use it."""
    is_declined = (
        os.environ.get("DOCKER_BUILDKIT") == "0" or build.network not in _BUILDKIT_NETWORKS
    )
    buildkit = (build.needs_buildkit or not is_declined) and _has_buildkit(os.environ)
    if build.needs_buildkit and not buildkit:
        current().narrate(
            f"{build.image} needs BuildKit; install buildx to build it on this machine"
        )
        return None
    builder = "" if buildkit else ", with the classic builder instead of buildx"
    current().narrate(f"building {build.image} on this machine{builder}")
    settings = _BUILDKIT if buildkit else {"DOCKER_BUILDKIT": "0"}
    with _temporary_name(engine) as name:
        try:
            _run_client(engine, build, name, os.environ | settings)
        except TaskFailed:
            if not buildkit and not is_declined and build.has_stages:
                current().narrate(
                    "the classic builder may have failed in a stage that BuildKit skips"
                )
                return None
            if not (buildkit and _lacks_frontend(engine, build)):
                raise
            _run_client(engine, build, name, os.environ | {"DOCKER_BUILDKIT": "0"})
        return _tag_version(engine, "this machine", build, name)


def _has_buildkit(variables: Mapping[str, str]) -> bool:
    """Return whether this machine's client has buildx, or is old enough not to need it."""
    command = ["docker", "build", "--help"]
    result = processes.run(command, env={**variables, **_BUILDKIT}, capture_output=True)
    return b"--secret" in result.stdout


def _local_builder(manager: Engine) -> Engine | None:
    """Return this machine's Engine, or None if it cannot build images for the nodes."""
    if shutil.which("docker") is None:
        current().narrate("this machine has no docker command")
        return None
    try:
        engine = local_engine()
        architecture = engine.get("/version").get("Arch")
    except (ModuleFailed, ProvisionError) as error:
        current().narrate(f"cannot use this machine's Docker: {error.message}")
        return None
    with engine_errors():
        if architecture == manager.get("/version").get("Arch"):
            return engine
    current().narrate(
        f"this machine's Docker builds for {architecture}, which the nodes do not run"
    )
    return None


def _tag_version(engine: Engine, location: str, build: Build, name: str) -> ImageSource:
    with engine_errors():
        image = find_image(engine, name)
        if image is None:
            raise TaskFailed(
                f"the build of {build.image} left no image on the Docker Engine at {engine.host}",
                hint="run `docker buildx use default`, or add --build-on-manager",
            )
        content = content_of(image)
        version = version_name(build.image, content)
        add_name(engine, name, version)
    return ImageSource({version: content}, int(image.get("Size") or 0), location, engine=engine)


def _build_on_manager(cluster: Cluster, node: str, engine: Engine, build: Build, name: str) -> None:
    """Build with a manager's BuildKit, through this machine's client or else the manager's own."""
    if build.network not in _BUILDKIT_NETWORKS and not build.needs_buildkit:
        current().narrate(
            f"using the classic builder, because BuildKit cannot join {build.network}"
        )
        _run_classic(engine, node, build, name)
        return
    try:
        _run_buildkit(cluster, node, engine, build, name)
    except TaskFailed:
        if not _lacks_frontend(engine, build):
            raise
        _run_classic(engine, node, build, name)


def _lacks_frontend(engine: Engine, build: Build) -> bool:
    """Return whether only BuildKit fails, because it cannot pull the image in `# syntax`."""
    line = _SYNTAX.search(build.dockerfile.read_text(encoding="utf-8-sig", errors="replace"))
    if line is None or build.needs_buildkit:
        return False
    with engine_errors():
        if find_image(engine, line[1]):
            return False
    # Every fault counts, so that a build does not depend on the words of a registry's refusal.
    fault = ask_registry(engine, line[1]).fault
    if fault is None:
        return False
    current().narrate(
        Notice.warning(
            f"using the classic builder, because BuildKit needs {line[1]}: {fault.value}"
        )
    )
    return True


def _run_buildkit(cluster: Cluster, node: str, engine: Engine, build: Build, name: str) -> None:
    if shutil.which("docker") and not engine.host.startswith("ssh://"):
        plugins = Path(os.environ.get("DOCKER_CONFIG") or Path.home() / ".docker", "cli-plugins")
        given = client_environment(ClusterMachine(cluster, node), engine.host) | _BUILDKIT
        with _without_logins(given) as variables:
            Path(variables["DOCKER_CONFIG"], plugins.name).symlink_to(plugins.absolute())
            for variable in ("BUILDX_BUILDER", "DOCKER_DEFAULT_PLATFORM"):
                variables.pop(variable, None)
            # With a lasting identity, buildx sends only the files that have changed.
            variables["BUILDX_CONFIG"] = str(cache_directory() / "buildx")
            if _has_buildkit(variables):
                _run_client(engine, build, name, variables)
                return
    try:
        node_client.ensure_buildkit(cluster, node, current().narrate)
    except MachineError as error:
        reason = f"buildx cannot be installed: {error.message}"
        if build.needs_buildkit:
            raise TaskFailed(
                f"cannot build {build.image}: it needs BuildKit, and {reason}",
                host=node,
                hint="install Docker's buildx on this machine or on that node, and deploy again",
            ) from None
        current().narrate(Notice.warning(f"using the classic builder, because {reason}"))
        _run_classic(engine, node, build, name)
        return
    options, environment = client_arguments(build.args, _BUILDKIT, "")
    with _build_errors(node, build):
        node_client.run_build(cluster, node, build, _command(build, name) + options, environment)


def _command(build: Build, name: str) -> list[str]:
    command = ["docker", "build", f"--tag={name}", "--force-rm"]
    settings = {"target": build.target, "network": build.network, "platform": build.platform}
    command += [f"--{option}={value}" for option, value in settings.items() if value]
    command += [f"--label={label}={value}" for label, value in build.labels.items()]
    command += [f"--cache-from={image}" for image in build.cache_from]
    return command + ["--no-cache"] * build.no_cache + ["--pull"] * build.pull


def _run_client(engine: Engine, build: Build, name: str, variables: Mapping[str, str]) -> None:
    command = [*_command(build, name), f"--file={build.dockerfile}"]
    options, environment = client_arguments(build.args, variables, engine.host)
    sys.stdout.flush()
    with tempfile.TemporaryDirectory() as private_folder:
        for number, (secret, content) in enumerate(build.secrets.items()):
            (file := Path(private_folder, str(number))).write_bytes(content)
            options.append(f"--secret=id={secret},src={file}")
        code = processes.run([*command, *options, str(build.context)], env=environment).returncode
    if code:
        raise TaskFailed(
            f"cannot build {build.image}: docker build exited with code {code}", hint=_HINT
        )


def client_arguments(
    args: Mapping[str, str], environment: Mapping[str, str], host: str
) -> tuple[list[str], dict[str, str]]:
    """Return the options and the environment that pass build arguments to `docker build`.

    Other users can read a process's arguments, but not its environment. Options therefore contain
    only the client's own settings, and proxies without a login.

    Parameters:
        host: the URL of the Engine that builds.
    """
    options, variables = [], dict(environment)
    for name, value in args.items():
        is_proxy = name.upper() in _PROXIES
        if _CLIENT_SETTING.fullmatch(name) or (is_proxy and "@" not in value):
            options.append(f"--build-arg={name}={value}")
            continue
        options.append(f"--build-arg={name}")
        variables[name] = value
        if is_proxy and (address := urlsplit(host).hostname):
            # The client reads the proxy too, and must still connect to its Engine directly.
            direct = environment.get("NO_PROXY") or environment.get("no_proxy")
            variables["NO_PROXY"] = f"{direct},{address}" if direct else address
    return options, variables


def _run_classic(engine: Engine, node: str, build: Build, name: str) -> None:
    options = {
        "path": str(build.context),
        "dockerfile": str(build.dockerfile),
        "args": build.args,
        "labels": build.labels,
        "cache_from": build.cache_from or None,
        "target": build.target,
        "network": build.network,
        "platform": build.platform,
        "nocache": build.no_cache,
        "pull": build.pull,
        "rm": True,
    }
    with _build_errors(node, build):
        build_on_engine(engine, name, options, sends_logins=False)


@contextmanager
def _build_errors(node: str, build: Build) -> Iterator[None]:
    try:
        yield
    except ModuleFailed as failure:
        lines = [
            line for line in str(failure.result.get("stdout", "")).splitlines() if line.strip()
        ]
        output = "\n".join(["; last lines:", *lines[-_SHOWN_LINES:]]) if lines else ""
        raise TaskFailed(
            f"cannot build {build.image}: {failure.message}{output}", host=node, hint=_HINT
        ) from None


@contextmanager
def _without_logins(variables: Mapping[str, str]) -> Iterator[dict[str, str]]:
    """Hide the user's registry credentials, which a build would all send to the manager."""
    with tempfile.TemporaryDirectory() as folder:
        # Without any entry, docker would turn to the system's keychain.
        Path(folder, "config.json").write_text('{"auths": {"none.invalid": {}}}', encoding="ascii")
        kept = {name: value for name, value in variables.items() if name != "DOCKER_AUTH_CONFIG"}
        yield kept | {"DOCKER_CONFIG": folder}
