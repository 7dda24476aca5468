"""provision plan: show what `up` and `bootstrap` would change, without changing anything."""

from collections.abc import Mapping
from pathlib import Path
from typing import Any

import click

from provision.cli.context import common_options, extra_vars_option, settings
from provision.cli.groups import combined
from provision.cli.json_output import json_option, print_json
from provision.cli.operation import delete_volumes_option
from provision.cli.output import node_table, steps
from provision.cli.shape_options import require_pairs, shape_options, up_command
from provision.cluster.model.changes import Kind, Verb
from provision.errors import ProvisionError, UsageError
from provision.notices import Notice, as_notice
from provision.printing import heading, paragraph
from provision.terminal import clean, quantity
lazy from provision.cli.plan_choice import show_choice
lazy from provision.cluster.commands.plan import plan
lazy from provision.cluster.commands.up.changes import UpPlan
lazy from provision.cluster.commands.up.differences import removal_of
lazy from provision.cluster.model.changes import RESTART_NOTE
lazy from provision.cluster.model.declaration import Declaration
lazy from provision.commands.up import up_request
lazy from provision.commands.up_options import UpOptions
lazy from provision.verify.checks.formation import forming_step

up_options = combined(
    shape_options,
    click.option(
        "--driver", metavar="NAME", help="Driver that creates the machines. [default: auto]"
    ),
    click.option(
        "--driver-option",
        "driver_options",
        multiple=True,
        metavar="NAME=VALUE",
        callback=require_pairs,
        help="Set an option of the driver. Repeatable.",
    ),
    click.option("--no-install", is_flag=True, help="Create machines without Docker and Consul."),
    click.option(
        "-y", "--yes", is_flag=True, help="Adopt, remove and reconfigure nodes without asking."
    ),
    delete_volumes_option,
    click.option(
        "--timeout",
        type=float,
        default=180,
        metavar="SECONDS",
        show_default=True,
        help="Time for tasks to leave a node that is removed or restarted.",
    ),
    extra_vars_option,
)
"""Adds the options that `up` and `plan` share."""


@click.command("plan")
@up_options
@click.option(
    "--playbook",
    type=click.Path(path_type=Path),
    help="With --rehearse, show which hosts get machines in a rehearsal of this playbook.",
)
@click.option(
    "--since",
    metavar="REVISION",
    help="Show that for the edits since a git revision. The playbook defaults to site.yml.",
)
@json_option
@click.option("--exit-on-change", is_flag=True, help="Exit with code 3 if something would change.")
@common_options
@click.pass_context
def command(
    ctx: click.Context,
    /,
    as_json: bool,
    exit_on_change: bool,
    yes: bool,
    delete_volumes: bool,
    timeout: float,
    playbook: Path | None,
    since: str | None,
    **options: Any,
) -> int:
    """Show what `up` and `bootstrap` would change.

    This command takes the options of `provision up`, and exits with 2 if `up` would refuse them.
    It names the volumes, containers and services that would stop, move or be deleted. Nothing
    changes, so --delete-volumes and --timeout have no effect, and --yes only lets passwords go to
    servers with unknown host keys.

    \b
    Examples:
      provision plan            # show the changes after an edit
      provision plan --nodes 5  # show what growing to five nodes does
      provision plan --rehearse --playbook site.yml --since main
    """
    if playbook is not None or since is not None:
        has_machines = show_choice(settings(ctx), options, playbook, since, as_json=as_json)
        return 3 if exit_on_change and has_machines else 0
    name = settings(ctx).cluster
    request = up_request(UpOptions(**options), settings(ctx))
    result = plan(settings(ctx).workspace, name, request, _show_waits)
    if result.reduces:
        settings(ctx).refuse_loss()
    if as_json:
        print_json(_document(name, result))
    else:
        show_whole(name, result)
        if commands := _next_steps(result, options):
            steps(commands)
    if result.failures:
        raise _refusal(result.failures)
    return 3 if exit_on_change and result.changes else 0


def _refusal(failures: Mapping[str, ProvisionError]) -> UsageError:
    """Return one error for everything that `up` would refuse."""
    lines = [f"`up` would refuse {name}: {error.message}" for name, error in failures.items()]
    hints = dict.fromkeys(error.hint for error in failures.values() if error.hint)
    return UsageError("\n".join(lines), hint="; ".join(hints) or None)


def _show_waits(machine: str, line: str) -> None:
    notice = as_notice(line)
    if notice and not notice.is_warning and notice.message.startswith("waiting"):
        click.echo(clean(Notice.note(f"{machine}: {notice.message}")), err=True)


