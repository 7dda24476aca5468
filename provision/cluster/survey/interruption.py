"""Name the containers that stop if nothing can move or protect them first."""

from provision.cluster.model.changes import Effect, Kind, Verb
from provision.cluster.survey.model import Container, Survey


def running_on(survey: Survey, name: str) -> list[Container]:
    return (
        [c for c in survey.nodes[name].containers if c.is_running] if name in survey.nodes else []
    )


def of_tasks(survey: Survey, name: str, verb: Verb = Verb.STOP, details: str = "") -> list[Effect]:
    """Return an effect for each service that runs on a node. This needs no manager."""
    services = sorted({c.service for c in running_on(survey, name) if c.service})
    return [Effect(verb, Kind.SERVICE, service, name, details) for service in services]


def of_engine(survey: Survey, name: str, details: str = "") -> list[Effect]:
    """Return the effects of stopping a node's Engine."""
    return of_tasks(survey, name, Verb.STOP, details) + of_containers(
        survey, name, Verb.STOP, details
    )


def of_containers(survey: Survey, name: str, verb: Verb, details: str = "") -> list[Effect]:
    """Return an effect for each plain container that runs on a node."""
    return [
        Effect(
            Verb.DELETE, Kind.CONTAINER, container.name, name, details or "it was started with --rm"
        )
        if container.is_temporary
        else Effect(verb, Kind.CONTAINER, container.name, name, details)
        for container in running_on(survey, name)
        if not container.service
    ]
