"""`provision image registry`: run a registry in the cluster."""

from __future__ import annotations

import shutil
import tempfile
from collections.abc import Callable, Sequence
from dataclasses import asdict, dataclass, replace
from pathlib import Path

import yaml

from provision import hostport
from provision.access.swarm import answering_manager
from provision.agent.docker import images
from provision.agent.docker.registries import full_name, split_name
from provision.cluster.act.steps import Action, Step
from provision.cluster.cluster import Cluster
from provision.cluster.common_steps import RunPlaybook
from provision.cluster.connections.engines import engine_errors, engine_of
from provision.cluster.credentials import certificates
from provision.cluster.credentials.docker_tls import RENEW_BEFORE, TlsFiles
from provision.cluster.gate.executor import Execution, execute
from provision.cluster.images.availability import ask_registry
from provision.cluster.images.elf import own_architecture
from provision.cluster.images.pack import Settings, Tree, pack
from provision.cluster.images.programs import add_package
from provision.cluster.images.push import LineProgress, Pushed, push
from provision.cluster.images.source import ImageSource, archive_source
from provision.cluster.operation import Operation
from provision.cluster.survey.changes import Effect
from provision.errors import UsageError
from provision.located import plain_yaml
from provision.machines.store import ClusterStore
from provision.runner.events import Subscriber

DEFAULT_IMAGE = "provision-registry:2"
"""The image that provision builds from Debian's package."""
OFFICIAL_IMAGE = "registry:2.8.3"
PACKAGE = "docker-registry"
PORT = 5000


@dataclass(frozen=True, slots=True)
class Registry:
    """The registry of a cluster.

    Parameters:
        node: the node that stores the images.
        host: the address that nodes use.
    """

    node: str
    host: str
    port: int
    image: str

    @property
    def address(self) -> str:
        """Return the prefix of image names."""
        return hostport.join(self.host, self.port)

    def name(self, image: str) -> str:
        """Return the name of an image in this registry."""
        if image.startswith(f"{self.address}/"):
            return image
        # Another registry's port becomes part of the path, which cannot contain a colon.
        folders, slash, last = image.rpartition("/")
        return f"{self.address}/{folders.replace(':', '-')}{slash}{last}"


def registry_of(cluster: Cluster) -> Registry:
    """Return the registry of a cluster. Raises UsageError if it has none."""
    path = _variables_file(cluster.store)
    if not path.exists():
        raise UsageError(
            f"cluster '{cluster.name}' has no registry",
            hint="run `provision image registry` to start one",
        )
    settings = plain_yaml(path.read_text(encoding="utf-8"), str(path))
    return Registry(
        settings["registry_node"],
        settings["registry_host"],
        settings["registry_port"],
        settings["registry_image"],
    )


def _declare(
    cluster: Cluster, node: str | None, host: str | None, port: int | None, image: str | None
) -> Registry:
    """Return the registry with new settings. None keeps the current value.

    Raises:
        UsageError: the node does not exist.
    """
    cluster.require_machines()
    existing = registry_of(cluster) if _variables_file(cluster.store).exists() else None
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


def run(
    workspace: Path,
    name: str,
    progress: LineProgress,
    subscribers: Sequence[Subscriber] = (),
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
        UsageError: the node does not exist.
        MachineError: no manager answers, the image could not be copied, or the playbook failed.
    """

    def plan(execution: Execution) -> list[Step]:
        registry = _declare(execution.cluster, node, host, port, image)
        answering_manager(execution.operation(Operation).view)  # The registry needs a swarm.
        if reason := _why_not_packed(execution.cluster, registry):
            progress("", f"note: {registry.node} has to pull {OFFICIAL_IMAGE}: {reason}")
            registry = replace(registry, image=OFFICIAL_IMAGE)
        has_run = _variables_file(execution.store).exists()
        old = registry_of(execution.cluster) if has_run else registry
        effect = Effect("restart", "service", "registry", old.node)
        if old.node != registry.node:
            effect = Effect("move", "service", "registry", old.node, "without its images")
        start = RunPlaybook(
            "registry",
            f"run the registry {registry.address} on {registry.node}",
            expected=[effect] if old != registry else [],
            hint="run `provision docker service logs registry` to see the registry's output",
        )
        return execution.bind([_Prepare(registry, progress), start])

    execute(workspace, name, plan, progress=progress, subscribers=subscribers)
    return registry_of(Cluster.open(workspace, name))


@dataclass(frozen=True, slots=True)
class _Prepare(Action[Operation]):
    registry: Registry
    progress: LineProgress

    def describe(self) -> str:
        return "prepare the registry's certificates, settings and image"

    def run(self, operation: Operation, /) -> None:
        cluster, registry = operation.cluster, self.registry
        _issue_certificates(cluster, registry)
        settings = {**asdict(registry), "tls_files": str(_tls_folder(cluster.store))}
        variables = {f"registry_{name}": value for name, value in settings.items()}
        cluster.store.write_file(_variables_file(cluster.store), yaml.safe_dump(variables))
        if registry.image == DEFAULT_IMAGE:
            _load_default_image(cluster, registry.node, self.progress)


def trust_everywhere(operation: Operation) -> None:
    """Give the registry's certificates to the nodes that have joined since it was started."""
    if _variables_file(operation.cluster.store).exists():
        view = operation.view
        key = f"/etc/docker/certs.d/{registry_of(operation.cluster).address}/client.key"
        if names := [node.name for node in view.nodes if view.run(node, "test", "-e", key).rc == 1]:
            operation.play("registry", {"registry_trust_only": True}, names)


def publish(
    cluster: Cluster,
    registry: Registry,
    source: ImageSource,
    progress: LineProgress,
    *,
    check: bool = False,
) -> list[Pushed]:
    """Push images to the registry through the Engine of its node, and return that node's result.

    Raises:
        TaskFailed: the registry or the Engine refused the images.
    """
    local = all(registry.name(name) != name for name in source.images)
    results = push(cluster, source, [registry.node], progress, check=check, local=local)
    if any(result.error for result in results):
        return results
    engine = engine_of(cluster, registry.node).waiting()
    for name, content in source.images.items():
        target = registry.name(full_name(name))
        repository, tag = split_name(target)
        with engine_errors(registry.node):
            before = ask_registry(engine, target).digest
            if check:
                pushed = (images.find_same(engine, name, content) or {}).get("RepoDigests") or ()
                is_new = not before or f"{repository}@{before}" not in pushed
            else:
                images.tag(engine, name, repository, tag)
                has_sent = images.push(engine, target)
                is_new = has_sent or not before or before != ask_registry(engine, target).digest
        outcome = "would be " * check + "pushed" if is_new else "already in the registry"
        progress(registry.node, f"{target}: {outcome}")
    return results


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


def _load_default_image(cluster: Cluster, node: str, progress: LineProgress) -> None:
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
        pack(DEFAULT_IMAGE, tree, Settings(entrypoint=["/usr/bin/docker-registry"]), archive)
        for result in push(cluster, archive_source(archive), [node], progress):
            if result.error is not None:
                raise result.error


def _tls_folder(store: ClusterStore) -> Path:
    return store.directory / "registry"


def _variables_file(store: ClusterStore) -> Path:
    return store.secrets.with_name("registry.yml")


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
