"""Declare clusters for tests in one line."""

from dataclasses import asdict

from provision.cluster.model.declaration import Declaration
from provision.machines.migrations.shape import to_declaration


def declared(
    nodes=3, managers=3, *, cluster="lab", named=(), has_consul=True, **fields
) -> Declaration:
    """Return the declaration that has these fields of ``Shape``."""
    shape = {"nodes": nodes, "managers": managers, "named": list(map(asdict, named)), **fields}
    return Declaration.load(to_declaration(shape, cluster), has_consul=has_consul)
