"""Name a lack of memory as the cause of a task's end. Swarm reports only the exit status 137."""

from collections.abc import Iterable
from dataclasses import replace
from functools import cached_property

from provision.access import repairs, snapshot
from provision.access.snapshot import Container
from provision.access.swarm import answering_manager
from provision.access.swarm_reader import SwarmReader, SwarmService, rows_of
from provision.access.view import ClusterView, Finding
from provision.agent.docker.service_state import assess, by_replica, is_current
from provision.docker_types import Task, as_tasks

RECENT_SECONDS = 24 * 3600
"""How long `status` warns of a kill from which a service has recovered."""


class Kills:
    """The tasks that ended for lack of memory. The nodes are asked once, and only if necessary."""

    def __init__(self, view: ClusterView) -> None:
        self._view = view

    @cached_property
    def by_task(self) -> dict[str, tuple[str, Container]]:
        """Map the ID of each such task to its node and its container."""
        return {
            container.task: (node, container)
            for node, state in snapshot.of_all(self._view, "task_containers").items()
            for container in state.task_containers.containers
            if container.lacked_memory and container.state == "exited"
        }

    def explain(self, service: SwarmService, ended: Iterable[Task]) -> Finding | None:
        """Return a finding if one of a service's ended tasks has failed for lack of memory.

        It does not depend on the number of tasks, so that two checks report it as one.
        """
        for task in ended:
            if task["Status"]["State"] == "failed" and task["ID"] in self.by_task:
                return _describe(service.name, self.by_task[task["ID"]][0], task)
        return None


def risks(view: ClusterView) -> list[Finding]:
    """Return the recent kills of services that run again with the same settings."""
    kills = Kills(view)
    recent = {
        task
        for task, (_, container) in kills.by_task.items()
        if container.seconds_since_exit < RECENT_SECONDS
    }
    if not recent:
        return []
    reader = SwarmReader(view.engine(answering_manager(view), "list the swarm's tasks"))
    tasks, findings = rows_of(reader.tasks()), []
    for service in reader.services():
        own = [task for task in tasks if task.get("ServiceID") == service.id]
        killed = [
            task
            for history in by_replica(own)
            for task in as_tasks(history)
            if task["ID"] in recent and is_current(service.row, task)
        ]
        finding = kills.explain(service, killed)
        if finding and not assess(service.row, own).missing:
            findings.append(replace(finding, problem=f"{finding.problem}, and was restarted"))
    return findings


def _describe(service: str, node: str, task: Task) -> Finding:
    limits = task["Spec"].get("Resources", {}).get("Limits", {})
    mib = limits.get("MemoryBytes", 0) >> 20
    subject, problem = f"service {service}", f"was killed for lack of memory on {node}"
    if not mib:
        choices = (
            repairs.by_hand(f"give {node} more memory"),
            repairs.by_hand("set deploy.resources.limits.memory for the services that run there"),
        )
        return Finding(subject, problem, "it has no limit, so the node ran out", choices=choices)
    words = f"docker service update --limit-memory {2 * mib}M --no-resolve-image --detach"
    choices = (
        repairs.provision(words, service, to="double the limit until its next deployment"),
        repairs.by_hand("raise deploy.resources.limits.memory in its file, and deploy it"),
    )
    return Finding(subject, problem, f"its limit is {mib} MiB", choices=choices)
