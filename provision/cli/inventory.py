"""provision inventory and provision explain: show hosts, and where their variables are set."""

import json
from collections.abc import Iterator, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

import click

from provision.cli.context import common_options, extra_vars_option, settings
from provision.cli.json_output import json_option, print_json
from provision.cli.password_options import vault_options
from provision.commands.cluster_inventory import (
    WholeInventory,
    configured_inventory,
    default_sources,
    job_sources,
    rehearsed_inventory,
)
from provision.commands.variables import parse_extra_vars
from provision.commands.vaults import playbook_vault, use_for_rehearsal
from provision.errors import UsageError, did_you_mean
from provision.invocation.ansible_cfg import HIDE_SECRETS
from provision.terminal import clean
lazy from provision.cli.hidden_secrets import VariableMask
lazy from provision.commands.playbook_reader import PlaybookReader
lazy from provision.inventory import Host, Inventory
lazy from provision.inventory.export import as_graph, as_list
lazy from provision.inventory.model import merge_variables
lazy from provision.inventory.variable_files import load_variables
lazy from provision.inventory.vault import Vault
lazy from provision.located import VaultText, location_of
lazy from provision.playbook.model import Play
lazy from provision.templating import is_template
lazy from provision.whole_file import replacing

Level = tuple[str, Mapping[str, Any]]
"""A place where variables are set, and the variables."""

sources_option = click.option(
    "-i",
    "--inventory",
    "--inventory-file",
    "sources",
    multiple=True,
    metavar="SOURCE",
    help="File, folder, script, or 'host1,host2,'. [default: the cluster's]",
)


@click.command("inventory")
@sources_option
@click.option(
    "--list", "--json", "mode", flag_value="list", default="list", help="Print JSON. [default]"
)
@click.option("--graph", "mode", flag_value="graph", help="Print a tree of groups and hosts.")
@click.option("--host", "name", metavar="HOST", help="Print the variables of one host.")
@click.option(
    "--playbook-dir",
    type=click.Path(exists=True, file_okay=False, path_type=Path),
    metavar="FOLDER",
    help="Also read the group_vars and host_vars in this folder. [default: the current folder]",
)
@click.option(
    "--output",
    type=click.Path(dir_okay=False, resolve_path=True, path_type=Path),
    metavar="FILE",
    help="Write to a file that only you can read, with the values of vaults.",
)
@common_options
@click.pass_context
def inventory(
    ctx: click.Context,
    /,
    sources: tuple[str, ...],
    mode: str,
    name: str | None,
    playbook_dir: Path | None = None,
    output: Path | None = None,
) -> None:
    """Show an inventory in the format of `ansible-inventory`."""
    if output and output.exists() and not output.is_file():
        raise UsageError(f"{output} is not a regular file", hint="omit --output, or name a file")
    # Scripts take a cluster's list for its nodes, and may give it to ansible-playbook.
    of_job = job_sources(settings(ctx), sources)
    whole = (
        WholeInventory(as_written=True, job_sources=of_job) if of_job or name is not None else None
    )
    selected_sources = list(sources) or default_sources(settings(ctx))
    if rehearsed := rehearsed_inventory(settings(ctx), sources):
        use_for_rehearsal(settings(ctx), rehearsed)
    loaded_inventory = configured_inventory(settings(ctx), selected_sources, whole=whole)
    loaded_inventory.load_adjacent(playbook_dir or Path.cwd())
    if not settings(ctx).ansible.get("inject_fact_vars", True):  # Ansible then always defines it.
        loaded_inventory.groups["all"].vars.setdefault("ansible_local", {})
    mask = VariableMask(is_on=settings(ctx).ansible.hides_secrets)
    variables_of = loaded_inventory.variables if output else partial(mask.of_host, loaded_inventory)
    if name is not None:
        text = _as_json(variables_of(_host(loaded_inventory, name)))
    elif mode == "graph":
        text = as_graph(loaded_inventory)
    else:
        text = _as_json(as_list(loaded_inventory, variables_of))
    if output:
        with replacing(output) as temporary:
            temporary.write_text(text, encoding="utf-8")
        return
    click.echo(text, nl=False)
    if mask.has_hidden:  # A script must not take the asterisks for the values.
        click.echo(f"the values of vaults are hidden; {HIDE_SECRETS}=0 shows them", err=True)


def _host(inventory: Inventory, name: str) -> Host:
    if name not in inventory.hosts:
        raise UsageError(
            f"the inventory has no host '{name}'",
            hint=did_you_mean(name, inventory.hosts)
            or "run `provision inventory --graph` to list the hosts",
        )
    return inventory.hosts[name]


def _as_json(value: Any) -> str:
    return json.dumps(value, indent=4, default=str) + "\n"


