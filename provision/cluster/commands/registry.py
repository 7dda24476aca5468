"""`provision image registry`: run a registry in the cluster."""

import os
import shutil
import tempfile
from collections.abc import Callable
from dataclasses import asdict, dataclass, replace
from pathlib import Path

import yaml

from provision.access.swarm import answering_manager
from provision.agent.docker import images
from provision.cluster.cluster import Cluster
from provision.cluster.connections.engines import engine_errors, engine_of
from provision.cluster.credentials import certificates
from provision.cluster.credentials.docker_tls import RENEW_BEFORE, TlsFiles
from provision.cluster.executor.execution import Execution, execute
from provision.cluster.images.availability import ask_registry
from provision.cluster.images.elf import own_architecture
from provision.cluster.images.pack import Settings, Tree, pack
from provision.cluster.images.programs import add_package
from provision.cluster.images.push import push
from provision.cluster.images.registry import (
    OFFICIAL_IMAGE,
    Registry,
    image_warnings,
    registry_of,
    variables_file,
)
from provision.cluster.images.source import archive_source
from provision.cluster.model.changes import Effect, Kind, Verb
from provision.cluster.steps.caller import progress, showing
from provision.cluster.steps.common import RunPlaybook
from provision.cluster.steps.operation import Operation
from provision.cluster.steps.step import Step
from provision.errors import UsageError
from provision.machines.store import ClusterStore
from provision.notices import Notice

DEFAULT_IMAGE = "provision-registry:2"
"""The image that provision builds from Debian's package."""


PACKAGE = "docker-registry"


PORT = 5000


def _declare(
    cluster: Cluster, node: str | None, host: str | None, port: int | None, image: str | None
) -> Registry:
    """Return the registry with new settings. None keeps the current value.

    Raises:
        UsageError: the node does not exist.
    """
    cluster.require_machines()
    existing = registry_of(cluster) if variables_file(cluster.store).exists() else None
    if node is None:
        managers = (candidate for candidate in cluster.nodes if candidate.swarm == "manager")
        node = existing.node if existing else next(managers).name
    name = cluster.node(node).name
    existing_host = existing.host if existing and existing.node == name else None
    return Registry(
        name,
        host or existing_host or cluster.endpoints[name].cluster_address,
        port or (existing.port if existing else PORT),
        image or (existing.image if existing else DEFAULT_IMAGE),
    )


@showing()
def run(
    workspace: Path,
    name: str,
    *,
    node: str | None = None,
    host: str | None = None,
    port: int | None = None,
    image: str | None = None,
) -> Registry:
    """Run the registry. This first copies the default image to the registry's node.

    Parameters:
        node, host, port, image: new settings for the registry. None keeps the current value.

    Raises:
        UsageError: the node does not exist, or cannot get the official image for an upgrade.
        MachineError: no manager answers, the image could not be copied, or the playbook failed.
    """

    def steps(execution: Execution) -> list[Step[Operation]]:
        registry = _declare(execution.cluster, node, host, port, image)
        answering_manager(execution.operation(Operation).view)  # The registry needs a swarm.
        if reason := _why_not_packed(execution.cluster, registry):
            progress("", Notice.note(f"{registry.node} has to pull {OFFICIAL_IMAGE}: {reason}"))
            registry = replace(registry, image=OFFICIAL_IMAGE)
        has_run = variables_file(execution.store).exists()
        old = registry_of(execution.cluster) if has_run else registry
        if old.image != registry.image == OFFICIAL_IMAGE:
            _require_official_image(execution.cluster, registry.node)
        return _plan(old, registry)

    execute(workspace, name, steps)
    cluster = Cluster.open(workspace, name)
    for warning in image_warnings(cluster):
        progress("", Notice.warning(warning))
    return registry_of(cluster)


def _require_official_image(cluster: Cluster, node: str) -> None:
    """Refuse to stop a running registry for an image that its node cannot get."""
    engine = engine_of(cluster, node)
    with engine_errors(node):
        if images.find_image(engine, OFFICIAL_IMAGE):
            return
    if os.environ.get("PROVISION_PULL") == "never":
        reason = "PROVISION_PULL is never"
    elif fault := ask_registry(engine, OFFICIAL_IMAGE).fault:
        reason = fault.value
    else:
        return
    raise UsageError(
        f"{node} cannot pull {OFFICIAL_IMAGE}, because {reason}",
        hint=f"send it with `provision image push {OFFICIAL_IMAGE}`, and run this command again",
    )


