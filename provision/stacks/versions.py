"""Deploy each build of an image under a tag of its own, such as ``web:1-3f2a9c1b7d4e``.

A swarm compares only the names of images. With a tag per build, a rebuild is an update, an
unchanged build is none, and a rollback returns to the build that ran before.
"""

from __future__ import annotations

import copy
import re
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Any

from provision.agent.docker.convergence import Watch
from provision.agent.docker.images import content_of, find_image, find_same, tag
from provision.agent.docker.registries import DOCKER_HUB, full_name, is_id, registry_of, split_name
from provision.agent.docker.stack_parts import stack_objects
from provision.agent.docker.stack_specs import IMAGE_LABEL, STACK_LABEL
from provision.agent.docker.swarm import update_object
from provision.agent.docker.task_ends import Ends, can_end
from provision.agent.engine_api import Engine, segment
from provision.agent.task import ModuleFailed
from provision.cluster.cluster import Cluster
from provision.cluster.connections.engines import engine_errors, engine_of, manager_of
from provision.cluster.images.layers import push_missing_layers
from provision.cluster.images.source import ImageSource
from provision.compose.image_names import MAX_TAG_LENGTH
from provision.compose.stack import Stack
from provision.errors import TaskFailed, Unreachable
from provision.stacks.releases import History
from provision.stacks.stacks import DeployOptions, deploy, down_nodes, house
from provision.threads import ThreadPool

_DIGITS = 12


def version_name(image: str, content: str) -> str:
    """Return the name of one build of an image.

    Parameters:
        content: the digest from ``content_of``. Unlike the image's ID, it is equal on all Engines.
    """
    repository, image_tag = split_name(image)
    return f"{repository}:{image_tag[: MAX_TAG_LENGTH - _DIGITS - 1]}-{content[:_DIGITS]}"


def is_version_of(name: str, image: str) -> bool:
    """Return whether ``version_name`` gives this name to a build of the image."""
    pattern = rf"{re.escape(version_name(image, ''))}[0-9a-f]{{{_DIGITS}}}"
    return re.fullmatch(pattern, name) is not None


def add_name(engine: Engine, image: str, name: str) -> None:
    """Give an image another name. Raises ModuleFailed."""
    tag(engine, image, *split_name(name))


@dataclass(frozen=True, slots=True)
class _Running:
    """The image of a running task."""

    node: str
    image_id: str
    content: str | None


