"""Order the steps that take a stack from its running services to the wanted ones."""

from __future__ import annotations

import copy
from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace

from provision.access.homes import constraints, replicas
from provision.agent.docker.registries import registry_of
from provision.agent.docker.service_state import is_job, needed_retry
from provision.agent.docker.stack_specs import mode_conflict
from provision.cluster.placement.rules import at_home
from provision.errors import TaskFailed
from provision.stacks.planning import left_behind, objects, usage, volume_options, volumes, writers
from provision.stacks.planning.fitting import warn_of_new_addresses
from provision.stacks.planning.images import Images, written_name
from provision.stacks.planning.placement import Placement
from provision.stacks.planning.plan import Plan
from provision.stacks.request import Request
from provision.stacks.specs import (
    STOPPED,
    Row,
    Spec,
    changes,
    container,
    image_of,
    mounts,
    ports,
    put_mount,
    replaces_tasks,
    repository,
)
from provision.stacks.steps import Step
from provision.stacks.steps.history import Amend
from provision.stacks.steps.looking import LookAgain
from provision.stacks.steps.objects import PutService, Remove, SendLogin
from provision.stacks.steps.waiting import AwaitHealth, AwaitPorts, Fail


def stages(
    names: list[str], dependencies: Mapping[str, Mapping[str, str]]
) -> list[tuple[list[str], list[str]]]:
    """Return the stages of a deployment: the services to wait for, and those to deploy then."""
    needs = {
        name: [(n, c != "started") for n, c in dependencies.get(name, {}).items() if n in names]
        for name in names
    }
    levels = dict.fromkeys(names, 0)
    for name in names * len(names):
        levels[name] = max((levels[other] + waits for other, waits in needs[name]), default=0)
    groups = [
        [name for name in names if levels[name] == level] for level in sorted(set(levels.values()))
    ]
    return [
        (sorted({other for name in group for other, waits in needs[name] if waits}), group)
        for group in groups
    ]


