"""What a story needs from a cluster, be it simulated or real."""

from contextlib import AbstractContextManager
from typing import NamedTuple, Protocol

from provision.agent.docker.engine_api import Engine

FOLDERS = ("/data", "/side")
"""The folders of a container that can have rows."""


class Task(NamedTuple):
    """A container that runs, or the run of a job that has finished since the last look.

    Parameters:
        rows: the names that it found in its folder ``DATA``.
        visible: the names that it found anywhere in ``FOLDERS``.
        written: the row that it wrote afterward, or "".
        program: the version of the copy that it runs in place of its image's program, or "".
    """

    name: str
    node: int
    environment: dict
    version: str
    rows: list
    visible: list
    written: str
    program: str = ""

    @property
    def service(self):
        return self.name.partition(".")[0]

    @property
    def is_job(self):
        return "JOB" in self.environment


class Sight(NamedTuple):
    """A story's tasks, the rows on disks and in memory, and the tasks that wrote at once."""

    tasks: list[Task]
    stored: set[str]
    overlaps: set[tuple[str, str]]


class World(Protocol):
    """A cluster.

    Attributes:
        stack: the name of the first stack, with which the names of all others begin.
        registry, no_registry: how the names of images in the registry begin, and those of others.
        name_suffix: ends the names of services.
        hosts: the nodes' host names, by their numbers from 1.
        managers: the Engines of the managers that are up.
    """

    stack: str
    port: int
    registry: str
    no_registry: str
    name_suffix: str
    hosts: dict[int, str]
    managers: list[Engine]

    def run(self, folder, arguments, kill=0) -> tuple[int | None, str]:
        """Return a command's exit code and output. ``kill`` ends it after that many events."""

    def look(self) -> Sight:
        """Let each task read its data, and write a row."""

    def publish(self, image, version) -> None:
        """Give an image's name a new content, in the registry or on the nodes."""

    def create_volume(self, node, name, row="") -> None:
        """Create a volume as a user would, with a row or empty."""

    def create_folder(self, path) -> None:
        """Create a folder on each node."""

    def create_disk(self, mount) -> None:
        """Mount a disk with the empty folder ``rows`` on each node."""

    def without_disk(self, task, mount) -> AbstractContextManager:
        """Restart a task without its disk, as after a boot, and then mount that again."""

    def full(self, nodes) -> AbstractContextManager:
        """Leave provision no room on the disks of some nodes. Only a simulation can do that."""

    def crash(self, task) -> None: ...

    def await_stop(self, service) -> None:
        """Wait until the outdated tasks of a service have ended, or all if it was removed."""

    def await_restart(self, service) -> None:
        """Give Swarm the time to start a task of a service again, if it can."""

    def alone(self) -> AbstractContextManager:
        """Keep the commands of other stories waiting, for one that locks the whole cluster."""

    def without(self, node) -> AbstractContextManager:
        """Take a node down, and bring it back. Swarm has noticed each change when it returns."""
