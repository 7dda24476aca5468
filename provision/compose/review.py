"""Decide by a stack's updates which objections refuse it, and which services get confined."""

from collections.abc import Callable, Mapping
from dataclasses import replace

from provision.compose.mistakes import Mistakes
from provision.compose.objections import Update
from provision.compose.stack import Stack

READING_LABEL = "provision.compose"
"""With this label in its file, a service gets the settings that it has run without."""


def review(stack: Stack, updates: Mapping[str, Update], warn: Callable[[str], None]) -> Stack:
    """Return the stack with its services confined, except those that run without and can stay.

    Parameters:
        updates: what the stack does to each of its services, before any of them is confined.

    Raises:
        DataError: an update would do the harm of an objection.
    """
    mistakes = Mistakes()
    services, networks = [], list(stack.networks)
    for spec in stack.services:
        name = spec["Name"]
        update = updates[name]
        for objection in stack.objections.get(name, ()):
            if objection.refuses(update):
                with mistakes.collect():
                    raise objection.error
            elif objection.warning:
                warn(objection.warning)
        confinement = stack.confinements.get(name)
        if confinement and update.follows_files:
            confined, own_networks = confinement.apply(spec)
            services.append(confined)
            networks += own_networks
            continue
        if confinement:
            warn(
                f"service {name} runs without its {' and '.join(confinement.keys)} until its tasks "
                f"are replaced; add `{READING_LABEL}: 1` to its deploy.labels to do that now"
            )
        services.append(spec)
    mistakes.raise_all()
    return replace(stack, services=services, networks=networks)


def asks_for_all_settings(stack: Stack, service: str) -> bool:
    """Return whether a service's file has the label that applies what it has run without."""
    for spec, section in zip(stack.services, stack.sections.get("services", ()), strict=False):
        if spec["Name"] == service:
            return READING_LABEL in section.section("deploy").labels("labels")
    return False
