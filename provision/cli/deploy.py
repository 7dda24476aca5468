"""provision deploy: deploy and remove stacks, from Compose files or the shipped examples."""

import os
import shlex

import click

from provision import hostport
from provision.cli.context import check_option, common_options, settings
from provision.cli.deployed import (
    accept_losses_option,
    exec_,
    naming_cluster,
    prune_builds,
    registry_auth_option,
    releases,
    rollback,
    timeout_option,
)
from provision.cli.groups import CommandGroup
from provision.cli.help_sections import SectionedCommand
from provision.cli.operation import (
    gated,
    gated_with_own_check,
    open_cluster,
    yes_option,
)
from provision.cli.output import progress, steps
from provision.errors import UsageError
lazy from provision.cluster.cluster import Cluster
lazy from provision.cluster.commands.change import change_services
lazy from provision.cluster.steps.caller import current
lazy from provision.report.text import diff_lines
lazy from provision.stacks import builds, commands, examples, project
lazy from provision.stacks.commands import remove_stacks
lazy from provision.stacks.request import DeployOptions

_detach_option = click.option("-d", "--detach", is_flag=True, help="Do not wait for the tasks.")


@click.group(
    "deploy", cls=CommandGroup, first=["stack"], commands=[releases, rollback, prune_builds, exec_]
)
@common_options
def command() -> None:
    """Deploy stacks from Compose files.

    \b
    Examples:
      provision deploy stack --build shop
      provision deploy stack -c compose.yml shop
      provision deploy rollback shop
      provision deploy exec shop_web
      provision docker stack ps shop
    """


_STACK_HEADINGS = {
    "Common options": ("--compose-file", "--env-file", "--build", "--check", "--diff", "--prune")
}


@command.command("stack", cls=SectionedCommand, headings=_STACK_HEADINGS)
@click.option(
    "-c",
    "--compose-file",
    "files",
    multiple=True,
    metavar="FILE",
    help="Compose file, or '-' for standard input. Later files override earlier ones. "
    "Repeatable. [default: compose.yaml or docker-compose.yml]",
)
@click.option(
    "--env-file",
    "env_files",
    multiple=True,
    metavar="FILE",
    help="Read variables from a file. Repeatable. [default: .env]",
)
@click.option(
    "--profile",
    "profiles",
    multiple=True,
    metavar="NAME",
    help="Also deploy the services of a profile. Repeatable. [default: COMPOSE_PROFILES]",
)
@click.option(
    "--build", is_flag=True, help="Build the services' images, and send them to the nodes."
)
@click.option(
    "--build-on-manager",
    is_flag=True,
    help="Like --build, but build on a manager even if this machine has Docker.",
)
@check_option
@click.option("-D", "--diff", is_flag=True, help="Show which settings change.")
@click.option("--exit-on-change", is_flag=True, help="Exit with code 3 if something changes.")
@click.option("--prune", is_flag=True, help="Remove services that are no longer in the files.")
@click.option(
    "--resolve-image",
    type=click.Choice(["auto", "always", "changed", "never"]),
    default="auto",
    show_default=True,
    help="When to pin a service to the digest that its tag has in the registry. auto: when the "
    "deployment creates or replaces its tasks. always: at every deployment. changed: when its "
    "image has a new name or tag. never: use the tag without a digest.",
)
@registry_auth_option
@accept_losses_option
@_detach_option
@timeout_option
@click.argument("name", metavar="STACK")
@gated_with_own_check
def stack(
    ctx: click.Context,
    /,
    name: str,
    files: tuple[str, ...],
    env_files: tuple[str, ...],
    build: bool,
    build_on_manager: bool,
    check: bool,
    diff: bool,
    exit_on_change: bool,
    prune: bool,
    resolve_image: str,
    with_registry_auth: bool,
    detach: bool,
    timeout: float,
    profiles: tuple[str, ...] = (),
) -> int:
    """Deploy a stack from Compose files, and wait until it runs.

    STACK is the name that you give the stack. The command applies only what has changed, so a
    second run changes nothing. It starts services in the order that the conditions in depends_on
    require.

    \b
    Examples:
      provision deploy stack shop                 # deploy ./compose.yaml
      provision deploy stack shop --build         # build its images first
      provision deploy stack shop -c prod.yaml    # deploy another file
      provision deploy stack shop --check --diff  # show what would change

    Without -c, the command reads compose.yaml or docker-compose.yml, and its override file, from
    the current folder. ${VARIABLES} in the files get their values from the environment, or else
    from .env or --env-file.

    By default, each service is pinned to the exact image that you deploy. It keeps that image until
    a deployment replaces its tasks, even if the tag moves to a newer image.

    A service stays on the node that has its volumes and folders, unless it has the label
    `provision.data: disposable`. If you rename a service, the old one stops before the new one
    starts. A deployment is refused if a service would lose sight of its files, as with a renamed
    volume, or if a second task would write to them.

    The exit code is 2 if tasks cannot start, an update fails or is rolled back, or a published port
    does not accept connections. Run the command again to continue paused updates and repeat failed
    jobs.
    """
    build = build or build_on_manager
    if build and resolve_image not in ("auto", "never"):
        raise UsageError(
            f"--build cannot be combined with --resolve-image {resolve_image}, because the built "
            "images are in no registry",
            hint="remove one of the options",
        )
    inputs = project.find_files(name, files, env_files)
    if not files or inputs.is_dotenv_implied:
        progress("", f"using {', '.join([*inputs.compose, *inputs.variables])}")
    definition = project.read_project(
        name, inputs, os.environ, _warn, build=build, profiles=profiles
    )
    delete_volumes = current().consent.delete_volumes
    options = DeployOptions(
        prune, detach, timeout, resolve_image, with_registry_auth, delete_volumes
    )
    cluster = open_cluster(ctx)
    with naming_cluster(ctx):
        built = builds.build_images(cluster, definition.builds, on_manager=build_on_manager)
        result = commands.deploy(cluster, definition.stack, options, built=built, warn=_warn)
    if diff:
        for line in diff_lines(result.get("diff")):
            click.echo(line)
    if not result["changed"]:
        click.echo(f"stack {name} on cluster {settings(ctx).cluster}: nothing to change")
    elif not check:
        state = "deployed" if detach else "running"
        click.echo(f"stack {name} on cluster {settings(ctx).cluster}: {state}")
    return 3 if exit_on_change and result["changed"] else 0


