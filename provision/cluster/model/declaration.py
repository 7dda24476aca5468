"""The model of a cluster: a list of nodes, and the settings that apply to all of them."""

import dataclasses
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

from provision.access.view import Node
from provision.errors import UsageError, did_you_mean
from provision.machines.capacity import MIN_MEMORY as MIN_MEMORY
from provision.machines.driver import MachineSpec, adopts_servers
from provision.machines.releases import release
from provision.machines.state import ClusterState, check_types

MAX_NODES = 2000
"""The size limit of a cluster. Commands keep a connection to each node."""

FIRST_NAMED_INDEX = 101
"""The index of the first machine with a custom name. The address of a machine depends on its index,
so the lower indexes stay free for new numbered nodes."""

PLAIN = "plain"
"""The role of a machine that gets neither Docker nor Consul, and so is no node."""

CONNECTION_VARIABLES = (
    "ansible_become_exe",
    "ansible_become_flags",
    "ansible_become_method",
    "ansible_python_interpreter",
    "ansible_ssh_timeout",
    "provision_ssh_client",
)
"""The settings of a connection that are neither secret nor options of the static driver."""


@dataclass(frozen=True, slots=True)
class DeclaredNode:
    """A node of a cluster. Its machine may not exist yet.

    Parameters:
        index: unique in the cluster. It determines the order of nodes, and the address of a
            machine that a driver creates.
        driver: the driver that creates the machine, ``static`` for an existing server, or None for
            the cluster's driver.
        cpus, memory, disk, image: see ``MachineSpec``.
        options: options of the driver, such as the address of a server.
        tls_sans: additional names and addresses for its certificate.
        role: ``manager``, ``worker`` or ``PLAIN``. Managers are the Consul servers too.
        availability: ``active``, ``pause`` or ``drain``; None for the default of its role.
        labels: its labels in the swarm.
        is_numbered: whether it is one of the nodes ``CLUSTER-node-N`` that ``--nodes`` counts.
        host_name: its host name, if it differs from ``name``.
        connection: values of ``CONNECTION_VARIABLES`` from the server's inventory.
        inventory: the absolute path of the user's inventory that lists the node.
        inventory_variables: the names of the settings and passwords that inventories gave the node
            at the last ``up``. Their values are never stored.
        inventory_values: the switches and the availability that its inventory has stored in the
            declaration, by variable. They are undone when the inventory loses them.
        is_inventory_machine: whether the cluster's driver creates it for a host of an inventory,
            in place of the server that the inventory may name.
    """

    name: str
    index: int
    driver: str | None = None
    cpus: float = 2
    memory: int = 2048
    disk: int | None = None
    image: str | None = None
    options: Mapping[str, str] = field(default_factory=dict)
    tls_sans: tuple[str, ...] = ()
    role: str = "worker"
    availability: str | None = None
    labels: Mapping[str, str] = field(default_factory=dict)
    is_numbered: bool = False
    host_name: str = ""
    connection: Mapping[str, str] = field(default_factory=dict)
    inventory: str = ""
    inventory_variables: tuple[str, ...] = ()
    inventory_values: Mapping[str, str] = field(default_factory=dict)
    is_inventory_machine: bool = False

    def __post_init__(self) -> None:
        for name in ("tls_sans", "inventory_variables"):
            if isinstance(values := getattr(self, name), list):  # JSON has no tuples.
                object.__setattr__(self, name, tuple(values))
        if unknown := set(self.connection) - set(CONNECTION_VARIABLES):
            raise UsageError(f"{self.name} cannot have the connection variable {min(unknown)}")
        if self.role not in ("manager", "worker", PLAIN):
            raise UsageError(f"{self.name} cannot have the role {self.role!r}")

    @property
    def is_manager(self) -> bool:
        return self.role == "manager"

    @property
    def is_plain(self) -> bool:
        return self.role == PLAIN

    @property
    def is_server(self) -> bool:
        """Return whether the machine is an existing server, which provision never destroys."""
        return adopts_servers(self.driver)

    def spec(self) -> MachineSpec:
        """Return the machine's description for its driver."""
        return MachineSpec(
            self.name,
            self.index,
            self.cpus,
            self.memory,
            self.disk,
            self.image,
            self.options,
            "" if self.is_server else self.host_name,
        )


