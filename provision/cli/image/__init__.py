"""provision image: manage the images of services (``services``) and of nodes (``nodes``)."""

import click

from provision.cli.context import common_options
from provision.cli.groups import LazyGroup

COMMANDS = {
    "push": ("services:push", "Load images on nodes without a registry."),
    "pack": ("services:pack", "Build an image from programs and files."),
    "registry": ("services:registry", "Run a private registry in the swarm."),
    "ls": ("nodes:ls", "List node images."),
    "node": ("nodes:node", "Build the base image for container nodes."),
    "bake": ("nodes:bake", "Build a node image with Docker and Consul."),
    "rm": ("nodes:rm", "Remove node images that no machine uses."),
    "prune": ("nodes:prune", "Remove all node images that no machine uses."),
    "prepare": ("nodes:prepare", "Create the Vagrant box of VMs from a cloud image."),
    "box": ("nodes:box", "Build a Vagrant box from Debian or Ubuntu packages."),
}


@click.group("image", cls=LazyGroup, package=__name__, table=COMMANDS)
@common_options
def command() -> None:
    """Manage images for services and nodes."""
