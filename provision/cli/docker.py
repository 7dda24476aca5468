"""provision docker: run the real Docker client against a manager of the swarm."""

import click

from provision.cli.context import common_options, settings
lazy from provision.cluster.cluster import Cluster
lazy from provision.stacks.docker_client import run_docker


# Options after the first argument belong to docker: the -v in `docker run -v` is not ours.
@click.command(
    "docker", context_settings={"ignore_unknown_options": True, "allow_interspersed_args": False}
)
@common_options
@click.argument("arguments", nargs=-1, required=True, type=click.UNPROCESSED, metavar="ARGS...")
@click.pass_context
def command(ctx: click.Context, /, arguments: tuple[str, ...]) -> int:
    """Run `docker` against a manager of the swarm.

    Uses the `docker` client on this machine, or, if it has none, the manager's own client over SSH.
    Input, output, and the exit code are those of `docker`. `service update --force` also gives the
    service the build that `provision image push` has sent for it. Further replicas are refused if
    they would write to the same files at a service's home.

    \b
    Examples:
      provision docker service ls
      provision docker service logs --follow shop_web
      provision docker node inspect self --pretty
    """
    return run_docker(Cluster.open(settings(ctx).workspace, settings(ctx).cluster), arguments)
