"""Find the cluster's own registry, let nodes trust it, and publish images there."""

import re
from dataclasses import dataclass
from pathlib import Path

from provision import hostport, pins
from provision.agent.docker import images
from provision.agent.docker.registries import full_name, split_name
from provision.cluster.cluster import Cluster
from provision.cluster.connections.engines import engine_errors, engine_of
from provision.cluster.images.availability import ask_registry
from provision.cluster.images.push import Pushed, push
from provision.cluster.images.source import ImageSource
from provision.cluster.model.upgrade_path import numbers
from provision.cluster.steps.caller import current, progress
from provision.cluster.steps.operation import Operation
from provision.cluster.survey.declared_view import with_settings
from provision.errors import UsageError
from provision.located import plain_yaml
from provision.machines.store import ClusterStore
from provision.verify.checks.installed import lacks_registry_files

OFFICIAL_IMAGE = f"registry:{pins.REGISTRY.version}"

_OFFICIAL_TAG = re.compile(r"(?:docker\.io/)?(?:library/)?registry:(\d+(?:\.\d+)*)(?:@.*)?")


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
    path = variables_file(cluster.store)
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


def image_warnings(cluster: Cluster) -> list[str]:
    """Return a warning if the cluster's registry runs an older official image than the pin."""
    path = variables_file(cluster.store)
    # An import can leave out some of the settings, which must not break `status`.
    settings = plain_yaml(path.read_text(encoding="utf-8"), str(path)) if path.exists() else None
    image = str((settings or {}).get("registry_image"))
    if not (match := _OFFICIAL_TAG.fullmatch(image)):
        return []
    # A tag such as 3 follows the newest release, so only its own numbers are compared.
    running = numbers(match[1])
    if running >= numbers(pins.REGISTRY.version)[: len(running)]:
        return []
    fix = f"run `provision image registry --image {OFFICIAL_IMAGE}`, which keeps the stored images"
    return [f"the registry runs {image}, which gets no security updates; {fix}"]


def trust_everywhere(operation: Operation) -> None:
    """Give the registry's certificates to the nodes that are new, or have lost them."""
    if variables_file(operation.cluster.store).exists():
        view = with_settings(operation.view, operation.cluster)
        if names := [node.name for node in view.nodes if lacks_registry_files(view, node)]:
            operation.play("registry", {"registry_trust_only": True}, names)


def publish(cluster: Cluster, registry: Registry, source: ImageSource) -> list[Pushed]:
    """Push images to the registry through the Engine of its node, and return that node's result.

    Raises:
        TaskFailed: the registry or the Engine refused the images.
    """
    check = current().check
    local = all(registry.name(name) != name for name in source.images)
    results = push(cluster, source, [registry.node], local=local)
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


def variables_file(store: ClusterStore) -> Path:
    return store.secrets.with_name("registry.yml")
