"""provision init: write a provision.yaml, and optionally a playbook, inventory or CI file."""

import re
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import click

from provision.cli.context import common_options, settings
from provision.cli.init_files import (
    FILES,
    Rehearsable,
    explain_servers,
    find_rehearsal,
    has_job,
    rehearse_step,
    write,
    write_files,
)
from provision.cli.output import steps
from provision.errors import UsageError
from provision.invocation.invocation import DEFAULT_CLUSTER, Invocation
lazy from provision.cluster.cluster import Cluster, NoSuchCluster
lazy from provision.cluster.model.declaration import DeclaredNode
lazy from provision.cluster.model.request import default_managers
lazy from provision.cluster.project.project_file import FILE, SCHEMA, stored_variables
lazy from provision.cluster.project.project_folders import is_declared, record
lazy from provision.cluster.project.workspace import workspace
lazy from provision.cluster.servers import destination
lazy from provision.invocation.other_project import OtherProject
lazy from provision.located import dump_data
lazy from provision.machines.registry import effective_options, is_implied
lazy from provision.machines.releases import is_codename

_DEFAULT_SETTINGS = {"nodes": 3, "cpus": 2, "memory": 2048}

_COMMENTS = {
    "managers": "Swarm managers and Consul servers; use an odd number",
    "cpus": "per node",
    "memory": "per node, in MiB or with a unit, such as 2G",
}

_EXAMPLES = {
    "managers": "# managers: 3     # Swarm managers and Consul servers; 1 for fewer than 3 nodes\n",
    "servers": """
# To use existing servers instead of creating machines, replace `nodes` with:
# servers: [root@192.0.2.11, root@192.0.2.12, root@192.0.2.13]
""",
    "networks": """
# networks:
#   - {name: services, subnet: 10.10.1.0/24, attachable: true}
""",
    "docker": '# docker: {registry_mirrors: ["https://mirror.example"]}\n',
    "consul": "# consul: {version: 1.22.7, dns: true}    # {enabled: false} leaves it out\n",
}


@click.command("init")
@click.argument("name", required=False)
@click.option(
    "--with",
    "kinds",
    multiple=True,
    type=click.Choice(list(FILES)),
    help="Also write a playbook, an inventory of servers or of new machines, or a CI file that "
    "tests the playbook. `substitutes` writes unencrypted values to use in place of secrets, and "
    "`servers` declares the inventory's hosts as the cluster. Repeatable.",
)
@click.option(
    "-i",
    "--inventory",
    type=click.Path(exists=True, path_type=Path),
    metavar="INVENTORY",
    help="Inventory of your servers. [default: the one in ansible.cfg, or in a usual place]",
)
@click.option(
    "--join",
    is_flag=True,
    help="Let this project change and remove the cluster, although another project created it.",
)
@common_options
@click.pass_context
def command(
    ctx: click.Context,
    /,
    name: str | None,
    kinds: tuple[str, ...],
    join: bool,
    inventory: Path | None = None,
) -> None:
    """Write a provision.yaml that declares a cluster.

    Commands in its folder use the cluster that it names. `up`, `plan`, `bootstrap`, `test` and
    `cluster reclaim` also use its settings, which their options override.

    NAME is the cluster's name. If the cluster exists, the file gets its settings. Without NAME,
    `init` looks for a cluster with the name of the folder, then for the current cluster. If neither
    exists, it declares a new cluster with the name of the folder. Existing files are never changed.

    In a repository with an inventory, CI files rehearse its main playbook, and what is encrypted
    gets substitutes. Its hosts become the cluster's servers only with `--with servers`.

    \b
    Examples:
      provision init
      provision init --with machines --with playbook  # start a new project
      provision init --with github                    # add a CI job
    """
    is_new, cluster = not Path(FILE).exists(), None
    if not is_new and not kinds and not join:
        hint = "edit it, or run this command in another folder to declare another cluster"
        raise UsageError(f"{FILE} exists", hint=hint)
    rehearsal = find_rehearsal(inventory, kinds)
    if join:
        name = name or settings(ctx).cluster
        if (shared := _existing_cluster(name)) is None:
            raise UsageError(
                f"there is no cluster '{name}' to join", hint="run `provision ls` to list clusters"
            )
        if not is_new:
            _settle_project(settings(ctx), shared, join=True, is_named=True)
    if is_new:
        folder = re.sub(r"[^a-z0-9]+", "-", Path.cwd().name.lower())[:40].strip("-")
        name = name or settings(ctx).named
        names = [name] if name else [folder or DEFAULT_CLUSTER, settings(ctx).cluster]
        if "machines" in kinds or "servers" in kinds:  # The current cluster has other nodes.
            names = names[:1]
        cluster = next(filter(None, map(_existing_cluster, names)), None)
        declared = (
            _settings_of(cluster) if cluster else {"name": names[0], **_nodes(kinds, rehearsal)}
        )
        write(FILE, _declaration(declared))
        click.echo(f"editors can use its JSON Schema, {SCHEMA}")
    write_files(kinds, rehearsal, is_new=is_new)
    if rehearsal:
        explain_servers(rehearsal.inventory, kinds, is_declared_now=is_new and not cluster)
    if "machines" in kinds and (cluster or not is_new):
        click.echo(f"to create these machines, set `machines: inventory` in {FILE}")
    if cluster:
        click.echo(f"{FILE} has the settings of the existing cluster '{cluster.name}'")
        _settle_project(settings(ctx), cluster, join=join, is_named=bool(name))
        machines = [node for node in cluster.declaration.nodes if not node.is_numbered]
        omitted_machines = [machine.name for machine in machines if _server_text(machine) is None]
        if omitted_machines:
            click.echo(
                f"{FILE} cannot describe these machines, but `provision up` keeps them: "
                f"{', '.join(omitted_machines)}"
            )
    _show_steps(kinds, rehearsal, is_new=is_new, has_cluster=bool(cluster))


