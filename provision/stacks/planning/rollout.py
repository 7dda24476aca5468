"""Order the steps that take a stack from its running services to the wanted ones."""

import copy
from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace
from typing import NamedTuple

from provision.agent.docker.registries import registry_of
from provision.agent.docker.service_state import is_job
from provision.agent.docker.stack_specs import mode_conflict
from provision.cluster.placement.rules import at_home
from provision.docker_types import (
    ServiceSpec,
    attachments,
    container,
    declared_ports,
    image_of,
    replicas,
)
from provision.errors import TaskFailed
from provision.notices import Notice
from provision.stacks.planning import left_behind, objects, usage, volume_options, volumes, writers
from provision.stacks.planning.fitting import warn_of_new_addresses
from provision.stacks.planning.frozen_data import freeze
from provision.stacks.planning.images import Images, written_name
from provision.stacks.planning.late_renames import LateRename, find_late_renames
from provision.stacks.planning.losses import refuse_losses
from provision.stacks.planning.memory_volumes import MemoryVolumes
from provision.stacks.planning.placement import Placement
from provision.stacks.planning.plan import StackPlan
from provision.stacks.planning.programs import renewed_targets
from provision.stacks.planning.renames import find_renames, was_in_files
from provision.stacks.planning.service_changes import ServiceChanges, may_end_tasks
from provision.stacks.request import StackRequest
from provision.stacks.specs import (
    add_started_beside,
    changes,
    mounts,
    ports,
    put_mount,
    replaces_tasks,
    repository,
    started_beside,
)
from provision.stacks.steps import Step
from provision.stacks.steps.data import AwaitStop, SetAside
from provision.stacks.steps.history import Amend
from provision.stacks.steps.looking import LookAgain
from provision.stacks.steps.objects import SendLogin
from provision.stacks.steps.waiting import AwaitHealth, AwaitPorts, Fail


class Stage(NamedTuple):
    """The services to wait for, and those to deploy then."""

    awaited: list[str]
    services: list[str]


class _PreviousImage(NamedTuple):
    """The plain and the exact name of an image that a service stops running."""

    plain: str
    exact: str


def stages(names: list[str], dependencies: Mapping[str, Mapping[str, str]]) -> list[Stage]:
    """Return the stages of a deployment, in order.

    Parameters:
        dependencies: by service, the services that it depends on, each with the condition.
    """
    conditions = {}
    for name in names:
        declared = dependencies.get(name, {})
        conditions[name] = {other: declared[other] for other in declared if other in names}
    levels = _levels(names, conditions)

    result = []
    for level in sorted(set(levels.values())):
        services = [name for name in names if levels[name] == level]
        awaited = set()
        for name in services:
            for other, condition in conditions[name].items():
                if condition != "started":
                    awaited.add(other)
        result.append(Stage(sorted(awaited), services))
    return result


def _levels(names: list[str], conditions: Mapping[str, Mapping[str, str]]) -> dict[str, int]:
    """Return how many waits come before each service. The condition "started" needs no wait."""
    levels = dict.fromkeys(names, 0)
    for _ in names:  # No chain of dependencies needs more passes than there are services.
        for name in names:
            level = 0
            for other, condition in conditions[name].items():
                earliest = levels[other] if condition == "started" else levels[other] + 1
                level = max(level, earliest)
            levels[name] = level
    return levels