def _warn(warning: str) -> None:
    common = settings(click.get_current_context())
    common.show_warning(common.with_cluster(warning))


@command.command("example")
@_detach_option
@timeout_option
@click.argument("example", type=click.Choice(["web", "traefik"]))
@gated
def example(ctx: click.Context, /, example: str, detach: bool, timeout: float) -> None:
    """Deploy an example stack, including its image.

    \b
    web      a web service on port 8080 of every node
    traefik  Traefik on port 80 of every node, with routes from Consul's catalog

    The stacks read their variables, such as WEB_PAGE, from the environment. Traefik keeps the value
    of each variable that you do not set:

    \b
    TRAEFIK_ACME_EMAIL   get and renew certificates for HTTPS, on one node
    TRAEFIK_CERTIFICATE  serve HTTPS with this PEM file and TRAEFIK_KEY
    TRAEFIK_ROUTES       a file with routes to services that publish no port
    TRAEFIK_IMAGE        another image than Traefik's own

    \b
    Examples:
      provision deploy example web
      provision deploy example traefik
    """
    options = DeployOptions(detach=detach, timeout=timeout)
    cluster = open_cluster(ctx)
    with naming_cluster(ctx):
        change_services(cluster, examples.plan(cluster, example, options))
    cluster = open_cluster(ctx)
    values = examples.environment_of(cluster, example)
    port = "8080" if example == "web" else values.get("TRAEFIK_PORT") or "80"
    if example == "traefik" and any(map(values.get, ("TRAEFIK_ROUTES", "TRAEFIK_ACME_EMAIL"))):
        labels = {name: f"{name} ({at.address})" for name, at in cluster.endpoints.items()}
        names = examples.nodes_running(cluster, example)
        nodes = ", ".join(labels.get(name, name) for name in names) or "the nodes of its tasks"
        click.echo(f"traefik: HTTPS on port 443; point your DNS records at {nodes}")
        steps([("provision docker service logs traefik_traefik", "show Traefik's errors")])
    else:
        summary = examples.EXAMPLES[example].summary.format(port=port)
        click.echo(f"{example}: {summary}")
        _show_example_commands(cluster, example, port)


def _show_example_commands(cluster: Cluster, name: str, port: str) -> None:
    node = next((node.name for node in cluster.nodes if node.availability == "active"), None)
    if node is None:
        return
    endpoint = cluster.endpoints[node]
    address = hostport.join(endpoint.address, port)
    commands = []
    if endpoint.published or endpoint.proxy:
        address = "127.0.0.1:8080"
        forward = shlex.quote(f"{address}:{hostport.join(endpoint.cluster_address, port)}")
        tunnel = f"ssh -F {cluster.store.ssh_config} -N -L {forward} {node}"
        if endpoint.proxy:
            tunnel = f"provision --cluster {cluster.name} ssh -L {forward} {node} -N"
        commands.append((tunnel, "open a tunnel, because this machine cannot reach the nodes"))
    commands.append((f"curl http://{address}/cgi-bin/who", "show which task answers"))
    if name == "web":
        file = examples.password_file(cluster)
        commands.append((f'curl -u "admin:$(cat {file})" http://{address}/private/', "log in"))
        if "WEB_PAGE" not in os.environ:
            commands.append(("WEB_PAGE=two provision deploy example web", "start a rolling update"))
    commands.append((f"provision deploy rm {name}", "remove it"))
    steps(commands)


@command.command("rm")
@click.option("-C", "--check", is_flag=True, help="Show what would be removed.")
@yes_option
@click.argument("stacks", nargs=-1, required=True, metavar="STACK...")
@gated_with_own_check
def rm(ctx: click.Context, /, stacks: tuple[str, ...], check: bool) -> None:
    """Remove stacks, and wait until their last task has stopped.

    Their services, networks, secrets, configs and releases are removed. Volumes are kept.
    """
    if not all(stacks):
        raise UsageError("a stack's name is empty", hint="check the variables in the command")
    remove_stacks(open_cluster(ctx), stacks)
