"""Steps that replace a tmpfs volume, and carry its files over in a volume on the node's disk."""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass

from provision.agent.cluster.memory_volumes import hand_over, hold, save
from provision.agent.docker.engine_api import Engine, EngineError, segment
from provision.cluster.model.changes import Effect, Kind, Verb
from provision.errors import TaskFailed
from provision.stacks.nodes import Nodes
from provision.stacks.steps import QuietStep, Step


def carrier_of(volume: str) -> str:
    """Return the name of the volume that has a tmpfs volume's files while that is replaced."""
    return f"{volume}-from-tmpfs"


@dataclass(frozen=True)
class HoldFiles(QuietStep):
    """Keep the files of a tmpfs volume in memory while its containers stop.

    The carrier, which is still empty, tells the next plan that this node has the files.
    """

    node: str
    volume: str
    mountpoint: str

    def run(self, nodes: Nodes) -> None:
        nodes.engines[self.node].post("/volumes/create", {"Name": carrier_of(self.volume)})
        node = nodes.cluster.node(self.node)
        action = f"keep the files of volume {self.volume}"
        nodes.view.call(node, hold, self.volume, self.mountpoint, action=action)


@dataclass(frozen=True)
class RemoveMemoryVolume(Step):
    """Remove a tmpfs volume that no running container uses, so that it gets its new options.

    Parameters:
        is_held: its files are to be copied to the carrier first.
    """

    node: str
    volume: str
    is_held: bool

    def describe(self) -> str:
        return f"Replaced volume {self.volume} on {self.node}, which was a tmpfs"

    def effects(self) -> Sequence[Effect]:
        return [Effect(Verb.UPDATE, Kind.VOLUME, self.volume, self.node)]

    def run(self, nodes: Nodes) -> None:
        if self.is_held:
            node = nodes.cluster.node(self.node)
            action = f"copy the files of volume {self.volume} to its disk"
            nodes.view.call(node, save, self.volume, carrier_of(self.volume), action=action)
        engine = nodes.engines[self.node]
        self._remove_ended_containers(engine)
        try:
            engine.delete(f"/volumes/{segment(self.volume)}")
        except EngineError as error:
            raise TaskFailed(
                f"cannot replace the tmpfs volume {self.volume}: {error.reason}",
                host=self.node,
                hint="stop the containers that use it, and deploy again",
            ) from None

    def _remove_ended_containers(self, engine: Engine) -> None:
        """Remove the containers of ended tasks, because Docker keeps a volume that any has."""
        for row in engine.get("/containers/json", {"all": True}):
            volumes = [mount.get("Name") for mount in row.get("Mounts") or ()]
            if self.volume in volumes and row["State"] in ("exited", "created", "dead"):
                with suppress(EngineError):  # Swarm may be removing it too.
                    engine.delete(f"/containers/{row['Id']}")


@dataclass(frozen=True)
class HandOverFiles(Step):
    """Give a volume the files of the tmpfs that it has replaced.

    Parameters:
        is_plain: it has no options. Any other volume may have files already, so it gets none.
    """

    node: str
    volume: str
    labels: Mapping[str, str]
    is_plain: bool

    def describe(self) -> str:
        place = self.volume if self.is_plain else carrier_of(self.volume)
        return f"Kept the files of the tmpfs in volume {place} on {self.node}"

    def effects(self) -> Sequence[Effect]:
        return [Effect(Verb.MOVE, Kind.VOLUME, self.volume, self.node)]

    def run(self, nodes: Nodes) -> None:
        carrier = carrier_of(self.volume)
        target = self.volume if self.is_plain else ""
        node = nodes.cluster.node(self.node)
        action = f"keep the files of volume {self.volume}"
        has_files = nodes.view.call(node, hand_over, carrier, target, self.labels, action=action)
        if not has_files:
            nodes.engines[self.node].delete(f"/volumes/{segment(carrier)}")
