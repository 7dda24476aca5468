"""Lock a stack, plan, apply the rules that follow from the plan's effects, and run its steps."""

from collections.abc import Callable, Mapping
from contextlib import nullcontext
from dataclasses import replace

from provision.cluster.cluster import Cluster
from provision.cluster.connections.engines import engine_errors, manager_of
from provision.cluster.executor.execution import guard_project
from provision.cluster.executor.lock import stack_locked
from provision.cluster.executor.other_project import OtherProject, warn_of
from provision.cluster.images.source import ImageSource
from provision.cluster.steps.caller import current
from provision.cluster.steps.operation import convert_no_answer
from provision.errors import TaskFailed
from provision.notices import Notice, rewrite_line
from provision.stacks import observe
from provision.stacks.nodes import Nodes
from provision.stacks.planning.plan import StackPlan
from provision.stacks.releases import History
from provision.stacks.request import DeployOptions
from provision.stacks.snapshot import StackSnapshot
from provision.terminal import clean
from provision.transport.pool import SessionPool


def execute(
    cluster: Cluster,
    stack: str,
    look: Callable[[Nodes, StackSnapshot], StackSnapshot],
    planner: Callable[[StackSnapshot], StackPlan],
    options: DeployOptions,
    builds: Mapping[str, ImageSource] | None = None,
    warn: Callable[[str], None] | None = None,
    hide: Callable[[str], str] = str,
) -> StackPlan:
    """Run a command's plan, or print it in a dry run, and return it.

    Parameters:
        look: adds what the command needs from the nodes to a snapshot of the swarm.
        warn: gets the warnings about images in place of the caller.
        hide: removes secrets from the lines about notes, steps and tasks.

    Raises:
        DataError, UsageError: the command is refused. Nothing was changed.
        TaskFailed: Docker refuses a change, or the tasks do not run.
    """
    caller = current()
    is_dry_run = caller.check

    def progress(line: str) -> None:
        caller.narrate(rewrite_line(line, hide))

    lock = (
        nullcontext((cluster, manager_of(cluster)[1]))
        if is_dry_run
        else stack_locked(cluster, stack, progress)
    )

    def show(line: str) -> None:
        progress(clean(line.rstrip()))

    with (
        lock as (locked, manager),
        manager.keep_alive(),
        SessionPool() as sessions,
        engine_errors(),
        convert_no_answer(),
    ):
        nodes = Nodes(
            locked, manager, sessions, stack, show, builds or {}, options.with_registry_auth
        )
        snapshot = look(nodes, observe.observe_swarm(nodes))
        while (plan := planner(snapshot)).questions:
            answers = observe.answer(nodes, plan.questions, may_pull=not is_dry_run)
            snapshot = replace(snapshot, answers={**snapshot.answers, **answers})
        _guard(cluster, plan)
        for text in plan.image_warnings:
            if warn:
                warn(clean(text))
            else:
                show(Notice.warning(text))
        for note in plan.notes:
            show(note)
        if not is_dry_run:
            _run(nodes, plan)
        elif plan.actions:
            for step in plan.steps:
                for line in step.describe().splitlines():
                    show(line)
    return plan


def _guard(cluster: Cluster, plan: StackPlan) -> None:
    """Refuse to wipe out a stack of another project's cluster, and warn of lesser removals.

    An application is often deployed from another repository than that of its cluster.
    """
    effects = [effect for step in plan.steps for effect in step.effects()]
    selection, other = current().selection, OtherProject.of(cluster.store)
    is_removal = any(effect.destroys for effect in effects)
    if plan.ends_stack:
        guard_project(cluster.store, effects)
    elif selection and other and is_removal and not cluster.store.imported.exists():
        warn_of(selection, other)


def _run(nodes: Nodes, plan: StackPlan) -> None:
    try:
        for step in plan.steps:
            step.run(nodes)
            if not step.reports_itself:
                nodes.progress(step.describe())
    except TaskFailed as error:
        if plan.can_roll_back:
            history = History(nodes.manager, nodes.stack)
            if (good := history.current) and good.differing(history.live()):
                back = f"`provision deploy rollback {nodes.stack}` returns to release {good.number}"
                error.hint = "; ".join(filter(None, [error.hint, f"{back}, which worked"]))
        raise
