"""Define the declared state of a cluster in the soak test, and the operations that it allows."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace

from tests.soak.faults import FAULTS

SERVICES = ("red", "green", "blue")
"""The names of the services."""

IMPORTED = " (imported)"
"""Ends the subject of an overlap whose deployment comes from an imported workspace."""

MAX_REPLICAS = 4
"""The maximum number of replicas per service."""


@dataclass(frozen=True, slots=True)
class Limits:
    """The limits on the cluster's size.

    Parameters:
        least, most: the minimum and the maximum number of nodes.
        managers: the number of managers, which are the first nodes and are never removed.
    """

    least: int = 3
    most: int = 5
    managers: int = 3


@dataclass(frozen=True, slots=True)
class Service:
    """The declared state of a service.

    Parameters:
        version: a value in the service's environment. Changing it starts new tasks.
    """

    name: str
    replicas: int
    version: int = 1


@dataclass(frozen=True, slots=True)
class State:
    """The declared state of a cluster: its number of nodes, drained nodes and services."""

    limits: Limits
    nodes: int
    drained: frozenset[int] = frozenset()
    services: tuple[Service, ...] = ()

    @property
    def active(self) -> list[int]:
        return [node for node in range(1, self.nodes + 1) if node not in self.drained]

    def service(self, name: str) -> Service | None:
        return next((service for service in self.services if service.name == name), None)


def initial_state(limits: Limits, nodes: int) -> State:
    """Return the initial state: all nodes are active, and one service is deployed."""
    return State(limits, nodes, services=(Service(SERVICES[0], 2),))


@dataclass(frozen=True, slots=True)
class Kill:
    """A signal for the controller.

    Parameters:
        signal: its name, such as ``SIGKILL``.
        moment: when to send it, as a fraction of the time that the command took last time.
    """

    signal: str
    moment: float


SIGNALS = ("SIGKILL", "SIGTERM", "SIGINT", "SIGHUP")


@dataclass(frozen=True, slots=True)
class Operation:
    """One operation.

    Parameters:
        kind: a key of ``KINDS``.
        node: the number of the affected node, if there is a single one.
        subject: the name of a service, drill, component, fault or overlap.
        count: the new number of replicas or nodes, or the size of Docker's logs.
        kill: a signal for the controller during the operation, which is then repeated.
    """

    kind: str
    node: int | None = None
    subject: str = ""
    count: int | None = None
    kill: Kill | None = None

    def __str__(self) -> str:
        words = [self.kind, self.subject, f"node {self.node}" if self.node else ""]
        if self.count is not None:
            words.append(f"to {self.count}")
        if self.kill:
            words.append(f"({self.kill.signal} at {self.kill.moment:.0%})")
        return " ".join(word for word in words if word)


@dataclass(frozen=True, slots=True)
class Kind:
    """A kind of operation.

    Parameters:
        weight: how often it is chosen, relative to other kinds.
        choices: a function that returns the possible operations of this kind in a state.
        after: a function that returns the state after an operation.
        killable: whether it is a single command that completes if it is killed and repeated.
        disrupts: whether a node fails, so that the swarm may move tasks away from their data.
    """

    weight: int
    choices: Callable[[State], Sequence[Operation]]
    after: Callable[[State, Operation], State] = lambda state, operation: state
    killable: bool = False
    disrupts: bool = False


def _grow(state: State) -> list[Operation]:
    return [
        Operation("grow", count=count) for count in range(state.nodes + 1, state.limits.most + 1)
    ][:1]


def _shrink(state: State) -> list[Operation]:
    """Return the removal of the last node if two other active nodes can run its tasks."""
    last_node = state.nodes
    other_nodes = [node for node in state.active if node != last_node]
    if last_node <= max(state.limits.least, state.limits.managers) or len(other_nodes) < 2:
        return []
    return [Operation("shrink", count=last_node - 1)]


def _after_resize(state: State, operation: Operation) -> State:
    assert operation.count is not None
    drained = frozenset(node for node in state.drained if node <= operation.count)
    return replace(state, nodes=operation.count, drained=drained)


def _drain(state: State) -> list[Operation]:
    """Return the drains that leave at least two active nodes, so that one of them can fail."""
    if len(state.active) <= 2:
        return []
    return [Operation("drain", node) for node in state.active]


def _deploy(state: State) -> list[Operation]:
    undeployed_names = [name for name in SERVICES if state.service(name) is None]
    return [
        Operation("deploy", subject=name, count=count)
        for name in undeployed_names
        for count in range(1, MAX_REPLICAS)
    ]


def _scale(state: State) -> list[Operation]:
    return [
        Operation("scale", subject=service.name, count=count)
        for service in state.services
        for count in range(1, MAX_REPLICAS + 1)
        if count != service.replicas
    ]


def _after_service_change(state: State, operation: Operation) -> State:
    """Return the state after a service was deployed, scaled or updated."""
    old_service = state.service(operation.subject)
    if old_service is None:
        assert operation.count is not None
        return replace(
            state, services=(*state.services, Service(operation.subject, operation.count))
        )
    replicas = old_service.replicas if operation.count is None else operation.count
    version = old_service.version + (operation.kind == "update")
    new_service = Service(old_service.name, replicas, version)
    return replace(
        state,
        services=tuple(
            new_service if service == old_service else service for service in state.services
        ),
    )


def _on_each_node(kind: str) -> Callable[[State], list[Operation]]:
    """Return a function that lists the operation for each node."""
    return lambda state: [Operation(kind, node) for node in range(1, state.nodes + 1)]


def _for_each_part(kind: str, *parts: str) -> Callable[[State], list[Operation]]:
    """Return a function that lists the operation for each part, in any state."""
    return lambda state: [Operation(kind, subject=part) for part in parts]


def _node_drills(state: State) -> list[Operation]:
    nodes = range(1, state.nodes + 1)
    drills = ("node-loss", "node-reboot", "partition")
    return [Operation("node drill", node, subject=name) for name in drills for node in nodes]


def _faults(state: State) -> list[Operation]:
    """Return every fault for every node. Some faults need a manager."""
    return [
        Operation("fault", node, subject=name)
        for name, fault in FAULTS.items()
        for node in range(1, (state.limits.managers if fault.managers else state.nodes) + 1)
    ]


def _overlaps(kind: str, *subjects: str, **fields: int | None) -> list[Operation]:
    """Return each overlap for both workspaces that can deploy."""
    return [Operation(kind, subject=s + end, **fields) for s in subjects for end in ("", IMPORTED)]


def _overlapped_shrink(state: State) -> list[Operation]:
    overlaps = _overlaps("overlap shrink", "locked", "planning", count=state.nodes - 1)
    return overlaps if _shrink(state) else []


KINDS: Mapping[str, Kind] = {
    "grow": Kind(4, _grow, _after_resize, killable=True),
    "shrink": Kind(4, _shrink, _after_resize, killable=True),
    "drain": Kind(
        3,
        _drain,
        lambda state, op: replace(state, drained=state.drained | {op.node or 0}),
        killable=True,
    ),
    "activate": Kind(
        5,
        lambda state: [Operation("activate", node) for node in sorted(state.drained)],
        lambda state, op: replace(state, drained=state.drained - {op.node}),
        killable=True,
    ),
    "deploy": Kind(4, _deploy, _after_service_change, killable=True),
    "scale": Kind(3, _scale, _after_service_change, killable=True),
    "update": Kind(
        3,
        lambda state: [Operation("update", subject=service.name) for service in state.services],
        _after_service_change,
        killable=True,
    ),
    "restart machine": Kind(3, _on_each_node("restart machine"), disrupts=True),
    "kill machine": Kind(2, _on_each_node("kill machine"), disrupts=True),
    "kill dockerd": Kind(3, _on_each_node("kill dockerd"), disrupts=True),
    "kill consul": Kind(3, _on_each_node("kill consul")),
    "replace": Kind(1, _on_each_node("replace"), killable=True),
    "configure docker": Kind(
        3,
        lambda state: [Operation("configure docker", count=size) for size in (20, 30, 40)],
        killable=True,
    ),
    "rotate swarm": Kind(2, _for_each_part("rotate swarm", "tokens", "ca"), killable=True),
    "upgrade consul": Kind(1, _for_each_part("upgrade consul", ""), killable=True),
    "rotate consul": Kind(
        2, _for_each_part("rotate consul", "gossip", "tokens", "certs"), killable=True
    ),
    "backup": Kind(1, _for_each_part("backup", "consul", "swarm")),
    "bootstrap": Kind(2, _for_each_part("bootstrap", ""), killable=True),
    "drill": Kind(
        2,
        _for_each_part("drill", "consul-leader", "swarm-leader", "rolling-restart"),
        disrupts=True,
    ),
    "node drill": Kind(2, _node_drills, disrupts=True),
    "upgrade": Kind(3, _on_each_node("upgrade"), killable=True),
    "overlap": Kind(
        9,
        lambda state: _overlaps(
            "overlap", "backup", "deployment", "killed holder", "frozen holder"
        ),
    ),
    # Node 1 stays up, because a deployment needs an answer from its manager before it can wait.
    "overlap restart": Kind(
        3, lambda state: _overlaps("overlap restart", "machine", node=2), disrupts=True
    ),
    "overlap shrink": Kind(8, _overlapped_shrink, _after_resize),
    "fault": Kind(25, _faults, disrupts=True),
}
"""All kinds of operations by name."""


def state_after(state: State, operation: Operation) -> State:
    """Return the state after an operation.

    Raises:
        ValueError: the operation is not possible in this state.
    """
    kind = KINDS[operation.kind]
    if replace(operation, kill=None) not in kind.choices(state):
        raise ValueError(f"'{operation}' is not possible with {state}")
    return kind.after(state, operation)