class Rollout:
    """The part of a plan that deployments, rollbacks and removals share.

    Parameters:
        request: has the wanted services, with their final images. Their Specs are changed.
        leaving: the services to remove. Renamed ones are added.
        named: services that stay as they are, and may share data with the wanted ones.
        written: the wanted services as their files have them.
    """

    def __init__(
        self,
        plan: StackPlan,
        request: StackRequest,
        images: Images,
        leaving: Collection[str],
        named: Collection[str],
        written: Collection[ServiceSpec] = (),
    ) -> None:
        self._plan = plan
        self._snapshot = plan.snapshot
        self._request = request
        self._images = images
        self._named = named
        self._written = written
        self._timeout = request.options.timeout
        self._specs = {spec["Name"]: spec for spec in request.stack.services}
        self._services = ServiceChanges(plan)
        self._previous_images: dict[str, _PreviousImage] = {}

        unwanted = [name for name in plan.snapshot.running if name not in self._specs]
        self._orphans = [name for name in unwanted if name in leaving or name not in named]
        self._renamed = find_renames(plan, self._specs, self._orphans, leaving, request.stack.files)
        self.leaving = sorted({*leaving, *self._renamed.values()})
        self._late_renames: list[LateRename] = []

    def steps(self, seeds: Mapping[str, str], *, is_unproven: bool) -> list[Step]:
        """Return the steps. Raises UsageError or TaskFailed for a refusal.

        Parameters:
            seeds: the project's paths with the first contents of the stack's folders, by folder.
            is_unproven: tasks must keep running for a while even without a change.
        """
        plan = self._plan
        stack = self._request.stack
        self._refuse_changed_modes()
        plan.ends_stack = self._ends_stack()
        creations = list(objects.creations(self._snapshot, stack))
        kept_volumes = self._keep_volumes()
        if plan.questions:  # The data of the services is not known yet.
            return []
        self._late_renames = find_late_renames(plan, self._specs, self.leaving)
        memory_volumes = MemoryVolumes(plan, self._specs, self.leaving)
        placement = self._place_services(kept_volumes, memory_volumes)
        outcome = self._outcome(placement, kept_volumes)
        left_behind.name_unused_data(plan, outcome, self._replaced())

        previous_specs = self._pin_previous_images()
        steps: list[Step] = []
        steps += self._images.deliveries([*self._specs.values(), *previous_specs])
        steps += usage.record(self._snapshot, outcome, stack.files)
        steps += self._amend_releases(kept_volumes)
        steps += creations
        steps += kept_volumes.all_moves()
        steps += memory_volumes.steps(self._services, self._timeout)
        steps += self._put_data_in_place(placement, seeds)
        for name in self._specs:
            steps += self._prepare_for_rollback(name, kept_volumes)
        steps += self._deploy_in_stages(placement, is_unproven)
        former_names = [rename.old_name for rename in self._late_renames]
        for name in (*former_names, *self.leaving):
            steps += self._remove(name)

        warn_of_new_addresses(plan, stack, self._specs, self._services.restarted)
        left_behind.name_unseen_files(plan, replace(outcome, restarted=self._services.disturbed))
        refuse_losses(plan, self._request)
        if self._specs and not self._request.options.detach:
            steps += self._check_result(placement, outcome, is_unproven)
        return steps

    def _former_name(self, name: str) -> str:
        return self._renamed.get(name, name)

    def _replaced(self) -> list[str]:
        """Return the services that the plan removes, or that these files once had and now lack."""
        files = self._request.stack.files
        dropped = [name for name in self._orphans if was_in_files(self._snapshot, name, files)]
        return sorted({*self.leaving, *dropped} - {*self._renamed.values()})

    def _refuse_changed_modes(self) -> None:
        """Raise TaskFailed if a service would get another mode, which a swarm does not allow."""
        for name, spec in self._specs.items():
            if name not in self._snapshot.running:
                continue
            reason = mode_conflict(self._snapshot.running[name], spec)
            if reason:
                raise TaskFailed(reason)

    def _ends_stack(self) -> bool:
        """Return whether no service goes on, not even under another name or with its image."""
        running = self._snapshot.running
        if self._renamed:
            return False
        if any(name not in self.leaving for name in running):
            return False
        old_images = {repository(image_of(spec)) for spec in running.values()}
        new_images = {repository(image_of(spec)) for spec in self._specs.values()}
        return old_images.isdisjoint(new_images)

    def _keep_volumes(self) -> volumes.Volumes:
        """Name the anonymous volumes of the services that are new, get new tasks or are removed."""
        live = self._snapshot.live
        is_from_files = bool(self._request.stack.files)
        specs = self._specs.values()
        kept_volumes = volumes.Volumes(
            self._plan, self._images, specs, renews=is_from_files, written=self._written
        )
        # All services get their present volumes first, so that no new volume takes such a name.
        for name, spec in self._specs.items():
            old = live.get(self._former_name(name))
            if old:
                volumes.inherit(spec, old)
            if old and volumes.unclaimed_volumes(spec, old):
                volumes.inherit_image_volumes(spec, old, self._images.details(spec, pulls=True))
        for name, spec in self._specs.items():
            if name not in live or may_end_tasks(self._snapshot, spec) or renewed_targets(spec):
                kept_volumes.keep(spec, self._former_name(name))
        for name in self.leaving:
            is_renamed = name in self._renamed.values()
            if not is_renamed and replicas(live[name]) == 1:
                kept_volumes.keep(copy.deepcopy(live[name]), name, is_leaving=True)
        return kept_volumes

    def _place_services(
        self, kept_volumes: volumes.Volumes, memory_volumes: MemoryVolumes
    ) -> Placement:
        """Find out where the wanted services have their data, and give them their constraints."""
        for name, spec in self._specs.items():
            former_name = self._former_name(name)
            volume_options.keep_options(self._plan, spec, former_name, memory_volumes.names)
            freeze(self._snapshot, spec, former_name, self._specs, self._orphans)
            add_started_beside(spec, started_beside(self._snapshot.running.get(name, spec)))
        copies = memory_volumes.copies(kept_volumes.copies())
        placement = Placement(self._plan, copies, self._renamed)
        self._specs = placement.place(self._specs)
        return placement

    def _outcome(self, placement: Placement, kept_volumes: volumes.Volumes) -> left_behind.Outcome:
        """Return the stack after the plan, with the services that the plan leaves alone."""
        running = self._snapshot.running
        staying = {name: spec for name, spec in running.items() if name not in self.leaving}
        rescued = {move.anonymous: move.name for move in kept_volumes.all_moves()}
        return left_behind.Outcome(
            staying | self._specs, self._renamed, placement.nodes, rescued, kept_volumes.renewed
        )

    def _pin_previous_images(self) -> list[ServiceSpec]:
        """Return the services that leave an image with a plain name, each with the exact one."""
        if not self._specs:  # A removed stack cannot be rolled back.
            return []
        pinned_specs = []
        for name, old in self._snapshot.live.items():
            gets_other_image = name in self._specs and image_of(self._specs[name]) != image_of(old)
            if not (gets_other_image or name in self.leaving):
                continue
            exact_name = self._images.previous(old)
            if exact_name:
                self._previous_images[name] = _PreviousImage(image_of(old), exact_name)
                spec = copy.deepcopy(old)
                container(spec)["Image"] = exact_name
                pinned_specs.append(spec)
        return pinned_specs

    def _amend_releases(self, kept_volumes: volumes.Volumes) -> Iterator[Step]:
        """Yield the step that gives the releases the exact images and named volumes, if any.

        ``_pin_previous_images`` has found those images. A rollback then gets them, and the data.
        """
        if not self._specs:  # The stack is removed, with its releases.
            return
        named_mounts = []
        for name, moves in kept_volumes.moves.items():
            named_mounts += [(self._former_name(name), move.mount) for move in moves]
        if self._previous_images or named_mounts:
            yield Amend(self._previous_images, jobs=(), volumes=named_mounts)

    def _put_data_in_place(self, placement: Placement, seeds: Mapping[str, str]) -> Iterator[Step]:
        """Yield the steps that create folders and homes, and tie the running services to them."""
        current = self._services.current
        yield from placement.closures
        yield from placement.folders(self._specs, seeds)
        for set_home in placement.new_homes:
            name = set_home.home.service
            if name in placement.moving:  # The old version would follow the home, without data.
                yield from self._services.stop(name, f"to start it on {set_home.home.node}")
            if name in current:  # SetHome adds the constraint to a running service.
                current[name] = at_home(current[name])
            yield set_home
        for name in placement.staying.keys() & current.keys():
            pinned = placement.pinned(current[name])
            if changes(current[name], pinned):
                # The second update puts the pin into the previous Spec, to which Swarm rolls back.
                yield self._services.put("Pinned", pinned, reason="to its node")
                yield self._services.put("Pinned", pinned, reason="for a rollback too")

    def _prepare_for_rollback(self, name: str, kept_volumes: volumes.Volumes) -> Iterator[Step]:
        """Make the running version one to which Swarm's own rollback can return.

        That rollback restores the previous Spec, in which a plain name would mean the new build,
        and an anonymous volume an empty one.
        """
        old = self._services.current.get(name)
        if not old or replicas(old) == 0:
            return
        if is_job(old) or self._snapshot.health(name).is_done:  # An update would run it again.
            return
        wanted = self._specs[name]
        if writers.must_stop_first(old, wanted):  # Swarm does not roll back from a stopped service.
            return
        prepared = copy.deepcopy(old)
        replaced_build = self._replaced_build(old, wanted)
        if replaced_build:
            container(prepared)["Image"] = replaced_build
        for move in kept_volumes.moves.get(name, ()):
            wanted_mount = mounts(wanted).get(move.target, {})
            if wanted_mount.get("Source") == move.name:
                put_mount(prepared, move.target, wanted_mount)
        if prepared == old:
            return
        if not replaces_tasks(changes(prepared, wanted)):  # The update itself does just this.
            return

        # A rollback of this restart would return to the Spec that it is meant to replace.
        if prepared.get("UpdateConfig", {}).get("FailureAction") == "rollback":
            prepared["UpdateConfig"]["FailureAction"] = "pause"
        yield self._services.put(
            "Restarted", prepared, reason="as it is, to allow a rollback to it"
        )
        yield AwaitHealth({name: prepared}, self._timeout, [name], may_fail=True)

    def _replaced_build(self, old: ServiceSpec, wanted: ServiceSpec) -> str:
        """Return the own tag of a running build whose plain name now means another one, or ""."""
        previous = self._previous_images.get(wanted["Name"])
        if previous is None or "@" in previous.exact:  # With a digest, it comes from a registry.
            return ""
        has_same_name = written_name(old) == written_name(wanted)
        if has_same_name and previous.exact != image_of(wanted):
            return previous.exact
        return ""

    def _deploy_in_stages(self, placement: Placement, is_unproven: bool) -> Iterator[Step]:
        """Yield the steps for the wanted services, in the order of their dependencies.

        Raises:
            TaskFailed: a service that others wait for cannot run at its home.
        """
        stack = self._request.stack
        for stage in stages(list(self._specs), stack.dependencies):
            reason = placement.why_waiting(stage.awaited)
            if reason:
                raise TaskFailed(
                    f"stack {stack.name} is not deployed, because {reason}", hint=placement.advice
                )
            if stage.awaited:
                yield self._await(stage.awaited, is_unproven)
            for name in stage.services:
                yield from self._deploy_service(name, placement.nodes[name])

    def _deploy_service(self, name: str, nodes: Collection[str]) -> Iterator[Step]:
        """Yield the steps that free a service's data and ports, and then create or update it."""
        spec = self._specs[name]
        stopped = []
        updated = []
        for other in self._earlier_writers(name, nodes):
            if other in self._specs and other in self._plan.diff:
                updated.append(other)  # An earlier step has left it only its old tasks to lose.
                continue
            stopped.append(other)
            if other in self.leaving:
                yield from self._remove(other)
            else:
                yield from self._services.stop(other, f"to hand its data to {name}")
        yield from self._free_ports(spec)

        if self._outlasts_swarms_patience(spec):
            yield from self._services.stop(name, "because it may need more than a minute for that")
        if self._services.is_stopped(name):
            stopped.append(name)
        step = self._services.deploy(spec)
        if step:
            volume_options.refuse_missing_externals(self._snapshot, spec, nodes)
            yield from writers.handover(self._snapshot, spec, stopped, updated, self._timeout)
            yield step
        elif self._needs_login(spec):
            yield SendLogin(name, image_of(spec))

    def _outlasts_swarms_patience(self, spec: ServiceSpec) -> bool:
        """Return whether an update would replace a running task that may be slow to stop."""
        name = spec["Name"]
        old = self._services.current.get(name)
        if not old or not writers.must_stop_first(old, spec):
            return False
        is_running = any(task.is_running for task in self._snapshot.containers_of(name))
        return is_running and self._services.replaces_tasks(spec)

    def _remove(self, name: str) -> Iterator[Step]:
        """Yield the steps that remove a service, after any that runs under its new name stops."""
        current = self._services.current
        for rename in self._late_renames:
            new_name = rename.new_name
            if rename.old_name == name and name in current and new_name in current:
                yield from self._services.stop(new_name, f"so that {name} saves its data last")
                yield AwaitStop([new_name], {}, self._snapshot.engines, self._timeout)
                node = self._snapshot.last_node(name)
                if node in self._snapshot.copies:
                    yield SetAside(new_name, node, rename.data)
        yield from self._services.remove(name)

    def _earlier_writers(self, name: str, nodes: Collection[str]) -> list[str]:
        """Return the services whose data a service takes over, including its former self."""
        earlier_writers = writers.in_the_way(
            self._plan, self._specs[name], self._specs, self.leaving, self._named, nodes
        )
        for rename in self._late_renames:
            if rename.new_name == name and rename.old_name not in earlier_writers:
                earlier_writers.append(rename.old_name)
        former_name = self._renamed.get(name)
        if not former_name:
            return earlier_writers
        self._plan.say(
            Notice.note(
                f"service {name} takes over the data of {former_name}, after that has stopped"
            )
        )
        return sorted({*earlier_writers, former_name})

    def _free_ports(self, spec: ServiceSpec) -> Iterator[Step]:
        """Yield the early removal of the leaving services that publish one of a service's ports."""
        for other in self.leaving:
            if _published_ports(spec) & _published_ports(self._snapshot.running[other]):
                yield from self._remove(other)

    def _needs_login(self, spec: ServiceSpec) -> bool:
        """Return whether an unchanged service gets the login for its image's registry."""
        if registry_of(image_of(spec)) not in self._request.logins:
            return False
        # Sending it would make finished tasks run again.
        return not is_job(spec) and not self._snapshot.health(spec["Name"]).finished

    def _check_result(
        self, placement: Placement, outcome: left_behind.Outcome, is_unproven: bool
    ) -> Iterator[Step]:
        """Yield the steps that check the tasks, their mounts and their ports at the end."""
        reason = placement.why_waiting(self._specs)
        if reason:
            stack_name = self._request.stack.name
            yield Fail(f"stack {stack_name} is deployed, but {reason}", placement.advice)
            return
        yield self._await(self._specs, is_unproven)
        if self._plan.diff and self._snapshot.copies:
            yield LookAgain(
                self._snapshot,
                self._plan.left_behind,
                self._request.options.delete_volumes,
                outcome.rescued,
            )
        on_host = [name for name, spec in self._specs.items() if _uses_host_network(spec)]
        serving = [
            name for name, spec in self._specs.items() if _has_ports(spec) or name in on_host
        ]
        if serving:
            yield AwaitPorts(serving, on_host=on_host)

    def _await(self, names: Collection[str], is_unproven: bool) -> Step:
        """Return the step that waits until services run, or have finished if others need that."""
        must_finish = []
        for conditions in self._request.stack.dependencies.values():
            must_finish += [other for other in conditions if conditions[other] == "completed"]
        specs = {name: self._specs[name] for name in names}
        return AwaitHealth(specs, self._timeout, list(self._plan.diff), must_finish, is_unproven)


def _published_ports(spec: ServiceSpec) -> set[int]:
    return {port["PublishedPort"] for port in ports(spec)}


def _has_ports(spec: ServiceSpec) -> bool:
    """Return whether a service publishes ports, also under numbers that Swarm chooses."""
    return bool(declared_ports(spec))


def _uses_host_network(spec: ServiceSpec) -> bool:
    return any(network["Target"] == "host" for network in attachments(spec))
