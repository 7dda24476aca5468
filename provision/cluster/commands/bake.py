"""Create node images that contain Docker and Consul, so that container nodes start faster.

`provision up` runs the install playbook on a temporary node, removes the node's identity, and
commits the node as an image. The name of the image contains a hash of all its sources, so that
`up` finds the image again. The playbook also runs on the nodes that start from the image, to write
their own configuration.

An image in which Debian's package has replaced the vendor's has a name of its own. A new cluster
uses it only while the vendor's site cannot be reached.
"""

import dataclasses
import hashlib
import json
import re
import secrets
import urllib.error
import urllib.request
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from http.client import HTTPException
from pathlib import Path
from typing import Any

from provision.access.nodes import Node
from provision.cluster.cluster import Cluster
from provision.cluster.commands.down import down
from provision.cluster.connections.each_machine import wait_for_interrupted_machines
from provision.cluster.credentials import docker_tls
from provision.cluster.model.declaration import MIN_MEMORY
from provision.cluster.model.request import ClusterRequest, apply
from provision.cluster.nodes.creation import create_missing, prepare
from provision.cluster.project.project_roles import copies_for
from provision.cluster.steps.caller import Caller, calling, current, progress
from provision.cluster.steps.playbooks import PlaybookFailed, run_playbooks
from provision.cluster.survey import versions
from provision.cluster.survey.software import SURVEY_SCRIPT, Software
from provision.errors import ProvisionError
from provision.machines import baked_image
from provision.machines.docker.boot import execute
from provision.machines.docker.engine import Engine
from provision.machines.docker.node_image import NodeImages
from provision.machines.driver import MachineSpec
from provision.machines.filelock import file_lock
from provision.machines.places import cache_directory
from provision.machines.releases import DEFAULT_RELEASE, is_codename
from provision.machines.store import ClusterStore
from provision.notices import Notice
from provision.resources import resource
from provision.threads import ThreadPool

SOFTWARE_VARIABLES = (
    "docker_source",
    "docker_version",
    "docker_repository_url",
    "docker_packages_of_source",
    "docker_extra_packages",
    "docker_python_sdk",
    "docker_supported_systems",
    "docker_supported_architectures",
    "consul_enabled",
    "consul_source",
    "consul_version",
    "consul_default_version",
    "consul_release_url",
    "consul_checksums",
    "consul_signing_key",
    "consul_file",
    "consul_supported_systems",
    "consul_supported_architectures",
)
"""The variables that select which software is installed. Other variables do not affect the image:
they may be secrets, so they are applied on each node."""

_ROLES = ("docker", "consul")
_SOURCES = (("playbooks", "install.yml"), ("images", "node", "forget-identity.sh"))
_IGNORED = re.compile(r"^README|^\.|(^|/)(__pycache__/|\.DS_Store$)|(~|\.swp)$")
_MEMORY = 2048
_FALLBACK_SUFFIX = "-fallback"
_UNBAKED_WARNING = Notice.warning(
    "the project's copy of a role failed on the temporary node, which has no cluster and "
    "none of its settings; the software is installed on each node instead"
)
_PROBE_ATTEMPTS, _PROBE_TIMEOUT = 3, 10
_BLOCKED_BY_PROXY = (403, 407)


@dataclass(frozen=True, slots=True)
class Baked:
    """The result of `bake`.

    Parameters:
        image: the name of the image.
        is_new: False if the image existed already.
    """

    image: str
    is_new: bool


def with_baked_images(
    cluster: Cluster, specs: Sequence[MachineSpec], variables: Mapping[str, Any]
) -> list[MachineSpec]:
    """Select a baked image for each new container node, and bake missing images.

    Existing nodes and other machines stay unchanged. So do all nodes if it is unknown what the
    existing ones run: the install playbook then gives them the same software.

    Parameters:
        variables: extra variables of the install playbook.

    Raises:
        PlaybookFailed: Docker and Consul could not be installed.
    """
    record = versions.read(cluster.store)
    if versions.CONSUL in variables:  # This command replaces the cluster's Consul.
        record[versions.CONSUL] = variables[versions.CONSUL]
    is_known = versions.CONSUL in record if cluster.has_consul else bool(record)
    if cluster.endpoints and not is_known:
        return list(specs)
    inventory = cluster.inventory()
    options = cluster.driver_options if cluster.capabilities.uses_node_images else {}
    roles = copies_for(cluster.store, cluster.project.folder)
    images: dict[str, str | None] = {}
    machines = []
    for spec in specs:
        release = spec.image or DEFAULT_RELEASE
        declared = cluster.declaration.as_machines().node(spec.name)
        uses_node_images = cluster.capabilities_of(spec.name).uses_node_images
        needs_software = spec.name not in cluster.endpoints and not declared.is_plain
        if not needs_software or not uses_node_images or not is_codename(release):
            machines.append(spec)
            continue
        node = cluster.declaration.resolve(declared)
        consul_groups = [f"consul_{node.consul}s"] if node.consul else []
        inventory.add_host(spec.name, [f"swarm_{node.swarm}s", *consul_groups])
        node_variables = {**inventory.variables(inventory.hosts[spec.name]), **variables}
        software = software_variables(node_variables)
        key = f"{release} {json.dumps(software, sort_keys=True, default=str)}"
        if key not in images:
            try:
                images[key] = bake(
                    release,
                    software,
                    options=options,
                    record=record,
                    roles=roles,
                    show_fallbacks=False,
                ).image
            except PlaybookFailed:
                if not roles.keys() & _ROLES:
                    raise
                # A copy may need the project's variables, or a running Docker.
                progress("", _UNBAKED_WARNING)
                images[key] = spec.image
        machines.append(dataclasses.replace(spec, image=images[key]))
    return machines


