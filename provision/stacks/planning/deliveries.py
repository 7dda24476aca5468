"""Plan the transfer of builds, which no registry has, to the nodes that may run them."""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass

from provision.cluster.images.names import version_name
from provision.stacks.planning.plan import StackPlan
from provision.stacks.snapshot import StackSnapshot
from provision.stacks.steps import Step
from provision.stacks.steps.images import NameImage, SendImage


@dataclass(frozen=True, slots=True)
class Build:
    """A pushed or built image that runs under a tag of its own.

    Parameters:
        name: its plain name, as a Compose file has it.
        content: the digest from ``content_of``, or "" if no node has the build.
        image_id: its ID, for a build that a service still runs while its name may have moved on.
    """

    name: str
    content: str
    image_id: str | None = None

    @property
    def aliases(self) -> list[str]:
        """Return the names other than its own tag under which nodes may have it."""
        return [self.name] if self.image_id is None else [self.name, self.image_id]


def deliver(
    plan: StackPlan,
    needed_on: Mapping[str, Collection[str]],
    chosen: Mapping[str, Build],
    built: Mapping[str, str],
) -> Iterator[Step]:
    """Yield the steps that send builds to nodes, and that give new ones their plain names.

    Parameters:
        needed_on: the nodes that may run each build, by the build's own tag.
        chosen: the builds that this plan has given to services, by their own tags.
        built: the contents of this command's new builds, by their plain names.
    """
    snapshot = plan.snapshot
    new_builds = {version_name(name, content): name for name, content in built.items()}
    destinations = dict(needed_on)
    for version in new_builds:
        destinations[version] = {*snapshot.engines, *snapshot.silent}

    for version, nodes in destinations.items():
        build = chosen.get(version) or _earlier_build(snapshot, version)
        step = _send(snapshot, version, build, nodes, is_new=version in new_builds)
        if step:
            yield step
            _warn_of_silent_nodes(plan, version, nodes)
        if version in new_builds:
            yield NameImage(version, new_builds[version])


def _earlier_build(snapshot: StackSnapshot, version: str) -> Build:
    """Return the build to which an earlier deployment has given a tag."""
    name = version.rpartition("-")[0]
    for stored_name in (version, name):
        for image in snapshot.images.get(stored_name, {}).values():
            if version_name(name, image.content) == version:
                return Build(name, image.content)
    return Build(name, content="")


def _send(
    snapshot: StackSnapshot, version: str, build: Build, nodes: Collection[str], *, is_new: bool
) -> SendImage | None:
    """Return the step that gives nodes a build under its own tag, or None if none can get it.

    Nodes that have the build under another name only need the tag. The others need a copy, which
    comes from the builder or from a manager, and never from a worker.
    """
    holders = _holders(snapshot, version, build)
    origin = next((node for node in snapshot.managers if node in holders), "")
    # A manager may still have a replaced build, under no name.
    may_be_on_manager = build.image_id is not None
    receivers = set(holders)
    if origin or is_new or may_be_on_manager:
        receivers.update(nodes)
    receivers.difference_update(snapshot.images.get(version, {}))
    lacking = [node for node in snapshot.engines if node in receivers]
    if not lacking:
        return None
    return SendImage(version, build.content, lacking, build.aliases, origin)


def _holders(snapshot: StackSnapshot, version: str, build: Build) -> set[str]:
    """Return the nodes that have a build under any of its names."""
    holders = set()
    for name in (version, *build.aliases):
        for node, image in snapshot.images.get(name, {}).items():
            if image.content == build.content:
                holders.add(node)
    return holders


def _warn_of_silent_nodes(plan: StackPlan, version: str, nodes: Collection[str]) -> None:
    silent = [node for node in plan.snapshot.silent if node in nodes]
    if silent:
        plan.warn_of_image(
            f"cannot send {version} to {', '.join(silent)}, which is down or does not answer; "
            "repeat this command when it is back"
        )
