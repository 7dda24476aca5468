"""provision cluster: share a cluster with other people and CI jobs."""

import os
import sys
from pathlib import Path

import click

from provision import whole_file
from provision.cli import data
from provision.cli.context import common_options, extra_vars_option, settings
from provision.cli.groups import CommandGroup
from provision.cli.json_output import json_option, print_json
from provision.cli.operation import (
    gated,
    open_cluster,
    yes_option,
)
from provision.cli.output import steps, table, warn
from provision.commands.variables import cluster_extra_vars
from provision.errors import DataError, Location, UsageError
from provision.invocation.vault_passwords import password_from
from provision.terminal import quantity
lazy from provision.cli.shape_options import pairs
lazy from provision.cluster.commands.sharing import ssh_keys
lazy from provision.cluster.commands.sharing.access import AccessChange, grant, revoke
lazy from provision.cluster.commands.sharing.exporting import export
lazy from provision.cluster.commands.sharing.importing import announce, import_cluster
lazy from provision.cluster.commands.sharing.reclaim import reclaim
lazy from provision.cluster.credentials.grants import Grants
lazy from provision.cluster.servers import read_servers
lazy from provision.commands.up import declared_servers

_MAX_SIZE = 64 << 20
PASSPHRASE_VARIABLE = "PROVISION_PASSPHRASE"

passphrase_option = click.option(
    "--passphrase-file",
    metavar="FILE",
    help="File with the passphrase, or a script that prints it. "
    f"[default: ask, or use ${PASSPHRASE_VARIABLE}]",
)


@click.group(
    "cluster", cls=CommandGroup, commands=[data.backup, data.backups, data.restore, data.home]
)
@common_options
def command() -> None:
    """Back up, restore and share a cluster.

    \b
    Examples:
      provision cluster backup
      provision cluster grant ann --ssh-key ann.pub
      provision cluster export --for ann ann.cluster
      provision cluster import ann.cluster            (on Ann's machine)
    """


@command.command("export")
@click.option("--for", "person", metavar="NAME", help="Export the access granted to NAME.")
@click.option("-f", "--force", is_flag=True, help="Overwrite FILE.")
@passphrase_option
@click.argument("file", type=click.Path(dir_okay=False))
@common_options
@click.pass_context
def export_(
    ctx: click.Context, /, file: str, person: str | None, force: bool, passphrase_file: str | None
) -> None:
    """Export a cluster to an encrypted file.

    Without --for, FILE contains everything, including your own keys, the certificate
    authorities and the settings. Use it as a backup, or to hand over the cluster.

    With --for, FILE contains that person's SSH key and client certificate, and the cluster's
    secrets: Consul's gossip key and client certificate, the secret from which all its tokens are
    derived, including the management token, and the swarm's unlock key. `provision cluster revoke`
    revokes the person's keys and replaces these secrets.

    Use - as FILE to write to standard output.
    """
    if file != "-" and Path(file).exists() and not force:
        raise UsageError(f"{file} already exists", hint="use --force to overwrite it")
    passphrase = _passphrase(passphrase_file, confirm=True)
    exported = export(settings(ctx).workspace, settings(ctx).cluster, passphrase, person)
    _write(file, exported.text, force=force)
    content = f"the access of {person}" if person else "everything"
    click.echo(f"exported {content} for cluster {exported.cluster.name} to {file}", err=file == "-")
    if exported.own_keys:
        warn(
            f"your own SSH key for {', '.join(exported.own_keys)} is not exported; run "
            "`provision cluster grant NAME` to give somebody else access with another key"
        )


