"""provision swarm: manage the swarm's tokens, certificates, autolock, upgrades and backups."""

import os
from collections.abc import Sequence
from pathlib import Path

import click

from provision.cli.context import common_options, complete_nodes, settings
from provision.cli.groups import CommandGroup
from provision.cli.json_output import json_option, print_json
from provision.cli.operation import (
    gated,
    gated_with_own_check,
    open_cluster,
    open_swarm,
    yes_option,
)
from provision.cli.output import steps, table, warn
from provision.cli.password_options import vault_options
from provision.cli.repository import vault_to_read, vault_to_write
from provision.invocation.ansible_cfg import read_settings
from provision.invocation.vault_passwords import configured_vault, vault_from
lazy from provision.access.swarm import answering_manager, members
lazy from provision.cluster.commands import swarm
lazy from provision.cluster.swarm.backup import read_backup
lazy from provision.cluster.swarm.credentials import mask, read_tokens
lazy from provision.cluster.swarm.upgrade import Upgrade
lazy from provision.inventory.vault import Vault

_PASSWORD_OPTION = "--vault-password-file"

role_argument = click.argument(
    "role", type=click.Choice(["worker", "manager", "both"]), default="both"
)


@click.group("swarm", cls=CommandGroup)
@common_options
def command() -> None:
    """Manage the Docker Swarm.

    `provision node` manages its nodes.
    """


@command.command("tokens")
@role_argument
@click.option("--show", is_flag=True, help="Show the tokens in full.")
@json_option
@common_options
@click.pass_context
def tokens(ctx: click.Context, /, role: str, show: bool, as_json: bool) -> None:
    """Print the join tokens.

    Use them to join nodes that provision does not manage. Keep the manager token secret: anyone who
    has it can control the swarm.
    """
    with open_swarm(ctx) as operation:
        join_tokens = read_tokens(operation)
    visible_tokens = {
        name: token if show else mask(token)
        for name, token in join_tokens.by_role.items()
        if role in (name, "both")
    }
    if as_json:
        print_json({"address": join_tokens.address, "tokens": visible_tokens})
        return
    table(("ROLE", "TOKEN"), list(visible_tokens.items()))
    click.echo(
        f"\nto join, run on the new node: docker swarm join --token TOKEN {join_tokens.address}"
    )


@command.command("rotate-tokens")
@role_argument
@gated
def rotate_tokens(ctx: click.Context, /, role: str) -> None:
    """Replace the join tokens.

    Nodes that have joined stay in the swarm. `provision swarm tokens --show` prints the new tokens.
    """
    swarm.rotate_tokens(settings(ctx).store, role)


@command.command("rotate-ca")
@gated
def rotate_ca(ctx: click.Context, /) -> None:
    """Replace the swarm's certificate authority.

    Waits until every node has a new certificate. Services are not interrupted. The join tokens
    change as well. Refuses if a node does not respond.
    """
    swarm.rotate_authority(settings(ctx).store)


@command.command("autolock")
@click.argument("state", type=click.Choice(["on", "off"]))
@gated
def autolock(ctx: click.Context, /, state: str) -> None:
    """Turn autolock on or off.

    With autolock, the Raft log and TLS key of a manager are encrypted on its disk. A manager that
    restarts stays locked until `provision swarm unlock`.

    Warning: while autolock is on, `provision recover swarm` is impossible, and backups cannot save
    the services. Take a backup before you turn it on.
    """
    swarm.set_autolock(settings(ctx).store, enabled=state == "on")
    secrets = open_cluster(ctx).store.secrets
    click.echo(f"autolock is {state}")
    if state == "on":
        click.echo(f"the unlock key is in {secrets}; keep a copy of it in another place")
        warn(
            "with autolock, the swarm cannot be recovered after a loss of quorum, and "
            "backups cannot save its services"
        )


@command.command("unlock")
@gated
def unlock(ctx: click.Context, /) -> None:
    """Unlock managers that have restarted."""
    was_locked = swarm.unlock(settings(ctx).store)
    if not was_locked:
        click.echo("no manager is locked")


@command.command("unlock-key")
@click.option("--rotate", is_flag=True, help="Replace the key first.")
@click.option("--show", is_flag=True, help="Show the key in full.")
@gated
def unlock_key(ctx: click.Context, /, rotate: bool, show: bool) -> None:
    """Print or replace the unlock key.

    Old keys are kept, because a manager that is down during the rotation still needs one.
    """
    key = swarm.unlock_key(settings(ctx).store, rotate=rotate)
    click.echo(key if show else f"{key[:12]}…")


