"""Predict which Engines the role docker restarts, for commands that change its settings."""

from provision.cluster.model.changes import Effect, Kind, Verb
from provision.cluster.survey.model import Survey
from provision.cluster.swarm.restart_steps import effects_of

PARTS = ("engine", "docker")
"""The parts that the survey needs."""


def restarts(survey: Survey, *, everywhere: bool) -> list[Effect]:
    """Return the effects of restarting all running Engines, or those whose files are outdated."""
    return [
        effect
        for name, node in survey.nodes.items()
        if node.engine == "running" and (everywhere or node.docker.get("files"))
        for effect in (
            Effect(Verb.RESTART, Kind.PART, "Docker Engine", name),
            *effects_of(survey, name),
        )
    ]