@dataclass(frozen=True, slots=True)
class NodeDefaults:
    """The size and the image of new numbered nodes, as in ``MachineSpec``."""

    cpus: float = 2
    memory: int = 2048
    disk: int | None = None
    image: str | None = None

    def __post_init__(self) -> None:
        if self.cpus <= 0:
            raise UsageError(
                f"a node cannot have {self.cpus:g} CPUs", hint="set cpus to 1, for example"
            )
        if self.memory < MIN_MEMORY:
            raise UsageError(
                f"{self.memory} MiB of memory per node is not enough for Docker and Consul",
                hint=f"set memory to at least {MIN_MEMORY}, or add a unit, as in 2G",
            )
        if self.disk is not None and self.disk < 1:
            raise UsageError(
                f"a node cannot have {self.disk} GiB of disk", hint="set disk to 10, for example"
            )

    def node(self, cluster: str, number: int) -> DeclaredNode:
        """Return a new numbered worker."""
        name = f"{cluster}-node-{number}"
        return DeclaredNode(name, number, **dataclasses.asdict(self), is_numbered=True)


@dataclass(frozen=True, slots=True)
class Declaration:
    """A declared cluster. Raises UsageError if it is impossible.

    Parameters:
        nodes: all nodes. They are sorted by index.
        subnet: the cluster's network in CIDR notation; None lets the driver choose.
        has_consul: whether Consul is installed, formed and checked.
        insecure_consul: run Consul without TLS and ACLs, for throw-away labs.
        drain_managers: run no tasks on managers that have no availability of their own.
        autolock: require the swarm's key when a manager restarts; None leaves it unchanged.
        limit: a pattern of the inventory's hosts that become machines; empty for all its nodes.
        machine_overrides: values of ``-e`` that replace the sizes in that inventory, by variable.
        plain_machines: the machines of a rehearsal that are no nodes. Most commands ignore them.
        is_rehearsal: whether the machines take the places of the inventory's servers, with their
            logins, names and addresses.
        playbook_folder: the folder whose group_vars and host_vars also describe those servers.
        plain_memory: the MiB of a plain machine whose host has no machine_memory.
    """

    nodes: tuple[DeclaredNode, ...]
    defaults: NodeDefaults = field(default_factory=NodeDefaults)
    subnet: str | None = None
    has_consul: bool = True
    insecure_consul: bool = False
    drain_managers: bool = False
    autolock: bool | None = None
    limit: str = ""
    machine_overrides: Mapping[str, str] = field(default_factory=dict)
    plain_machines: tuple[DeclaredNode, ...] = ()
    is_rehearsal: bool = False
    playbook_folder: str = ""
    plain_memory: int | None = None

    def __post_init__(self) -> None:
        object.__setattr__(self, "nodes", tuple(sorted(self.nodes, key=lambda node: node.index)))
        if not self.machines:
            raise impossible_node_count(0)
        if len({machine.index for machine in self.machines}) < len(self.machines):
            raise UsageError(
                f"a cluster with named machines cannot have {len(self.numbered)} other nodes",
                hint=f"set nodes to at most {FIRST_NAMED_INDEX - 1}",
            )
        if not self.managers and not all(node.is_plain for node in self.nodes):
            raise UsageError("a cluster needs a manager", hint="set managers to at least 1")
        # In an imported cluster, all machines count as servers.
        has_machines = any(not node.is_server for node in self.inventory_machines)
        has_servers = any(not (n.is_inventory_machine or n.is_numbered) for n in self.servers)
        if has_machines and has_servers:
            raise no_servers_error()

    @classmethod
    def load(cls, values: Mapping[str, Any], *, has_consul: bool = True) -> Declaration:
        """Return the declaration that ``for_state`` has converted.

        Raises:
            TypeError, ValueError, KeyError, UsageError: the values are not valid.
        """
        parts = {
            "nodes": tuple(DeclaredNode(**node) for node in values["nodes"]),
            "plain_machines": tuple(DeclaredNode(**m) for m in values.get("plain_machines", ())),
            "defaults": NodeDefaults(**values["defaults"]),
        }
        declaration = cls(**{**values, **parts}, has_consul=has_consul)
        check_types(declaration, cls, "the declaration")
        return declaration

    def for_state(self) -> dict[str, Any]:
        """Return the values that ``state.json`` holds. ``has_consul`` has a file of its own."""
        values = dataclasses.asdict(self.as_nodes())
        del values["has_consul"]
        return values

    @property
    def machines(self) -> list[DeclaredNode]:
        """Return the nodes and the plain machines, sorted by index."""
        return sorted((*self.nodes, *self.plain_machines), key=lambda machine: machine.index)

    def as_machines(self) -> Declaration:
        """Return a declaration whose ``nodes`` include the plain machines."""
        if not self.plain_machines:
            return self
        return dataclasses.replace(self, nodes=tuple(self.machines), plain_machines=())

    def as_nodes(self) -> Declaration:
        """Undo ``as_machines``."""
        if not any(node.is_plain for node in self.nodes):
            return self
        return dataclasses.replace(
            self,
            nodes=tuple(machine for machine in self.machines if not machine.is_plain),
            plain_machines=tuple(machine for machine in self.machines if machine.is_plain),
        )

    @property
    def names(self) -> list[str]:
        return [node.name for node in self.nodes]

    @property
    def plain_names(self) -> list[str]:
        return [machine.name for machine in self.machines if machine.is_plain]

    @property
    def rehearsed_inventory(self) -> str:
        """Return the path of a rehearsal's inventory, or "". An export does not have it."""
        return self.inventory_machines[0].inventory if self.is_rehearsal else ""

    @property
    def managers(self) -> list[DeclaredNode]:
        return [node for node in self.nodes if node.is_manager]

    @property
    def numbered(self) -> list[DeclaredNode]:
        """Return the nodes that ``--nodes`` counts."""
        return [node for node in self.nodes if node.is_numbered]

    @property
    def inventory_machines(self) -> list[DeclaredNode]:
        return [node for node in self.machines if node.is_inventory_machine]

    @property
    def created_by_up(self) -> list[DeclaredNode]:
        """Return the nodes that `up` creates with the cluster's driver."""
        return [node for node in self.machines if node.is_numbered or node.is_inventory_machine]

    @property
    def shared_names(self) -> frozenset[str]:
        """Return the value for ``ClusterSpec``."""
        return frozenset(node.name for node in self.inventory_machines)

    @property
    def servers(self) -> list[DeclaredNode]:
        """Return the existing servers. All nodes of an imported cluster count as such."""
        return [node for node in self.nodes if node.is_server]

    def specs(self) -> list[MachineSpec]:
        """Return the descriptions of all machines for their drivers."""
        return [node.spec() for node in self.machines]

    def node(self, name: str) -> DeclaredNode:
        """Return a node by its name. Raises UsageError if there is none."""
        for node in self.nodes:
            if node.name == name:
                return node
        self.refuse_plain(name)
        raise UsageError(
            f"the cluster has no node '{name}'",
            hint=did_you_mean(name, self.names) or f"use one of: {', '.join(self.names)}",
        )

    def machine(self, name: str) -> DeclaredNode:
        """Return a node or a plain machine by its name. Raises UsageError if there is none."""
        return next((m for m in self.plain_machines if m.name == name), None) or self.node(name)

    def refuse_plain(self, name: str) -> None:
        """Raise UsageError if a command for nodes is given a plain machine."""
        if name in self.plain_names:
            raise UsageError(
                f"{name} is a plain machine, which gets neither Docker nor Consul from provision",
                hint="use `provision ssh`, or `provision machine stop`, `start` or `rm`; to make "
                "it a node, list it in swarm_managers or swarm_workers, and run `provision up`",
            )

    def resolve(self, node: DeclaredNode, address: str = "") -> Node:
        """Return a node with the roles and the availability that follow from the declaration."""
        if node.is_plain:
            return Node(node.name, address, swarm="", consul="", host_name=node.host_name)
        consul_role = "server" if node.is_manager else "client"
        return Node(
            name=node.name,
            address=address,
            swarm=node.role,
            consul=consul_role if self.has_consul else "",
            availability=node.availability or self._default_availability(node),
            host_name=node.host_name,
        )

    def with_nodes(self, nodes: Iterable[DeclaredNode]) -> Declaration:
        """Return the declaration with exactly these nodes."""
        return dataclasses.replace(self, nodes=tuple(nodes))

    def with_node(self, new: DeclaredNode) -> Declaration:
        """Return the declaration with a node added, or in place of the one with its name."""
        return self.with_nodes([*(node for node in self.nodes if node.name != new.name), new])

    def without(self, name: str) -> Declaration:
        """Return the declaration without a machine. The first worker succeeds the last manager."""
        nodes = [node for node in self.nodes if node.name != name]
        if nodes and not any(node.is_manager for node in nodes):
            nodes[0] = dataclasses.replace(nodes[0], role="manager")
        plain = tuple(machine for machine in self.plain_machines if machine.name != name)
        return dataclasses.replace(self, nodes=tuple(nodes), plain_machines=plain)

    def with_role(self, name: str, role: str) -> Declaration:
        """Return the declaration with a node in another role: ``manager`` or ``worker``."""
        return self.with_node(dataclasses.replace(self.node(name), role=role))

    def with_managers(self, names: Collection[str]) -> Declaration:
        """Return the declaration with exactly these managers. Their number may be even."""
        for name in names:
            self.node(name)
        return self.with_nodes(with_roles(self.nodes, names))

    def with_availability(self, name: str, availability: str) -> Declaration:
        """Return the declaration with a node's availability set to active, pause or drain."""
        node = self.node(name)
        # An ordinary node must follow a later --drain-managers, even if it was drained for a while.
        is_ordinary = availability == self._default_availability(node) == "active"
        own_value = None if is_ordinary else availability
        return self.with_node(dataclasses.replace(node, availability=own_value))

    def with_labels(self, name: str, labels: Mapping[str, str]) -> Declaration:
        """Return the declaration with a node's labels replaced."""
        return self.with_node(dataclasses.replace(self.node(name), labels=dict(labels)))

    def with_release(self, name: str, text: str) -> Declaration:
        """Return the declaration with another Debian release for the next machine of a node.

        Raises:
            UsageError: the release does not exist, or the node is a named machine.
        """
        codename, node = release(text), self.node(name)
        if not (node.is_numbered or node.is_inventory_machine):
            raise UsageError(
                f"the release of {name} cannot be selected, because it is not a numbered node",
                hint="run `provision machine create --image` to select the image of a named "
                "machine",
            )
        return self.with_node(dataclasses.replace(node, image=codename))

    def _default_availability(self, node: DeclaredNode) -> str:
        return "drain" if node.is_manager and self.drain_managers else "active"