@command.command("import")
@click.option("--ssh-key", type=click.Path(path_type=Path), help="Private key to log in with.")
@click.option(
    "--take-over", is_flag=True, help="Manage the cluster's machines from here from now on."
)
@passphrase_option
@click.argument("file", type=click.Path(dir_okay=False, allow_dash=True))
@gated
def import_(
    ctx: click.Context,
    /,
    file: str,
    ssh_key: Path | None,
    take_over: bool,
    passphrase_file: str | None,
) -> None:
    """Import an exported cluster.

    You can use an imported cluster, but only its managing workspace can change its nodes and
    machines. `provision down` only removes it from this machine.

    With --take-over, this workspace manages the cluster, and the nodes refuse the previous one.

    Import a newer FILE to update the cluster. Use - as FILE to read from standard input.
    """
    options = settings(ctx)
    text = _read_export(file)
    try:
        imported = import_cluster(
            settings(ctx).workspace,
            text,
            _passphrase(passphrase_file, confirm=False),
            ssh_key=ssh_key.expanduser().absolute() if ssh_key else None,
            take_over=take_over,
            expected=options.named,
        )
    except DataError as error:
        error.at = error.at or Location(file)
        raise
    cluster = imported.cluster
    options.named = cluster.name
    owner = "managed from here" if take_over else f"managed from {imported.bundle.origin}"
    click.echo(
        f"imported cluster {cluster.name} with {quantity(len(cluster.endpoints), 'node')}, {owner}"
    )
    if take_over and (unaware := ", ".join(announce(cluster))):
        warn(
            f"{unaware} did not answer; the next command that changes the cluster "
            "records the new managing workspace there"
        )
    if take_over and (names := ", ".join(imported.people)):
        click.echo(f"these people still have access: {names}")
    for path in imported.unreviewed:
        warn(
            f"{path} is encrypted, or could read files or run programs on this machine; review "
            f"it and move it to {cluster.store.secrets.parent} before you change the nodes"
        )
    if imported.keyless:
        warn(
            f"there is no SSH key for {', '.join(imported.keyless)}, so ssh uses your "
            "default keys; use --ssh-key FILE to select another one"
        )
    if imported.without_proxy:
        addresses = " ".join(cluster.endpoints[name].address for name in imported.without_proxy)
        warn(
            f"the owner reaches {', '.join(imported.without_proxy)} with a ProxyCommand, "
            f"which is never imported; if you need one, add it to ~/.ssh/config under `Host "
            f"{addresses}`"
        )
    node = next(iter(cluster.endpoints))
    steps(
        [
            ("provision status", "show the cluster's health"),
            (f"provision ssh {node}", "open a shell on a node"),
            (f'eval "$(provision env {node})"', "point `docker` at a node"),
        ]
    )


@command.command("reclaim")
@yes_option
@click.option(
    "--driver-option",
    "driver_options",
    multiple=True,
    metavar="NAME=VALUE",
    help="Option of the driver that created the machines. Repeatable.",
)
@extra_vars_option
@click.argument("servers", nargs=-1, metavar="[SERVER]...")
@gated
def reclaim_(
    ctx: click.Context,
    /,
    servers: tuple[str, ...],
    driver_options: tuple[str, ...],
    extra_vars: tuple[str, ...],
) -> None:
    """Manage a cluster again whose state is lost.

    Use this if you have no export. Name all existing servers as for `provision up`, or in
    provision.yaml. Container nodes are found by their labels.

    Services, volumes and Consul's keys stay. Consul and Docker get new certificates and restart on
    one node at a time. Other workspaces, exports and grants lose their access. Settings that are
    not in provision.yaml return to their defaults.
    """
    project = settings(ctx).project({})
    settings(ctx).passwords.is_adopting = True
    variables = cluster_extra_vars(extra_vars)  # Logins to the servers use them, too.
    cluster = reclaim(
        settings(ctx).workspace,
        settings(ctx).cluster,
        read_servers(
            servers or declared_servers(project, None, settings(ctx)), settings(ctx).store
        ),
        driver_options={**project.driver_options, **pairs(driver_options, "--driver-option")},
        project=project,
        variables=variables,
    )
    nodes = quantity(len(cluster.nodes), "node")
    click.echo(f"reclaimed cluster {cluster.name} with {nodes}, managed from here")
    steps(
        [
            ("provision status", "show the cluster's health"),
            ("provision cluster export FILE", "back up the new state"),
        ]
    )


@command.command("grant")
@click.option(
    "--ssh-key",
    type=click.Path(dir_okay=False, path_type=Path),
    metavar="FILE.pub",
    help="Public key of NAME. [default: a new key pair]",
)
@click.argument("name")
@gated
def grant_(ctx: click.Context, /, name: str, ssh_key: Path | None) -> int:
    """Give a person or CI job access to all nodes.

    NAME gets an SSH key and a client certificate of their own, which `provision cluster revoke`
    revokes. Run this command again to renew the certificate or to replace the SSH key.
    """
    keys = ssh_keys.read_public_keys(ssh_key) if ssh_key else ()
    result = grant(settings(ctx).workspace, settings(ctx).cluster, name, keys)
    if result.exit_code:
        return _show_findings(ctx, result, f"provision cluster grant {name}")
    count = len(result.cluster.nodes)
    click.echo(f"cluster {result.cluster.name}: {name} has access to all {count} nodes")
    steps(
        [
            (f"provision cluster export --for {name} FILE", f"export the access of {name}"),
            (f"provision cluster revoke {name}", "revoke it"),
        ]
    )
    return 0


