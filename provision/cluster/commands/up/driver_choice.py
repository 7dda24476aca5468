"""Select the driver of `up`. A cluster can change its driver only while it has no machines."""

from collections.abc import Mapping
from dataclasses import dataclass, replace

from provision.cluster.cluster import Cluster
from provision.cluster.model.declaration import Declaration
from provision.errors import MachineError, UsageError
from provision.machines import subnets
from provision.machines.driver import INCOMPLETE, DiscardingDriver, adopts_servers
from provision.machines.registry import choose_driver, driver_capabilities, get_driver
from provision.machines.store import ClusterState, ClusterStore


@dataclass(frozen=True, slots=True)
class DriverChoice:
    """The driver of a cluster.

    Parameters:
        reason: why ``auto`` has selected it.
        abandoned: an attempt with another driver or other options, which finished no machine.
    """

    driver: str
    reason: str = ""
    abandoned: Cluster | None = None


def select_driver(
    store: ClusterStore,
    state: ClusterState | None,
    declaration: Declaration,
    driver: str | None,
    options: Mapping[str, str],
) -> DriverChoice:
    """Return the cluster's driver.

    Parameters:
        driver: the driver that the user requested; None or ``auto`` for any.
        options: the driver options that the user gave.

    Raises:
        UsageError: another driver has created machines, or no driver works.
    """
    requested = None if driver == "auto" else driver
    if declaration.created_by_up and _uses_subnet(state, requested, options):
        indexes = [node.index for node in declaration.created_by_up]
        subnets.require_addresses(declaration.subnet, indexes)
    if state is None:
        return _new_driver(declaration, requested, options)
    if state.machines:
        return _kept_driver(state, requested)
    if adopts_servers(state.driver):
        return _new_driver(declaration, requested, options)
    # The state omits machines that failed to start, although they may hold data.
    previous = Cluster.from_state(store, state)
    try:
        machines = [m for m in previous.driver.machines(previous.spec) if m.driver == state.driver]
    except MachineError:
        if previous.driver.check():  # a driver that cannot work must not block all others
            return _new_driver(declaration, requested, options)
        raise
    has_finished_machine = any(machine.detail != INCOMPLETE for machine in machines)
    if has_finished_machine:
        return _kept_driver(state, requested)
    if machines and not requested:
        requested = state.driver
    choice = _new_driver(declaration, requested, options)
    has_same_options = options.items() <= state.driver_options.items()
    if choice.driver == state.driver and has_same_options:
        return choice
    return replace(choice, abandoned=previous)


def remove_failed_attempt(cluster: Cluster) -> None:
    """Remove the remains of a cluster that has no finished machine, if they cannot hold data."""
    driver = get_driver(cluster.driver.name, cluster.driver_options)
    if isinstance(driver, DiscardingDriver):
        driver.discard_failed_attempt(cluster.spec, cluster.declaration.as_machines().names)


def _uses_subnet(
    state: ClusterState | None, requested: str | None, options: Mapping[str, str]
) -> bool:
    """Return whether the subnet limits the number of machines. `auto` assumes that it does."""
    if state and requested in (None, state.driver):
        return driver_capabilities(state.driver, state.driver_options).uses_subnet
    return requested is None or driver_capabilities(requested, options).uses_subnet


def _kept_driver(state: ClusterState, requested: str | None) -> DriverChoice:
    if requested not in (None, state.driver):
        raise UsageError(
            f"the driver '{state.driver}' created the cluster's machines, not '{requested}'",
            hint="omit --driver, or give the new cluster another name with --cluster",
        )
    return DriverChoice(state.driver)


def _new_driver(
    declaration: Declaration, requested: str | None, options: Mapping[str, str]
) -> DriverChoice:
    if adopts_servers(requested) and declaration.created_by_up:
        raise UsageError(
            "the static driver creates no machines",
            hint="run `provision up user@address ...` with existing servers",
        )
    if requested:
        return DriverChoice(requested)
    if not declaration.created_by_up and declaration.nodes[0].driver:
        return DriverChoice(declaration.nodes[0].driver)
    specs = [node.spec() for node in declaration.created_by_up]
    name, reason = choose_driver(specs, declaration.subnet, options)
    return DriverChoice(name, reason)
