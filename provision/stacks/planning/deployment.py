"""Plan `deploy stack`: turn the files into the services that should run, and record a release."""

from __future__ import annotations

import copy
from dataclasses import replace

from provision.access.homes import replicas
from provision.agent.docker.service_state import is_server
from provision.agent.docker.stack_specs import keep_earlier_sources
from provision.compose.conflicts import check_stack
from provision.compose.mistakes import Mistakes
from provision.compose.stack import Stack
from provision.stacks.planning import objects, volumes
from provision.stacks.planning.carry_over import carry_over, is_carried_over
from provision.stacks.planning.fitting import fit
from provision.stacks.planning.images import Images, written_name
from provision.stacks.planning.mounts import Mounts
from provision.stacks.planning.plan import Plan
from provision.stacks.planning.rollout import Rollout
from provision.stacks.request import Request
from provision.stacks.snapshot import Snapshot
from provision.stacks.specs import Row, changes, container, mounts, replaces_tasks
from provision.stacks.steps import Step
from provision.stacks.steps.history import Amend, Record, RecordFirst, Select
from provision.stacks.steps.images import NoteVolumes, unmounted_note


def plan_deployment(snapshot: Snapshot, request: Request) -> Plan:
    """Return the plan of a deployment.

    Raises:
        DataError: the swarm would refuse a part of the files.
        UsageError: the deployment could lose data.
        TaskFailed: an existing object cannot change as the files want.
    """
    plan, options, mistakes = Plan(snapshot, can_roll_back=True), request.options, Mistakes()
    stack = replace(request.stack, **copy.deepcopy(request.stack.data()))
    images, paths = Images(plan, request), Mounts(plan, request, stack)
    with mistakes.collect():
        paths.resolve()
    images.choose(stack.services)
    bare = [spec["Name"] for spec in stack.services if not container(spec).get("Args")]
    for spec in (s for s in stack.services if s["Name"] in bare and s["Name"] in snapshot.running):
        images.add_command(spec, pulls=False)
    declared = _carried_over(plan, stack)
    stack = fit(declared, snapshot, plan.warn)
    replaced = [spec for spec in stack.services if _gets_new_tasks(snapshot, spec)]
    images.pin(replaced)
    for spec in (spec for spec in replaced if spec["Name"] in bare):
        images.add_command(spec, pulls=True)

    names = [spec["Name"] for spec in stack.services]
    absent = [name for name in snapshot.running if name not in names]
    rollout = Rollout(
        plan, replace(request, stack=stack), images, absent if options.prune else [], stack.inactive
    )
    with mistakes.collect():
        staying = [r for r in snapshot.objects.services if r["Spec"]["Name"] not in rollout.leaving]
        check_stack(declared, replace(snapshot.objects, services=staying))
    mistakes.raise_all()
    if orphans := [name for name in absent if name not in (*rollout.leaving, *stack.inactive)]:
        plan.say(f"note: the files lack {', '.join(orphans)}, which only --prune removes")

    steps = rollout.steps(paths.seeds, is_unproven=not snapshot.releases.is_settled)
    if plan.questions:
        return plan
    if any(step.effects() for step in steps):
        plan.steps += [RecordFirst(snapshot.running)] * _lacks_first_release(plan, request)
        plan.steps += [Amend({}, _late_jobs(snapshot)), Select(None, False)]
    elif not (options.detach or all(snapshot.health(name).is_healthy for name in names)):
        plan.steps.append(Select(None, False))
    plan.steps += [*steps, *_note_volumes(plan, stack, images)]
    if not options.detach:
        once = [
            s["Name"]
            for s in stack.services
            if _runs_once(s) and s["Name"] not in _late_jobs(snapshot)
        ]
        plan.steps.append(Record(names, stack.dependencies, once))
    plan.steps.append(objects.expiry(snapshot, stack))
    return plan


def _carried_over(plan: Plan, stack: Stack) -> Stack:
    """Return the stack with what its running services keep."""
    snapshot, lasting = plan.snapshot, []
    for spec in stack.services:
        name, old = spec["Name"], snapshot.running.get(spec["Name"])
        for warning in keep_earlier_sources(old or {}, spec):
            plan.warn(f"service {name} {warning}")
        if old:
            volumes.inherit(spec, old)
        states = {task["Status"]["State"] for task in snapshot.tasks_of(name)}
        lasting += [name] * ("running" in states and "complete" not in states)
    return carry_over(stack, snapshot.live, lasting, plan.warn)


def _gets_new_tasks(snapshot: Snapshot, spec: Row) -> bool:
    """Return whether a service's tasks are replaced, or have never worked in this version."""
    name, good = spec["Name"], snapshot.releases.current
    if name not in snapshot.live or replaces_tasks(changes(snapshot.live[name], spec)):
        return True
    is_proven = good and name in good.services and name not in good.differing(snapshot.live)
    health = snapshot.health(name)
    has_failed = any(
        t["Status"]["State"] in ("failed", "rejected") for t in (*health.failed, *health.dead)
    )
    return has_failed and not is_proven


def _lacks_first_release(plan: Plan, request: Request) -> bool:
    """Return whether the stack works without a release, so that there would be no way back."""
    snapshot = plan.snapshot
    if snapshot.releases.current or request.options.detach or not snapshot.running:
        return False
    # A deployment that ended while it waited for a dependency has left only a part of the stack.
    is_partial = any(
        condition != "started"
        and other in snapshot.running
        and not is_carried_over(snapshot.running[other])
        for name, needs in request.stack.dependencies.items()
        for other, condition in needs.items()
        if name not in snapshot.running
    )
    return not is_partial and all(snapshot.health(name).is_healthy for name in snapshot.running)


def _late_jobs(snapshot: Snapshot) -> list[str]:
    """Return the services of the current release that finished only after its deployment."""
    if (release := snapshot.releases.current) is None:
        return []
    others = {*release.jobs, *release.differing(snapshot.live)}
    return [n for n in release.services if n not in others and snapshot.health(n).is_done]


def _runs_once(spec: Row) -> bool:
    is_once = spec["TaskTemplate"].get("RestartPolicy", {}).get("Condition") == "none"
    return is_once and bool(replicas(spec)) and not is_server(spec)


def _note_volumes(plan: Plan, stack: Stack, images: Images) -> list[Step]:
    """Name the ``VOLUME``s that are not kept, until a service was deployed with that image."""
    unmounted, unknown = {}, []
    for spec in stack.services:
        old = plan.snapshot.running.get(spec["Name"])
        if old and written_name(old) == written_name(spec) and not is_carried_over(old):
            continue
        if image := images.details(spec, pulls=False):
            unmounted[spec["Name"]] = [path for path in image.volumes if path not in mounts(spec)]
        else:
            unknown.append(spec)
    plan.say(unmounted_note(unmounted))
    return [NoteVolumes(unknown)] if unknown else []
