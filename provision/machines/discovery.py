"""Find the machines of a cluster whose state is lost."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from provision.machines.composite import CompositeDriver
from provision.machines.driver import ClusterSpec, Driver, MachineSpec
from provision.machines.places import VAGRANT_FOLDER
from provision.machines.registry import driver_names, get_driver
from provision.machines.store import ClusterStore
lazy from provision.machines.docker.driver import DockerDriver
lazy from provision.machines.vagrant.driver import VagrantDriver


@dataclass(frozen=True, slots=True)
class Discovered:
    """The machines that a driver has created. See ``ClusterSpec`` for the last two fields."""

    driver: str
    specs: Sequence[MachineSpec] = ()
    shared_names: frozenset[str] = frozenset()
    identity: str = ""


def discover(store: ClusterStore, options: Mapping[str, str]) -> Discovered:
    """Return the created machines that another workspace can take over."""
    if _has_vms(store):  # Without their folder, VMs accept no new SSH key.
        spec = ClusterSpec(store.name, store.directory, "", store.private_key)
        return Discovered(VagrantDriver.name, *VagrantDriver(options).discover(spec))
    docker = DockerDriver(options)
    if docker.check():
        return Discovered(docker.name)
    identity, specs = docker.discover(store.name)
    return Discovered(docker.name, specs, docker.shared_names(store.name), identity)


def recorded_identity(driver: Driver, cluster: str) -> str:
    """Return the cluster's ID that its machines have been labeled with, or ""."""
    main = driver.main if isinstance(driver, CompositeDriver) else driver
    return main.discover(cluster)[0] if isinstance(main, DockerDriver) else ""


def driver_without_files() -> Driver | None:
    """Return the driver that finds machines by their cluster's name alone, if it works here."""
    driver = get_driver("docker", {})
    return None if driver.check() else driver


def likely_driver(store: ClusterStore) -> Driver:
    """Return the main driver of a cluster that has a directory, but no state."""
    # `auto` does not apply, because it asks which driver can create new machines.
    candidates = ["vagrant"] if _has_vms(store) else ["docker", "vagrant"]
    working = (name for name in candidates if not get_driver(name, {}).check())
    return get_driver(next(working, candidates[0]), {})


def with_other_drivers(main: Driver, cluster: ClusterSpec) -> Driver:
    """Combine a driver with every other one that works here and has machines of the cluster."""
    others: dict[str, Driver] = {}
    for name in driver_names():
        driver = get_driver(name, {})
        if name != main.name and not driver.check():
            others |= {machine.name: driver for machine in driver.machines(cluster)}
    return CompositeDriver(main, others) if others else main


def _has_vms(store: ClusterStore) -> bool:
    return (store.directory / VAGRANT_FOLDER).is_dir()
