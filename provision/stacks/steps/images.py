"""Steps that bring builds to the nodes, and remove them."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from provision.agent.docker.engine_api import Engine, EngineError
from provision.agent.docker.images import find_image, find_same
from provision.cluster.connections.engines import engine_errors
from provision.cluster.images.layers import push_missing_layers
from provision.cluster.images.names import add_name, push_mark
from provision.cluster.images.source import ImageSource
from provision.cluster.model.changes import Effect, Kind, Verb
from provision.docker_types import ServiceSpec, image_of
from provision.errors import TaskFailed
from provision.notices import Notice
from provision.stacks.image_lookup import find_or_pull
from provision.stacks.nodes import Nodes
from provision.stacks.specs import mounts
from provision.stacks.steps import QuietStep, Step


@dataclass(frozen=True)
class SendImage(Step):
    """Give nodes a build under its own tag.

    Parameters:
        aliases: the names and IDs under which nodes may have it already.
        origin: the manager that has it, or "". A new build comes from its builder.
    """

    version: str
    content: str
    nodes: Sequence[str]
    aliases: Sequence[str] = ()
    origin: str = ""
    reports_itself = True

    def describe(self) -> str:
        return f"Provided image {self.version} on {', '.join(self.nodes)}"

    def run(self, nodes: Nodes) -> None:
        for node in filter(None, dict.fromkeys((self.origin, *self.nodes))):
            with engine_errors(node):
                rows = (find_same(nodes.engines[node], name, self.content) for name in self.aliases)
                if row := next(filter(None, rows), None):
                    add_name(nodes.engines[node], row["Id"], self.version)
        source = nodes.builds.get(self.version)
        if source is None and (engine := nodes.engines.get(self.origin)):
            size = int((find_image(engine, self.version) or {}).get("Size") or 0)
            source = ImageSource({self.version: self.content}, size, self.origin, engine=engine)
        engines = {node: nodes.engines[node] for node in self.nodes}
        for result in (
            push_missing_layers(nodes.cluster, source, engines, nodes.progress) if source else ()
        ):
            if result.error:
                raise TaskFailed(
                    f"cannot load {self.version}: {result.error.message}",
                    host=result.node,
                    hint="run `provision status` to check the node, and deploy again",
                )


@dataclass(frozen=True)
class NameImage(Step):
    """Give a build its plain name, so that the next deployment finds the same build."""

    version: str
    name: str
    reports_itself = True

    def describe(self) -> str:
        return f"Tagged {self.version} as {self.name}"

    def run(self, nodes: Nodes) -> None:
        for node, engine in nodes.engines.items():
            with engine_errors(node):
                if find_image(engine, self.version):
                    add_name(engine, self.version, self.name)


@dataclass(frozen=True)
class ForgetPush(QuietStep):
    """Remove the mark of a push, so that a forced update does not undo a later rollback."""

    name: str

    def run(self, nodes: Nodes) -> None:
        def forget(engine: Engine) -> None:
            if find_image(engine, push_mark(self.name)):
                engine.delete(f"/images/{push_mark(self.name)}")

        nodes.ask_engines(forget)


@dataclass(frozen=True)
class RemoveImage(Step):
    """Remove a build's tag from a node, with the ended containers that hold it."""

    node: str
    tag: str
    containers: Sequence[str]
    reports_itself = True

    def describe(self) -> str:
        return f"Removed {self.tag} from {self.node}"

    def effects(self) -> Sequence[Effect]:
        return [Effect(Verb.DELETE, Kind.IMAGE, self.tag, self.node)]

    def run(self, nodes: Nodes) -> None:
        for path in (*(f"/containers/{c}" for c in self.containers), f"/images/{self.tag}"):
            try:
                nodes.engines[self.node].delete(path)
            except EngineError as error:
                if error.status == 409:
                    nodes.progress(Notice.warning(f"{self.node} keeps {self.tag}: {error.reason}"))
                    return
                if error.status != 404:
                    raise
        nodes.progress(self.describe())


@dataclass(frozen=True)
class NoteVolumes(QuietStep):
    """Name the unmounted ``VOLUME``s of images that no node had before their tasks started."""

    specs: Sequence[ServiceSpec] = field(repr=False)

    def run(self, nodes: Nodes) -> None:
        images = ((spec, find_or_pull(nodes, image_of(spec))) for spec in self.specs)
        volumes = {s["Name"]: [v for v in i.volumes if v not in mounts(s)] for s, i in images if i}
        if note := unmounted_note(volumes):
            nodes.progress(note)


def unmounted_note(volumes: Mapping[str, Sequence[str]]) -> str:
    """Return the one note about the unmounted ``VOLUME``s of services, or ""."""
    text = "; ".join(f"{', '.join(own)} of {name}" for name, own in volumes.items() if own)
    return text and (
        Notice.note(
            f"each task gets a new volume for {text}; if that is data, add the path to `volumes`"
        )
    )
