"""Small snapshots for the tests of planners."""

from provision.access.homes import Layout
from provision.compose.conflicts import SwarmObjects
from provision.stacks.snapshot import StackSnapshot

READY = {"Spec": {"Availability": "active"}, "Status": {"State": "ready"}}


def snapshot(*specs, nodes=("n1",), tasks=(), configs=(), **facts):
    """Return a snapshot of the stack ``st``. Services and nodes have their names as IDs."""
    services = [{"ID": spec["Name"], "Spec": spec} for spec in specs]
    entries = [(n, {"ID": n, "Description": {"Hostname": n}, **READY}) for n in nodes]
    layout = Layout({}, {spec["Name"]: spec for spec in specs}, entries)
    return StackSnapshot(
        "st", SwarmObjects(services, [], [], configs), tasks, layout, nodes, **facts
    )
