"""Build and distribute images for services: provision image push, pack and registry."""

import shlex
import tempfile
from collections.abc import Sequence
from pathlib import Path

import click

from provision.cli.context import common_options, complete_nodes, settings
from provision.cli.operation import gated, gated_with_own_check, open_cluster
from provision.cli.output import steps
from provision.cli.shape_options import pairs
from provision.errors import UsageError
from provision.notices import Notice
from provision.terminal import clean
lazy from provision.cluster.cluster import Cluster
lazy from provision.cluster.commands import registry as registries
lazy from provision.cluster.commands.push import push_images
lazy from provision.cluster.images import programs as files
lazy from provision.cluster.images.pack import Settings, Tree
lazy from provision.cluster.images.pack import pack as write_archive
lazy from provision.cluster.images.push import Pushed
lazy from provision.cluster.images.registry import registry_of
lazy from provision.cluster.images.source import ImageSource
lazy from provision.stacks.pushed_builds import record_push


@click.command("push")
@click.option(
    "--nodes",
    "pattern",
    default="all",
    show_default=True,
    metavar="PATTERN",
    help="Target nodes: names, groups, or wildcards.",
)
@click.option("-C", "--check", is_flag=True, help="Show which nodes lack the image.")
@click.option("--force", is_flag=True, help="Load the image even on nodes that already have it.")
@click.option(
    "--registry",
    "to_registry",
    is_flag=True,
    help="Push to the cluster's registry instead. See `provision image registry`.",
)
@click.argument("images", nargs=-1, required=True, metavar="IMAGE...")
@gated_with_own_check
def push(
    ctx: click.Context,
    /,
    images: tuple[str, ...],
    pattern: str,
    check: bool,
    force: bool,
    to_registry: bool,
) -> int:
    """Load images on nodes without a registry.

    IMAGE is the name of an image on this machine or on a manager of the cluster, or an archive from
    `docker save` or `provision image pack`. Nodes that already have the image are skipped.

    Services stay on their earlier build until you deploy their stack, or run `provision docker
    service update --force SERVICE`.
    """
    if to_registry and (force or pattern != "all"):
        raise UsageError("--registry cannot be used with --nodes or --force")
    exit_code = 0

    def report(cluster: Cluster, source: ImageSource, results: list[Pushed]) -> None:
        nonlocal exit_code
        for result in results:
            if result.error is not None:
                exit_code = max(exit_code, result.error.exit_code)
                click.echo(click.style("error: ", fg="red") + result.error.render(), err=True)
        if not to_registry:
            outcomes = [result.outcome for result in results]
            counts = {outcome: outcomes.count(outcome) for outcome in _OUTCOMES}
            summary = [f"{count} {outcome}" for outcome, count in counts.items() if count]
            click.echo(", ".join(summary))
        contents = source.images
        if to_registry:
            registry = registry_of(cluster)
            contents = {registry.name(name): content for name, content in contents.items()}
        nodes = [result.node for result in results if result.error is None]
        for name, services in record_push(cluster, contents, nodes).items():
            how = "with `--resolve-image always`" if to_registry else "again"
            note = Notice.note(
                f"the earlier build of {name} stays in use by {', '.join(services)}; deploy "
                f"the stack {how}, or run `provision docker service update --force SERVICE`"
            )
            # Scripts read the summary from the last line of the standard output.
            click.echo(clean(note), err=True)

    push_images(
        open_cluster(ctx), images, report, pattern=pattern, to_registry=to_registry, force=force
    )
    return exit_code


_OUTCOMES = ("loaded", "would be loaded", "already present", "failed")


@click.command("pack")
@click.option(
    "--program",
    "programs",
    multiple=True,
    metavar="PATH[:TARGET]",
    help="Add a program from this machine with its shared libraries.",
)
@click.option(
    "--deb",
    "packages",
    multiple=True,
    metavar="PACKAGE",
    help="Add a Debian package with the shared libraries of its programs.",
)
@click.option(
    "--wheel",
    "wheels",
    multiple=True,
    metavar="PROJECT",
    help="Add the programs in a Python wheel for Linux, such as ruff.",
)
@click.option(
    "--wheel-arch",
    type=click.Choice(["amd64", "arm64"]),
    help="The nodes' CPU, for which --wheel chooses. [default: this machine's]",
)
@click.option(
    "--add", "added", multiple=True, metavar="SOURCE:TARGET", help="Add a file or folder."
)
@click.option("--link", "links", multiple=True, metavar="PATH:TARGET", help="Add a symbolic link.")
@click.option("--certificates", is_flag=True, help="Add this machine's trusted CA certificates.")
@click.option("--entrypoint", metavar="COMMAND", help="Set the entrypoint.")
@click.option("--cmd", "arguments", metavar="ARGS", help="Set the default arguments.")
@click.option("-e", "--env", "environment", multiple=True, metavar="NAME=VALUE",
              help="Set an environment variable.")  # fmt: skip