def with_roles(nodes: Iterable[DeclaredNode], managers: Collection[str]) -> list[DeclaredNode]:
    """Return the nodes as managers if ``managers`` has their name, and otherwise as workers."""
    return [
        dataclasses.replace(node, role="manager" if node.name in managers else "worker")
        for node in nodes
    ]


def with_each_node(
    state: ClusterState, change: Callable[[DeclaredNode], DeclaredNode]
) -> ClusterState:
    """Return a stored state in which a function has replaced each node and plain machine."""
    declaration = Declaration.load(state.declaration).as_machines()
    changed = declaration.with_nodes(map(change, declaration.nodes))
    return dataclasses.replace(state, declaration=changed.for_state())


def no_servers_error(*, is_rehearsal: bool = False) -> UsageError:
    """Return the error for a cluster that would have both servers and an inventory's machines."""
    option = "--rehearse" if is_rehearsal else "--create"
    return UsageError(
        "the cluster creates the machines of an inventory, so it cannot have existing servers",
        hint=f"add {option} to apply an inventory to these machines, or select the cluster of the "
        "servers with --cluster NAME",
    )


def refuse_too_many_nodes(count: int) -> None:
    """Raise UsageError above the limit. Call this before any work that is done per node."""
    if count > MAX_NODES:
        raise impossible_node_count(count)


def impossible_node_count(count: int) -> UsageError:
    """Return the error for a cluster with too few or too many nodes."""
    if count > MAX_NODES:
        return UsageError(
            f"a cluster cannot have {count} nodes, because the limit is {MAX_NODES}",
            hint="use fewer nodes, or several clusters",
        )
    return UsageError(f"a cluster cannot have {count} nodes", hint="set nodes to at least 1")
