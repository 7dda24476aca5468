"""Select the Debian release of a node in a shape."""

from __future__ import annotations

from provision.cluster.shape import Shape


def with_release(shape: Shape, cluster: str, node: str, text: str) -> Shape:
    """Return the shape with a new release for a node that is being replaced."""
    return Shape.of(shape.declaration(cluster).with_release(node, text))
