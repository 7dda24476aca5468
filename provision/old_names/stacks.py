"""The deployment functions of earlier releases, on today's planners and steps."""

from __future__ import annotations

import copy
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, TypeVar

from provision import deprecation
from provision.agent.cluster.swarm_lock import STEPS
from provision.agent.docker.engine_api import Engine
from provision.agent.docker.registries import full_name
from provision.agent.docker.service_state import Health, assess, is_job
from provision.agent.docker.stack import StackChange
from provision.agent.docker.stack_specs import STACK_LABEL
from provision.agent.docker.task_ends import tasks_of
from provision.agent.modules.docker_stack import SPEC
from provision.agent.task import ModuleFailed, ModuleTask
from provision.cli.output import progress as show_progress
from provision.cluster.cluster import Cluster
from provision.cluster.connections.engines import engine_errors, manager_of
from provision.cluster.executor.lock import Lock
from provision.cluster.images.names import is_version_of
from provision.cluster.images.source import ImageSource
from provision.compose.stack import Stack
from provision.errors import TaskFailed
from provision.stacks import commands, request
from provision.stacks.commands import Progress
from provision.stacks.executor import execute
from provision.stacks.observe import observe
from provision.stacks.planning.images import Images, written_name
from provision.stacks.planning.plan import StackPlan
from provision.stacks.releases import Release
from provision.stacks.snapshot import StackSnapshot
from provision.stacks.specs import Row, image_of, stack_of
from provision.stacks.steps.images import NameImage
from provision.stacks.steps.objects import REMOVAL_TIMEOUT
from provision.terminal import clean

T = TypeVar("T")
Built = Mapping[str, ImageSource | None]

_locks: ContextVar[Mapping[str, tuple[ExitStack, Engine, Progress]]] = ContextVar("locks")


@dataclass(frozen=True, slots=True)
class DeployOptions(request.DeployOptions):
    """Options of a deployment, which by default asks no registry."""

    resolve_image: str = "never"


def _lock(engine: Engine, stack: str, progress: Progress) -> Lock:
    return Lock(lambda step, *arguments: STEPS[step](engine, *arguments), stack, progress)


@contextmanager
def locked(engine: Engine, stack: str, progress: Progress) -> Iterator[None]:
    """Hold a stack's lock during a block that may call the other functions of this module."""
    with ExitStack() as lock:
        lock.enter_context(_lock(engine, stack, progress).held())
        token = _locks.set({**_locks.get({}), stack: (lock, engine, progress)})
        try:
            yield
        finally:
            _locks.reset(token)


@contextmanager
def _lent_lock(stack: str, check: bool) -> Iterator[None]:
    """Release the caller's lock during one of today's commands, which takes it itself."""
    if check or stack not in _locks.get({}):
        yield
        return
    lock, engine, progress = _locks.get()[stack]
    lock.close()
    try:
        yield
    finally:
        lock.enter_context(_lock(engine, stack, progress).held())


def exclusively(
    stack: str, run: Callable[[Cluster], T], *, check: bool = False
) -> Callable[[Cluster], T]:
    """Return a function that holds the stack's lock while it runs. A dry run needs none."""

    def run_locked(cluster: Cluster) -> T:
        with locked(manager_of(cluster)[1], stack, partial(show_progress, "")):
            return run(cluster)

    return run if check else run_locked


@deprecation.keywords(engine="cluster", wishes="options", say="progress", is_unproven="")
def deploy(
    cluster: Cluster | Engine, stack: Stack, options: request.DeployOptions, progress: Progress
) -> dict[str, Any]:
    """Deploy a stack. With only a manager's Engine, do what the module docker_stack does."""
    if not isinstance(cluster, Engine):
        with _lent_lock(stack.name, options.check):
            return commands.deploy(cluster, stack, options, progress)
    args = {"name": stack.name, **stack.data(), "wait_timeout": options.timeout}
    for key in ("prune", "detach", "resolve_image", "with_registry_auth"):
        args[key] = getattr(options, key)
    hide = stack.confidential.hide
    task = ModuleTask(
        SPEC.validate(args),
        options.check,
        diff=True,
        emit=lambda text: progress(clean(hide(text).rstrip())),
    )
    try:
        return stack.confidential.hide_result(StackChange(task, cluster).present())
    except ModuleFailed as failure:
        raise TaskFailed(hide(failure.message)) from None