@command.command("revoke")
@click.option(
    "--rotate/--no-rotate",
    default=True,
    help="Replace Consul's secrets and the unlock key, which NAME knows. [default: rotate]",
)
@click.argument("name")
@gated
def revoke_(ctx: click.Context, /, name: str, rotate: bool) -> int:
    """Revoke a person's access to all nodes.

    Their SSH keys and client certificate stop working, and the swarm's join tokens are replaced.
    Docker restarts on one node at a time, together with its containers, because it does not
    support revocation lists.

    Consul's tokens, certificates and gossip key, and the swarm's unlock key are replaced too, so
    everybody else who has access needs a new export. Use --no-rotate if NAME never used the access.
    """
    result = revoke(settings(ctx).workspace, settings(ctx).cluster, name, rotate=rotate)
    if result.exit_code:
        command = "provision cluster revoke " + ("" if rotate else "--no-rotate ") + name
        return _show_findings(ctx, result, command)
    cluster = result.cluster
    has_secrets = cluster.consul is not None
    click.echo(
        f"cluster {cluster.name}: {name} has no access to any of the {len(cluster.nodes)} nodes"
    )
    if rotate and has_secrets:
        people = [grant.name for grant in Grants(cluster.store).all() if not grant.revoked]
        if people:
            click.echo(f"\nthese people need a new export to use Consul: {', '.join(people)}")
            steps([("provision cluster export --for NAME FILE", "export the access of NAME")])
    elif has_secrets:
        click.echo(f"\n{name} still knows Consul's secrets. Replace them:")
        steps(
            [
                ("provision consul rotate tokens", "replace the ACL tokens"),
                ("provision consul rotate certs --authority", "replace the certificates"),
                ("provision consul rotate gossip", "replace the gossip key"),
            ]
        )
    return 0


@command.command("grants")
@json_option
@common_options
@click.pass_context
def grants_(ctx: click.Context, /, as_json: bool = False) -> None:
    """List who has access to the cluster."""
    cluster = open_cluster(ctx)
    grants = Grants(cluster.store).all()
    if as_json:
        documents = [
            {
                "name": grant.name,
                "days_left": round(grant.days_left, 2),
                "fingerprints": [ssh_keys.format_fingerprint(key) for key in grant.ssh_keys],
                "is_revocation_incomplete": grant.revoked,
            }
            for grant in grants
        ]
        print_json(documents)
        return
    if not grants:
        click.echo(f"only you have access to cluster {cluster.name}")
        return
    table(
        ("NAME", "CERTIFICATE", "SSH KEY", ""),
        [
            (
                grant.name,
                f"{grant.days_left:.0f} days" if grant.days_left > 0 else "expired",
                ", ".join(map(ssh_keys.format_fingerprint, grant.ssh_keys)),
                "revocation incomplete" if grant.revoked else "",
            )
            for grant in grants
        ],
    )


def _show_findings(ctx: click.Context, result: AccessChange, command: str) -> int:
    """Show why a change is not complete, and return the exit code."""
    for finding in result.findings:
        click.echo(str(finding), err=True)
    click.echo(f"hint: run `{settings(ctx).with_cluster(command)}` again to continue", err=True)
    return result.exit_code


def _passphrase(file: str | None, *, confirm: bool) -> str:
    """Return the passphrase from a file, the environment, or the terminal.

    Parameters:
        confirm: ask the user to type it twice.

    Raises:
        UsageError: there is no passphrase, and standard input is not a terminal.
    """
    if file is not None:
        return password_from(file, "passphrase")
    if passphrase := os.environ.get(PASSPHRASE_VARIABLE):
        return passphrase
    if not sys.stdin.isatty():
        raise UsageError(
            "this command needs a passphrase, and standard input is not a terminal",
            hint=f"use --passphrase-file FILE, or set ${PASSPHRASE_VARIABLE}",
        )
    return str(click.prompt("Passphrase", hide_input=True, confirmation_prompt=confirm, err=True))


def _read_export(file: str) -> str:
    try:
        if file == "-":
            return sys.stdin.read(_MAX_SIZE)
        with Path(file).open(encoding="ascii") as stream:
            return stream.read(_MAX_SIZE)
    except UnicodeDecodeError:
        raise DataError("this file is not an exported cluster", at=Location(file)) from None
    except OSError as error:
        raise UsageError(f"cannot read {file}: {error.strerror}") from None


def _write(file: str, text: str, *, force: bool) -> None:
    """Write a file atomically. Only its owner can read it."""
    if file == "-":
        click.echo(text, nl=False)
        return
    try:
        whole_file.write(Path(file), text, durable=True, overwrite=force)
    except OSError as error:
        raise UsageError(f"cannot write {file}: {error.strerror}") from None
