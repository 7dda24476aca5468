"""Decide which expired backups stay, because they are the last ones with some data."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping

from provision.access.homes import setting
from provision.data.contents import DUMP, Part
from provision.data.inventory.images import references
from provision.data.snapshot import Snapshot
from provision.stacks.specs import is_within

Key = tuple[str, str]
"""A node and a source, or "" and the name of a dump or an image."""


def keys_of(parts: Iterable[Part]) -> set[Key]:
    keys = set[Key]()
    for part in parts:
        keys |= {(part.node, source) for source in part.paths}
        keys |= {("", name) for name in ([part.name] if part.kind == "dump" else part.images)}
    return keys


def unprotected(snapshot: Snapshot, earlier: Collection[Key], saved: Collection[Key]) -> set[Key]:
    """Return the copies of earlier data that exist, or may, and that the newest backup lacks."""
    dumps = {f"{name}.dump" for name, spec in snapshot.specs.items() if setting(spec, DUMP)}
    images = {name for name in references(snapshot) if snapshot.registries.get(name) != "public"}
    keys = {("", name) for name in dumps | images} & {*earlier}
    for node in snapshot.nodes:
        for source in {source for origin, source in earlier if origin}:
            copy = snapshot.copy(node, source)
            if node in snapshot.silent or not copy.is_empty or not copy.is_local:
                keys.add((node, source))
    return {
        (node, source)
        for node, source in keys
        if not any(n == node and _includes(snapshot, node, outer, source) for n, outer in saved)
    }


def _includes(snapshot: Snapshot, node: str, outer: str, inner: str) -> bool:
    """Compare real paths, because a link inside a folder may lead elsewhere."""
    paths = [snapshot.copy(node, source).path for source in (inner, outer)]
    return outer == inner or (all(paths) and is_within(*paths))


def last_holders(backups: Mapping[str, Collection[Key]], keys: Iterable[Key]) -> dict[str, str]:
    """Return the newest backup with each copy, and its name. ``backups`` has the oldest first."""
    holders = {}
    for node, source in sorted(keys):
        exact = [name for name, own in backups.items() if (node, source) in own]
        # The data may have moved to another node since.
        similar = [name for name, own in backups.items() if any(s == source for _, s in own)]
        for name in (exact or similar)[-1:]:
            holders[name] = f"{source} on {node}" if node else source
    return holders
