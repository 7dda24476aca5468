"""Turn the request of `up` into the cluster that it declares, and refuse bad input.

This reads the workspace and the user's files, and asks which driver works. It reaches no node.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from provision.cluster import servers
from provision.cluster.cluster import Cluster
from provision.cluster.commands.up import inventory_declaration, role_arguments, without_consul
from provision.cluster.commands.up.driver_choice import DriverChoice, select_driver
from provision.cluster.commands.up.request import UpRequest
from provision.cluster.commands.up.smaller import hint_at_smaller_machines
from provision.cluster.inventories import description
from provision.cluster.inventories.machines import VARIABLES
from provision.cluster.model.declaration import Declaration
from provision.cluster.model.request import ClusterRequest
from provision.cluster.nodes import resize
from provision.cluster.rehearsal import network as rehearsal_network
from provision.inventory.rehearsal import Rehearsal
from provision.machines.store import ClusterState, ClusterStore


@dataclass(frozen=True, slots=True)
class DeclaredCluster:
    """A cluster as a request declares it, before any node has answered.

    Parameters:
        request: the request, without an installation if the cluster has no nodes.
        options: its options, with what the inventories add to them.
        cluster: the cluster with its new declaration. It is not saved yet.
        present: the cluster as it is saved; None if it is new.
        warnings: the variables on which a playbook may fail later.
        rehearsal: the servers whose places the machines take, if the cluster is a rehearsal.
    """

    request: UpRequest
    options: ClusterRequest
    cluster: Cluster
    present: Cluster | None
    choice: DriverChoice
    warnings: Sequence[str] = ()
    rehearsal: Rehearsal | None = None

    @property
    def has_machines(self) -> bool:
        """Return whether the saved cluster has machines."""
        return self.present is not None and bool(self.present.as_machines().endpoints)


def declare(store: ClusterStore, request: UpRequest) -> DeclaredCluster:
    """Apply a request to the saved cluster, or to a new one. Save nothing.

    Raises:
        UsageError: the request is impossible, whatever the nodes hold.
    """
    options = request.options
    state = store.read()
    present = Cluster.from_state(store, state) if state else None
    can_resize = present is not None and resize.resizing_driver(present) is not None
    options = replace(options, can_resize=can_resize)
    declaration, options = declared(store, state, options, request.variables)
    request = request.for_declaration(declaration)

    has_machines = bool(state and state.machines)
    with hint_at_smaller_machines(declaration, has_machines=has_machines):
        cluster, choice = _with_driver(store, state, declaration, request)
    cluster.use_settings(request.project, request.variables)
    without_consul.refuse_dependent_settings(cluster)
    if declaration.is_rehearsal:
        rehearsal_network.avoid_servers(cluster)
    warnings = role_arguments.check(cluster, install=request.install)
    rehearsal = None
    if declaration.rehearsed_inventory:
        rehearsal = description.of_cluster(store, declaration)
    return DeclaredCluster(request, options, cluster, present, choice, warnings, rehearsal)


def declared(
    store: ClusterStore,
    state: ClusterState | None,
    options: ClusterRequest,
    variables: Mapping[str, Any] | None,
) -> tuple[Declaration, ClusterRequest]:
    """Return the requested declaration and options, with the sizes that ``-e`` sets."""
    if options.machines and variables:
        sizes = {name: str(value) for name, value in variables.items() if name in VARIABLES}
        options = replace(options, machine_overrides=sizes)
    return inventory_declaration.declare(store, state, options)


def _with_driver(
    store: ClusterStore, state: ClusterState | None, declaration: Declaration, request: UpRequest
) -> tuple[Cluster, DriverChoice]:
    """Return the cluster with its new declaration and its driver."""
    driver, driver_options = request.driver, request.driver_options
    if store.imported.exists():  # Its machines are servers here, whichever driver created them.
        driver, driver_options = None, {}
    servers.require_free(store, declaration.servers)
    choice = select_driver(store, state, declaration, driver, driver_options)
    if state and state.driver == choice.driver:
        driver_options = {**state.driver_options, **driver_options}
    cluster = Cluster.declared(store, state, declaration, choice.driver, dict(driver_options))
    return cluster, choice
