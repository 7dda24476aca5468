"""Read the swarm's services, nodes and tasks from the Engine of a manager.

The controller sends these requests only from here, one per method. A record reads a field when it
is asked for, so a row that lacks a field fails only the code that needs it.
https://docs.docker.com/reference/api/engine/ describes the rows.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, cast

from provision.agent.docker.engine_api import Engine, segment

Row = Mapping[str, Any]
"""A JSON object of the Engine's API."""

Filters = Mapping[str, Sequence[str]]
"""Filters of the Engine's API, such as ``{"service": ["web"]}``."""


@dataclass(frozen=True)
class Record:
    """An object of the swarm.

    Parameters:
        row: the Engine's answer, for code that passes it on.
    """

    row: Row

    @property
    def id(self) -> str:
        return cast(str, self.row["ID"])

    @property
    def created_at(self) -> str:
        """Return the time of creation in the format of RFC 3339."""
        return cast(str, self.row["CreatedAt"])

    @property
    def updated_at(self) -> str:
        return str(self.row["UpdatedAt"])

    @property
    def spec(self) -> dict[str, Any]:
        """Return the object's ``Spec``, not a copy. That of a task is a ``TaskTemplate``."""
        return cast("dict[str, Any]", self.row["Spec"])


class SwarmService(Record):
    """An entry of the Engine's ``/services``."""

    @property
    def name(self) -> str:
        return cast(str, self.spec["Name"])

    @property
    def labels(self) -> Mapping[str, str]:
        return self.spec.get("Labels") or {}

    @property
    def task_template(self) -> dict[str, Any]:
        return cast("dict[str, Any]", self.spec["TaskTemplate"])

    @property
    def image(self) -> str:
        """Return the image of its containers, or "" if it runs none."""
        container = self.task_template.get("ContainerSpec") or {}
        return cast(str, container.get("Image", ""))

    @property
    def restart_condition(self) -> str:
        """Return ``any``, ``on-failure`` or ``none``, or "" if the Spec names no condition."""
        policy = self.task_template.get("RestartPolicy") or {}
        return cast(str, policy.get("Condition", ""))

    @property
    def ports(self) -> Sequence[Row]:
        """Return its ports, with the numbers that the swarm has assigned."""
        endpoint = self.row.get("Endpoint") or {}
        return endpoint.get("Ports") or ()

    @property
    def task_counts(self) -> Mapping[str, int]:
        """Return ``RunningTasks``, ``DesiredTasks`` and ``CompletedTasks``.

        The result is empty unless the service was listed with ``status``.
        """
        return self.row.get("ServiceStatus") or {}

    @property
    def update_state(self) -> str:
        """Return the state of its latest update, or "" if there was none."""
        update = self.row.get("UpdateStatus") or {}
        return cast(str, update.get("State", ""))


class SwarmNode(Record):
    """An entry of the Engine's ``/nodes``."""

    @property
    def host_name(self) -> str:
        """Return the name that the swarm and its placement constraints use, or ""."""
        return str(self._description.get("Hostname", ""))

    @property
    def role(self) -> str:
        """Return the desired role: ``manager`` or ``worker``."""
        return cast(str, self.spec["Role"])

    @property
    def availability(self) -> str:
        """Return ``active``, ``pause`` or ``drain``."""
        return cast(str, self.spec["Availability"])

    @property
    def labels(self) -> Mapping[str, str]:
        return self.spec.get("Labels") or {}

    @property
    def state(self) -> str:
        """Return ``ready``, ``down``, ``disconnected`` or ``unknown``."""
        return cast(str, self.row["Status"]["State"])

    @property
    def message(self) -> str:
        """Return Docker's explanation of the state, or ""."""
        return self.row["Status"].get("Message") or ""

    @property
    def is_leader(self) -> bool:
        return bool(self._manager_status.get("Leader"))

    @property
    def reachability(self) -> str:
        """Return ``reachable``, ``unreachable`` or ``unknown`` for managers, "" for workers."""
        if not self._manager_status:
            return ""
        return str(self._manager_status.get("Reachability") or "unknown")

    @property
    def manager_address(self) -> str:
        """Return the ``host:port`` that the swarm has saved for a manager, or "" for a worker."""
        return str(self._manager_status.get("Addr") or "")

    @property
    def engine_version(self) -> str:
        engine = self._description.get("Engine") or {}
        return str(engine.get("EngineVersion", ""))

    @property
    def trust_root(self) -> str:
        """Return the CA certificate that the node trusts, in PEM, or "" if it is unknown."""
        tls = self._description.get("TLSInfo") or {}
        return str(tls.get("TrustRoot", ""))

    @property
    def architecture(self) -> str:
        """Return the type of its CPU, such as ``x86_64``, or "" if it is unknown."""
        platform = self._description.get("Platform") or {}
        return platform.get("Architecture") or ""

    @property
    def resources(self) -> Mapping[str, int]:
        """Return its ``NanoCPUs`` and ``MemoryBytes``, as far as they are known."""
        return self._description.get("Resources") or {}

    @property
    def _description(self) -> Row:
        return self.row.get("Description") or {}

    @property
    def _manager_status(self) -> Row:
        return self.row.get("ManagerStatus") or {}


