"""Keep services with their data while machines are switched off."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress

from provision.access.swarm import answering_manager, swarm_of, tasks
from provision.access.view import ClusterView, Finding, NoAnswer, Node
from provision.cluster.operation import Operation
from provision.cluster.survey import effects, restart
from provision.cluster.survey.changes import Effect
from provision.cluster.survey.model import Survey
from provision.cluster.swarm import pins
from provision.terminal import clean, quantity
from provision.verify.checks.base import Check


def losses(survey: Survey, names: Collection[str]) -> Iterator[Effect]:
    """Yield the anonymous volumes with files that no container uses after a restart."""
    for name in filter(survey.nodes.__contains__, names):
        yield from effects.of_temporary_containers(survey, name)
        of_tasks = {
            volume
            for container in survey.nodes[name].containers
            if container.service and container.is_running
            for volume in container.volumes
        }
        for volume in effects.volumes_on(survey, name):
            if volume.name in of_tasks and effects.is_anonymous(volume) and not volume.is_empty:
                yield effects.volume_effect("delete", volume, "the next task gets a new one")


def waiting(survey: Survey, names: Collection[str]) -> Iterator[Effect]:
    """Yield the services that are down until these machines run again."""
    for name in names:
        for fate in restart.fates(survey, name):
            if fate.data and not fate.task.is_global:
                details = f"it waits for {', '.join(fate.data)}"
                yield Effect("stop", "service", fate.task.service, name, details)


def begin(operation: Operation, survey: Survey, names: Collection[str]) -> None:
    """Pin the services without a home that have data on machines which are about to stop."""
    cluster = operation.cluster
    homes: defaultdict[str, Counter[str]] = defaultdict(Counter)
    movable, finishing = set(), set()
    for name in survey.nodes:
        for fate in restart.fates(survey, name):
            task = fate.task
            if (
                name in names
                and task.restart != "any"
                and task.is_running
                and "Job" not in task.mode
            ):
                finishing.add(task.service)
            if fate.data and task.mode == "Replicated":
                homes[task.service][cluster.declaration.node(name).host_name or name] += 1
                if fate.rivals and name in names:
                    movable.add(task.service)
    for service in sorted(finishing):
        operation.progress(
            clean(
                f"warning: service {service} may not start again, because its restart condition is "
                f"not 'any'; `provision docker service update --force {service}` starts it"
            )
        )
    if survey.manager is None:
        at_risk = {
            s
            for node in survey.nodes.values()
            if node.name in names
            for s in restart.services_with_data(node)
        }
        if at_risk:
            operation.progress(
                "warning: no manager answers, so these services may start on other nodes than "
                f"their data: {clean(', '.join(sorted(at_risk)))}"
            )
        return
    pins.pin(operation, cluster.node(survey.manager.name), {s: homes[s] for s in sorted(movable)})
    for service in sorted(movable):
        hosts = ", ".join(homes[service])
        operation.progress(
            clean(
                f"note: service {service} is pinned to its data on {hosts} until it runs again; "
                "this replaces the version that a rollback returns to"
            )
        )


def end(operation: Operation, wait: float = 0) -> None:
    """Unpin the services that run with their data again, if all nodes are back."""
    view = operation.view
    if pins.exist(operation) and not view.for_each(view.nodes, view.check_connection):
        with suppress(NoAnswer):  # `status` names the pins that stay.
            if not TASKS_ARE_CURRENT.settle(view, wait):
                pins.release(operation, wait)


def _outdated_tasks(view: ClusterView) -> list[Finding]:
    """Find tasks that count as running, because their node has not reported their end yet."""
    containers: set[str] = set()
    identities: set[str | None] = set()

    def list_containers(node: Node) -> Sequence[Finding]:
        rows = view.engine(node, "list its containers").get("/containers/json")
        containers.update(row["Id"] for row in rows)
        identities.add(swarm_of(view, node).get("NodeID"))
        return ()

    all_tasks = tasks(view, answering_manager(view))
    if findings := view.for_each(view.nodes, list_containers):
        return findings
    count = sum(
        task["DesiredState"] == task["Status"]["State"] == "running"
        and task.get("NodeID") in identities
        and (container := task["Status"].get("ContainerStatus")) is not None
        and container.get("ContainerID") not in containers
        for task in all_tasks
    )
    problem = f"lists {quantity(count, 'task')} as running without a container"
    return [Finding("the swarm", problem)] if count else []


TASKS_ARE_CURRENT = Check("swarm.tasks", "every node has reported its tasks", _outdated_tasks)
