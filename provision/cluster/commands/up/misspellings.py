"""Find the names in an inventory that have no effect, but resemble one that has."""

import difflib
from collections.abc import Collection, Iterator
from pathlib import Path

from provision.cluster.inventories import machines, names, roles, source
from provision.cluster.project.project_file import role_variables
from provision.inventory import Inventory
from provision.inventory.variable_files import EXTENSIONS

_ROLES = ("docker", "consul", "swarm")

_VARIABLE_SIMILARITY = 0.9
"""Other roles use the same prefixes, so only about one wrong letter counts as a mistake."""

_FILE_SIMILARITY = 0.8


def misspellings(inventory: Inventory) -> Iterator[str]:
    """Yield a warning for each variable or file of variables that is probably misspelled."""
    yield from _variables(inventory)
    path = Path(inventory.sources[0])
    folder = path if path.is_dir() else path.parent
    yield from _files(folder / "host_vars", inventory.hosts)
    yield from _files(folder / "group_vars", {*inventory.groups, *names.ROLE_GROUPS})


def _variables(inventory: Inventory) -> Iterator[str]:
    known = {*machines.VARIABLES, *names.DECLARED, *names.GENERATED}
    known.update(name for role in _ROLES for name in role_variables(role))
    hosts = {name: host for host in roles.members(inventory) for name in inventory.variables(host)}
    for name, host in hosts.items():
        if name in known:
            continue
        unset = known - inventory.variables(host).keys()
        for match in difflib.get_close_matches(str(name), unset, 1, _VARIABLE_SIMILARITY):
            place = source.place_of(inventory, host, name)
            yield f"{place}: provision does not read {name}; did you mean {match}?"


def _files(folder: Path, known: Collection[str]) -> Iterator[str]:
    paths = {
        path.stem if path.suffix in EXTENSIONS else path.name: path for path in folder.glob("*")
    }
    without_file = [name for name in known if name not in paths]
    for name in sorted(paths.keys() - set(known)):
        for match in difflib.get_close_matches(name, without_file, 1, _FILE_SIMILARITY):
            yield f"{paths[name]} applies to no host; did you mean {match}?"