class SwarmTask(Record):
    """An entry of the Engine's ``/tasks``."""

    @property
    def service_id(self) -> str:
        return cast(str, self.row.get("ServiceID", ""))

    @property
    def node_id(self) -> str | None:
        """Return the ID of its node, or None until the scheduler has assigned one."""
        return self.row.get("NodeID")

    @property
    def slot(self) -> int:
        """Return the number of its replica, or 0 for a task of a global service."""
        return self.row.get("Slot") or 0

    @property
    def desired_state(self) -> str:
        return cast(str, self.row["DesiredState"])

    @property
    def status(self) -> Row:
        """Return what its node has last reported."""
        return cast(Row, self.row["Status"])

    @property
    def state(self) -> str:
        return cast(str, self.status["State"])

    @property
    def is_running(self) -> bool:
        """Return whether it runs according to the last report, even if it is about to stop."""
        return self.state == "running"

    @property
    def error(self) -> str:
        """Return why it has failed or cannot be scheduled, or ""."""
        return self.status.get("Err") or ""

    @property
    def message(self) -> str:
        """Return Docker's explanation of the state, or ""."""
        return self.status.get("Message") or ""

    @property
    def container_id(self) -> str:
        """Return the ID of its container, or "" if it has none."""
        container = self.status.get("ContainerStatus") or {}
        return container.get("ContainerID") or ""

    @property
    def host_ports(self) -> Sequence[Row]:
        """Return the ports that it publishes on its node."""
        port_status = self.status.get("PortStatus") or {}
        return port_status.get("Ports") or ()


def rows_of(records: Iterable[Record]) -> list[Row]:
    """Return the Engine's own rows, for snapshots and for code that the agent shares."""
    return [record.row for record in records]


class SwarmReader:
    """Reads the swarm from a manager. Its methods raise whatever the Engine's client raises."""

    def __init__(self, engine: Engine) -> None:
        self._engine = engine

    def services(
        self, filters: Filters | None = None, *, status: bool = False
    ) -> list[SwarmService]:
        """Return the services.

        Parameters:
            status: let the manager count their tasks, for ``task_counts``.
        """
        return [SwarmService(row) for row in self._list("/services", filters, status=status)]

    def service(self, name: str) -> SwarmService:
        """Return the service with a name or ID."""
        return SwarmService(self._engine.get(f"/services/{segment(name)}"))

    def find_service(self, name: str) -> SwarmService | None:
        """Return the service with a name or ID, or None if there is none."""
        row = self._engine.find(f"/services/{segment(name)}")
        return None if row is None else SwarmService(row)

    def nodes(self) -> list[SwarmNode]:
        """Return the nodes, including those that are down."""
        return [SwarmNode(row) for row in self._list("/nodes")]

    def node(self, identity: str) -> SwarmNode:
        """Return the node with an ID."""
        return SwarmNode(self._engine.get(f"/nodes/{segment(identity)}"))

    def tasks(self, filters: Filters | None = None) -> list[SwarmTask]:
        """Return the tasks, including those that have ended."""
        return [SwarmTask(row) for row in self._list("/tasks", filters)]

    def _list(
        self, path: str, filters: Filters | None = None, *, status: bool = False
    ) -> list[Row]:
        query: dict[str, object] = {}
        if filters is not None:
            query["filters"] = filters
        if status:
            query["status"] = True
        return cast("list[Row]", self._engine.get(path, query or None))
