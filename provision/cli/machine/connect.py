"""Connect to a machine or its Docker Engine: provision machine ssh, scp, mount, env and config."""

import shlex
from pathlib import Path

import click

from provision.cli.consul import SHELLS, close_option, close_tunnels
from provision.cli.context import common_options, complete_nodes, settings
from provision.cli.machine import find_machine, find_node, name_argument
from provision.errors import UsageError
lazy from provision.cluster.cluster import Cluster
lazy from provision.cluster.commands.machine import shell_env
lazy from provision.cluster.commands.machine.shell_env import engine_url
lazy from provision.cluster.commands.machine.transfer import (
    copy_command,
    mount_command,
    remote,
    unmount_command,
)
lazy from provision.cluster.connections import platforms
lazy from provision.cluster.connections.docker_context import make_context
lazy from provision.cluster.connections.login_choice import fall_back
lazy from provision.cluster.connections.machine_lookup import (
    ClusterMachine,
    all_machines,
    by_cluster,
)
lazy from provision.cluster.connections.node_ssh import NO_CONNECTION
lazy from provision.cluster.connections.reach import require_engine, run, shell
lazy from provision.cluster.credentials import docker_tls
lazy from provision.machines.docker.guests import log_in
lazy from provision.machines.driver import ENGINE_PORT


@click.command(
    "ssh", context_settings={"ignore_unknown_options": True, "allow_interspersed_args": False}
)
@click.option("-L", "forwards", multiple=True, metavar="SPEC", help="Forward a port, as in ssh.")
@common_options
@click.argument("name", shell_complete=complete_nodes)
@click.argument("remote", nargs=-1, type=click.UNPROCESSED, metavar="[COMMAND]...")
@click.pass_context
def ssh(
    ctx: click.Context, /, name: str, remote: tuple[str, ...], forwards: tuple[str, ...]
) -> int:
    """Open a shell on a machine, or run a command there.

    NAME is the machine's name, or its number in the cluster. The exit code is that of COMMAND.

    \b
    Examples:
      provision ssh swarm-node-1      # open a shell
      provision ssh 1 docker node ls  # run a command on the first node
    """
    if not forwards and (code := log_in(settings(ctx).store, name, remote)) is not None:
        return code
    options = [argument for spec in forwards for argument in ("-L", spec)]
    return shell(find_machine(ctx, name), options, remote)


@click.command("scp")
@click.option("-r", "--recursive", is_flag=True, help="Copy folders with their content.")
@click.option(
    "-d", "--delta", is_flag=True, help="Copy only differences. Needs rsync on both machines."
)
@click.option("-q", "--quiet", is_flag=True, help="Do not show progress.")
@common_options
@click.argument("source")
@click.argument("target")
@click.pass_context
def scp(
    ctx: click.Context, /, source: str, target: str, recursive: bool, delta: bool, quiet: bool
) -> int:
    """Copy files to, from, and between machines.

    SOURCE and TARGET are local paths or MACHINE:PATH.
    """
    if (code := platforms.copy(settings(ctx).store, source, target)) is not None:
        return code
    machines: list[ClusterMachine] = []

    def find(name: str) -> ClusterMachine:
        machines.append(find_machine(ctx, name))
        return machines[-1]

    with copy_command(
        find, source, target, recursive=recursive, quiet=quiet, delta=delta
    ) as command:
        code = run(machines, command)
    if code == NO_CONNECTION and [m for m in machines if fall_back(m.cluster, [m.name])]:
        click.echo("hint: run the same command again", err=True)
    return code


@click.command("mount")
@click.option("-u", "--unmount", is_flag=True, help="Unmount the folder.")
@common_options
@click.argument("source", metavar="NAME:PATH")
@click.argument("folder", required=False)
@click.pass_context
def mount(ctx: click.Context, /, source: str, folder: str | None, unmount: bool) -> int:
    """Mount a machine's folder with SSHFS.

    FOLDER is the local folder, by default the same path as on the machine.

    Symbolic links in the folder point to files on this computer. Do not follow them if untrusted
    users can write to the folder.
    """
    remote_path = remote(source)
    if remote_path is None:
        raise UsageError(
            f"'{source}' contains no machine",
            hint="write MACHINE:PATH, for example `provision machine mount swarm-node-1:/srv .`",
        )
    name, path = remote_path
    machine = find_machine(ctx, name)
    local_folder = Path(folder or path)
    if unmount:
        return run([], unmount_command(local_folder))
    return run([machine], mount_command(machine, path, local_folder))


@click.command("env")
@click.option("--shell", type=SHELLS, help="Shell to print for. [default: from $SHELL]")
@click.option("-u", "--unset", is_flag=True, help="Unset the variables instead.")
@click.option("--no-proxy", is_flag=True, help="Add the machine to NO_PROXY.")
@click.option("--context", is_flag=True, help="Create a Docker context, and select it.")
@close_option
@name_argument
@common_options
@click.pass_context
def env(
    ctx: click.Context,
    /,
    name: str | None,
    shell: str | None,
    unset: bool,
    no_proxy: bool,
    context: bool,
    close: bool = False,
) -> None:
    """Print environment variables that point `docker` at a machine.

    If this machine cannot reach the Engine's port, for example behind a jump host, the address is
    that of an SSH tunnel that stays open in the background. Run the command again to reopen it.

    \b
    Examples:
      eval "$(provision env swarm-node-1)"
      docker info
      eval "$(provision env --unset --close)"
    """
    if close:
        machine = find_machine(ctx, name) if name else None
        clusters = [machine.cluster] if machine else _selected_clusters(ctx)
        close_tunnels(clusters, machine.name if machine else None, ENGINE_PORT)
        if not unset:
            return
    shell = shell or shell_env.this_shell()
    command_line = f"provision env {'--context ' if context else ''}"
    if unset:
        lines = shell_env.unset_lines(shell, [*shell_env.VARIABLES, "DOCKER_CONTEXT"])
        command_line += "--unset"
    elif context:
        machine = find_node(ctx, name)
        lines = [
            *shell_env.unset_lines(shell),
            *shell_env.set_lines(shell, {"DOCKER_CONTEXT": make_context(machine)}),
        ]
        command_line += machine.name
    else:
        machine = find_node(ctx, name)
        require_engine(machine)
        values = shell_env.variables(machine)
        values |= shell_env.without_proxy(values["DOCKER_HOST"], always=no_proxy)
        lines = shell_env.set_lines(shell, values)
        command_line += machine.name
    for line in [*lines, shell_env.usage(shell, command_line)]:
        click.echo(line)


def _selected_clusters(ctx: click.Context) -> list[Cluster]:
    """Return the cluster of --cluster, or else all clusters."""
    common = settings(ctx)
    machines = all_machines(common.workspace, common.cluster if common.named else None)
    return [group[0].cluster for group in by_cluster(machines)]


@click.command("config")
@name_argument
@common_options
@click.pass_context
def config(ctx: click.Context, /, name: str | None) -> None:
    """Print options that point `docker` at a machine.

    \b
    Examples:
      docker $(provision machine config swarm-node-1) ps
    """
    machine = find_node(ctx, name)
    files = docker_tls.client_files(machine.cluster, machine.name)
    url = engine_url(machine)
    click.echo("--tlsverify")
    click.echo(f"--tlscacert={shlex.quote(str(files.authority[0]))}")
    click.echo(f"--tlscert={shlex.quote(str(files.client[0]))}")
    click.echo(f"--tlskey={shlex.quote(str(files.client[1]))}")
    click.echo(f"-H={url}")
