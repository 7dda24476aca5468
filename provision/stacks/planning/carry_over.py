"""Keep running services as they are where only the reading of their files has changed.

`docker stack deploy` and earlier releases ignore some settings that provision applies today. Such
a setting waits until the service's tasks are replaced for another reason. The service then gets a
label, like every new one, which tells a later edit of these settings from an unchanged file.

A setting that had another value in the earlier reading, such as a database's URL, does not change
with the tasks. ``earlier_reading`` keeps it until the files adopt today's reading.
"""

from __future__ import annotations

import copy
from collections.abc import Callable, Collection, Mapping
from dataclasses import replace
from typing import Any

from provision.agent.docker.service_state import is_job
from provision.agent.docker.stack_specs import differences, keep_earlier_sources
from provision.compose.for_swarm import IMPLIED_KEY, SHARED_MEMORY, Implied
from provision.compose.stack import Stack
from provision.stacks.planning.earlier_reading import EARLIER, LABEL, READING, with_earlier_reading

__all__ = ["LABEL", "READING", "UNTIL", "carry_over", "is_carried_over"]

UNTIL = (
    f"until its tasks are replaced; add `{LABEL}: {EARLIER}` to its deploy.labels to do that now"
)

Spec = dict[str, Any]


def is_carried_over(spec: Mapping[str, Any]) -> bool:
    """Return whether nothing may replace the tasks of a service that ``carry_over`` returned."""
    return LABEL not in (spec.get("Labels") or {})


def carry_over(
    stack: Stack, running: Mapping[str, Spec], lasting: Collection[str], warn: Callable[[str], None]
) -> Stack:
    """Return the stack without the settings that would disturb its running services.

    Parameters:
        running: the result of ``History.live``.
        lasting: the services that have a running task, and none that has finished.

    Raises:
        DataError: services rely on the earlier reading, in which the files are invalid.
    """
    stack, held = with_earlier_reading(stack, running, warn)
    services = copy.deepcopy(stack.services)
    for index, section in enumerate(stack.sections.get("services", ())):
        spec, implied = services[index], section.raw(IMPLIED_KEY) or Implied()
        name, old = spec["Name"], running.get(spec["Name"])
        if old and implied.runs_once and _is_server(spec, old, implied, name in lasting):
            _undo_restart(spec, implied)
            warn(
                f"service {name} keeps restarting, as it did before; to run it only once, add "
                "`restart_policy: {condition: none}` below deploy"
            )
        if old and is_carried_over(old) and is_carried_over(spec):
            earlier, keys = _without_new_settings(spec, old, implied)
            if not _replaces_tasks(earlier, old):
                services[index] = earlier
                if keys:
                    warn(f"service {name} runs without its {' and '.join(keys)} {UNTIL}")
                continue
        spec["Labels"][LABEL] = EARLIER if name in held else READING
    return replace(stack, services=services)


def _is_server(wanted: Spec, old: Spec, implied: Implied, is_lasting: bool) -> bool:
    """Return whether a service relies on restarts, unlike a migration that Swarm repeats."""
    has_new_command = any(path.endswith((".Command", ".Args")) for path in differences(old, wanted))
    is_migration = implied.is_awaited and (has_new_command or not is_lasting)
    return _restarts(old) and not (is_job(old) or is_migration)


def _without_new_settings(wanted: Spec, old: Spec, implied: Implied) -> tuple[Spec, list[str]]:
    """Return a Spec without the implied settings that the running one lacks, and their names."""
    spec, keys = copy.deepcopy(wanted), []
    for network in spec["TaskTemplate"]["Networks"]:
        for present in old["TaskTemplate"].get("Networks") or ():
            # The first release gave aliases to the network host, where they have no effect.
            if network["Target"] == present["Target"] and "Aliases" in present:
                network.setdefault("Aliases", present["Aliases"])
    pairs = zip(_aliases(spec), _aliases(old), strict=False)
    if lacking := [new for new, present in pairs if implied.alias in set(new) - set(present)]:
        keys.append("container_name")
        for aliases in lacking:
            aliases.remove(implied.alias)
    if implied.has_shm_size and all(mount["Target"] != SHARED_MEMORY for mount in _mounts(old)):
        keys.append("shm_size")
        _mounts(spec)[:] = [mount for mount in _mounts(spec) if mount["Target"] != SHARED_MEMORY]
    has_policy = implied.restarts_on_failure or (implied.runs_once and is_job(spec))
    if has_policy and _restarts(old) and not _restarts(spec):
        keys.append("restart policy")
        _undo_restart(spec, implied)
    return spec, keys


def _undo_restart(spec: Spec, implied: Implied) -> None:
    task = spec["TaskTemplate"]
    if implied.deploy.get("restart_policy") is None:
        task.pop("RestartPolicy", None)
    else:
        task.get("RestartPolicy", {}).pop("Condition", None)
    if updates := implied.deploy.get("update_config"):
        spec.setdefault("UpdateConfig", {})["FailureAction"] = (
            updates.get("failure_action") or "pause"
        )
    else:
        spec.pop("UpdateConfig", None)


def _replaces_tasks(wanted: Spec, old: Spec) -> bool:
    wanted, old = copy.deepcopy(wanted), copy.deepcopy(old)
    keep_earlier_sources(old, wanted)
    for title in ("Secret", "Config"):  # The wanted ones have only their names yet.
        for reference in old["TaskTemplate"]["ContainerSpec"].get(f"{title}s") or ():
            reference.pop(f"{title}ID", None)
    return any(
        path.startswith("TaskTemplate.") and not path.startswith("TaskTemplate.Placement.")
        for path in differences(old, wanted)
    )


def _restarts(spec: Spec) -> bool:
    return (spec["TaskTemplate"].get("RestartPolicy") or {}).get("Condition") in (None, "any")


def _aliases(spec: Spec) -> list[list[str]]:
    networks = sorted(spec["TaskTemplate"].get("Networks") or (), key=lambda row: row["Target"])
    return [network.get("Aliases") or [] for network in networks]


def _mounts(spec: Spec) -> list[Spec]:
    return spec["TaskTemplate"]["ContainerSpec"].get("Mounts") or []
