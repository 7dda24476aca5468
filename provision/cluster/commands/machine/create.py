"""`provision machine create`: create one machine with Docker."""

import dataclasses
import itertools
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from provision.cluster.cluster import Cluster, stored_declaration
from provision.cluster.commands.up.requirements import refuse_lost_keys
from provision.cluster.commands.up.steps import (
    CreateMachines,
    Install,
    Machines,
    PrepareImage,
    SetupStep,
)
from provision.cluster.connections.machine_lookup import ClusterMachine, host_vars
from provision.cluster.executor.execution import Execution, execute
from provision.cluster.model.declaration import FIRST_NAMED_INDEX, Declaration, DeclaredNode
from provision.cluster.model.request import absolute_image, is_same_image
from provision.cluster.nodes.creation import check_prepare
from provision.cluster.project.project_links import linked
from provision.cluster.servers import ShownServers, require_free
from provision.cluster.steps import ownership
from provision.cluster.steps.caller import progress
from provision.cluster.steps.common import RunPlaybook
from provision.cluster.steps.operation import Operation
from provision.cluster.steps.step import Step
from provision.cluster.survey import versions
from provision.cluster.survey.look import look
from provision.cluster.swarm.restart_steps import effects_of
from provision.errors import UsageError
from provision.located import dump_data
from provision.machines.driver import MachineSpec, adopts_servers
from provision.machines.registry import choose_driver
from provision.machines.store import ClusterState, ClusterStore

_HOST_NAME = re.compile(r"[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?")


@dataclass(frozen=True, slots=True)
class MachineOptions:
    """The options of a machine.

    Parameters:
        driver: the name of a driver. None or ``auto`` selects the cluster's driver.
        cpus, memory, disk: CPU count, memory in MiB, and disk size in GiB. None uses the default.
        options: options of the driver for this machine.
        tls_sans: additional names and addresses for the certificate.
        engine: variables of the role docker for this machine.
        rename: change the host name of an existing server to ``name``.
    """

    name: str
    driver: str | None = None
    cpus: float | None = None
    memory: int | None = None
    disk: int | None = None
    image: str | None = None
    options: Mapping[str, str] = field(default_factory=dict)
    tls_sans: Sequence[str] = ()
    engine: Mapping[str, Any] = field(default_factory=dict)
    rename: bool = True


def create(workspace: Path, cluster_name: str, machine: MachineOptions) -> ClusterMachine:
    """Create a machine or use an existing server, and install Docker with TLS.

    Calling this again completes or repairs the machine.

    Raises:
        UsageError: the name is in use or not valid, or the machine exists with different settings,
            or the caller has not agreed to the adoption of an existing server.
        MachineError: the machine could not be created, or Docker could not be installed. Run the
            same command again to continue.
    """
    if not _HOST_NAME.fullmatch(machine.name):
        raise UsageError(
            f"{machine.name!r} is not a valid name for a machine",
            hint="use up to 63 lower-case letters, digits and hyphens, as in a host name",
        )

    shown = ShownServers()

    def plan(execution: Execution) -> list[Step[Operation]]:
        execution.cleanup.enter_context(linked(execution.store))
        cluster, names = _cluster_with(execution.store, machine), [machine.name]
        node, sessions = cluster.declaration.node(machine.name), execution.sessions
        servers = ownership.require_adoptable(cluster, names)
        shown.require_same(servers)
        new = servers.endpoints
        refuse_lost_keys(cluster)
        check_prepare(cluster, [node.spec()])
        versions.read(cluster.store)  # It may be damaged.
        # New certificates and settings restart an Engine that is already there.
        restarts = new or (node.name in cluster.endpoints and (machine.engine or machine.tls_sans))
        asked = cluster.endpoints | new if restarts else {}
        survey = look(cluster, sessions, parts=["engine"], endpoints=asked, new=new)
        execution.context = execution.operation_on(cluster, Operation)
        machines, rename = (
            Machines([servers.pinned(node.spec())]),
            RunPlaybook("hostname", limit=names),
        )
        question = servers.question() if servers else ""
        return [
            PrepareImage(machines, True, machine.engine, asks_versions=True),
            CreateMachines(machines, names, question=question, notes=servers.lines()),
            _Claim(machine),
            *([rename] if node.is_server and machine.rename else []),
            Install("docker", names, expected=effects_of(survey, node.name)),
        ]

    execute(workspace, cluster_name, plan)
    return ClusterMachine(Cluster.open(workspace, cluster_name), machine.name)


