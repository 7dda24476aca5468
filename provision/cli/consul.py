"""provision consul: run consul, and back up, secure, and upgrade the cluster's Consul."""

import sys
from collections.abc import Sequence
from pathlib import Path

import click

from provision import workflow_commands
from provision.cli.context import common_options, complete_nodes, settings
from provision.cli.groups import CommandGroup
from provision.cli.operation import gated, open_cluster, yes_option
from provision.cli.output import table
from provision.cli.repository import file_password_option, vault_to_read, vault_to_write
from provision.errors import UsageError
lazy from provision.cluster.cluster import Cluster
lazy from provision.cluster.commands import consul
lazy from provision.cluster.commands.machine import shell_env
lazy from provision.cluster.connections import tunnels
lazy from provision.cluster.consul import access
lazy from provision.cluster.consul.access import run_consul, tunnel
lazy from provision.cluster.consul.backup import save
lazy from provision.cluster.credentials.consul_tls import issue_for_inventory
lazy from provision.cluster.swarm.backup import require_replaceable
lazy from provision.machines.driver import CONSUL_PORT

SHELLS = click.Choice(["bash", "zsh", "sh", "fish", "powershell", "cmd"])

management_option = click.option(
    "--management", is_flag=True, help="Use the management token, which can change ACLs."
)
close_option = click.option(
    "--close", is_flag=True, help="Close the background tunnel instead; without a name, all."
)


def close_tunnels(clusters: Sequence[Cluster], node: str | None, port: int) -> None:
    """Close background tunnels. Report on stderr, because a shell evaluates the output."""
    closed = [name for cluster in clusters for name in tunnels.close(cluster.store, node, port)]
    lines = [f"closed the tunnel to {name}" for name in closed]
    click.echo("\n".join(lines) or "no tunnel is open", err=True)


class ConsulGroup(CommandGroup):
    """A command group that passes unknown commands to the consul program."""

    def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        name = args[0]
        if name not in self.commands and not name.startswith("-"):
            workflow_commands.pass_data()
            return "", run, args
        if ctx.params["node"] or ctx.params["management"]:
            raise UsageError(
                f"--node and --management before '{name}' have no effect",
                hint=f"run `provision consul {name} --help` to see the options of this command",
            )
        return super().resolve_command(ctx, args)


@click.group("consul", cls=ConsulGroup)
@click.option(
    "--node",
    metavar="NODE",
    shell_complete=complete_nodes,
    help="Run consul on this node. [default: a server]",
)
@management_option
@common_options
def command(node: str | None, management: bool) -> None:
    """Manage the Consul cluster, or run any `consul` command on it.

    Commands that are not in the list below run on a Consul server, with the cluster's token. Input,
    output, and the exit code are those of `consul`.

    \b
    Examples:
      provision consul members
      provision consul kv put name value
      provision consul --management acl token list
    """


@click.command(
    add_help_option=False,
    context_settings={"ignore_unknown_options": True, "allow_interspersed_args": False},
)
@click.argument("arguments", nargs=-1, type=click.UNPROCESSED)
@click.pass_context
def run(ctx: click.Context, /, arguments: tuple[str, ...]) -> int:
    assert ctx.parent is not None
    stdin = None if sys.stdin.isatty() else sys.stdin.buffer
    return run_consul(open_cluster(ctx), arguments, **ctx.parent.params, stdin=stdin)


@command.command("env")
@click.option("--shell", type=SHELLS, help="Shell to print for. [default: from $SHELL]")
@click.option("-u", "--unset", is_flag=True, help="Unset the variables instead.")
@management_option
@click.option("--token", is_flag=True, help="Print the token instead of the path of its file.")
@close_option
@common_options
@click.argument("node", required=False, shell_complete=complete_nodes)
@click.pass_context
def env(
    ctx: click.Context,
    /,
    node: str | None,
    shell: str | None,
    unset: bool,
    management: bool,
    token: bool,
    close: bool = False,
) -> None:
    """Print environment variables that point `consul` at the cluster.

    NODE is the name or number of a Consul server, by default the first. If this machine cannot
    reach its port, the address is that of an SSH tunnel that stays open in the background. Run the
    command again to reopen it.

    \b
    Examples:
      eval "$(provision consul env)"
      consul members
    """
    if close:
        cluster = open_cluster(ctx)
        close_tunnels([cluster], cluster.node(node).name if node else None, CONSUL_PORT)
        if not unset:
            return
    shell = shell or shell_env.this_shell()
    repeat = f"provision --cluster {settings(ctx).cluster} consul env"
    if unset:
        lines = shell_env.unset_lines(shell, access.VARIABLES)
        repeat += " --unset"
    else:
        values = access.variables(open_cluster(ctx), node, management=management, inline=token)
        values |= shell_env.without_proxy(values["CONSUL_HTTP_ADDR"])
        stale = [name for name in access.VARIABLES if name not in values]
        lines = [*shell_env.unset_lines(shell, stale), *shell_env.set_lines(shell, values)]
        repeat += " --management" if management else ""
        repeat += " --token" if token else ""
        repeat += f" {node}" if node else ""
    for line in [*lines, shell_env.usage(shell, repeat)]:
        click.echo(line)