def _plan(old: Registry, registry: Registry) -> list[Step[Operation]]:
    effect = Effect(Verb.RESTART, Kind.SERVICE, "registry", old.node)
    if old.node != registry.node:
        effect = Effect(Verb.MOVE, Kind.SERVICE, "registry", old.node, "without its images")
    start = RunPlaybook(
        "registry",
        f"run the registry {registry.address} on {registry.node}",
        expected=[effect] if old != registry else [],
        hint="run `provision docker service logs registry` to see the registry's output",
    )
    return [_Prepare(registry), start]


@dataclass(frozen=True, slots=True)
class _Prepare(Step[Operation]):
    registry: Registry

    def describe(self) -> str:
        return "prepare the registry's certificates, settings and image"

    def run(self, operation: Operation, /) -> None:
        cluster, registry = operation.cluster, self.registry
        _issue_certificates(cluster, registry)
        settings = {**asdict(registry), "tls_files": str(_tls_folder(cluster.store))}
        variables = {f"registry_{name}": value for name, value in settings.items()}
        cluster.store.write_file(variables_file(cluster.store), yaml.safe_dump(variables))
        if registry.image == DEFAULT_IMAGE:
            _load_default_image(cluster, registry.node)


def _why_not_packed(cluster: Cluster, registry: Registry) -> str:
    """Return why this machine cannot build the default image that the node needs, or ""."""
    engine = engine_of(cluster, registry.node)
    with engine_errors(registry.node):
        if registry.image != DEFAULT_IMAGE or images.find_image(engine, DEFAULT_IMAGE):
            return ""
        if not shutil.which("apt-get"):
            return f"this machine has no apt to get Debian's {PACKAGE}"
        cpu = engine.get("/version")["Arch"]
    return "" if cpu == own_architecture() else f"this machine cannot build an image for {cpu}"


def _load_default_image(cluster: Cluster, node: str) -> None:
    with engine_errors(node):
        if images.find_image(engine_of(cluster, node), DEFAULT_IMAGE) is not None:
            return
    with tempfile.TemporaryDirectory(prefix="provision-registry-") as scratch:
        archive = Path(scratch, "registry.tar")
        progress("", f"packing Debian's {PACKAGE} as {DEFAULT_IMAGE}")
        tree = Tree()
        folder = Path(scratch, "deb")
        folder.mkdir()
        add_package(tree, PACKAGE, folder)
        # A newer system's package can be version 3, which exports traces by default.
        settings = Settings(
            entrypoint=["/usr/bin/docker-registry"], environment=["OTEL_TRACES_EXPORTER=none"]
        )
        pack(DEFAULT_IMAGE, tree, settings, archive)
        for result in push(cluster, archive_source(archive), [node]):
            if result.error is not None:
                raise result.error


def _tls_folder(store: ClusterStore) -> Path:
    return store.directory / "registry"


def _issue_certificates(cluster: Cluster, registry: Registry) -> None:
    """Issue the registry's certificates, which have a separate certificate authority."""
    folder = _tls_folder(cluster.store)
    write: Callable[[Path, str], None] = cluster.store.write_file

    def paths(name: str) -> tuple[Path, Path]:
        return folder / f"{name}.pem", folder / f"{name}-key.pem"

    authority = TlsFiles.read(paths("ca"))
    if authority is None or authority.days_left() < RENEW_BEFORE:
        authority = certificates.new_authority(f"{cluster.name} registry")
        TlsFiles.write(write, paths("ca"), authority)
    names = [registry.host, registry.node, cluster.endpoints[registry.node].cluster_address]
    names = list(dict.fromkeys(filter(None, [*names, "localhost", "127.0.0.1"])))
    if not certificates.is_current(paths("server"), authority, names):
        TlsFiles.write(write, paths("server"), certificates.new_server(authority, names))
    if not certificates.is_current(paths("client"), authority):
        client = certificates.new_client(authority, f"{cluster.name} nodes")
        TlsFiles.write(write, paths("client"), client)
