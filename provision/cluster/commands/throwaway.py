"""Clusters that exist for one test or drill: their name, their declaration, and their removal."""

import os
import secrets
import shlex
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from provision.cluster.commands.down import down
from provision.cluster.connections.each_machine import wait_for_interrupted_machines
from provision.cluster.inventories.links import ADDRESS_VARIABLES, CONSUL_CONFIG, JOIN_KEYS, JOINS
from provision.cluster.model.request import DEFAULT_NODES
from provision.cluster.project.project_file import FILE, ProjectFile
from provision.errors import MachineError, ProvisionError
from provision.interrupts import termination_as_interrupt, uninterrupted
from provision.machines.driver import adopts_servers
from provision.machines.filelock import file_lock
from provision.machines.store import ClusterStore
from provision.notices import Notice, announce
from provision.terminal import clean

_OTHER_SERVERS = ("consul_statsd_address", "docker_cluster_store", *ADDRESS_VARIABLES)
_ENGINE_OPTIONS = ("engine", "engine-certificates")
_LEASES = "throwaways"
"""The workspace's folder with a file per throwaway cluster, which its process keeps locked."""


@dataclass(slots=True)
class Throwaway:
    """The place of a throwaway cluster. Set ``is_kept`` to prevent its removal."""

    store: ClusterStore
    is_kept: bool = False


@contextmanager
def throwaway(
    workspace: Path, removing: Callable[[str], object] = str, *, kind: str = "test"
) -> Iterator[Throwaway]:
    """Choose a random name, and remove the cluster that the block creates with that name.

    In the block, SIGTERM and SIGHUP raise KeyboardInterrupt, unless the program handles or ignores
    them. No signal but SIGKILL interrupts the removal. The clusters of processes that were killed
    are removed first.

    Parameters:
        removing: called with the cluster's name before the removal.
        kind: the beginning of the name.

    Raises:
        MachineError: the cluster could not be removed.
    """
    _remove_abandoned(workspace, kind)
    while (store := ClusterStore(workspace, f"{kind}-{secrets.token_hex(5)}")).directory.exists():
        pass
    cluster = Throwaway(store)
    with termination_as_interrupt(), _lease(store):
        try:
            yield cluster
        finally:
            with uninterrupted():
                if not cluster.is_kept and store.directory.exists():
                    removing(store.name)
                    wait_for_interrupted_machines()
                    _remove(store)
                end_lease(store)


def end_lease(store: ClusterStore) -> None:
    """Keep later throwaways from removing a cluster."""
    (store.root / _LEASES / store.name).unlink(missing_ok=True)


@contextmanager
def _lease(store: ClusterStore) -> Iterator[None]:
    with ExitStack() as stack:
        try:
            for folder in (store.root, store.root / _LEASES):
                folder.mkdir(parents=True, exist_ok=True, mode=0o755)
            stack.enter_context(file_lock(folder / store.name, lambda holder: None))
        except OSError as error:
            raise ProvisionError(
                f"cannot store a cluster in {store.root}: {error.strerror}",
                hint="set PROVISION_DIR to a folder that you can write to",
            ) from None
        yield


def _remove_abandoned(workspace: Path, kind: str) -> None:
    def skip(holder: str) -> None:
        raise BlockingIOError

    for lease in sorted((workspace / _LEASES).glob(f"{kind}-" + "[0-9a-f]" * 10)):
        store = ClusterStore(workspace, lease.name)
        with suppress(OSError), lease.open() as seen, file_lock(lease, skip) as locked:
            # file_lock creates the file anew if its owner has just ended the lease.
            is_abandoned = os.path.sameopenfile(seen.fileno(), locked)
            try:
                if is_abandoned and store.directory.exists():
                    announce(Notice.note(f"removing cluster {store.name} of a killed {kind}"))
                    _remove(store)
                end_lease(store)
            except MachineError as error:
                announce(clean(Notice.warning(f"{error.message}; {error.hint}")))


def _remove(store: ClusterStore) -> None:
    try:
        down(store.root, store.name)
    except ProvisionError as error:
        raise MachineError(
            f"cannot remove the throwaway cluster {store.name}: {error.message}",
            hint=f"run `provision --cluster {store.name} down` with "
            f"PROVISION_DIR={shlex.quote(str(store.root))} to try again",
        ) from error


def declare(file: ProjectFile, options: Mapping[str, Any]) -> tuple[ProjectFile, list[str]]:
    """Return the declaration of a throwaway cluster, and notes about what it omits.

    It has the settings of provision.yaml, except those that refer to existing machines or networks.

    Parameters:
        options: the values of ``ClusterRequest`` that will override the declaration, or None.
    """
    shape, variables = dict(file.shape), dict(file.variables)
    omitted = ["servers"] if file.servers else []
    omitted += ["subnet"] if shape.pop("subnet", None) else []
    omitted += [key for key in _OTHER_SERVERS if variables.pop(key, None)]
    if isinstance(config := variables.get(CONSUL_CONFIG), Mapping):
        omitted += [key for key in JOIN_KEYS if key in config]
        variables[CONSUL_CONFIG] = {k: v for k, v in config.items() if k not in JOIN_KEYS}
    elif isinstance(config, str):
        omitted += JOINS.findall(config)
        variables[CONSUL_CONFIG] = JOINS.sub("", config)
    is_static = adopts_servers(file.driver) or (bool(file.servers) and file.driver is None)
    driver_options = {} if is_static else dict(file.driver_options)
    omitted += [key for key in _ENGINE_OPTIONS if driver_options.pop(key, None)]

    machines = "" if options.get("nodes") else file.machines
    omitted += ["machines"] if machines != file.machines else []
    if not machines:
        shape["nodes"] = options.get("nodes") or shape.get("nodes") or DEFAULT_NODES
        if shape.get("managers", 0) > shape["nodes"]:
            shape.pop("managers", None)
    if options.get("release") or options.get("image"):
        shape = {key: value for key, value in shape.items() if key not in ("release", "image")}
    declaration = replace(
        file,
        shape=shape,
        servers=(),
        machines=machines,
        driver=None if is_static else file.driver,
        driver_options=driver_options,
        variables=variables,
    )
    return declaration, [f"the test does not use `{key}` of {FILE}" for key in omitted]


def like(file: ProjectFile, inventory: str, options: Mapping[str, Any]) -> ProjectFile:
    """Return the settings of provision.yaml with the machines of an inventory."""
    declaration, _ = declare(replace(file, machines=inventory), {**options, "nodes": None})
    shape = dict(declaration.shape)
    if options.get("limit") or not file.names_inventory(inventory):
        shape = {key: value for key, value in shape.items() if key not in ("nodes", "managers")}
    if file.servers and file.names_inventory(inventory):
        declaration = replace(declaration, has_servers_of_machines=True)
    # The plan of `up` drops and lists the variables that lead to real hosts.
    return replace(declaration, shape=shape, variables=file.variables)
