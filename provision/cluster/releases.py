"""Select the Debian releases of nodes.

A release selects the image of a new machine. Existing machines keep their image, so the nodes of a
cluster can have different releases.
"""

from __future__ import annotations

import dataclasses
import re
from collections.abc import Mapping
from typing import Any

from provision.cluster.shape import Shape
from provision.errors import UsageError
from provision.machines.releases import DEFAULT_RELEASE, release


def declare(options: Mapping[str, Any], present: Shape | None, cluster: str) -> Shape:
    """Return the shape that options declare, including releases.

    Parameters:
        options: the options of ``Shape.declare``, ``release`` for new nodes, and ``node_releases``,
            which maps nodes to releases.
        present: the cluster's current shape; None if no machine exists.

    Raises:
        UsageError: a release or node does not exist, or an existing machine has a different
            release.
    """
    shape_options = dict(options)
    release_of_new_nodes = shape_options.pop("release", None)
    node_releases = shape_options.pop("node_releases", None) or {}
    if release_of_new_nodes is None and not node_releases:
        return Shape.declare(shape_options, present)
    if shape_options.get("image") is not None:
        raise UsageError(
            "image and release both select the image of new nodes", hint="omit one of them"
        )
    codename = release(release_of_new_nodes) if release_of_new_nodes is not None else None
    codenames = {_number(node, cluster): release(text) for node, text in node_releases.items()}
    shape = Shape.declare({**shape_options, "image": None if present else codename}, present)
    if not shape.counted:
        raise UsageError(
            "release applies to new machines only, and the cluster has only existing servers",
            hint="omit the release",
        )
    for number in codenames:
        if number not in shape.counted:
            raise UsageError(
                f"the cluster has no {cluster}-node-{number}",
                hint=f"use one of: {', '.join(f'{cluster}-node-{n}' for n in shape.counted)}",
            )
    if present is None:
        return dataclasses.replace(shape, releases=codenames)
    new_nodes = [number for number in shape.counted if number not in present.counted]
    _refuse_changed_releases(present, codename, codenames, bool(new_nodes), cluster)
    if codename:
        codenames = {**dict.fromkeys(new_nodes, codename), **codenames}
    return dataclasses.replace(shape, releases={**shape.releases, **codenames})


def with_release(shape: Shape, cluster: str, node: str, text: str) -> Shape:
    """Return the shape with a new release for a node that is being replaced.

    Raises:
        UsageError: the release does not exist, or the node is a named machine.
    """
    codename = release(text)
    numbers = {f"{cluster}-node-{number}": number for number in shape.counted}
    if node not in numbers:
        raise UsageError(
            f"the release of {node} cannot be selected, because it is not a numbered node",
            hint="run `provision machine create --image` to select the image of a named machine",
        )
    return dataclasses.replace(shape, releases={**shape.releases, numbers[node]: codename})


def _refuse_changed_releases(
    present: Shape,
    new_release: str | None,
    node_releases: Mapping[int, str],
    growing: bool,
    cluster: str,
) -> None:
    """Raise UsageError if options would change the release of an existing node."""
    release_of = {
        number: present.releases.get(number) or present.image or DEFAULT_RELEASE
        for number in present.counted
    }
    for number, codename in node_releases.items():
        if release_of.get(number, codename) != codename:
            raise UsageError(
                f"{cluster}-node-{number} runs {release_of[number]}, and {codename} needs a new "
                "machine",
                hint=f"run `provision node replace {number} --release {codename}` to create it, or "
                "omit --node-release for this node",
            )
    # If the release is in use, the user may have repeated the command that created the nodes.
    if new_release and not growing and new_release not in release_of.values():
        raise UsageError(
            f"the nodes run {', '.join(sorted(set(release_of.values())))}, and release "
            f"{new_release} applies to new nodes only",
            hint=f"run `provision up --nodes {present.nodes + 1} --release {new_release}` to add a "
            "node",
        )


def _number(node: str, cluster: str) -> int:
    """Return the number of a node that is given by name or by number."""
    match = re.fullmatch(rf"(?:{re.escape(cluster)}-node-)?([1-9]\d*)", node)
    if match is None:
        raise UsageError(
            f"--node-release {node}=...: cluster '{cluster}' has no such node",
            hint=f"use a number, or a name such as {cluster}-node-1",
        )
    return int(match[1])