def remove(engine: Engine, name: str, *, check: bool = False) -> list[str]:
    """Remove a stack, wait until it is gone, and return a line for each change."""
    args = {"name": name, "state": "absent", "absent_retries": REMOVAL_TIMEOUT}
    with engine_errors():
        return list(StackChange(ModuleTask(SPEC.validate(args), check), engine).absent()["actions"])


def roll_back(
    cluster: Cluster,
    name: str,
    number: int | None,
    options: request.DeployOptions,
    progress: Progress,
    *,
    runs_jobs: bool = False,
) -> Release:
    """Deploy a release again, and return it."""
    with _lent_lock(name, options.check):
        return commands.roll_back(cluster, name, number, options, progress, runs_jobs=runs_jobs)


def prune(cluster: Cluster, name: str, keep: int, progress: Progress, *, check: bool) -> int:
    """Forget all but some releases, and return the number of removed builds."""
    with _lent_lock(name, check):
        return commands.prune(cluster, name, keep, progress, check=check)


@dataclass
class Versions:
    """Run only the part of a deployment that chooses builds, and brings them to the nodes."""

    cluster: Cluster
    options: request.DeployOptions
    progress: Progress
    warn: Progress

    def prepare(self, stack: Stack, built: Built) -> Stack:
        """Return the stack with the tags of its builds."""
        prepared = replace(stack, services=[])

        def choose(plan: StackPlan, images: Images) -> None:
            prepared.services[:] = copy.deepcopy(stack.services)
            images.choose(prepared.services)
            plan.steps += images.deliveries(prepared.services)

        self._execute(stack, built, choose)
        return prepared

    def restore(self, stack: Stack) -> None:
        """Bring a release's builds to the nodes. Raises TaskFailed if one is lost."""

        def deliver(plan: StackPlan, images: Images) -> None:
            for version in _builds(stack.services):
                if not plan.snapshot.images.get(version):
                    raise TaskFailed(f"no node has the build {version} any more")
            plan.steps += images.deliveries(stack.services)

        self._execute(stack, {}, deliver)

    def make_current(self, specs: Iterable[Row]) -> None:
        """Give builds their plain names."""
        specs = list(specs)
        if steps := [NameImage(*names) for names in _builds(specs).items()]:
            stack = Stack(stack_of(specs[0]), [], [], [], [], [])
            self._execute(stack, {}, lambda plan, _: plan.steps.extend(steps))

    def _execute(
        self, stack: Stack, built: Built, fill: Callable[[StackPlan, Images], None]
    ) -> None:
        contents = {image: min(s.images.values()) if s else "new" for image, s in built.items()}
        sources = {tag: source for source in built.values() if source for tag in source.images}
        wanted = request.StackRequest(stack, self.options, built=contents)

        def planner(snapshot: StackSnapshot) -> StackPlan:
            plan = StackPlan(snapshot)
            fill(plan, Images(plan, wanted))
            return plan

        look = partial(observe, request=wanted)
        with _lent_lock(stack.name, self.options.check):
            execute(
                self.cluster,
                stack.name,
                look,
                planner,
                self.options,
                self.progress,
                sources,
                self.warn,
            )


def _builds(specs: Iterable[Row]) -> dict[str, str]:
    """Return the plain names of the builds that services run, by their own tags."""
    names = {image_of(spec): full_name(written_name(spec)) for spec in specs}
    return {version: name for version, name in names.items() if is_version_of(version, name)}


def filter_of(name: str) -> dict[str, list[str]]:
    """Return the Engine's filter for the objects of a stack."""
    return {"label": [f"{STACK_LABEL}={name}"]}


class Ends(Health):
    """The health of a service, in which only tasks of its present version count as running."""

    def __init__(self, engine: Engine, service: Row) -> None:
        super().__init__(**vars(assess(service, tasks_of(engine, service))))
        self.running = [task for task in self.running if task not in self.outdated]


def has_ended_tasks(engine: Engine, service: Row) -> bool:
    """Return whether a service has a replica that has ended, and that Swarm does not replace."""
    ends = Ends(engine, service)
    return not is_job(service["Spec"]) and bool(ends.finished or ends.dead)
