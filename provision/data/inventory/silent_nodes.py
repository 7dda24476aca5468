"""Decide whether a node that does not answer fails a backup, or only gets a warning."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace

from provision.data.contents import Backup, Item, Result
from provision.data.snapshot import Snapshot


def is_suspected(snapshot: Snapshot, item: Item) -> bool:
    """Return whether data is missing only because its services are allowed on a silent node."""
    if item.result is not Result.MISSING or item.node not in snapshot.silent:
        return False
    if any(service in snapshot.places for service in item.users):
        return False
    members = {row["ID"] for name, row in snapshot.layout.entries if name == item.node}
    services = {row["ID"] for row in snapshot.services if row["Spec"]["Name"] in item.users}
    for task in snapshot.tasks:
        if task["ServiceID"] in services and task.get("NodeID") in members:
            return False
    return True


def known_data(backup: Backup) -> set[tuple[str, str]]:
    """Return the nodes and services with data that a backup has saved, or has missed."""
    known = set[tuple[str, str]]()
    for item in backup.items():
        is_data = item.kind in ("volume", "folder")
        if is_data and item.result in (Result.SAVED, Result.MISSING):
            known.update((item.node, name) for name, writes in item.users.items() if writes)
    return known


def judged(snapshot: Snapshot, item: Item, known: Collection[tuple[str, str]]) -> Item:
    """Return an item, as a warning if nothing shows that its silent node has had the data."""
    is_known = any((item.node, service) in known for service in item.users)
    if is_known or not is_suspected(snapshot, item):
        return item
    reason = "that node does not answer, and is not known to have had this data"
    return replace(item, result=Result.UNPROTECTED, reason=reason)