def _nodes(kinds: tuple[str, ...], rehearsal: Rehearsable | None) -> Mapping[str, Any]:
    """Return the settings for the nodes of a new cluster."""
    if "machines" in kinds:
        return {"machines": "inventory"}
    if rehearsal and "servers" in kinds:
        return {"servers": [f"./{rehearsal.inventory}"]}
    return _DEFAULT_SETTINGS


def _show_steps(
    kinds: tuple[str, ...], rehearsal: Rehearsable | None, *, is_new: bool, has_cluster: bool
) -> None:
    commands = [rehearse_step(rehearsal)] if rehearsal else []
    if has_cluster or "servers" in kinds:
        commands.append(("provision plan", "show what `provision up` would change"))
    elif is_new and (not rehearsal or "inventory" in kinds):
        commands.append(("provision up", "create the cluster"))
    if rehearsal and not has_job(kinds):
        commands.append(
            ("provision init --with github", "rehearse pull requests; or gitlab, jenkins")
        )
    if commands:
        steps(commands)


def _server_text(node: DeclaredNode) -> str | None:
    """Return the entry of ``servers`` that declares a machine, or None if there is none."""
    path = Path(node.inventory)
    if not node.inventory or not (node.inventory_variables or path.exists()):
        return destination(node)
    return f"./{path.relative_to(Path.cwd())}" if path.is_relative_to(Path.cwd()) else str(path)


def _settle_project(options: Invocation, cluster: Cluster, *, join: bool, is_named: bool) -> None:
    """Add the current folder to the projects of another project's cluster, or warn."""
    other = OtherProject.of(cluster.store)
    if other is None:
        return
    # A user who has tried `up` in some folder now gives the cluster its first declaration.
    if join or (is_named and not other.is_apart and not is_declared(cluster.store)):
        record(cluster.store, add=True)
        click.echo(f"{other}; now it belongs to this folder, too")
    else:
        options.warn(
            f"{other}; set another name in the file for a cluster of your own, or run "
            f"`provision init {cluster.name} --join` to share this one"
        )


def _existing_cluster(name: str) -> Cluster | None:
    """Return the cluster that commands would use if provision.yaml contained this name, or None."""
    try:
        return Cluster.open(workspace(None if name == DEFAULT_CLUSTER else name), name)
    except NoSuchCluster:
        return None


def _declaration(declared: Mapping[str, Any]) -> str:
    """Return the text of a provision.yaml with these settings, and examples of others."""
    lines = [
        "# The cluster of this project. `provision plan` shows what `provision up` would change."
    ]
    for key, value in declared.items():
        line = dump_data({key: value}).rstrip()
        comment = _COMMENTS.get(key)
        lines.append(f"{line:<17} # {comment}" if comment else line)
    settled = {*declared, *(("managers", "servers") if "machines" in declared else ())}
    examples = [example for key, example in _EXAMPLES.items() if key not in settled]
    return "\n".join(lines) + "\n" + "".join(examples)


def _settings_of(cluster: Cluster) -> Mapping[str, Any]:
    """Return settings that match an existing cluster, so that `up` would change nothing.

    Machines that provision.yaml cannot describe are omitted. `up` keeps those machines.
    """
    declaration = cluster.declaration
    values: dict[str, Any] = {"name": cluster.name, "nodes": len(declaration.numbered) or None}
    # `up` keeps an even number of managers, but refuses to create one.
    managers = len(declaration.managers)
    if managers % 2 and managers != default_managers(len(declaration.nodes)):
        values["managers"] = managers
    if declaration.created_by_up:
        defaults = declaration.defaults
        images = {node.image or defaults.image for node in declaration.numbered}
        image = images.pop() if len(images) == 1 else None
        cpus = int(defaults.cpus) if defaults.cpus == int(defaults.cpus) else defaults.cpus
        values |= {"cpus": cpus, "memory": defaults.memory, "disk": defaults.disk}
        values["release" if image and is_codename(image) else "image"] = image
        values["subnet"] = declaration.subnet
    driver = cluster.driver.name
    if not is_implied(driver):
        values["driver"] = driver
    # Omit options that depend on this machine, such as the address of its Docker Engine.
    local_options = effective_options(driver, {})
    values["driver_options"] = {
        key: value
        for key, value in cluster.driver_options.items()
        if local_options.get(key) != value
    }
    texts = (_server_text(node) for node in declaration.servers if not node.is_numbered)
    values["servers"] = list(dict.fromkeys(filter(None, texts)))
    if declaration.inventory_machines:
        values |= {"servers": [], "managers": None}
        values["machines"] = _server_text(declaration.inventory_machines[0])
    values["consul"] = {"secure": False} if declaration.insecure_consul else {}
    values["consul"] |= {} if declaration.has_consul else {"enabled": False}
    switches = {
        "autolock": declaration.autolock,
        "drain_managers": declaration.drain_managers or None,
    }
    values["swarm"] = {key: value for key, value in switches.items() if value is not None}
    values["variables"] = stored_variables(cluster.store)
    return {key: value for key, value in values.items() if value not in (None, [], {})}
