"""Find what `provision rehearse` rehearses, and say it in the first line."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import click

from provision.cli import up
from provision.cli.ansible_cfg import ansible_settings
from provision.cli.context import Settings
from provision.cli.machine_source import only_inventory
from provision.cli.output import heading
from provision.cli.plan import up_arguments
from provision.cli.testing import scenario_options
from provision.cluster.cluster import stored_declaration
from provision.cluster.commands.up.declare import declared
from provision.cluster.model.declaration import Declaration
from provision.cluster.project.project_file import FILE
from provision.errors import UsageError
from provision.machines.releases import DEFAULT_RELEASE, system_name
from provision.machines.store import ClusterStore
from provision.terminal import clean, quantity

_ONLY_FOR_UP = ("yes", "delete_volumes", "timeout")


def require_playbook(arguments: Sequence[str]) -> None:
    """Raise UsageError unless the arguments name something other than a scenario."""
    if not arguments or scenario_options.find_scenario(arguments, by_default=False)[0]:
        raise UsageError(
            "there is no playbook to rehearse",
            hint="name one, as in `provision rehearse site.yml`; `provision test` runs scenarios",
        )


def inventory(common: Settings, given: Sequence[str], on: str | None) -> str:
    """Return the path of the inventory to rehearse. Raises UsageError if there is none.

    Parameters:
        given: the values of -i.
        on: the name of a cluster that is kept, and may remember its inventory.
    """
    configured = [str(path) for path in ansible_settings().get("inventory", ())]
    sources = given or _remembered(common, on) or common.file.inventories or configured
    if not sources:
        raise UsageError(
            f"there is no inventory to rehearse, because neither {FILE} nor ansible.cfg names one",
            hint="name the inventory of your servers, as in `provision rehearse site.yml -i hosts`",
        )
    return only_inventory(list(sources))


def _kept(common: Settings, on: str | None) -> Declaration | None:
    store = ClusterStore(common.workspace, on) if on else None
    state = store.read() if store else None
    return stored_declaration(store, state) if store and state else None


def _remembered(common: Settings, on: str | None) -> list[str]:
    declaration = _kept(common, on)
    machines = declaration.inventory_machines if declaration else []
    return [machines[0].inventory] if machines else []


def whole_limit(common: Settings, on: str | None) -> str | None:
    """Return the limit that undoes the one of an earlier call, which a kept cluster remembers."""
    declaration = _kept(common, on)
    return "all" if declaration and declaration.limit else None


def up_options(
    creating: Mapping[str, Any], playing: Mapping[str, Any], default_limit: str | None
) -> dict[str, Any]:
    """Return the options of `provision up` that make its machines those of a rehearsal."""
    playbooks = [Path(path) for path in playing.get("playbooks", ()) if Path(path).is_file()]
    folder = playbooks[0].parent if playbooks else Path()
    return {
        "rehearse": True,
        "limit": creating["limit"] or playing.get("limit") or default_limit,
        "playbook_folder": str(folder.absolute()),
    }


def announce(common: Settings, title: str, creating: Mapping[str, Any]) -> None:
    """Print the first line, which names the system. Raises UsageError if `up` would refuse."""
    options = {name: value for name, value in creating.items() if name not in _ONLY_FOR_UP}
    with click.Context(up.command, obj=common) as ctx:
        request, arguments = up_arguments(ctx, options)
    store = ClusterStore(common.workspace, common.cluster)
    request = replace(request, can_resize=True)  # `up` knows the driver, and refuses that later.
    declaration, _ = declared(store, store.read(), request, arguments["variables"])
    machines = declaration.machines
    systems = dict.fromkeys(system_name(machine.image or DEFAULT_RELEASE) for machine in machines)
    count = quantity(len(machines), "machine")
    heading(clean(f"Rehearsing {title or 'the tests'} on {count} with {' and '.join(systems)}"))
