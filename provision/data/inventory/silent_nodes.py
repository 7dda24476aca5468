"""Decide whether a node that does not answer fails a backup, or only gets a warning."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace

from provision.data.contents import Backup, Item, Result
from provision.data.snapshot import DataSnapshot


def is_suspected(snapshot: DataSnapshot, item: Item) -> bool:
    """Return whether data is missing only because its services are allowed on a silent node."""
    if item.result is not Result.MISSING:
        return False
    if item.node not in snapshot.silent:
        return False
    has_known_node = any(service in snapshot.places for service in item.users)
    if has_known_node:
        return False
    return not _has_had_task_on(snapshot, item.node, item.users)


def _has_had_task_on(snapshot: DataSnapshot, node: str, services: Collection[str]) -> bool:
    """Return whether Swarm remembers a task of any of these services on a node."""
    node_ids = {row["ID"] for name, row in snapshot.layout.entries if name == node}
    service_ids = {row["ID"] for row in snapshot.services if row["Spec"]["Name"] in services}
    tasks = [task for task in snapshot.tasks if task["ServiceID"] in service_ids]
    return any(task.get("NodeID") in node_ids for task in tasks)


def known_data(backup: Backup) -> set[tuple[str, str]]:
    """Return each pair of a node and a service whose data a backup has saved, or has missed."""
    known = set[tuple[str, str]]()
    for item in backup.items():
        is_data = item.kind in ("volume", "folder")
        was_expected = item.result in (Result.SAVED, Result.MISSING)
        if is_data and was_expected:
            writers = [user for user, writes in item.users.items() if writes]
            known.update((item.node, writer) for writer in writers)
    return known


def judged(snapshot: DataSnapshot, item: Item, known: Collection[tuple[str, str]]) -> Item:
    """Return an item, as a warning if nothing shows that its silent node has had the data.

    Parameters:
        known: the result of ``known_data`` for the previous backup.
    """
    is_in_previous_backup = any((item.node, service) in known for service in item.users)
    if is_in_previous_backup:
        return item
    if not is_suspected(snapshot, item):
        return item
    reason = "that node does not answer, and is not known to have had this data"
    return replace(item, result=Result.UNPROTECTED, reason=reason)