@command.command("ui")
@click.option("--port", type=int, metavar="PORT", help="Local port. [default: 8500 or a free one]")
@click.option("--management", is_flag=True, help="Show the management token's file as well.")
@common_options
@click.argument("node", required=False, shell_complete=complete_nodes)
@click.pass_context
def ui(ctx: click.Context, /, node: str | None, port: int | None, management: bool) -> None:
    """Open a tunnel to Consul's web interface.

    NODE is a node's name or number, by default the first Consul server.
    """
    cluster = open_cluster(ctx)
    cluster.require_consul()
    with tunnel(cluster, node, port, access.HTTP_PORT) as (local, client):
        click.echo(f"Consul's web interface: http://127.0.0.1:{local}/ui/")
        if cluster.consul is not None:
            file = access.token_file(cluster, management=management)
            click.echo(f"log in with the token in {file}")
        click.echo("press Ctrl-C to close the tunnel")
        client.wait()


@command.command("backup")
@file_password_option
@click.argument("file", type=click.Path(dir_okay=False, path_type=Path))
@common_options
@click.pass_context
def backup(ctx: click.Context, /, file: Path, password_file: str | None) -> None:
    """Save a snapshot of Consul's state to a file.

    The snapshot contains the key/value store, the catalog, ACLs, and sessions. FILE is encrypted
    in the format of Ansible Vault, because it contains tokens.
    """
    cluster = open_cluster(ctx)
    cluster.require_consul()
    require_replaceable(file)
    vault = vault_to_write("--password-file", password_file)
    click.echo(save(cluster, file, vault=vault).strip())
    click.echo(f"saved a snapshot of cluster {cluster.name} to {file}, encrypted")


@command.command("restore")
@yes_option
@file_password_option
@click.argument("file", type=click.Path(dir_okay=False, path_type=Path))
@gated
def restore(ctx: click.Context, /, file: Path, password_file: str | None) -> None:
    """Replace Consul's state with a snapshot.

    The command shows when and where the snapshot was taken, and saves the current state in the
    cluster's state folder before it replaces it. FILE can come from another cluster. In that case,
    this cluster's ACL tokens are added to the restored state, so they keep working.
    """
    vault = vault_to_read(file, "--password-file", password_file)
    consul.restore(settings(ctx).store, file, vault)
    click.echo(f"restored {file} to cluster {settings(ctx).cluster}")


@command.command("rotate")
@click.argument("secret", type=click.Choice(["gossip", "certs", "tokens"]))
@click.option("--authority", is_flag=True, help="With certs: replace the CA as well.")
@gated
def rotate(ctx: click.Context, /, secret: str, authority: bool) -> None:
    """Replace the gossip key, certificates, or tokens.

    Old and new secrets are both valid until every node uses the new ones. Agents restart one at a
    time, the leader last. Consul accepts no writes while its leader restarts.
    """
    if authority and secret != "certs":
        raise UsageError(f"--authority cannot be used with '{secret}', only with 'certs'")
    consul.rotate(settings(ctx).store, secret, authority=authority)
    click.echo(f"cluster {settings(ctx).cluster}: {secret} rotated")


@command.command("upgrade")
@click.option("--version", metavar="VERSION", help="Release to install.")
@click.option("--mirror", metavar="URL", help="Mirror of HashiCorp's releases.")
@click.option(
    "--file",
    type=click.Path(exists=True, dir_okay=False, path_type=Path),
    help="Install this release archive or program instead.",
)
@gated
def upgrade(
    ctx: click.Context, /, version: str | None, mirror: str | None, file: Path | None
) -> None:
    """Upgrade Consul, one node at a time.

    This command takes a snapshot first. It upgrades follower servers, then the leader, then
    clients, and waits for each to catch up. If --file and --version are both given, the file must
    be that version. Later nodes get the new version, too.

    Downgrades are refused, and so are upgrades that HashiCorp does not support in one step.
    """
    if not (version or file):
        raise UsageError(
            "the new version is missing",
            hint="use --version VERSION, or --file FILE for a release that you have downloaded",
        )
    if file and mirror:
        raise UsageError("--file and --mirror cannot be used together")
    versions = consul.upgrade(settings(ctx).store, version=version, mirror=mirror, file=file)
    table(("NODE", "CONSUL"), list(versions.items()))


@command.command("certificates")
@click.option(
    "-i",
    "--inventory",
    "sources",
    multiple=True,
    required=True,
    metavar="SOURCE",
    help="Inventory with the Consul servers. Repeatable.",
)
@common_options
@click.argument("folder", type=click.Path(file_okay=False, path_type=Path))
def certificates(folder: Path, sources: tuple[str, ...]) -> None:
    """Create TLS certificates for your own inventory.

    Use them with the playbook provision.cluster.consul on servers that `provision up` does not
    manage: set consul_tls_files to FOLDER. Valid certificates are kept. The certificate
    authority's key stays on this machine.
    """
    issued = issue_for_inventory(folder, sources)
    click.echo(f"issued for: {', '.join(issued)}" if issued else "all certificates are valid")
    click.echo(f"consul_tls_files: {folder.absolute()}")
