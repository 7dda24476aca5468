"""Check that the users' own services run in the swarm."""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from collections.abc import Iterator
from dataclasses import replace
from typing import Any

from provision.access import homes, repairs, task_history
from provision.access.swarm import answering_manager
from provision.access.view import ClusterView, Finding, Node
from provision.agent.docker.stack_specs import STACK_LABEL
from provision.agent.docker.task_ends import is_server
from provision.verify.checks.base import Check, check
from provision.verify.checks.programs import ask
from provision.verify.checks.swarm import LABEL


@check("swarm.services", "every service runs all its replicas")
def replicas(view: ClusterView) -> Iterator[Finding]:
    manager = answering_manager(view)
    services = view.engine(manager, "list the swarm's services").get("/services", {"status": True})
    for service in services:
        spec, status = service["Spec"], service.get("ServiceStatus") or {}  # since Docker 20.10
        desired, running = status.get("DesiredTasks", 0), status.get("RunningTasks", 0)
        is_job = any("Job" in mode for mode in spec["Mode"])
        if running >= desired or is_job or LABEL in (spec.get("Labels") or {}):
            continue
        tasks = _tasks(view, manager, service["ID"])
        ties = set(filter(homes.is_constraint, homes.constraints(spec)))
        if ties and ties & set(map(homes.constraint, homes.Homes.read(view).waiting(view))):
            continue  # The check of the data says more.
        ended = task_history.ended(spec, tasks)
        stopped = [task_history.was_stopped(view, task) for task in ended]
        unfinished = [
            task
            for task, was_stopped in zip(ended, stopped, strict=True)
            if task["Status"]["State"] != "complete"
            or (is_server(spec) if was_stopped is None else was_stopped)
        ]
        running += len(ended) - len(unfinished)
        if running >= desired:
            continue
        name, stack = spec["Name"], (spec.get("Labels") or {}).get(STACK_LABEL)
        finding = Finding(
            f"service {name}", f"runs {running} of {desired} replicas", _reason(tasks)
        )
        if unfinished:
            finding = replace(finding, reason=_reason([dict(task) for task in unfinished]))
            yield _not_restarted(view, spec, finding, was_stopped=any(stopped))
        elif stack and (service.get("UpdateStatus") or {}).get("State") == "paused":
            back = repairs.provision("deploy rollback", stack, to="return to the last good release")
            reason = f"{finding.reason}, and its update is paused"
            yield replace(finding, reason=reason, choices=(_logs(name), back))
        else:
            listing = repairs.provision("docker service ps", name, to="see why, if this lasts")
            yield replace(finding, hint=f"run `{listing.line}`", choices=(listing,))


def _not_restarted(
    view: ClusterView, spec: homes.Spec, finding: Finding, *, was_stopped: bool
) -> Finding:
    name = spec["Name"]
    reason = "it exited with 0 when it was stopped" if was_stopped else finding.reason
    finding = replace(
        finding, reason=f"{reason}, and its restart policy does not replace it", is_final=True
    )
    start = start_again(name)
    is_tied = any(re.match(r"node\.(id|hostname) *==", text) for text in homes.constraints(spec))
    is_tied |= homes.has_home(spec) or "provision.pinned" in (spec.get("Labels") or {})
    if homes.data_of(spec) and homes.replicas(spec) and len(view.nodes) > 1 and not is_tied:
        tie = repairs.provision("cluster home", name, to="tie it to its data first")
        return replace(finding, choices=(tie, replace(start, purpose="start it on any node")))
    if was_stopped and spec["TaskTemplate"]["RestartPolicy"].get("Condition") == "on-failure":
        return replace(finding, repair=start)
    return replace(finding, choices=(_logs(name), start))


def start_again(service: str) -> repairs.Repair:
    words = "docker service update --force --no-resolve-image --detach"
    return repairs.provision(words, service, to="start it again")


def _logs(service: str) -> repairs.Repair:
    return repairs.provision("docker service logs --tail 50", service, to="read its output")


@check("swarm.restarts", "no service keeps crashing")
def restarts(view: ClusterView) -> Iterator[Finding]:
    engine = view.engine(answering_manager(view), "list the swarm's tasks")
    tasks = defaultdict(list)
    for task in engine.get("/tasks"):
        tasks[task.get("ServiceID")].append(task)
    suspects = {key for key, rows in tasks.items() if any(t["Status"].get("Err") for t in rows)}
    if not suspects:
        return
    now = task_history.seconds(engine.get("/info")["SystemTime"])
    for service in (row for row in engine.get("/services") if row["ID"] in suspects):
        name = service["Spec"]["Name"]
        for history in task_history.by_replica(tasks[service["ID"]]):
            if not (failed := task_history.crashes(history, now)):
                continue
            node = task_history.node_of(view, failed[0])
            if node and ask(view, node, "engine_start") > task_history.seconds(
                failed[0]["CreatedAt"]
            ):
                continue  # It ended with its node.
            period = now - task_history.seconds(failed[-1]["CreatedAt"])
            choices = _logs(name), repairs.by_hand("deploy a version that works")
            problem = f"has crashed {len(failed)} times in {period:.0f} s"
            yield Finding(f"service {name}", problem, failed[0]["Status"]["Err"], choices=choices)
            break


def _tasks(view: ClusterView, manager: Node, service: str) -> list[dict[str, Any]]:
    """Return the tasks of a service, the latest first. Raises NoAnswer."""
    query = {"filters": {"service": [service]}}
    tasks = view.engine(manager, "list the service's tasks").get("/tasks", query)
    return sorted(tasks, key=lambda task: str(task["CreatedAt"]), reverse=True)


def _reason(tasks: list[dict[str, Any]]) -> str:
    """Return the latest error of a service's tasks, or else the state of the latest task."""
    if errors := [task["Status"]["Err"] for task in tasks if task["Status"].get("Err")]:
        return str(errors[0])
    states = [task["Status"]["State"] for task in tasks if task["Status"]["State"] != "running"]
    return "its containers exit with status 0" if "complete" in states else "".join(states[:1])


@check("swarm.data", "every service is with its data")
def data(view: ClusterView) -> Iterator[Finding]:
    swarm = homes.Homes.read(view)
    yield from swarm.waiting(view).values()
    users = Counter(source for spec in swarm.specs.values() for source in homes.data_of(spec))
    # Folders, and volumes that several services use, may be on several nodes on purpose.
    volumes = {
        source: name
        for name, spec in swarm.specs.items()
        if homes.replicas(spec) == 1 and not homes.has_home(spec)
        for source in homes.data_of(spec)
        if users[source] == 1 and not source.startswith("/")
    }
    copies = homes.find_copies(view, volumes)
    for volume, name in volumes.items():
        node = swarm.last_node(name)
        others = [
            n for n in copies if n != node and not copies[n].get(volume, homes.Copy()).is_empty
        ]
        if node and others:
            yield Finding(
                f"service {name}",
                f"uses {volume} on {node}, but has other data in it on {', '.join(others)}",
                choices=(
                    repairs.provision("cluster home", name, to="compare the copies and choose one"),
                ),
            )


CHECKS: tuple[Check, ...] = (replicas, restarts, data)
