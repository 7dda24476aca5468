"""Plan `deploy rollback`: return a stack to one of its releases."""

import copy
import itertools
from collections.abc import Mapping
from dataclasses import replace

from provision.agent.docker.registries import full_name
from provision.cluster.images.names import is_version_of
from provision.compose.stack import Stack
from provision.docker_types import ServiceSpec, image_of
from provision.errors import TaskFailed, UsageError
from provision.notices import Notice
from provision.stacks.planning import objects, writers
from provision.stacks.planning.images import Images, written_name
from provision.stacks.planning.plan import StackPlan
from provision.stacks.planning.rollout import Rollout
from provision.stacks.planning.volumes import inherit
from provision.stacks.releases import Release
from provision.stacks.request import StackRequest
from provision.stacks.snapshot import StackSnapshot
from provision.stacks.specs import references
from provision.stacks.steps.history import Select
from provision.stacks.steps.images import NameImage


def choose(snapshot: StackSnapshot, number: int | None) -> Release:
    """Return the release to which a rollback goes. Raises UsageError without one.

    Without a number, that is the last release that worked, or the one before if that still runs.
    """
    stack = snapshot.stack
    current = snapshot.releases.current
    if current is None:
        raise UsageError(
            f"stack {stack} has no release, because no deployment of it was seen to succeed",
            hint=f"run `provision deploy stack {stack}` with files that work",
        )
    if number:
        wanted_number = number
    elif _still_runs(snapshot, current):
        wanted_number = current.parent
    else:
        wanted_number = current.number
    release = snapshot.releases.by_number.get(wanted_number)
    if release is None:
        which = number or f"before release {current.number}, which runs"
        raise UsageError(
            f"stack {stack} has no release {which}",
            hint=f"run `provision deploy releases {stack}` to list the numbers for --to",
        )
    return release


def _still_runs(snapshot: StackSnapshot, release: Release) -> bool:
    """Return whether the last command succeeded, and only jobs differ from a release."""
    if not snapshot.releases.is_settled:
        return False
    # An anonymous volume that has got its name since the release is no difference.
    services = copy.deepcopy(release.services)
    for name in services.keys() & snapshot.live.keys():
        inherit(services[name], snapshot.live[name])
    differing = replace(release, services=services).differing(snapshot.live)
    return all(name in release.jobs for name in differing)


def stack_of(name: str, release: Release, *, runs_jobs: bool) -> Stack:
    """Return the stack that a rollback deploys."""
    skipped = () if runs_jobs else release.jobs
    specs = [spec for service, spec in release.services.items() if service not in skipped]
    used = references(specs)
    return Stack(
        name,
        used["networks"],
        used["secrets"],
        used["configs"],
        specs,
        [],
        dependencies=release.dependencies,
    )


def plan_rollback(snapshot: StackSnapshot, request: StackRequest, number: int | None) -> StackPlan:
    """Return the plan for the result of ``stack_of``. Raises TaskFailed if a build is lost."""
    plan = StackPlan(snapshot)
    release = choose(snapshot, number)
    stack = replace(request.stack, services=copy.deepcopy(request.stack.services))
    plan.say(f"returning to release {release.number} of {release.time}")
    builds = _builds_of(release)
    _check_images(plan, stack, builds)
    _warn_of_moved_names(plan, builds)
    _refuse_unfinished_renames(snapshot, stack, release)

    wanted = [spec["Name"] for spec in stack.services]
    outdated_jobs = [job for job in release.differing(snapshot.live) if job not in wanted]
    for job in outdated_jobs:
        plan.say(Notice.note(f"{job} does not run again, and its work stays; --run-jobs runs it"))
    existed_then = [*release.services, *release.others]
    leaving = [name for name in snapshot.live if name in outdated_jobs or name not in existed_then]
    images = Images(plan, request)
    rollout = Rollout(plan, replace(request, stack=stack), images, leaving, named=existed_then)
    steps = rollout.steps(seeds={}, is_unproven=True)

    plan.steps.append(Select(release.number, is_running=False))
    plan.steps += [NameImage(version, name) for version, name in builds.items()]
    plan.steps += steps
    plan.steps.append(Select(release.number, is_running=True))
    plan.steps.append(objects.expiry(snapshot, stack))
    return plan


def _builds_of(release: Release) -> dict[str, str]:
    """Return the plain names of a release's builds, by the builds' own tags."""
    builds = {}
    for spec in release.services.values():
        if is_version_of(image_of(spec), written_name(spec)):
            builds[image_of(spec)] = full_name(written_name(spec))
    return builds


def _check_images(plan: StackPlan, stack: Stack, builds: Mapping[str, str]) -> None:
    """Raise TaskFailed for a build that no node has, and warn of images without a digest."""
    for spec in stack.services:
        image = image_of(spec)
        if image in builds:
            if not plan.snapshot.images.get(image):
                raise TaskFailed(
                    f"nothing was changed, because no node has the build {image} any more",
                    hint="check out the files of that release, and deploy them with --build",
                )
        elif "@" not in image:
            plan.warn(f"the release did not pin {image}, which may now name another version")


def _warn_of_moved_names(plan: StackPlan, builds: Mapping[str, str]) -> None:
    """Warn of other stacks' services with a plain name that goes back to an earlier build."""
    snapshot = plan.snapshot
    for service, spec in snapshot.layout.specs.items():
        if service in snapshot.live:
            continue
        name = full_name(written_name(spec))
        runs_other_build = image_of(spec) not in builds
        if name in builds.values() and runs_other_build:
            plan.warn(
                f"{name} means this release's build again, also for the next deployment of "
                f"service {service}; to prevent that, push its build again first"
            )


def _refuse_unfinished_renames(snapshot: StackSnapshot, stack: Stack, release: Release) -> None:
    """Raise UsageError if a release brings back a service beside its former or its new name."""
    specs = {spec["Name"]: spec for spec in stack.services}
    staying = {name: snapshot.running[name] for name in release.others if name in snapshot.running}
    for new, old in itertools.permutations((staying | specs).values(), 2):
        new_name, old_name = new["Name"], old["Name"]
        returning = [name for name in (new_name, old_name) if name not in snapshot.running]
        if not returning or writers.is_shared(new):
            continue
        data = writers.common_data(snapshot, new, old)
        has_started_beside = old_name in release.beside.get(new_name, ())
        has_taken_its_place = returning == [old_name] and _looks_like_rename(snapshot, new, old)
        if data and (has_started_beside or has_taken_its_place):
            other = old_name if returning[0] == new_name else new_name
            raise UsageError(
                f"nothing was changed, because service {returning[0]} would come back beside "
                f"service {other}, and both would write to {', '.join(data)}",
                hint=f"run `provision deploy releases {stack.name}` to choose another release for "
                "--to; if both may write, deploy files that have both",
            )


def _looks_like_rename(snapshot: StackSnapshot, new: ServiceSpec, old: ServiceSpec) -> bool:
    """Return whether a removed service has once run without another one that has its image."""
    if not writers.has_same_image(new, old):
        return False
    releases = snapshot.releases.by_number.values()
    return any(old["Name"] in r.services and new["Name"] not in r.services for r in releases)
