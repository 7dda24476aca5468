"""Read the swarm's services, nodes and tasks from the Engine of a manager.

The controller sends these requests only from here, one per method. Services and tasks are checked
against ``provision.docker_types`` as they arrive.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import cast

from provision.access.shapes import mismatch
from provision.agent.docker.engine_api import Engine, segment
from provision.docker_types import (
    PortConfig,
    Row,
    Service,
    ServiceSpec,
    Task,
    TaskSpec,
    TaskStatus,
    image_of,
    restart_condition,
    service_labels,
)
lazy from provision.agent.docker.stack_parts import stack_objects

Filters = Mapping[str, Sequence[str]]
"""Filters of the Engine's API, such as ``{"service": ["web"]}``."""


@dataclass(frozen=True)
class Record[Entry: Row]:
    """An object of the swarm.

    Parameters:
        row: the Engine's answer, for code that passes it on.
    """

    row: Entry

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


class SwarmService(Record[Service]):
    """An entry of the Engine's ``/services``."""

    @property
    def spec(self) -> ServiceSpec:
        """Return its ``Spec``, not a copy."""
        return self.row["Spec"]

    @property
    def name(self) -> str:
        return self.spec["Name"]

    @property
    def labels(self) -> Mapping[str, str]:
        return service_labels(self.spec)

    @property
    def task_template(self) -> TaskSpec:
        return self.spec["TaskTemplate"]

    @property
    def image(self) -> str:
        return image_of(self.spec)

    @property
    def restart_condition(self) -> str:
        return restart_condition(self.spec)

    @property
    def ports(self) -> Sequence[PortConfig]:
        """Return its ports, with the numbers that the swarm has assigned."""
        return self.row.get("Endpoint", {}).get("Ports") or ()

    @property
    def task_counts(self) -> Mapping[str, int]:
        """Return ``RunningTasks``, ``DesiredTasks`` and ``CompletedTasks``.

        The result is empty unless the service was listed with ``status``.
        """
        return self.row.get("ServiceStatus") or {}

    @property
    def update_state(self) -> str:
        """Return the state of its latest update, or "" if there was none."""
        return self.row.get("UpdateStatus", {}).get("State", "")


class SwarmNode(Record[Row]):
    """An entry of the Engine's ``/nodes``."""

    @property
    def spec(self) -> Row:
        return cast(Row, self.row["Spec"])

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


class SwarmTask(Record[Task]):
    """An entry of the Engine's ``/tasks``, also one that the agent's code has returned."""

    def __init__(self, row: Row) -> None:
        super().__init__(cast(Task, row))

    @property
    def spec(self) -> TaskSpec:
        return self.row["Spec"]

    @property
    def service_id(self) -> str:
        return self.row.get("ServiceID", "")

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
        return self.row["DesiredState"]

    @property
    def status(self) -> TaskStatus:
        """Return what its node has last reported."""
        return self.row["Status"]

    @property
    def state(self) -> str:
        return self.status["State"]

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
        return self.status.get("ContainerStatus", {}).get("ContainerID", "")

    @property
    def host_ports(self) -> Sequence[PortConfig]:
        """Return the ports that it publishes on its node."""
        return self.status.get("PortStatus", {}).get("Ports") or ()


def rows_of[Entry: Row](records: Iterable[Record[Entry]]) -> list[Entry]:
    """Return the Engine's own rows, for snapshots and for code that the agent shares."""
    return [record.row for record in records]


def checked[Answer](engine: Engine, path: str, shape: type[Answer], answer: object) -> Answer:
    """Return an Engine's answer if it fits a type. Otherwise, fail as its other requests do."""
    if problem := mismatch(shape, answer):
        raise engine.malformed(f"its answer to GET {path} cannot be read: {problem}")
    return cast(Answer, answer)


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
        rows = self._list("/services", list[Service], filters, status=status)
        return [SwarmService(row) for row in rows]

    def stack_services(self, stack: str) -> list[Service]:
        """Return the rows of a stack's services."""
        rows = stack_objects(self._engine, "services", stack)
        return checked(self._engine, "/services", list[Service], rows)

    def service(self, name: str) -> SwarmService:
        """Return the service with a name or ID."""
        path = f"/services/{segment(name)}"
        return SwarmService(checked(self._engine, path, Service, self._engine.get(path)))

    def find_service(self, name: str) -> SwarmService | None:
        """Return the service with a name or ID, or None if there is none."""
        path = f"/services/{segment(name)}"
        row = self._engine.find(path)
        return None if row is None else SwarmService(checked(self._engine, path, Service, row))

    def nodes(self) -> list[SwarmNode]:
        """Return the nodes, including those that are down."""
        return [SwarmNode(row) for row in self._list("/nodes", list[dict[str, object]])]

    def node(self, identity: str) -> SwarmNode:
        """Return the node with an ID."""
        return SwarmNode(self._engine.get(f"/nodes/{segment(identity)}"))

    def tasks(self, filters: Filters | None = None) -> list[SwarmTask]:
        """Return the tasks, including those that have ended."""
        return [SwarmTask(row) for row in self._list("/tasks", list[Task], filters)]

    def _list[Rows](
        self, path: str, shape: type[Rows], filters: Filters | None = None, *, status: bool = False
    ) -> Rows:
        query: dict[str, object] = {}
        if filters is not None:
            query["filters"] = filters
        if status:
            query["status"] = True
        return checked(self._engine, path, shape, self._engine.get(path, query or None))