def baked_software(cluster: Cluster, specs: Sequence[MachineSpec]) -> dict[Node, Software]:
    """Return the software of those just created nodes whose baked image describes it."""
    prefix = f"{baked_image.BAKED_REPOSITORY}:"
    images = {spec.name: spec.image for spec in specs if (spec.image or "").startswith(prefix)}
    if not images or not cluster.capabilities.uses_node_images:
        return {}
    engine, software = Engine(cluster.driver_options), {}
    for node in cluster.nodes:
        if image := images.get(node.name):
            # A killed command may have created the container from another image.
            container = cluster.spec.instance_name(node.name)
            if contents := baked_image.contents_of_node(engine, container, image):
                software[node] = Software.parse(contents)
    return software


def software_variables(variables: Mapping[str, Any]) -> dict[str, Any]:
    """Return the variables that select the software, and the variables to which they refer."""
    selected: dict[str, Any] = {}
    names = [*SOFTWARE_VARIABLES]
    while names:
        name = names.pop()
        if name in variables and name not in selected:
            selected[name] = variables[name]
            if "{{" in str(variables[name]):
                names += re.findall(r"\w+", str(variables[name]))
    return selected


def bake(
    release: str,
    variables: Mapping[str, Any],
    *,
    options: Mapping[str, str] | None = None,
    force: bool = False,
    record: versions.Record | None = None,
    roles: Mapping[str, Path] | None = None,
    show_fallbacks: bool = True,
) -> Baked:
    """Create the node image with Docker and Consul for a release, unless it exists.

    If another process creates the same image, this one waits for it. Temporary nodes that killed
    processes left behind are removed.

    Parameters:
        variables: extra variables of the install playbook. Only those that select software have an
            effect.
        options: options of the docker driver.
        force: create the image again, for example to get newer packages.
        record: what the cluster runs for which the image is needed; None for a new cluster.
        roles: a project's copies that replace shipped roles.
        show_fallbacks: False if the caller reports them itself.

    Raises:
        UsageError: the release does not exist.
        PlaybookFailed: Docker and Consul could not be installed.
        MachineError: the Docker Engine or the temporary node fails.
    """
    options, roles = options or {}, roles or {}
    engine = Engine(options)
    software = software_variables(variables)
    base = NodeImages(engine, options.get("image-source", "auto")).ensure(
        release, current().output.progress
    )
    prefix = f"{baked_image.BAKED_REPOSITORY}:{release}-"
    if record:
        # The cluster was probably created from one of these images.
        images = [
            prefix + _fingerprint(base, v | software, roles) for v in (versions.mirrors(record), {})
        ]
        for name in () if force else (*images, *(image + _FALLBACK_SUFFIX for image in images)):
            if _matches(engine, name, record, software) and baked_image.use(engine, name):
                return Baked(name, is_new=False)
        software |= versions.role_variables(record)
    tag = _fingerprint(base, software, roles)
    image = prefix + tag
    if not force and (cached := _cached(engine, image)):
        return Baked(cached, is_new=False)
    workspace = cache_directory() / "bake"
    workspace.mkdir(exist_ok=True)
    lock = workspace / f"{tag}.lock"
    with file_lock(
        lock, lambda pid: progress("", f"waiting for process {pid}, which bakes {image}")
    ):
        if not force and (cached := _cached(engine, image)):  # created in the meantime
            return Baked(cached, is_new=False)
        remove_abandoned(workspace)
        progress("", "installing Docker and Consul once, on a temporary node")
        # A node that could not be removed may have lost its identity, so it must not be reused.
        name = f"bake-{tag}-{secrets.token_hex(2)}"
        cluster = _temporary_cluster(workspace, name, release, options, engine)
        try:
            with cluster.store.lock():
                reporting = {versions.REPORTS_FALLBACKS: not show_fallbacks}
                _install(cluster, software | reporting, roles)
                container = cluster.nodes[0].name
                contents = execute(engine, container, ["sh", "-c", SURVEY_SCRIPT])
                if Software.parse(contents).fallbacks:
                    image += _FALLBACK_SUFFIX
                progress("", f"saving the result as {image}")
                baked_image.commit(engine, container, image, base, contents)
        finally:
            wait_for_interrupted_machines()
            remove_abandoned(workspace)
            lock.unlink(missing_ok=True)
        baked_image.remove_unused(engine)
    return Baked(image, is_new=True)


