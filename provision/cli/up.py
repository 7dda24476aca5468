"""provision up: create a cluster's machines, and install Docker and Consul on them."""

from typing import Any

import click

from provision import grouping
from provision.cli.context import settings
from provision.cli.help_sections import SectionedCommand
from provision.cli.html_report import html_option
from provision.cli.operation import gated
from provision.cli.output import node_table, steps
from provision.cli.plan import counted, show, show_whole, up_options
from provision.printing import heading, paragraph
from provision.terminal import clean
lazy from provision.cluster.inventories.machines import hosts_without_machines
lazy from provision.cluster.model.declaration import PLAIN
lazy from provision.cluster.steps.caller import consenting, current
lazy from provision.cluster.survey import versions
lazy from provision.cluster.up import Up
lazy from provision.commands.up import up
lazy from provision.commands.up_options import UpOptions
lazy from provision.verify.checks.formation import forming_step

_HEADINGS = {
    "Common options": ("--nodes", "--managers", "--cpus", "--memory", "--check", "--yes"),
    "Options for machines": (
        "--driver",
        "--driver-option",
        "--release",
        "--node-release",
        "--image",
        "--disk",
        "--subnet",
    ),
    "Options for inventories": ("--create", "--rehearse", "--limit", "--extra-vars"),
    "Options for Docker and Consul": (
        "--no-install",
        "--consul",
        "--insecure-consul",
        "--autolock",
        "--drain-managers",
    ),
}


@click.command("up", cls=SectionedCommand, headings=_HEADINGS)
@up_options
@html_option
@gated
def command(ctx: click.Context, /, **options: Any) -> None:
    """Create machines and install Docker and Consul on them.

    The machines are VMs or containers on this computer, or servers that you name. Afterward, run
    `provision bootstrap` to join them into a cluster.

    \b
    Examples:
      provision up --nodes 3              # create three machines
      provision up --nodes 5              # grow the cluster to five
      provision up root@host1 root@host2  # use existing servers
      provision up hosts.ini              # use the servers of an inventory
      provision up hosts.ini --create     # create test machines from it

    SERVER is an existing server, written as [user@]host[:port], or an Ansible inventory. This
    command lists new servers and their unknown host keys, and asks or needs --yes. Later commands
    also use the inventory's groups and variables. With --create, the variables machine_cpus,
    machine_memory, machine_disk and machine_release describe each new machine.

    Run this command again to continue after an interruption, or to change the cluster. `provision
    plan` shows the changes first.

    A smaller --nodes drains the extra nodes, removes them from the cluster, and destroys them. If a
    service or container uses a volume on such a node, you also need --delete-volumes. A new --cpus
    or --memory resizes containers while they run, and restarts VMs one at a time. `-e
    ansible_user=USER` changes the login user of running machines that provision has created.
    """
    with consenting(show_plan=show_whole if current().check else show):
        result = up(UpOptions(**options), settings(ctx))
    _show(result, installed=not options["no_install"])


def _show(result: Up, *, installed: bool) -> None:

    cluster = result.cluster
    machines = cluster.as_machines().nodes
    click.echo()
    subnet = f", subnet {cluster.subnet}" if cluster.subnet else ""
    heading(f"cluster {cluster.name}: {counted(cluster.declaration)}{subnet}")

    def change(name: str) -> str:
        return result.machines[name].replace("running", "")

    node_table(
        ("NODE", "ADDRESS", "ROLES", ""),
        [(m.name, m.address, m.roles or PLAIN, change(m.name)) for m in machines],
    )
    commands: list[tuple[str, str]] = []
    has_consul = cluster.has_consul
    has_new_nodes = any(result.machines[n.name] in ("created", "adopted") for n in cluster.nodes)
    if not cluster.nodes:
        next_step = ("provision play PLAYBOOK", "run a playbook on the machines")
    elif not installed and not has_new_nodes and versions.is_recorded(cluster.store):
        next_step = ("provision status", "show the state of the cluster")
    elif not installed:
        next_step = (
            "provision up",
            "install Docker and Consul" if has_consul else "install Docker",
        )
    elif not result.joined:
        next_step = forming_step(("consul", "swarm") if has_consul else ("swarm",))
    elif len(result.joined) < len(cluster.nodes):
        next_step = ("provision bootstrap", "join new nodes and managers")
    elif result.awaits_consul:
        next_step = forming_step(["consul"])
    else:
        next_step = ("provision verify", "check that the cluster works")
        if any(node.inventory for node in cluster.declaration.nodes):
            purpose = "apply the inventory's labels, and its settings of the swarm and Consul"
            commands.append(("provision bootstrap", purpose))
    shell = f"open a shell on a {'machine' if cluster.declaration.plain_machines else 'node'}"
    steps([*commands, next_step, (f"provision ssh {machines[0].name}", shell)])
    if left_out := hosts_without_machines(cluster.store, cluster.declaration):
        click.echo()
        paragraph(clean(f"left out: {grouping.names(left_out)}"))
        paragraph(
            "hint: `provision up INVENTORY --rehearse --cluster NAME` and `provision rehearse "
            "PLAYBOOK` create a machine for each host"
        )
