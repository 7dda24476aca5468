"""Open existing clusters, and create new ones."""

import json
import os
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

from provision.api import arguments
from provision.api.cluster import Cluster
from provision.cluster.cluster import Cluster as StoredCluster
from provision.cluster.commands.throwaway import declare, throwaway
from provision.cluster.model.request import ClusterRequest
from provision.cluster.project.project_file import ProjectFile, read_project_file
from provision.cluster.project.workspace import workspace
from provision.cluster.up import up
from provision.errors import UsageError
from provision.machines import discovery
from provision.machines.driver import ClusterSpec
from provision.machines.store import ClusterStore
from provision.notices import kept_by
from provision.report.command_output import CommandOutput


def open_cluster(name: str) -> Cluster:
    """Return the cluster that `provision --cluster NAME` uses. This contacts no node.

    Raises:
        UsageError: the cluster does not exist.
    """
    name = arguments.text("name", name)
    return Cluster(StoredCluster.open(workspace(name), name).store)


def create_cluster(
    name: str,
    *,
    nodes: int = 3,
    managers: int | None = None,
    cpus: float | str | None = None,
    memory: int | str | None = None,
    release: str | int | None = None,
    consul: bool = True,
    driver: str | None = None,
    variables: Mapping[str, Any] | None = None,
) -> Cluster:
    """Create new machines with Docker and Consul, as `provision up` does without provision.yaml.

    After a failure, the machines stay: `provision --cluster NAME up` continues from there.

    Parameters:
        managers, cpus, release, driver: as the options of `up`. None selects their default.
        memory: per node, in MiB or as text such as "2G".
        consul: whether the cluster has Consul.
        variables: variables of the shipped roles. The cluster keeps them for later commands.

    Raises:
        UsageError: a cluster has this name already, or the request is impossible.
        MachineError: a machine could not be created, or a playbook failed on it.
    """
    given = arguments.request_values(
        nodes=nodes, managers=managers, cpus=cpus, memory=memory, release=release, consul=consul
    )
    project = _project(variables)
    return _create(_reserve(arguments.text("name", name)), ClusterRequest(**given), driver, project)


@contextmanager
def throwaway_cluster(
    *,
    nodes: int | None = None,
    managers: int | None = None,
    cpus: float | str | None = None,
    memory: int | str | None = None,
    release: str | int | None = None,
    consul: bool | None = None,
    driver: str | None = None,
    variables: Mapping[str, Any] | None = None,
    project: str | os.PathLike[str] | None = None,
) -> Iterator[Cluster]:
    """Create a cluster with a random name, and remove it at the end of the ``with`` block.

    It is also removed after an error, Ctrl-C or SIGTERM, even during its creation. Python gives
    signals only to the main thread; if one ends the program, the next throwaway removes the
    cluster. The other parameters, their defaults, and the errors are those of ``create_cluster``.

    Parameters:
        project: a folder whose provision.yaml replaces the defaults, as in `provision test`.
    """
    given = arguments.request_values(
        nodes=nodes, managers=managers, cpus=cpus, memory=memory, release=release, consul=consul
    )
    file = ProjectFile()
    if project is not None:
        if not Path(arguments.path("project", project)).is_dir():
            raise UsageError(
                f"the project {os.fspath(project)} is not a folder",
                hint="name the folder that contains provision.yaml",
            )
        file = replace(read_project_file(Path(project)), folder=Path(project).resolve())
    file, _ = declare(file, given)
    file = replace(file, variables={**file.variables, **_project(variables).variables})
    values: dict[str, Any] = {**file.shape, **given, "machines": file.machines}
    with throwaway(workspace()) as cluster:
        yield _create(cluster.store, ClusterRequest(**values), driver or file.driver, file)


def _project(variables: Mapping[str, Any] | None) -> ProjectFile:
    return ProjectFile(variables=json.loads(arguments.as_json(variables)))


def _reserve(name: str) -> ClusterStore:
    """Create the folder of a new cluster. If two programs try that at once, one is refused."""
    store = ClusterStore(workspace(name), name)
    if not store.directory.exists():
        _refuse_machines(store)
    for folder in (store.root, store.directory.parent):
        folder.mkdir(parents=True, exist_ok=True, mode=0o755)
    try:
        store.directory.mkdir(mode=0o700)
    except FileExistsError:
        raise UsageError(
            f"cluster '{name}' cannot be created, because it already exists in {store.root}",
            hint=f"choose another name, or call open_cluster({name!r}) to use it",
        ) from None
    return store


def _refuse_machines(store: ClusterStore) -> None:
    """Refuse the name of a cluster whose containers have outlived their state."""
    driver = discovery.driver_without_files()
    spec = ClusterSpec(
        name=store.name, directory=store.directory, public_key="", private_key=store.private_key
    )
    if driver and (machines := driver.machines(spec)):
        raise UsageError(
            f"cluster '{store.name}' cannot be created, because these machines belong to a cluster "
            f"of that name: {', '.join(machine.name for machine in machines)}",
            hint="choose another name",
        )


def _create(
    store: ClusterStore, request: ClusterRequest, driver: str | None, project: ProjectFile
) -> Cluster:
    output = CommandOutput()
    try:
        options = project.driver_options
        driver = arguments.text("driver", driver) if driver else None
        with kept_by(output.keep):
            up(
                store.root,
                store.name,
                request,
                driver=driver,
                driver_options=options,
                project=project,
                output=output,
            )
    except BaseException:
        with suppress(UsageError), store.lock():
            if not store.state_file.exists():  # Nothing was created, so the name is free again.
                store.remove()
        raise
    return Cluster(store, output.notices)