@click.command("explain")
@click.argument("host")
@click.argument("variable")
@sources_option
@click.option(
    "-p",
    "--playbook",
    type=click.Path(path_type=Path),
    metavar="FILE",
    help="Include the plays and roles of this playbook.",
)
@json_option
@extra_vars_option
@vault_options
@common_options
@click.pass_context
def explain(
    ctx: click.Context,
    /,
    host: str,
    variable: str,
    sources: tuple[str, ...],
    playbook: Path | None,
    extra_vars: tuple[str, ...],
    vault_files: tuple[str, ...],
    vault_ids: tuple[str, ...],
    ask_vault_pass: bool,
    as_json: bool = False,
) -> None:
    """Show where a host's variable comes from.

    Lists every place that sets the variable, lowest precedence first. Variables that a playbook
    sets while it runs are not included: facts, results, and the variables of blocks, tasks, and
    includes.
    """
    vault = playbook_vault(settings(ctx), sources, vault_files, vault_ids, ask_vault_pass)
    whole = WholeInventory(as_written=True, job_sources=job_sources(settings(ctx), sources))
    selected_sources = list(sources) or default_sources(settings(ctx))
    loaded_inventory = configured_inventory(settings(ctx), selected_sources, vault, whole)
    selected_host = _host(loaded_inventory, host)
    overrides = parse_extra_vars(extra_vars, vault)
    plays: list[Play] = []
    if playbook is not None:
        variables = {**overrides, "groups": loaded_inventory.groups_map()}
        reader = PlaybookReader([playbook], vault, settings(ctx).ansible, variables)
        plays = [
            play
            for play in reader.playbooks()[0].plays
            if selected_host in loaded_inventory.match(play.hosts)
        ]
        loaded_inventory.load_adjacent((plays[0].file if plays else playbook).absolute().parent)
    else:
        loaded_inventory.load_adjacent(Path.cwd())
    levels = list(loaded_inventory.layers(selected_host))
    for play in plays:
        levels = [*_role_defaults(play), *levels, *_play_variables(play, vault)]
    levels.append(("the command line (-e)", overrides))
    definitions = list(_levels_that_set(variable, levels))
    if not definitions:
        names = sorted({name for _, layer in levels for name in layer if isinstance(name, str)})
        raise UsageError(
            f"nothing sets '{variable}' for {host}",
            hint=did_you_mean(variable, names)
            or (None if playbook else "use -p FILE to include the plays and roles of a playbook"),
        )
    mask = VariableMask(is_on=settings(ctx).ansible.hides_secrets)
    shown = [
        _Definition(label, _location(layer, variable), mask(layer)[variable])
        for label, layer in definitions
    ]
    if as_json:
        print_json([_definition_as_json(definition) for definition in shown])
    else:
        _show_definitions(shown, merges=loaded_inventory.merges)


class _Definition(NamedTuple):
    """A place that sets a variable, and the value as it may be shown."""

    label: str
    location: str
    value: Any


def _definition_as_json(definition: _Definition) -> dict[str, Any]:
    is_encrypted = isinstance(definition.value, VaultText)
    return {
        "source": definition.label,
        "location": definition.location.strip(),
        "value": None if is_encrypted else definition.value,
        "is_encrypted": is_encrypted,
    }


def _show_definitions(definitions: Sequence[_Definition], *, merges: bool) -> None:
    for number, (label, location, value) in enumerate(definitions, 1):
        click.echo(f"{number}. {click.style(label, fg='cyan')}{location}")
        text = _format(value)
        click.echo(f"   {text if number == len(definitions) else click.style(text, dim=True)}")
    if len(definitions) > 1:
        click.echo(f"\n{definitions[-1].label} has the highest precedence.")
        if merges and isinstance(value := _merged_value(definitions), Mapping):
            click.echo(f"With hash_behaviour = merge, the merged value is {_format(value)}")


def _levels_that_set(variable: str, levels: Sequence[Level]) -> Iterator[Level]:
    """Yield levels that set a variable. A role that several plays use appears once."""
    definitions = [(label, layer) for label, layer in levels if variable in layer]
    last_indexes = {
        (label, _location(layer, variable)): index
        for index, (label, layer) in enumerate(definitions)
    }
    return (definitions[index] for index in sorted(last_indexes.values()))


def _merged_value(definitions: Sequence[_Definition]) -> Any:
    merged: dict[str, Any] = {}
    for definition in definitions:
        merged = merge_variables(merged, {"value": definition.value})
    return merged["value"]


def _role_defaults(play: Play) -> Iterator[Level]:
    for role in play.roles:
        yield f"role {role.name}: defaults", role.defaults


def _play_variables(play: Play, vault: Vault | None) -> Iterator[Level]:

    title = f"play '{play.name or play.hosts}'"
    yield f"{title}: vars", play.vars
    for choices in play.vars_files:
        for name in [choices] if isinstance(choices, str) else choices:
            path = play.file.parent / name
            if not is_template(name) and path.is_file():
                yield f"{title}: vars_files {name}", load_variables(path, vault, may_be_list=True)
                break
    for role in play.roles:
        yield f"role {role.name}: vars", role.vars
    for role in play.roles:
        yield f"role {role.name}: parameters", role.params


def _location(layer: Mapping[str, Any], variable: str) -> str:
    location = getattr(layer, "key_at", {}).get(variable)
    if location is None:
        key = next(name for name in layer if name == variable)
        location = location_of(key) or location_of(layer[variable])
    return f"  {location}" if location is not None else ""


def _format(value: Any) -> str:
    if isinstance(value, VaultText):
        return "(vault-encrypted)"
    return clean(json.dumps(value, ensure_ascii=False, default=str))
