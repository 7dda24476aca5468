"""Plan `deploy rm` and `deploy prune`. Neither removes a volume."""

from collections.abc import Collection, Iterator

from provision.cluster.images.names import version_name
from provision.docker_types import image_of
from provision.errors import UsageError
from provision.stacks.planning import objects
from provision.stacks.planning.images import Images
from provision.stacks.planning.plan import StackPlan
from provision.stacks.planning.rollout import Rollout
from provision.stacks.releases import Releases
from provision.stacks.request import StackRequest
from provision.stacks.snapshot import Container, StackSnapshot
from provision.stacks.specs import short_name, stack_of
from provision.stacks.steps.history import Forget
from provision.stacks.steps.images import RemoveImage
from provision.stacks.steps.objects import Remove
from provision.stacks.steps.waiting import AwaitRemoval


def plan_removal(snapshot: StackSnapshot, request: StackRequest) -> StackPlan:
    """Return the plan that removes a stack. The request has no services."""
    plan = StackPlan(snapshot)
    Releases(snapshot.objects.configs, snapshot.stack)  # It refuses those of a later version.
    rollout = Rollout(plan, request, Images(plan, request), leaving=snapshot.running, named=())
    plan.steps += rollout.steps(seeds={}, is_unproven=False)
    rows_by_kind = {
        "secrets": snapshot.objects.secrets,
        "configs": snapshot.objects.configs,
        "networks": snapshot.objects.networks,
    }
    for kind, rows in rows_by_kind.items():
        for row in rows:
            # The Engine lists a network without a Spec, and spells its key "Id".
            spec = row.get("Spec", row)
            if stack_of(spec) == snapshot.stack:
                plan.steps.append(Remove(kind, spec["Name"], row.get("ID") or row["Id"]))
    plan.steps.append(AwaitRemoval())
    return plan


def plan_pruning(snapshot: StackSnapshot, keep: int) -> StackPlan:
    """Return the plan that keeps some releases and their builds. Raises UsageError."""
    if not (snapshot.live or snapshot.releases.current):
        raise UsageError(
            f"there is no stack {snapshot.stack}", hint="run `provision docker stack ls`"
        )
    plan = StackPlan(snapshot)
    releases = snapshot.releases.by_id
    forgotten_ids = list(releases)[:-keep]  # The current release is the last one.
    for release_id in forgotten_ids:
        plan.steps.append(Forget("configs", f"release {releases[release_id].number}", release_id))
    plan.steps.append(objects.expiry(snapshot, None, forgotten_ids))

    for node in snapshot.silent:
        plan.warn(f"{node} is down, so it keeps its builds")
    unneeded_tags = snapshot.images.keys() - _needed_tags(snapshot, forgotten_ids)
    for tag in sorted(unneeded_tags):
        plan.steps += _remove_build(snapshot, tag)
    return plan


def _needed_tags(snapshot: StackSnapshot, forgotten_ids: Collection[str]) -> set[str]:
    """Return the images of the services and the remaining releases of all stacks, as tags."""
    images: set[str] = set()
    releases_of_all_stacks = Releases(snapshot.objects.configs, "").by_id
    for release_id, release in releases_of_all_stacks.items():
        if release_id not in forgotten_ids:
            images.update(release.images)
    for row in snapshot.objects.services:
        images.add(image_of(row["Spec"]))
        is_of_other_stack = stack_of(row["Spec"]) != snapshot.stack
        if is_of_other_stack and row.get("PreviousSpec"):  # Swarm's own rollback may need it.
            images.add(image_of(row["PreviousSpec"]))
    return {short_name(image.partition("@")[0]) for image in images}


def _remove_build(snapshot: StackSnapshot, tag: str) -> Iterator[RemoveImage]:
    """Yield a step per node on which a tag is that of a build, and nothing depends on it."""
    plain_name = tag.rpartition("-")[0]
    for node, image in snapshot.images[tag].items():
        if tag != version_name(plain_name, image.content):  # provision has not given this tag.
            continue
        # The tag also marks the build that was pushed last as one that no registry has.
        is_latest_push = snapshot.images.get(plain_name, {}).get(node) == image
        if is_latest_push:
            continue
        containers = _containers_with_image(snapshot, node, tag)
        if any(container.is_running for container in containers):
            continue
        if any(container.stack != snapshot.stack for container in containers):
            continue
        yield RemoveImage(node, tag, [container.id for container in containers])


def _containers_with_image(snapshot: StackSnapshot, node: str, tag: str) -> list[Container]:
    on_node = [container for container in snapshot.containers if container.node == node]
    return [container for container in on_node if short_name(container.image_name) == tag]