def _next_steps(plan: UpPlan, options: Mapping[str, Any]) -> list[tuple[str, str]]:

    commands, has_consul = [], plan.new.has_consul
    if any(change.verb not in ("update", "version", "undeclared") for change in plan.changes):
        # The values of -e may be secret, and a flag that is off has no spelling.
        shown = {name: value for name, value in options.items() if name != "extra_vars"}
        command = up_command({**shown, "no_install": options["no_install"] or None})
        remarks = ", with the same -e" if options["extra_vars"] else ""
        if plan.nodes("adopt") and not options["no_install"]:
            remarks += f"; it installs {plan.software} where missing"
        if any(effect.loses_data for effect in plan.effects):
            remarks += "; it asks before it deletes data that is in use"
        commands.append((command, f"apply these changes{remarks}"))
    for name in plan.nodes("undeclared"):
        outcome = "destroy its machine; it asks before it deletes data that is in use"
        if not plan.new.machine(name).is_inventory_machine:
            outcome = "remove the server from the cluster; its data stays"
        commands.append((f"provision {removal_of(plan.new, name)}", outcome))
    if options["no_install"] or not plan.new.nodes:
        return commands
    has_new_nodes = any(name in plan.new.names for name in plan.new_nodes)
    if plan.old is None or not plan.old.nodes:
        commands.append(forming_step(("consul", "swarm") if has_consul else ("swarm",)))
    elif plan.nodes("update") or plan.nodes("reset"):
        parts = "Consul and the swarm" if has_consul else "the swarm"
        commands.append(("provision bootstrap", f"update {parts}"))
    elif has_consul and not plan.old.has_consul:
        commands.append(("provision bootstrap", "form the Consul cluster"))
    elif has_new_nodes or (plan.nodes("promote") and not plan.reduces):
        commands.append(("provision bootstrap", "join new nodes and managers"))
    return commands


def show_whole(name: str, plan: UpPlan) -> None:
    """Show a plan with its effects, addresses and warnings."""
    show(name, plan)
    for effect in plan.effects:
        paragraph(str(effect))
    if plan.old and any((c.verb, c.program) == ("restart", "docker") for c in plan.changes):
        paragraph(RESTART_NOTE)
    for server, key in plan.new_servers.unknown_keys.items():
        click.echo(clean(f"{server} has the unknown host key {key}"))
    notes = (Notice.note(text) for text in plan.notes)
    for line in (*plan.addresses, *notes, *(Notice.warning(text) for text in plan.warnings)):
        paragraph(clean(str(line)))


def show(name: str, plan: UpPlan) -> None:
    """Show the changes of a plan by phase."""
    heading(f"cluster {name}: {counted(plan.new, plan.old)}")
    if not plan.changes:
        click.echo("nothing would change")
        return
    verbs_by_phase = {
        "Inventory": ("apply", "reset"),
        "Leaving nodes": ("promote", "demote", "remove"),
        "Machines": ("create", "adopt", "start", "resize"),
        plan.software: ("configure", "restart"),
        "Bootstrap": ("update",),
        "Versions": ("version",),
        "Other nodes" if plan.new.inventory_machines else "Servers": ("undeclared",),
    }
    rows = [
        (title, change.verb, change.node, change.details)
        for title, verbs in verbs_by_phase.items()
        for change in plan.changes
        if change.verb in verbs
    ]
    node_table(("PHASE", "CHANGE", "NODE", ""), rows, name_all=plan.reduces)
    if cost := plan.cost():
        paragraph(cost)
    for variable, values in plan.variables.items():
        old, new = ("(not set)" if value is None else value for value in values)
        paragraph(clean(f"{variable}: {old} -> {new}"))


def counted(new: Declaration, old: Declaration | None = None) -> str:
    """Return a text such as "2 -> 3 nodes, 1 plain machine"."""
    old = old or new
    counts = {
        "node": (len(old.nodes), len(new.nodes)),
        "plain machine": (len(old.plain_machines), len(new.plain_machines)),
    }
    return ", ".join(
        (f"{before} -> " if before != after else "") + quantity(after, kind)
        for kind, (before, after) in counts.items()
        if before or after
    )


def _document(name: str, plan: UpPlan) -> dict[str, Any]:
    return {
        "cluster": name,
        "nodes": {"before": plan.old and len(plan.old.nodes), "after": len(plan.new.nodes)},
        "managers": {
            "before": plan.old and len(plan.old.managers),
            "after": len(plan.new.managers),
        },
        "plain_machines": {
            "before": plan.old and len(plan.old.plain_machines),
            "after": len(plan.new.plain_machines),
        },
        "rehearsal": {
            server.name: {
                "role": plan.new.machine(server.name).role,
                "hosts": list(server.hosts),
                "names": list(server.names),
                "addresses": dict(server.addresses),
            }
            for server in (plan.rehearsal.imitated if plan.rehearsal else ())
        },
        "changes": [
            {"change": change.verb, "node": change.node, "what": change.details}
            | ({"program": change.program} if change.program else {})
            | (
                {"setting": change.setting, "old": change.old, "new": change.new}
                if change.setting
                else {}
            )
            for change in plan.changes
        ],
        "variables": {
            variable: {"old": old, "new": new} for variable, (old, new) in plan.variables.items()
        },
        "addresses": {
            server.node: {
                "cluster_address": server.cluster_address,
                "listen_address": server.listen_address,
                "interfaces": [
                    {"name": address.interface, "address": str(address.ip)}
                    for address in server.addresses
                ],
            }
            for server in plan.addresses
        },
        "warnings": list(plan.warnings),
        "notes": list(plan.notes),
        "refused": {server: error.message for server, error in plan.failures.items()},
        "effects": [
            {
                "effect": effect.verb,
                "kind": effect.kind,
                "name": effect.name,
                "node": effect.node,
                "what": effect.details,
                "loses_data": effect.loses_data,
            }
            for effect in plan.effects
            if effect.kind != Kind.NODE and effect.verb != Verb.REPLACE  # These repeat a change.
        ],
    }