class Versions:
    """Choose the build that each service of a stack runs, and bring it to the nodes.

    Parameters:
        progress: called with a line for each step.
        warn: called with each warning.
    """

    def __init__(
        self,
        cluster: Cluster,
        options: DeployOptions,
        progress: Callable[[str], None],
        warn: Callable[[str], None],
    ) -> None:
        self._cluster = cluster
        self._options = options
        self._progress = progress
        self._warn = warn
        self._manager = manager_of(cluster)[1]

    def prepare(self, stack: Stack, built: Mapping[str, ImageSource | None]) -> Stack:
        """Return the stack with the tags of its builds. Except in a dry run, the nodes have them.

        Parameters:
            built: the result of ``build_images``.

        Raises:
            TaskFailed: the stack cannot be deployed, or a node cannot load an image.
        """
        stack = replace(stack, services=copy.deepcopy(stack.services))
        sources: dict[str, ImageSource] = {}
        unversioned = []
        with engine_errors():
            services = stack_objects(self._manager, "services", stack.name)
            existing = {service["Spec"]["Name"]: service for service in services}
            for spec in stack.services:
                container, service = _container(spec), existing.get(spec["Name"])
                image = full_name(container["Image"])
                current = _container(service["Spec"])["Image"] if service else ""
                source = built.get(image)
                if image in built and source is None:
                    container["Image"] = version_name(image, "new")
                elif service and source is None and self._options.resolve_image == "never":
                    source = self._pushed_build(service, image)
                    if is_version_of(current, image):
                        container["Image"] = current
                if source:
                    sources[image] = source
                    (container["Image"],) = source.images
                    if service and full_name(current) == image:
                        unversioned.append((service, image))
        _share_builds(stack, sources)
        if not sources or self._options.check:
            return stack
        # The dry run finds missing external objects and forbidden changes while nothing is changed.
        deploy(self._cluster, stack, replace(self._options, check=True), lambda line: None)
        for image, source in sources.items():
            self._distribute(image, source)
        if unversioned:  # Their tasks are about to restart.
            house(self._cluster, self._manager, stack, self._progress, check=False)
        for service, image in unversioned:
            self._keep_running_build(service, image, sources[image])
        for image in built:
            # As after `image push`, a deployment without --build then finds the same build.
            (version,) = sources[image].images
            for node, engine in self._engines.items():
                with engine_errors(node):
                    add_name(engine, version, image)
        return stack

    def restore(self, stack: Stack) -> None:
        """Bring a release's builds to all nodes. Raises TaskFailed if one is lost."""
        for spec in stack.services:
            version = _container(spec)["Image"]
            if not is_version_of(version, full_name(spec["Labels"].get(IMAGE_LABEL, version))):
                continue
            if not any(find_image(engine, version) for engine in self._engines.values()):
                raise TaskFailed(
                    f"nothing was changed, because no node has the build {version} any more",
                    hint="check out the files of that release, and deploy them with --build",
                )
            if not self._options.check and (source := self._on_manager(version, version)):
                self._send(source)

    def make_current(self, specs: Iterable[Mapping[str, Any]]) -> None:
        """Give builds their plain names, so that a later deployment does not find a newer one."""
        for spec in specs:
            version = _container(spec)["Image"]
            image = full_name(spec["Labels"].get(IMAGE_LABEL, version))
            for engine in self._engines.values() if is_version_of(version, image) else ():
                if find_image(engine, version):
                    add_name(engine, version, image)

    @cached_property
    def _engines(self) -> dict[str, Engine]:
        """The Engines that answer, by node."""

        def connect(node: str) -> Engine | None:
            with suppress(Unreachable, TaskFailed):
                return engine_of(self._cluster, node)
            return None

        down = down_nodes(self._cluster, self._manager)
        nodes = [node.name for node in self._cluster.nodes if node.name not in down]
        with ThreadPool(max(1, min(len(nodes), 16))) as pool:
            engines = list(pool.map(connect, nodes))
        return {node: engine for node, engine in zip(nodes, engines, strict=True) if engine}

    @cached_property
    def _nodes_by_id(self) -> dict[str, str]:
        return {
            (engine.get("/info").get("Swarm") or {}).get("NodeID", ""): node
            for node, engine in self._engines.items()
        }

    def _pushed_build(self, service: Mapping[str, Any], image: str) -> ImageSource | None:
        """Return the build that the nodes have under an image's name, if the service needs its tag.

        A service keeps the plain name until that name means another build than its tasks run.
        """
        name, current = service["Spec"]["Name"], _container(service["Spec"])["Image"]
        has_version = is_version_of(current, image)
        if "@" in image or is_id(current) or not (has_version or full_name(current) == image):
            return None
        images = {node: find_image(engine, image) for node, engine in self._engines.items()}
        contents = {node: content_of(details) for node, details in images.items() if details}
        if not contents:
            return None
        if not has_version and all(
            task.content == contents.get(task.node, task.content)
            for task in self._running(service, or_finished=True)
        ):
            return None
        source = self._on_manager(image, image)
        if source and not has_version and _is_pulled(source, image):
            self._warn(
                f"service {name} runs an earlier build of {image}, which comes from a registry; "
                "add `--resolve-image always` to deploy the registry's current build"
            )
        elif source is None or len(set(contents.values())) > 1:
            self._warn(
                f"service {name} keeps its build, because the nodes do not all have the same "
                f"{image}; run `provision image push {image}`, and deploy again"
            )
        else:
            content = source.images[image]
            return replace(source, images={version_name(image, content): content})
        return None

    def _on_manager(self, image: str, name: str) -> ImageSource | None:
        """Return an image of a manager as a source for ``name``. Workers are not trusted."""
        for node in self._cluster.nodes:
            engine = self._engines.get(node.name) if node.swarm == "manager" else None
            if engine and (details := find_image(engine, image)):
                size = int(details.get("Size") or 0)
                return ImageSource({name: content_of(details)}, size, node.name, engine=engine)
        return None

    def _running(self, service: Mapping[str, Any], *, or_finished: bool = False) -> list[_Running]:
        running = []
        filters = {"service": [service["ID"]], "desired-state": ["running"]}
        tasks = self._manager.get("/tasks", {"filters": filters})
        tasks = [task for task in tasks if task["Status"]["State"] == "running"]
        if or_finished and can_end(service["Spec"]):
            tasks += Ends(self._manager, service).finished
        for task in tasks:
            node = self._nodes_by_id.get(task.get("NodeID"))
            container_id = (task["Status"].get("ContainerStatus") or {}).get("ContainerID")
            if node is None or not container_id:
                continue
            engine = self._engines[node]
            if container := engine.find(f"/containers/{segment(container_id)}/json"):
                image = find_image(engine, container["Image"])
                content = content_of(image) if image else None
                running.append(_Running(node, container["Image"], content))
        return running

    def _distribute(self, image: str, source: ImageSource) -> None:
        """Give every node the version's tag, and send the image to those that lack it."""
        ((version, content),) = source.images.items()
        self._tag_where_present(version, content, image)
        self._send(source)
        silent_nodes = [name for name in self._cluster.endpoints if name not in self._engines]
        if silent_nodes:
            self._warn(
                f"cannot send {version} to {', '.join(silent_nodes)}, which is down or does not "
                "answer; repeat this command when it is back"
            )

    def _tag_where_present(self, version: str, content: str, *names: str) -> None:
        for node, engine in self._engines.items():
            with engine_errors(node):
                for name in names:
                    if details := find_same(engine, name, content):
                        add_name(engine, details["Id"], version)
                        break

    def _send(self, source: ImageSource) -> None:
        results = push_missing_layers(self._cluster, source, self._engines, self._progress)
        for result in results:
            if result.error:
                raise TaskFailed(
                    f"cannot load {', '.join(source.images)}: {result.error.message}",
                    host=result.node,
                    hint="run `provision status` to check the node, and deploy again",
                )

    def _keep_running_build(self, service: Mapping[str, Any], image: str, new: ImageSource) -> None:
        """Move a service from the plain name to the tag of the build that it runs.

        A rollback restores the previous name, and the plain name then means the new build. A swarm
        cannot change a name without replacing the tasks.
        """
        name = service["Spec"]["Name"]
        try:
            tasks = self._running(service)
            old = next((task for task in tasks if task.content not in new.images.values()), None)
            if old is None:
                return
            if old.content is None:
                raise ModuleFailed(f"{old.node} no longer has that image")
            version = version_name(image, old.content)
            self._tag_where_present(version, old.content, image, old.image_id)
            if source := self._on_manager(version, version):
                self._send(source)
            if not all(find_image(engine, version) for engine in self._engines.values()):
                raise ModuleFailed("no manager has that image")
            History(self._manager, service["Spec"]["Labels"][STACK_LABEL]).pin(image, version)
            self._progress(f"Restarting service {name} as {version}, to allow a rollback to it")
            update_object(
                self._manager,
                f"/services/{segment(service['ID'])}",
                lambda current: _with_image(current["Spec"], version),
                {"registryAuthFrom": "spec"},
            )
            watch = Watch(self._manager, f"service {name}", {"id": [service["ID"]]}, [name])
            watch.wait(self._options.timeout, lambda text: self._progress(text.rstrip()))
        except ModuleFailed as failure:
            self._warn(
                f"a rollback of service {name} may not return to the build that it ran: "
                f"{failure.message}"
            )


def _share_builds(stack: Stack, sources: Mapping[str, ImageSource]) -> None:
    """Give a new build to all its services. Those without a container cannot show their own."""
    for container in map(_container, stack.services):
        if source := sources.get(full_name(container["Image"])):
            (container["Image"],) = source.images


def _is_pulled(source: ImageSource, image: str) -> bool:
    """Return whether an image comes from a registry, which may require a login."""
    assert source.engine is not None
    has_digest = (find_image(source.engine, image) or {}).get("RepoDigests")
    return bool(has_digest) and (registry_of(image) != DOCKER_HUB or source.is_in_registry())


def _container(spec: Mapping[str, Any]) -> dict[str, Any]:
    container: dict[str, Any] = spec["TaskTemplate"]["ContainerSpec"]
    return container


def _with_image(spec: dict[str, Any], image: str) -> dict[str, Any]:
    spec = copy.deepcopy(spec)
    _container(spec)["Image"] = image
    return spec