@command.command("upgrade")
@click.option(
    "-C", "--check", is_flag=True, help="Show what would be upgraded, and in which order."
)
@click.option("--no-backup", is_flag=True, help="Do not back up the swarm's state first.")
@click.option(
    "--force",
    is_flag=True,
    help="Upgrade a node even if its tasks cannot run elsewhere and have to stop.",
)
@gated_with_own_check
def upgrade(ctx: click.Context, /, check: bool, no_backup: bool, force: bool) -> None:
    """Upgrade Docker, one node at a time.

    Installs the newest Docker Engine in each node's package source. Upgrades workers first, then
    managers, the leader last. Tasks move to other nodes first, except those with local data, which
    stop and come back on their node. Each node has to be ready again before the next one starts.

    If the upgrade of a node fails, fix the cause and run this command again to continue.
    """
    header = ("NODE", "ROLE", "DOCKER", "CHANGES")
    rows: list[Sequence[str]] = []

    def show(upgrades: Sequence[Upgrade]) -> None:
        previous = rows[:]
        rows[:] = [upgrade.row() for upgrade in upgrades]
        if rows != previous and not check:
            table(header, rows)
            click.echo()

    try:
        swarm.upgrade(settings(ctx).store, show, keep_backup=not no_backup, force=force)
    finally:
        if check and rows:
            table(header, rows)
    if not check:
        with open_swarm(ctx) as operation:
            entries = members(operation.view, answering_manager(operation.view))
            click.echo()
            table(("NODE", "DOCKER"), sorted((entry.name, entry.engine) for entry in entries))


@command.command("backup")
@click.option(
    "--node",
    metavar="NODE",
    shell_complete=complete_nodes,
    help="Manager to copy from. [default: a follower]",
)
@vault_options
@click.argument("file", type=click.Path(dir_okay=False, path_type=Path))
@gated
def backup(
    ctx: click.Context,
    /,
    file: Path,
    node: str | None,
    vault_files: tuple[str, ...],
    vault_ids: tuple[str, ...],
    ask_vault_pass: bool,
) -> None:
    """Save the swarm's state to a file.

    The backup contains nodes, services, networks, configs, secrets, and the certificate authority.
    The manager's Docker Engine pauses for a moment, and its containers keep running.

    FILE is a .tar.gz archive, encrypted in the format of Ansible Vault. Without a vault password,
    the command uses $PROVISION_PASSPHRASE, or asks.

    The command refuses while autolock is on, because Docker cannot restore such a backup.
    """
    vault = _vault(vault_files, vault_ids, ask_vault_pass)
    vault = vault or vault_to_write(_PASSWORD_OPTION)
    summary = swarm.backup(settings(ctx).store, file, node, vault)
    for line in summary.lines():
        click.echo(line)
    click.echo(f"saved a backup of cluster {summary.cluster} to {file}, encrypted")


@command.command("restore")
@click.option(
    "--node",
    shell_complete=complete_nodes,
    metavar="NODE",
    help="Manager to restore to. [default: the one with the backup's address, or the first]",
)
@yes_option
@vault_options
@click.argument("file", type=click.Path(dir_okay=False, path_type=Path))
@gated
def restore(
    ctx: click.Context,
    /,
    file: Path,
    node: str | None,
    vault_files: tuple[str, ...],
    vault_ids: tuple[str, ...],
    ask_vault_pass: bool,
) -> None:
    """Restore a swarm from a backup.

    One manager gets the state and becomes the leader. The other nodes join it. Refuses if a node
    belongs to another swarm, or if a manager still belongs to this one.

    Tasks start on the nodes that have their volumes; the command names those that cannot.
    """
    vault = _vault(vault_files, vault_ids, ask_vault_pass)
    archive = read_backup(file, vault or vault_to_read(file, _PASSWORD_OPTION))
    swarm.restore(settings(ctx).store, archive, node)
    steps([("provision verify", "check that the cluster works")])


def _vault(files: tuple[str, ...], ids: tuple[str, ...], asks: bool) -> Vault | None:
    """Return the vault of a backup. The current folder's ansible.cfg may be somebody else's."""
    return vault_from(files, ids, asks) or configured_vault(
        read_settings(os.environ, trust_folder=False)
    )
