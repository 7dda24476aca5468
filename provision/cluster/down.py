"""`provision down`: remove a cluster with everything that belongs to it."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator
from contextlib import suppress
from functools import partial
from pathlib import Path

from provision.access.swarm import answering_manager, members, swarm_of
from provision.access.view import ClusterView, Finding, NoAnswer, Node
from provision.cluster.cluster import Cluster, no_such_cluster
from provision.cluster.creation import on_each_machine
from provision.cluster.docker_context import remove_context
from provision.cluster.machine_lookup import ClusterMachine
from provision.cluster.operation import data_directory
from provision.cluster.project_links import unlinked
from provision.cluster.shape import Shape
from provision.errors import MachineError, UsageError
from provision.machines.composite import CompositeDriver
from provision.machines.driver import Driver, Progress
from provision.machines.registry import driver_names, get_driver
from provision.machines.store import ClusterStore
from provision.transport.pool import SessionPool
from provision.verify.checks import consul_api


def down(
    workspace: Path,
    name: str,
    *,
    accept: Callable[[str], object] = lambda question: None,
    progress: Progress,
) -> list[str]:
    """Remove the cluster's machines, network and state, and return the names of the machines.

    Machines are found by label, so this also works if the state is lost or incomplete. For an
    imported cluster, only the files in this workspace are removed. Existing servers leave the swarm
    and Consul, so that they can join another cluster.

    Parameters:
        accept: asks for confirmation, and raises an error if the user declines.

    Raises:
        UsageError: the cluster does not exist, or belongs to another workspace.
        MachineError: something could not be removed. Run the same command again.
    """
    store = ClusterStore(workspace, name)
    has_directory = store.directory.is_dir()
    with unlinked(store), store.lock(imported=True):
        if store.imported.exists():
            accept(f"Forget the imported cluster '{name}'?")
            _forget(store, progress)
            return []
        state = store.read()
        cluster = (
            Cluster.from_state(store, state)
            if state
            else _reconstruct_cluster(store, has_directory)
        )
        spec = cluster.spec
        names = [machine.name for machine in cluster.driver.machines(spec)]
        if not names and not has_directory:
            raise no_such_cluster(store)
        adopted = {entry.name for entry in cluster.shape.named if entry.driver == "static"}
        contents = "its machines and all their data" if set(names) - adopted else "all its data"
        note = f" These servers stay: {', '.join(sorted(adopted))}." if adopted else ""
        accept(f"Remove cluster '{name}', {contents}?{note}")
        released = release(cluster, adopted) if adopted else set()
        # A declared machine may have left volumes or files even if the machine does not exist.
        declared_names = [] if state is None else [spec.name for spec in cluster.shape.specs(name)]

        def destroy(machine: str) -> None:
            try:
                cluster.driver.destroy(spec, machine)
            except UsageError:
                # A machine with a declared name may belong to someone else, so it must stay.
                if machine in names:
                    raise
                return
            if machine in released:
                progress(machine, "left the cluster; its software stays installed")
            elif machine in names:
                progress(
                    machine, "not part of the cluster any more" if machine in adopted else "removed"
                )

        if failures := on_each_machine(list(dict.fromkeys([*names, *declared_names])), destroy):
            errors = "; ".join(f"{machine}: {error}" for machine, error in failures.items())
            raise MachineError(
                f"some machines could not be removed: {errors}", hint="run `provision down` again"
            )
        cluster.driver.cleanup(spec)
        for machine in dict.fromkeys([*names, *declared_names]):
            remove_context(ClusterMachine(cluster, machine))
        store.remove()
    return names


def release(cluster: Cluster, servers: Collection[str]) -> set[str]:
    """Take existing servers out of the swarm and Consul, and delete Consul's data there.

    Nothing changes in a swarm or Consul cluster that also has nodes outside of this cluster.

    Returns:
        The names of the servers that have left.
    """
    with SessionPool() as sessions:
        view = cluster.view(sessions)
        commands = leaving_commands(view, servers, partial(data_directory, cluster))
        released = set()

        def leave(node: Node) -> Iterator[Finding]:
            if view.run(node, "sh", "-c", " && ".join(commands[node.name])).rc == 0:
                released.add(node.name)
            return iter(())

        view.for_each([node for node in view.nodes if commands.get(node.name)], leave)
    return released


def leaving_commands(
    view: ClusterView, servers: Collection[str], data_directory: Callable[[Node], str]
) -> dict[str, list[str]]:
    """Return the commands with which each server leaves the swarm and Consul."""
    nodes = [node for node in view.nodes if node.name in servers]
    names = {node.name for node in view.nodes}
    commands: dict[str, list[str]] = {node.name: [] for node in nodes}

    def leave_swarm(node: Node) -> Iterator[Finding]:
        if swarm_of(view, node).get("NodeID") in members_by_id:
            commands[node.name].append("docker swarm leave --force")
        return iter(())

    def leave_consul(node: Node) -> Iterator[Finding]:
        agents = consul_api.json(view, node, "/v1/agent/members", action="list Consul's members")
        if {agent["Name"] for agent in agents} <= names:
            commands[node.name] += [
                "systemctl disable --now --quiet consul",
                f"find {data_directory(node)} -mindepth 1 -delete",
                "{ systemctl reset-failed --quiet consul || true; }",  # Consul exits with 1
            ]
        return iter(())

    with suppress(NoAnswer):
        members_by_id = {
            member.id: member.name for member in members(view, answering_manager(view))
        }
        if set(members_by_id.values()) <= names:
            view.for_each(nodes, leave_swarm)
    view.for_each([node for node in nodes if node.consul], leave_consul)
    return commands


def _forget(store: ClusterStore, progress: Progress) -> None:
    """Remove the directory and the Docker contexts of an imported cluster."""
    state = store.read()
    if state is not None:
        cluster = Cluster.from_state(store, state)
        for machine in cluster.endpoints:
            remove_context(ClusterMachine(cluster, machine))
    progress("", "the machines still exist, because they belong to the cluster's home workspace")
    store.remove()


def _reconstruct_cluster(store: ClusterStore, has_directory: bool) -> Cluster:
    """Reconstruct a cluster without saved state, using the machines that available drivers find.

    Parameters:
        has_directory: whether the cluster's directory exists. If not, only the labels of Docker
            containers can identify its machines.
    """
    # `auto` does not apply, because it asks which driver can create new machines.
    candidates = ["vagrant"] if (store.directory / "vagrant").is_dir() else ["docker", "vagrant"]
    working = (name for name in candidates if not get_driver(name, {}).check())
    main_driver = next(working, candidates[0]) if has_directory else "docker"
    cluster = Cluster(store, Shape(), get_driver(main_driver, {}), {}, None, {})
    if not has_directory:
        if cluster.driver.check():
            raise no_such_cluster(store)
        return cluster
    drivers: dict[str, Driver] = {}
    for name in driver_names():
        driver = get_driver(name, {})
        if name != main_driver and not driver.check():
            drivers |= {machine.name: driver for machine in driver.machines(cluster.spec)}
    if drivers:
        cluster.driver = CompositeDriver(cluster.driver, drivers)
    return cluster
