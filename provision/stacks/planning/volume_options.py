"""Compare the volumes that services ask for with those that the nodes have.

Docker creates a missing volume without a word, and keeps the options of one that exists.
"""

from __future__ import annotations

from provision.access import homes
from provision.cluster.placement.rules import allowed
from provision.errors import did_you_mean
from provision.stacks.planning.plan import Plan
from provision.stacks.snapshot import Snapshot
from provision.stacks.specs import Row, Spec, is_external, named_volumes


def _source(volume: Row) -> str:
    return homes.volume_source(volume["Name"], volume["Driver"], volume.get("Options"))


def _has_options(volume: Row, mount: Row) -> bool:
    driver = (mount.get("VolumeOptions") or {}).get("DriverConfig") or {}
    if volume["Driver"] != "local" and driver.get("Name"):
        return True  # A plugin may report its name and its options in another form.
    wanted = (driver.get("Name") or "local", driver.get("Options") or {})
    return wanted == (volume["Driver"], volume.get("Options") or {})


def keep_options(plan: Plan, spec: Spec, former: str) -> None:
    """Label a service with where its volumes really are, and warn if the files say otherwise.

    Its mounts stay as they are written, so their options apply once a volume has been removed.
    """
    snapshot, sources = plan.snapshot, {}
    running = snapshot.running.get(former)
    known = homes.kept_sources(running) if running else {}
    for mount in named_volumes(spec):
        name = mount["Source"]
        if name in known and snapshot.last_node(former) in snapshot.silent:
            sources[name] = known[name]
            continue
        if is_external(mount):  # It asks for no options, and its name leads to its files.
            continue
        volumes = _existing(snapshot, spec, former, name)
        differing = [node for node, row in volumes.items() if not _has_options(row, mount)]
        if not differing:
            continue
        plan.warn(_describe(name, {node: volumes[node] for node in differing}))
        real = {_source(row) for row in volumes.values()}
        if len(real) == 1 and real != {homes.declared_source(mount)}:
            sources[name] = real.pop()
        elif known.get(name) in real:  # Further nodes have got the volume with the new options.
            sources[name] = known[name]
    homes.keep_sources(spec, sources)


def _existing(snapshot: Snapshot, spec: Row, former: str, name: str) -> dict[str, Row]:
    """Return the volumes of one name that a service's next tasks are likely to get, by node."""
    rows = {node: own[name] for node, own in snapshot.volumes.items() if name in own}
    running = snapshot.running.get(former)
    if running and homes.has_home(running):
        home = snapshot.layout.records[former].node
        return {node: row for node, row in rows.items() if node == home}
    rows = {node: rows[node] for node in allowed(snapshot.layout, spec) if node in rows}
    filled = {node: row for node, row in rows.items() if snapshot.has_files(node, _source(row))}
    return filled or rows


def _describe(name: str, volumes: dict[str, Row]) -> str:
    # Only a bound folder is shown, because the options of a file server may have a password.
    folders = sorted({source for source in map(_source, volumes.values()) if source[:1] == "/"})
    place = f", and its files stay in {', '.join(folders)}" if folders else ""
    return (
        f"volume {name} on {', '.join(volumes)} keeps its options{place}, because Docker does not "
        "change a volume that exists; to use the new options, give the volume another name"
    )


def missing_externals(snapshot: Snapshot, spec: Row) -> list[str]:
    """Return a service's external volumes that no node that answers has."""
    present = {name for own in snapshot.volumes.values() for name in own}
    names = (mount["Source"] for mount in named_volumes(spec) if is_external(mount))
    return [name for name in names if name not in present] if snapshot.volumes else []


def warn_of_missing_externals(plan: Plan, spec: Row) -> None:
    """Name the external volumes that Swarm creates empty, where `docker compose` would refuse."""
    snapshot = plan.snapshot
    if snapshot.last_node(spec["Name"]) in snapshot.silent:
        return
    present = {name for own in snapshot.volumes.values() for name in own}
    nodes = "no node that answers" if snapshot.silent else "no node"
    for name in missing_externals(snapshot, spec):
        way = did_you_mean(name, present) or "check its name"
        plan.warn(
            f"{nodes} has the external volume {name}, so service {spec['Name']} starts with an "
            f"empty one; {way}"
        )
