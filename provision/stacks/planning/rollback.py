"""Plan `deploy rollback`: return a stack to one of its releases."""

from __future__ import annotations

import copy
from dataclasses import replace

from provision.agent.docker.registries import full_name
from provision.cluster.images.names import is_version_of
from provision.compose.stack import Stack
from provision.errors import TaskFailed, UsageError
from provision.stacks.planning import objects
from provision.stacks.planning.images import Images, written_name
from provision.stacks.planning.plan import Plan
from provision.stacks.planning.rollout import Rollout
from provision.stacks.planning.volumes import inherit
from provision.stacks.releases import Release
from provision.stacks.request import Request
from provision.stacks.snapshot import Snapshot
from provision.stacks.specs import image_of, references
from provision.stacks.steps.history import Select
from provision.stacks.steps.images import NameImage


def choose(snapshot: Snapshot, number: int | None) -> Release:
    """Return a release by its number, or else the usual goal. Raises UsageError without one."""
    history, stack = snapshot.releases, snapshot.stack
    if (current := history.current) is None:
        raise UsageError(
            f"stack {stack} has no release, because no deployment of it was seen to succeed",
            hint=f"run `provision deploy stack {stack}` with files that work",
        )
    services = copy.deepcopy(current.services)
    for name in services.keys() & snapshot.live.keys():
        inherit(services[name], snapshot.live[name])
    differing = replace(current, services=services).differing(snapshot.live)
    is_running = history.is_settled and set(differing) <= set(current.jobs)
    if release := history.by_number.get(
        number or (current.parent if is_running else current.number)
    ):
        return release
    raise UsageError(
        f"stack {stack} has no release {number or f'before release {current.number}, which runs'}",
        hint=f"run `provision deploy releases {stack}` to list the numbers for --to",
    )


def stack_of(name: str, release: Release, *, runs_jobs: bool) -> Stack:
    """Return the stack that a rollback deploys."""
    specs = [spec for n, spec in release.services.items() if runs_jobs or n not in release.jobs]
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


def plan_rollback(snapshot: Snapshot, request: Request, number: int | None) -> Plan:
    """Return the plan for the result of ``stack_of``. Raises TaskFailed if a build is lost."""
    plan, release = Plan(snapshot), choose(snapshot, number)
    stack = replace(request.stack, services=copy.deepcopy(request.stack.services))
    plan.say(f"returning to release {release.number} of {release.time}")
    builds = {
        image_of(spec): full_name(written_name(spec))
        for spec in release.services.values()
        if is_version_of(image_of(spec), written_name(spec))
    }
    for image in map(image_of, stack.services):
        if image in builds and not snapshot.images.get(image):
            raise TaskFailed(
                f"nothing was changed, because no node has the build {image} any more",
                hint="check out the files of that release, and deploy them with --build",
            )
        if image not in builds and "@" not in image:
            plan.warn(f"the release did not pin {image}, which may now name another version")
    for other, spec in snapshot.layout.specs.items():
        name = full_name(written_name(spec))
        if other not in snapshot.live and name in builds.values() and image_of(spec) not in builds:
            plan.warn(
                f"{name} means this release's build again, also for the next deployment of "
                f"service {other}; to prevent that, push its build again first"
            )
    wanted = [spec["Name"] for spec in stack.services]
    outdated = [job for job in release.differing(snapshot.live) if job not in wanted]
    for job in outdated:
        plan.say(f"note: {job} does not run again, and its work stays; --run-jobs runs it")
    known = [*release.services, *release.others]
    surplus = [name for name in snapshot.live if name in outdated or name not in known]
    rollout = Rollout(plan, replace(request, stack=stack), Images(plan, request), surplus, known)
    steps = rollout.steps({}, is_unproven=True)
    plan.steps.append(Select(release.number, False))
    plan.steps += [*(NameImage(*pair) for pair in builds.items()), *steps]
    plan.steps += [Select(release.number, True), objects.expiry(snapshot, stack)]
    return plan