class Rollout:
    """The part of a plan that deployments, rollbacks and removals share.

    Parameters:
        request: has the wanted services, with their final images. Their Specs are changed.
        leaving: the services to remove. Renamed ones are added.
        named: services that stay as they are, and may share data with the wanted ones.
    """

    def __init__(
        self,
        plan: Plan,
        request: Request,
        images: Images,
        leaving: Collection[str],
        named: Collection[str],
    ) -> None:
        self._plan, self._snapshot, self._request = plan, plan.snapshot, request
        self._images, self._named, self._timeout = images, named, request.options.timeout
        self._specs = {spec["Name"]: spec for spec in request.stack.services}
        self._current = dict(plan.snapshot.running)
        """The services as they are after the steps so far."""
        self._restarted: set[str] = set()
        self._disturbed: set[str] = set()
        """The services that lose tasks, or get new ones."""
        orphans = [
            n for n in self._current if n not in self._specs and (n in leaving or n not in named)
        ]
        self._renamed = writers.renames(plan, self._specs, orphans, leaving, request.stack.files)
        self.leaving = sorted({*leaving, *self._renamed.values()})
        self._previous: dict[str, tuple[str, str]] = {}
        """The plain and the exact name of the images that services stop running."""

    def steps(self, seeds: Mapping[str, str], *, is_unproven: bool) -> list[Step]:
        """Return the steps. Raises UsageError or TaskFailed for a refusal.

        Parameters:
            is_unproven: tasks must keep running for a while even without a change.
        """
        plan, snapshot, stack = self._plan, self._snapshot, self._request.stack
        for name, spec in self._specs.items():
            if name in self._current and (reason := mode_conflict(self._current[name], spec)):
                raise TaskFailed(reason)
        plan.ends_stack = self._ends_stack()
        creations = list(objects.creations(snapshot, stack))
        kept = self._keep_volumes()
        if plan.questions:  # The data of the services is not known yet.
            return []
        for name, spec in self._specs.items():
            volume_options.keep_options(plan, spec, self._renamed.get(name, name))
            volume_options.warn_of_missing_externals(plan, spec)
        placement = Placement(plan, kept.copies(), self._renamed)
        self._specs = placement.place(self._specs)
        staying = {name: spec for name, spec in self._current.items() if name not in self.leaving}
        after = staying | self._specs
        left_behind.name_unused_data(plan, after, self._renamed)
        rescued = {step.anonymous: step.name for own in kept.moves.values() for step in own}
        outcome = left_behind.Outcome(after, self._renamed, placement.nodes, rescued)

        steps: list[Step] = [
            *self._images.deliveries([*self._specs.values(), *self._pin_previous()]),
            *usage.record(snapshot, outcome, stack.files),
        ]
        moved = [(self._renamed.get(n, n), s.mount) for n, own in kept.moves.items() for s in own]
        steps += (
            [Amend(self._previous, (), moved)] if self._specs and (self._previous or moved) else []
        )
        steps += [*creations, *(step for own in kept.moves.values() for step in own)]
        steps += self._settle(placement, seeds)
        for name in self._specs:
            steps += self._prepare(name, kept)
        for awaited, names in stages(list(self._specs), stack.dependencies):
            if text := placement.why_waiting(awaited):
                raise TaskFailed(
                    f"stack {stack.name} is not deployed, because {text}", hint=placement.advice
                )
            steps += [self._await(awaited, is_unproven)] if awaited else []
            for name in names:
                steps += self._roll_out(name, placement.nodes[name])
        for name in self.leaving:
            steps += self._remove(name)
        warn_of_new_addresses(plan, stack, self._specs, self._restarted)
        left_behind.name_unseen_files(plan, replace(outcome, restarted=self._disturbed))
        if self._request.options.detach or not self._specs:
            return steps
        if text := placement.why_waiting(self._specs):
            return [*steps, Fail(f"stack {stack.name} is deployed, but {text}", placement.advice)]
        on_host = [
            name
            for name, spec in self._specs.items()
            if any(row["Target"] == "host" for row in spec["TaskTemplate"].get("Networks") or ())
        ]
        serving = [
            n
            for n, s in self._specs.items()
            if s.get("EndpointSpec", {}).get("Ports") or n in on_host
        ]
        return [
            *steps,
            self._await(self._specs, is_unproven),
            *([LookAgain(snapshot, plan.left_behind)] if plan.diff and snapshot.copies else []),
            *[AwaitPorts(serving, on_host=on_host)] * bool(serving),
        ]

    def _ends_stack(self) -> bool:
        running = self._snapshot.running
        if self._renamed or running.keys() - set(self.leaving):
            return False
        images = {repository(image_of(spec)) for spec in self._specs.values()}
        return not any(repository(image_of(spec)) in images for spec in running.values())

    def _keep_volumes(self) -> volumes.Volumes:
        snapshot = self._snapshot
        kept = volumes.Volumes(self._plan, self._images, self._specs.values())
        for name, spec in self._specs.items():
            if old := snapshot.live.get(self._renamed.get(name, name)):
                volumes.inherit(spec, old)
        for name, spec in self._specs.items():
            if name not in snapshot.live or self._may_end_tasks(spec):
                kept.keep(spec, self._renamed.get(name, name))
        for name in self.leaving:
            if name not in self._renamed.values() and replicas(snapshot.live[name]) == 1:
                kept.keep(copy.deepcopy(snapshot.live[name]), name, is_leaving=True)
        return kept

    def _may_end_tasks(self, spec: Row) -> bool:
        paths = changes(self._snapshot.live[spec["Name"]], spec)
        is_moved = any(path.startswith(("Mode.", "TaskTemplate.")) for path in paths)
        return is_moved or replaces_tasks(paths) or self._retry(spec["Name"])[1]

    def _retry(self, name: str) -> tuple[str, bool]:
        if name in self._snapshot.stopped:
            return "stopped", True
        return needed_retry(self._snapshot.services[name], self._snapshot.tasks_of(name))

    def _pin_previous(self) -> Iterator[Spec]:
        """Yield the services that leave an image with a plain name, each with the exact one."""
        for name, old in self._snapshot.live.items() if self._specs else ():
            is_left = name in self.leaving or image_of(self._specs.get(name, old)) != image_of(old)
            if is_left and (exact := self._images.previous(old)):
                self._previous[name] = image_of(old), exact
                spec = copy.deepcopy(old)
                container(spec)["Image"] = exact
                yield spec

    def _settle(self, placement: Placement, seeds: Mapping[str, str]) -> Iterator[Step]:
        """Yield the steps that put the data in place, and tie the running services to it."""
        yield from placement.closures
        yield from placement.folders(self._specs, seeds)
        for step in placement.new_homes:
            name = step.home.service
            if name in placement.moving:  # The old version would follow the home, without data.
                yield from self._stop(name, f"to start it on {step.home.node}")
            if name in self._current:
                self._current[name] = at_home(self._current[name])
            yield step
        for name in placement.staying.keys() & self._current.keys():
            pinned = placement.pinned(self._current[name])
            if changes(self._current[name], pinned):
                for reason in ("to its node", "for a rollback too"):
                    yield self._put("Pinned", pinned, reason=reason)

    def _prepare(self, name: str, kept: volumes.Volumes) -> Iterator[Step]:
        """Make the running version one to which Swarm's own rollback can return.

        That rollback restores the previous Spec, in which a plain name would mean the new build,
        and an anonymous volume an empty one.
        """
        old, wanted = self._current.get(name), self._specs[name]
        if not old or replicas(old) == 0 or is_job(old) or self._snapshot.health(name).is_done:
            return
        spec, exact = copy.deepcopy(old), self._previous.get(name, ("", ""))[1]
        is_replaced = written_name(old) == written_name(wanted) and exact != image_of(wanted)
        if exact and is_replaced and "@" not in exact:
            container(spec)["Image"] = exact
        for step in kept.moves.get(name, ()):
            if (mount := mounts(wanted).get(step.target, {})).get("Source") == step.name:
                put_mount(spec, step.target, mount)
        if spec != old and replaces_tasks(changes(spec, wanted)):
            if spec.get("UpdateConfig", {}).get("FailureAction") == "rollback":
                spec["UpdateConfig"]["FailureAction"] = "pause"
            yield self._put("Restarted", spec, reason="as it is, to allow a rollback to it")
            yield AwaitHealth({name: spec}, self._timeout, [name], may_fail=True)

    def _roll_out(self, name: str, nodes: Collection[str]) -> Iterator[Step]:
        spec, snapshot = self._specs[name], self._snapshot
        gone = writers.in_the_way(self._plan, spec, self._specs, self.leaving, self._named, nodes)
        if former := self._renamed.get(name):
            self._plan.say(
                f"note: service {name} takes over the data of {former}, after that has stopped"
            )
            gone = sorted({*gone, former})
        # One that was updated before this one has only its old tasks to lose.
        updated = [other for other in gone if other in self._specs and other in self._plan.diff]
        gone = [other for other in gone if other not in updated]
        for other in gone:
            yield from (
                self._remove(other)
                if other in self.leaving
                else self._stop(other, f"to hand its data to {name}")
            )
        numbers = {port["PublishedPort"] for port in ports(spec)}
        for other in self.leaving:
            if any(port["PublishedPort"] in numbers for port in ports(snapshot.running[other])):
                yield from self._remove(other)
        is_stopped = STOPPED in self._current.get(name, {}).get("Labels", {})
        if step := self._update(name):
            yield from writers.handover(
                snapshot, spec, [*gone, *[name] * is_stopped], updated, self._timeout
            )
            yield step
        elif registry_of(image_of(spec)) in self._request.logins and not (
            is_job(spec) or snapshot.health(name).finished
        ):
            yield SendLogin(name, image_of(spec))  # It would make finished tasks run again.

    def _update(self, name: str) -> Step | None:
        spec, old, diff = self._specs[name], self._current.get(name), self._plan.diff
        if old is None:
            diff[name] = {"exists": (False, True)}
            return self._put("Created", spec)
        paths, (problem, is_forced) = changes(old, spec), self._retry(name)
        if not (paths or problem):
            return None
        diff[name] = changes(self._snapshot.running[name], spec) or {"state": (problem, "started")}
        if is_forced or replaces_tasks(paths):
            self._restarted.add(name)
        if name in self._restarted or problem or self._changes_tasks(old, spec, paths):
            self._disturbed.add(name)
        # A new container already is a new task, and the old version's tasks may still run.
        is_forced &= not any(".ContainerSpec." in path for path in paths)
        return self._put("Updated" if paths else "Retried", spec, is_forced=is_forced)

    def _changes_tasks(self, old: Row, spec: Row, paths: Collection[str]) -> bool:
        """Return whether an update that keeps running tasks can end some, or replace ended ones."""
        if is_job(spec) or (replicas(spec) or 0) < (replicas(old) or 0):
            return True
        is_rescheduled = any(path.startswith(("Mode.", "TaskTemplate.")) for path in paths)
        return is_rescheduled and not self._snapshot.health(spec["Name"]).running

    def _put(self, verb: str, spec: Spec, *, is_forced: bool = False, reason: str = "") -> Step:
        self._current[spec["Name"]] = spec
        row = self._snapshot.services.get(spec["Name"])
        return PutService(verb, row["ID"] if row else "", spec, is_forced, reason)

    def _stop(self, name: str, reason: str) -> Iterator[Step]:
        spec = copy.deepcopy(self._current[name])
        if STOPPED in spec["Labels"] or is_job(spec):
            return
        spec["Labels"][STOPPED] = "true"
        self._disturbed.add(name)
        if replicas(spec) is None:
            placement = spec["TaskTemplate"].setdefault("Placement", {})
            placement["Constraints"] = [*constraints(spec), f"node.labels.{STOPPED}==true"]
        else:
            spec["Mode"] = {"Replicated": {"Replicas": 0}}
        yield self._put("Stopped", spec, reason=reason)

    def _remove(self, name: str) -> Iterator[Step]:
        if self._current.pop(name, None):
            self._plan.diff[name] = {"exists": (True, False)}
            yield Remove("services", name, self._snapshot.services[name]["ID"])

    def _await(self, names: Collection[str], is_unproven: bool) -> Step:
        needs = (pair for own in self._request.stack.dependencies.values() for pair in own.items())
        finishing = [name for name, condition in needs if condition == "completed"]
        specs = {name: self._specs[name] for name in names}
        return AwaitHealth(specs, self._timeout, list(self._plan.diff), finishing, is_unproven)
