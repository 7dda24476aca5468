"""The swarm's tasks and nodes, as far as they decide where a task can run."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from provision.access.homes import is_constraint

_LONGEST_DELAY = 60.0
"""Seconds. A service with a longer restart delay is a periodic job, for which no command waits."""


@dataclass(frozen=True, slots=True)
class Task:
    """A task that runs on a node, or is about to.

    Parameters:
        node: the node's ID in the swarm.
        slot: the number of the replica, which the task's successor keeps. 0 in global services.
        host_ports: the ports that it publishes with ``mode: host``, such as ``80/tcp``.
        cpus, memory: its reservations, in billionths of a CPU and in bytes.
        restart: the restart condition: ``any``, ``on-failure`` or ``none``.
        max_per_node, max_attempts: 0 for no limit.
        has_home: whether it waits for its data. ``constraints`` are only those of the user.
        delay: seconds until Swarm replaces it after it has ended.
        created: the time of its creation, in the format of RFC 3339.
    """

    id: str
    service: str
    service_id: str
    node: str
    slot: int = 1
    mode: str = "Replicated"
    is_running: bool = True
    constraints: tuple[str, ...] = ()
    max_per_node: int = 0
    host_ports: frozenset[str] = frozenset()
    cpus: int = 0
    memory: int = 0
    restart: str = "any"
    max_attempts: int = 0
    has_home: bool = False
    delay: float = 0
    created: str = ""

    @property
    def is_replaced_when_stopped(self) -> bool:
        """Return whether Swarm starts a successor soon, however its container ends."""
        always_restarts = self.restart == "any" and not self.max_attempts
        return self.mode == "Replicated" and always_restarts and self.delay <= _LONGEST_DELAY

    @property
    def is_global(self) -> bool:
        return self.mode.startswith("Global")


@dataclass(frozen=True, slots=True)
class Schedule:
    """The swarm's tasks, and its nodes as the Engine's ``/nodes`` lists them."""

    tasks: Sequence[Task] = ()
    nodes: Sequence[Mapping[str, Any]] = ()


def read_schedule(swarm: Mapping[str, Any] | None) -> Schedule:
    """Read a manager's answer. Raises LookupError, TypeError or ValueError if it is malformed."""
    if not swarm:
        return Schedule()
    return Schedule(tuple(map(_task, swarm.get("tasks", ()))), tuple(swarm["nodes"]))


def _task(row: Mapping[str, Any]) -> Task:
    return Task(
        id=str(row["id"]),
        service=str(row["service"]),
        service_id=str(row["service_id"]),
        node=str(row["node"]),
        slot=int(row["slot"]),
        mode=str(row["mode"]),
        is_running=bool(row["running"]),
        constraints=tuple(str(text) for text in row["constraints"] if not is_constraint(text)),
        has_home=any(map(is_constraint, row["constraints"])),
        max_per_node=int(row["max_per_node"]),
        host_ports=frozenset(map(str, row["host_ports"])),
        cpus=int(row["cpus"]),
        memory=int(row["memory"]),
        restart=str(row["restart"]),
        created=str(row.get("created", "")),
        delay=float(row.get("delay", 0)),
        max_attempts=int(row["max_attempts"]),
    )