def remove_abandoned(workspace: Path | None = None) -> None:
    """Remove temporary nodes, except those of running processes."""
    workspace = workspace or cache_directory() / "bake"
    for name in ClusterStore.names(workspace):
        # The node belongs to no project. If it is in use, the next run tries again.
        with calling(Caller()), suppress(ProvisionError):
            down(workspace, name)


def _cached(engine: Engine, image: str) -> str | None:
    """Return the name of an image, or of its fallback if the downloads still fail, or None."""
    if baked_image.use(engine, image):
        return image
    fallback = image + _FALLBACK_SUFFIX
    contents = baked_image.contents(engine, fallback)
    if contents is None:
        return None
    urls = re.findall(r"https?://\S+", " ".join(Software.parse(contents).fallbacks))
    progress("", "checking whether Docker and Consul can be downloaded by now")
    with ThreadPool(2) as pool:
        if any(list(pool.map(_answers, urls))):
            return None
    return fallback if baked_image.use(engine, fallback) else None


def _answers(url: str) -> bool:
    """Return whether a server gives an answer after which the roles would not fall back."""
    for _ in range(_PROBE_ATTEMPTS):
        request = urllib.request.Request(url, method="HEAD")
        try:
            # The caller passes only HTTP and HTTPS URLs.
            urllib.request.urlopen(request, timeout=_PROBE_TIMEOUT).close()  # nosec B310
        except urllib.error.HTTPError as error:
            error.close()
            return error.code not in _BLOCKED_BY_PROXY
        except OSError, HTTPException, ValueError:
            continue
        else:
            return True
    return False


def _matches(
    engine: Engine, image: str, record: versions.Record, variables: Mapping[str, Any]
) -> bool:
    """Return whether an image exists and has the software that a new node of a cluster needs."""
    contents = baked_image.contents(engine, image)
    if contents is None:
        return False
    software = Software.parse(contents)
    consul = record.get(versions.CONSUL)
    if not consul and software.consul.fallback:
        return False
    if consul and (
        software.consul.version != consul["version"]
        or (software.consul.source == "distribution") != (consul["source"] == "distribution")
    ):
        return False
    major = None if variables.get("docker_version") else record.get(versions.DOCKER_VERSION)
    if software.docker.source == "docker-ce" and major not in (
        None,
        software.docker.version.partition(".")[0],
    ):
        return False
    is_declared = variables.get("docker_source", "auto") != "auto"
    return is_declared or record.get(versions.DOCKER_SOURCE) in (None, software.docker.source)


def _temporary_cluster(
    workspace: Path, name: str, release: str, options: Mapping[str, str], engine: Engine
) -> Cluster:
    cpus, memory = int(engine.info["NCPU"]), int(engine.info["MemTotal"]) >> 20
    request = ClusterRequest(
        nodes=1,
        cpus=cpus,
        memory=max(MIN_MEMORY, min(_MEMORY, memory)),
        image=release,
    )
    return Cluster.declared(
        ClusterStore(workspace, name), None, apply(request, name), "docker", options
    )


def _install(cluster: Cluster, variables: Mapping[str, Any], roles: Mapping[str, Path]) -> None:
    specs = cluster.declaration.specs()
    prepare(cluster, specs)
    create_missing(cluster, specs)
    docker_tls.ensure(cluster)
    variables = {**variables, "docker_start": False}
    run_playbooks(
        cluster, ["install"], subscribers=[current().output], variables=variables, roles=roles
    )


def _fingerprint(base: str, variables: Mapping[str, Any], roles: Mapping[str, Path]) -> str:
    """Return a hash of all sources of an image."""
    digest = hashlib.sha256(base.encode())
    digest.update(json.dumps(dict(variables), sort_keys=True, default=str).encode())
    program = Path(str(variables.get("consul_file") or "")).expanduser()
    if program.is_file():  # The same path may hold another version by now.
        with program.open("rb") as stream:
            digest.update(hashlib.file_digest(stream, "sha256").digest())
    sources: dict[tuple[str, ...], Path] = {parts: resource(*parts) for parts in _SOURCES}
    sources |= {(role,): roles.get(role) or resource("playbooks", "roles", role) for role in _ROLES}
    for parts, root in sources.items():
        for file in [root] if root.is_file() else _role_files(root):
            name = "/".join([*parts, *file.relative_to(root).parts])
            digest.update(f"{name}\0".encode() + file.read_bytes() + b"\0")
    return digest.hexdigest()[:12]


def _role_files(role: Path) -> list[Path]:
    """Return a role's files, except documentation and what installers and editors leave there."""
    files = sorted(path for path in role.rglob("*") if path.is_file())
    return [path for path in files if not _IGNORED.search(path.relative_to(role).as_posix())]
