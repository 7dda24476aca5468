"""Name the containers that stop if nothing can move or protect them first."""

from __future__ import annotations

from provision.cluster.survey.changes import Effect
from provision.cluster.survey.model import Container, Survey


def running_on(survey: Survey, name: str) -> list[Container]:
    return (
        [c for c in survey.nodes[name].containers if c.is_running] if name in survey.nodes else []
    )


def of_tasks(survey: Survey, name: str, verb: str = "stop", details: str = "") -> list[Effect]:
    """Return an effect for each service that runs on a node. This needs no manager."""
    services = sorted({c.service for c in running_on(survey, name) if c.service})
    return [Effect(verb, "service", service, name, details) for service in services]


def of_engine(survey: Survey, name: str, details: str = "") -> list[Effect]:
    """Return the effects of stopping a node's Engine."""
    return of_tasks(survey, name, "stop", details) + [
        Effect("delete" if c.is_temporary else "stop", "container", c.name, name, details)
        for c in running_on(survey, name)
        if not c.service
    ]
