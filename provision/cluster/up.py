"""Create or resize a cluster from a program. ``commands/up/`` has the code."""

from provision.cluster.commands.up.command import Up, up
from provision.cluster.model.shape import Shape

__all__ = ["Shape", "Up", "up"]