@click.option("--user", default="", metavar="UID[:GID]", help="Set the user. [default: root]")
@click.option("--workdir", default="", metavar="PATH", help="Set the working directory.")
@click.option("--expose", "ports", multiple=True, metavar="PORT[/PROTOCOL]", help="Expose a port.")
@click.option("--label", "labels", multiple=True, metavar="NAME=VALUE", help="Set a label.")
@click.option(
    "-o",
    "--output",
    type=click.Path(dir_okay=False, path_type=Path),
    metavar="FILE",
    help="Archive to write. [default: NAME-TAG.tar]",
)
@common_options
@click.argument("name", metavar="NAME[:TAG]")
def pack(
    name: str,
    programs: tuple[str, ...],
    packages: tuple[str, ...],
    wheels: tuple[str, ...],
    added: tuple[str, ...],
    links: tuple[str, ...],
    certificates: bool,
    entrypoint: str | None,
    arguments: str | None,
    environment: tuple[str, ...],
    user: str,
    workdir: str,
    ports: tuple[str, ...],
    labels: tuple[str, ...],
    output: Path | None,
    wheel_arch: str | None = None,
) -> None:
    """Build an image from programs and files.

    Needs neither a registry nor a Docker Engine. Writes an archive for `provision image push` or
    `docker load`. The same files always produce the same image ID.

    \b
    Examples:
      provision image pack ruff:1 --wheel ruff --entrypoint ruff
      provision image pack tools:1 --deb busybox-static --program /usr/bin/curl
    """
    tree = Tree()
    with tempfile.TemporaryDirectory(prefix="provision-pack-") as scratch:
        files.add_packages(tree, packages, Path(scratch))
        for number, project in enumerate(wheels):
            folder = Path(scratch, f"wheel{number}")
            folder.mkdir()
            files.add_wheel(tree, project, folder, wheel_arch)
        for text in programs:
            source, _, target = text.partition(":")
            files.add_program(tree, Path(source), target or str(Path(source).absolute()))
        if certificates:
            tree.add(files.trusted_certificates(), str(files.CERTIFICATES))
        for text in added:
            source, target = _two_paths(text, "--add")
            tree.add(Path(source), target)
        tree.links.update(_two_paths(text, "--link") for text in links)
        options = Settings(
            _split_command(entrypoint, "--entrypoint"),
            _split_command(arguments, "--cmd"),
            environment,
            user,
            workdir,
            ports,
            pairs(labels, "--label"),
        )
        file = output or Path(f"{name.rpartition('/')[2].replace(':', '-')}.tar")
        image_id = write_archive(name, tree, options, file)
    click.echo(f"{name}, {file.stat().st_size / 2**20:.1f} MiB, {image_id}: {file}")
    steps([(f"provision image push {file}", "load it on the nodes")])


def _split_command(text: str | None, option: str) -> Sequence[str]:
    try:
        return shlex.split(text or "")
    except ValueError as error:
        raise click.BadParameter(f"{text}: {error}", param_hint=option) from None


def _two_paths(text: str, option: str) -> tuple[str, str]:
    source, _, target = text.partition(":")
    if not (source and target):
        raise click.BadParameter(f"'{text}' is not in the form PATH:PATH", param_hint=option)
    return source, target


@click.command("registry")
@click.option(
    "--image",
    metavar="IMAGE",
    help="Registry image, such as registry:3.1.5. [default: built from Debian's docker-registry]",
)
@click.option(
    "--node",
    metavar="NODE",
    shell_complete=complete_nodes,
    help="Node that stores the images. [default: a manager]",
)
@click.option(
    "--host", metavar="NAME", help="Host name of the registry. [default: its node's address]"
)
@click.option(
    "--port",
    type=click.IntRange(1, 65535),
    metavar="PORT",
    help="Port of the registry. [default: 5000]",
)
@gated
def registry(
    ctx: click.Context,
    /,
    image: str | None,
    node: str | None,
    host: str | None,
    port: int | None,
) -> None:
    """Run a private registry in the swarm.

    The registry uses TLS, and only the cluster's nodes have access to it.
    """
    cluster = settings(ctx).cluster
    service = registries.run(
        settings(ctx).workspace, cluster, node=node, host=host, port=port, image=image
    )
    click.echo(f"the registry of cluster {cluster} is {service.address}, on {service.node}")
    steps(
        [
            ("provision image push --registry IMAGE", "push an image to it"),
            (
                f"provision docker service update --image {service.address}/IMAGE SERVICE",
                "run the image",
            ),
        ]
    )