@dataclass(frozen=True, slots=True)
class _Claim(SetupStep):
    machine: MachineOptions = field(repr=False)

    def describe(self) -> str:
        return f"mark {self.machine.name} as this cluster's, and save its settings"

    def run(self, operation: Operation, /) -> None:
        store, machine = operation.cluster.store, self.machine
        ownership.require_owner(operation.cluster, operation.sessions)
        if machine.engine:
            store.write_file(host_vars(store, machine.name), dump_data(dict(machine.engine)))


def _cluster_with(store: ClusterStore, machine: MachineOptions) -> Cluster:
    """Return the cluster with the machine among its nodes."""
    state = store.read()
    present = stored_declaration(store, state) if state else None
    if present and present.is_rehearsal:
        raise UsageError(
            f"cluster '{store.name}' is a rehearsal, whose machines come from its inventory",
            hint=f"add {machine.name} to the inventory and run `provision up`, or select another "
            "cluster",
        )
    node = _node(state, present, machine)
    require_free(store, [node])
    declaration = present.with_node(node) if present else Declaration((node,))
    main_driver = state.driver if state else str(node.driver)
    options = state.driver_options if state else {}
    return Cluster.declared(
        store, state, declaration, main_driver, options, selected_driver=node.driver
    )


def _node(
    state: ClusterState | None, present: Declaration | None, machine: MachineOptions
) -> DeclaredNode:
    """Return the machine as a node, and refuse changes that need a new machine."""
    nodes = {node.name: node for node in present.nodes} if present else {}
    saved = nodes.get(machine.name)
    if saved is not None and saved.is_numbered:
        raise UsageError(
            f"'{machine.name}' is the name of a numbered node",
            hint="run `provision up` to create it",
        )
    if saved is not None and saved.is_inventory_machine:
        raise UsageError(
            f"'{machine.name}' is the name of a machine of the cluster's inventory",
            hint="run `provision up` to create it",
        )
    settings = {
        key: value
        for key in ("cpus", "memory", "disk", "image")
        if (value := getattr(machine, key)) is not None
    }
    if "image" in settings:
        settings["image"] = absolute_image(machine.image)
    driver = machine.driver if machine.driver not in (None, "auto") else None
    if saved is not None and state is not None and machine.name in state.machines:
        _refuse_changes(saved, settings, driver)
        changes = {**settings, "options": {**saved.options, **machine.options}}
        if machine.tls_sans:
            changes["tls_sans"] = tuple(machine.tls_sans)
        return dataclasses.replace(saved, **changes)
    if driver is None and state is not None and not adopts_servers(state.driver):
        driver = state.driver
    if driver is None:
        driver, reason = choose_driver([MachineSpec(machine.name, FIRST_NAMED_INDEX, **settings)])
        progress("", f"driver {driver}: {reason}")
    if saved is None:
        used_indexes = {node.index for node in nodes.values()}
        index = next(n for n in itertools.count(FIRST_NAMED_INDEX) if n not in used_indexes)
        saved = DeclaredNode(machine.name, index, role="worker" if nodes else "manager")
    return DeclaredNode(
        name=machine.name,
        index=saved.index,
        role=saved.role,
        availability=saved.availability,
        labels=saved.labels,
        driver=driver,
        options=dict(machine.options),
        tls_sans=tuple(machine.tls_sans),
        **settings,
    )


def _refuse_changes(saved: DeclaredNode, settings: Mapping[str, Any], driver: str | None) -> None:
    changed_keys = [key for key, value in settings.items() if getattr(saved, key) != value]
    if "image" in changed_keys and is_same_image(saved.image, settings["image"]):
        changed_keys.remove("image")
    if driver is not None and driver != saved.driver:
        changed_keys.append("driver")
    if changed_keys:
        raise UsageError(
            f"machine '{saved.name}' exists with a different {' and '.join(changed_keys)}",
            hint="omit these options, or choose another name",
        )
