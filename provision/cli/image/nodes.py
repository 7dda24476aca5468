"""Build, list and remove the images of container nodes and the boxes of VMs."""

from pathlib import Path
lazy import shutil

import click

from provision.cli.context import common_options, extra_vars_option, settings
from provision.cli.json_output import json_option, print_json
from provision.cli.output import progress, steps, table
from provision.cli.shape_options import DISK
from provision.commands.variables import parse_extra_vars
from provision.machines.releases import as_codename, is_ubuntu
lazy from provision.cluster.commands.bake import bake as build_image
lazy from provision.cluster.commands.bake import remove_abandoned
lazy from provision.cluster.project.project_roles import copies_in
lazy from provision.cluster.steps.caller import showing
lazy from provision.errors import UsageError
lazy from provision.machines.baked_image import node_images, remove
lazy from provision.machines.docker.engine import Engine
lazy from provision.machines.docker.node_image import NodeImages
lazy from provision.machines.driver import Problem
lazy from provision.machines.vagrant import boxes
lazy from provision.machines.vagrant.box import Box, build
lazy from provision.machines.vagrant.driver import VagrantDriver
lazy from provision.machines.vagrant.image import parse
lazy from provision.machines.vagrant.options import Options, choose_provider

release_option = click.option(
    "--release",
    default="bookworm",
    show_default=True,
    callback=lambda _ctx, _option, text: as_codename(text),
    help="Release of Debian or Ubuntu.",
)


@click.command("ls")
@json_option
@common_options
def ls(as_json: bool = False) -> None:
    """List node images."""
    images = node_images(Engine())
    if as_json:
        keys = ("name", "id", "size", "created", "base", "machines")
        print_json([{key: getattr(image, key) for key in keys} for image in images])
        return
    table(
        ("IMAGE", "SIZE", "CREATED", "BASE", "MACHINES"),
        [
            (
                image.name,
                f"{image.size >> 20} MiB",
                image.created[:16].replace("T", " "),
                image.base or ("Ubuntu packages" if _is_ubuntu(image.name) else "Debian packages"),
                len(image.machines),
            )
            for image in images
        ],
    )


def _is_ubuntu(name: str) -> bool:
    """Return whether the name of a node image, ``REPOSITORY:RELEASE-HASH``, is one of Ubuntu."""
    return is_ubuntu(name.partition(":")[2].partition("-")[0])


@click.command("node")
@release_option
@common_options
def node(release: str) -> None:
    """Build the base image for container nodes.

    `provision up` also builds the image if it is missing.
    """
    click.echo(NodeImages(Engine()).ensure(release, progress))


@click.command("bake")
@release_option
@click.option("--force", is_flag=True, help="Rebuild the image, for example to get newer packages.")
@extra_vars_option
@common_options
@click.pass_context
def bake(ctx: click.Context, /, release: str, force: bool, extra_vars: tuple[str, ...]) -> None:
    """Build a node image with Docker and Consul.

    `provision up` also builds it if it is missing. The image contains nothing that belongs to a
    single node: no keys, certificates, machine ID, or logs.
    """
    with showing(settings(ctx).open_output):
        baked = build_image(
            release, parse_extra_vars(extra_vars), force=force, roles=copies_in([Path.cwd()])
        )
    click.echo(f"{baked.image}: {'built' if baked.is_new else 'exists (--force builds it again)'}")
    steps([("provision up", "create nodes from it")])


@click.command("rm")
@click.argument("images", nargs=-1, required=True, metavar="IMAGE...")
@common_options
def rm(images: tuple[str, ...]) -> None:
    """Remove node images that no machine uses."""
    remove(Engine(), images)
    for image in images:
        click.echo(f"{image}: removed")


@click.command("prune")
@common_options
def prune() -> None:
    """Remove all node images that no machine uses."""
    remove_abandoned()
    engine = Engine()
    images = node_images(engine)
    # Docker Engine 22 and older refuse to remove the base of an image that is in use.
    bases_in_use = {image.base for image in images if image.machines}
    unused_images = [
        image.name for image in images if not image.machines and image.name not in bases_in_use
    ]
    remove(engine, unused_images)
    for name in unused_images:
        click.echo(f"{name}: removed")


@click.command("prepare")
@click.argument("image", required=False)
@click.option(
    "--provider",
    type=click.Choice(["libvirt", "virtualbox"]),
    help="Hypervisor. [default: virtualbox if it works, else libvirt]",
)
@click.option("--force", is_flag=True, help="Replace the box with the image's current version.")
@common_options
def prepare(image: str | None, provider: str | None, force: bool) -> None:
    """Create the Vagrant box of VMs from a cloud image.

    IMAGE is a value of `provision up --image`, by default Debian's cloud image. `provision up` also
    creates the box if it is missing. Existing machines are not changed.
    """
    source = parse(image and as_codename(image))
    if source.kind == "name":
        raise UsageError(
            f"{image!r} is neither a release nor a box or a cloud image",
            hint="use a codename such as noble, or the URL or path of a .qcow2, .img or .box file",
        )
    if problems := VagrantDriver({"provider": provider or "auto"}).check():
        raise Problem.of(problems[0]).error("Vagrant cannot be used")
    provider, _reason = choose_provider(Options(provider or "auto"))
    name = boxes.ensure(source, provider, progress, refresh=force, exact=True)
    click.echo(f"{name}: ready for {provider}")


@click.command("box")
@click.option(
    "--provider",
    type=click.Choice(["libvirt", "virtualbox"]),
    help="Hypervisor. [default: virtualbox if VBoxManage is installed, else libvirt]",
)
@release_option
@click.option(
    "--disk",
    type=DISK,
    default=10,
    show_default=True,
    metavar="SIZE",
    help="Disk size, such as 20G, or in GiB.",
)
@click.option("--include", multiple=True, metavar="PACKAGE", help="Add a package.")
@click.option(
    "--output",
    type=click.Path(dir_okay=False, path_type=Path),
    metavar="FILE",
    help="Box to write. [default: RELEASE-PROVIDER.box]",
)
@common_options
def box(
    provider: str | None, release: str, disk: int, include: tuple[str, ...], output: Path | None
) -> None:
    """Build a Vagrant box from Debian or Ubuntu packages.

    Downloads only packages, from this machine's package mirror. The same packages always produce
    the same root file system, whose hash is printed.
    """
    provider = provider or ("virtualbox" if shutil.which("VBoxManage") else "libvirt")
    file = output or Path(f"{release}-{provider}.box")
    digest = build(Box(provider, release, disk, include), file.absolute(), progress)
    click.echo(f"{file}: {file.stat().st_size >> 20} MiB, root sha256 {digest}")
    steps([(f"provision up --driver vagrant --image {file}", "create machines from it")])
