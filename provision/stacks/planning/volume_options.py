"""Compare the volumes that services ask for with those that the nodes have.

Docker creates a missing volume without a word, and keeps the options of one that exists.
"""

from collections.abc import Collection

from provision.access import homes
from provision.agent.cluster.sources import MEMORY, kind_of_volume
from provision.cluster.placement.rules import allowed
from provision.docker_types import MountSpec, Row, ServiceSpec, replicas
from provision.errors import UsageError, did_you_mean
from provision.stacks.planning.plan import StackPlan
from provision.stacks.snapshot import StackSnapshot
from provision.stacks.specs import is_external, named_volumes


def keep_options(
    plan: StackPlan, spec: ServiceSpec, former: str, replaced: Collection[str] = ()
) -> None:
    """Label a service with where its volumes really are, and warn if the files say otherwise.

    Its mounts stay as they are written, so their options apply once a volume has been removed.

    Parameters:
        former: the name under which it runs, if it does.
        replaced: the volumes that the plan creates anew.
    """
    snapshot = plan.snapshot
    running = snapshot.running.get(former)
    labeled_sources = homes.kept_sources(running) if running else {}
    sources = {}
    for mount in named_volumes(spec):
        name = mount["Source"]
        if name in labeled_sources and snapshot.last_node(former) in snapshot.silent:
            sources[name] = labeled_sources[name]  # Its node cannot tell, so the label stays.
            continue
        if is_external(mount):  # It asks for no options, and its name leads to its files.
            continue
        volumes = _existing_volumes(snapshot, spec, former, name)
        if name in replaced:
            volumes = {node: row for node, row in volumes.items() if not is_in_memory(row)}
        differing = {node: row for node, row in volumes.items() if not _has_options(row, mount)}
        if not differing:
            continue
        in_memory = [node for node, row in differing.items() if is_in_memory(row)]
        if in_memory and not asks_for_memory(mount):
            plan.warn(_memory_warning(name, in_memory))
        else:
            plan.warn(_kept_options_warning(name, differing))

        real_sources = {_source(volume) for volume in volumes.values()}
        do_nodes_agree = len(real_sources) == 1
        if do_nodes_agree and homes.declared_source(mount) not in real_sources:
            sources[name] = real_sources.pop()
        elif labeled_sources.get(name) in real_sources:
            # Further nodes have got the volume with the new options.
            sources[name] = labeled_sources[name]
    homes.keep_sources(spec, sources)


def is_in_memory(volume: Row) -> bool:
    """Return whether a node's volume is a tmpfs."""
    return kind_of_volume(volume["Driver"], volume.get("Options")) == MEMORY


def asks_for_memory(mount: MountSpec) -> bool:
    """Return whether a mount has the options of a tmpfs volume."""
    return homes.declared_kind(mount) == MEMORY


def _source(volume: Row) -> str:
    """Return where a node's volume has its files: its name, a bound folder, or "" if remote."""
    return homes.volume_source(volume["Name"], volume["Driver"], volume.get("Options"))


def _has_options(volume: Row, mount: MountSpec) -> bool:
    """Return whether a node's volume has the driver and the options that a mount asks for."""
    wanted_driver, wanted_options = homes.driver_of(mount)
    if volume["Driver"] != "local" and wanted_driver != "local":
        return True  # A plugin may report its name and its options in another form.
    present_options = volume.get("Options") or {}
    return volume["Driver"] == wanted_driver and present_options == wanted_options


def _existing_volumes(
    snapshot: StackSnapshot, spec: ServiceSpec, former: str, name: str
) -> dict[str, Row]:
    """Return the volumes of one name that a service's next tasks are likely to get, by node.

    That is the one at its home. Without a home, those with files count, or else all it can reach.
    A new single replica joins the home that already has such files.
    """
    volumes = {node: rows[name] for node, rows in snapshot.volumes.items() if name in rows}
    running = snapshot.running.get(former)
    if running and homes.has_home(running):
        home_node = snapshot.layout.records[former].node
        return {node: volume for node, volume in volumes.items() if node == home_node}
    reachable = {node: volumes[node] for node in allowed(snapshot.layout, spec) if node in volumes}
    with_files = {}
    for node, volume in reachable.items():
        if snapshot.has_files(node, _source(volume)):
            with_files[node] = volume
    at_homes = {node: row for node, row in with_files.items() if _is_at_home(snapshot, node, row)}
    joins_home = not running and replicas(spec) in (0, 1)
    if joins_home and at_homes:
        return at_homes
    return with_files or reachable


def _is_at_home(snapshot: StackSnapshot, node: str, volume: Row) -> bool:
    """Return whether a node's volume is the data of a home, also of a removed service."""
    records = snapshot.layout.records.values()
    return any(home.node == node and _source(volume) in home.data for home in records)


def _memory_warning(name: str, nodes: list[str]) -> str:
    return (
        f"volume {name} on {', '.join(nodes)} keeps its options and is still a tmpfs, so its files "
        "are lost whenever its containers stop; to keep future files, give the volume another name"
    )


def _kept_options_warning(name: str, volumes: dict[str, Row]) -> str:
    # Only a bound folder is shown, because the options of a file server may have a password.
    sources = {_source(volume) for volume in volumes.values()}
    folders = sorted(source for source in sources if source.startswith("/"))
    place = f", and its files stay in {', '.join(folders)}" if folders else ""
    return (
        f"volume {name} on {', '.join(volumes)} keeps its options{place}, because Docker does not "
        "change a volume that exists; to use the new options, give the volume another name"
    )


def missing_externals(snapshot: StackSnapshot, spec: ServiceSpec) -> list[str]:
    """Return a service's external volumes that no node that answers has."""
    if not snapshot.volumes:  # No node has listed its volumes, so none is known to be missing.
        return []
    existing = _volume_names(snapshot)
    externals = [mount["Source"] for mount in named_volumes(spec) if is_external(mount)]
    return [name for name in externals if name not in existing]


def refuse_missing_externals(
    snapshot: StackSnapshot, spec: ServiceSpec, nodes: Collection[str]
) -> None:
    """Raise UsageError for an external volume that Swarm would create empty.

    Parameters:
        nodes: where the service's next tasks can start.
    """
    answering = [node for node in nodes if node in snapshot.volumes]
    if not answering or snapshot.last_node(spec["Name"]) in snapshot.silent:
        return  # The volume may be on a node that does not answer.
    for mount in filter(is_external, named_volumes(spec)):
        name = mount["Source"]
        if any(name in snapshot.volumes[node] for node in answering):
            continue
        holders = [node for node, volumes in snapshot.volumes.items() if name in volumes]
        if holders:
            place = f"is only on {', '.join(holders)}, where the service does not run"
            advice = f"constrain it to {holders[0]}"
        else:
            place = "is on no node that answers" if snapshot.silent else "does not exist"
            advice = did_you_mean(name, _volume_names(snapshot)) or "check its name"
        raise UsageError(
            f"nothing was changed, because the external volume {name} of service {spec['Name']} "
            f"{place}",
            hint=f"{advice}; to start with an empty volume, run `provision ssh {answering[0]} sudo "
            f"docker volume create {name}` first",
        )


def _volume_names(snapshot: StackSnapshot) -> set[str]:
    """Return the names of the volumes on all nodes that answer."""
    names: set[str] = set()
    for volumes in snapshot.volumes.values():
        names.update(volumes)
    return names
