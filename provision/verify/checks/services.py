"""Check that the users' own services run in the swarm."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from typing import Any

from provision.access import homes
from provision.access.swarm import answering_manager
from provision.access.view import ClusterView, Finding, Node
from provision.verify.checks.base import Check, check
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
        if (spec["TaskTemplate"].get("RestartPolicy") or {}).get("Condition", "any") != "any":
            running += sum(task["Status"]["State"] == "complete" for task in tasks)
        ties = set(filter(homes.is_constraint, homes.constraints(spec)))
        if ties and ties & set(map(homes.constraint, homes.Homes.read(view).waiting(view))):
            continue  # The check of the data says more.
        if running < desired:
            problem = f"runs {running} of {desired} replicas"
            hint = f"run `provision docker service ps {spec['Name']}`"
            yield Finding(f"service {spec['Name']}", problem, _reason(tasks), hint)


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
                hint=f"run `provision cluster home {name}` to compare the copies and choose one",
            )


CHECKS: tuple[Check, ...] = (replicas, data)
