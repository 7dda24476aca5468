"""Keep running services as they are where only the reading of their files has changed.

`docker stack deploy` and earlier releases ignore some settings that provision applies today. Such
a setting waits until the service's tasks are replaced for another reason. The service then gets a
label, like every new one, which tells a later edit of these settings from an unchanged file.

A setting that had another value in the earlier reading, such as a database's URL, does not change
with the tasks. ``earlier_reading`` keeps it until the files adopt today's reading.
"""

import copy
from collections.abc import Callable, Collection, Mapping
from dataclasses import replace

from provision.agent.docker.service_state import is_job
from provision.agent.docker.stack_specs import differences, keep_earlier_sources
from provision.compose.for_swarm import IMPLIED_KEY, SHARED_MEMORY, Implied
from provision.compose.objections import Unfollowed
from provision.compose.stack import Stack
from provision.docker_types import (
    ServiceSpec,
    attachments,
    configs_of,
    mount_list,
    restart_condition,
    secrets_of,
    service_labels,
    set_label,
)
from provision.errors import DataError
from provision.stacks.planning.earlier_releases.earlier_reading import (
    EARLIER,
    LABEL,
    READING,
    with_earlier_reading,
)
from provision.stacks.planning.earlier_releases.unreviewed import refuse_unread_dotenv, was_reviewed

__all__ = ["LABEL", "READING", "UNTIL", "carry_over", "is_carried_over"]

UNTIL = (
    f"until its tasks are replaced; add `{LABEL}: {EARLIER}` to its deploy.labels to do that now"
)


def is_carried_over(spec: ServiceSpec) -> bool:
    """Return whether nothing may replace the tasks of a service that ``carry_over`` returned."""
    return LABEL not in service_labels(spec)


def carry_over(
    stack: Stack,
    running: Mapping[str, ServiceSpec],
    lasting: Collection[str],
    warn: Callable[[str], None],
) -> Stack:
    """Return the stack without the settings that would disturb its running services.

    Parameters:
        running: the result of ``History.live``.
        lasting: the services that have a running task, and none that has finished.

    Raises:
        DataError: services rely on an earlier reading, and the files have not chosen one.
    """
    refuse_unread_dotenv(stack, running)
    stack, with_earlier = with_earlier_reading(stack, running, warn)
    services = copy.deepcopy(stack.services)
    objections = dict(stack.objections)
    for index, section in enumerate(stack.sections.get("services", ())):
        spec = services[index]
        name = spec["Name"]
        old = running.get(name)
        implied = section.raw(IMPLIED_KEY) or Implied()
        if old and implied.runs_once and _relies_on_restarts(spec, old, implied, name in lasting):
            _undo_restart_policy(spec, implied)
            error = DataError(
                f"service {name} keeps restarting, as it did before, although its file says that "
                "it runs once",
                at=section.location("restart"),
                hint="add `restart_policy: {condition: none}` below deploy, or `condition: any` "
                "to keep restarting",
            )
            objections[name] = [*objections.get(name, ()), Unfollowed(error)]
        undisturbed = _keeping_tasks(spec, old, implied, warn) if old else None
        if undisturbed:
            services[index] = undisturbed
        else:
            set_label(spec, LABEL, EARLIER if name in with_earlier else READING)
    return replace(stack, services=services, objections=objections)


def _relies_on_restarts(
    wanted: ServiceSpec, old: ServiceSpec, implied: Implied, is_lasting: bool
) -> bool:
    """Return whether a service is a server that restarts, unlike a migration that Swarm repeats."""
    if not _restarts(old) or is_job(old) or was_reviewed(old):
        return False
    has_new_command = any(path.endswith((".Command", ".Args")) for path in differences(old, wanted))
    is_migration = implied.is_awaited and (has_new_command or not is_lasting)
    return not is_migration


def _keeping_tasks(
    wanted: ServiceSpec, old: ServiceSpec, implied: Implied, warn: Callable[[str], None]
) -> ServiceSpec | None:
    """Return a Spec without the implied settings that the running one lacks, and warn of them.

    Return None if all settings apply now: the service or its file has the label, or its tasks are
    replaced for another reason.
    """
    if not (is_carried_over(old) and is_carried_over(wanted)):
        return None
    spec = copy.deepcopy(wanted)
    _keep_aliases(spec, old)
    postponed = []
    if _postpone_container_name(spec, old, implied):
        postponed.append("container_name")
    if _postpone_shm_size(spec, old, implied):
        postponed.append("shm_size")
    if _postpone_restart_policy(spec, old, implied):
        postponed.append("restart policy")
    if _replaces_tasks(spec, old):
        return None
    if postponed:
        warn(f"service {spec['Name']} runs without its {' and '.join(postponed)} {UNTIL}")
    return spec


def _keep_aliases(spec: ServiceSpec, old: ServiceSpec) -> None:
    """Give a service its present aliases in the networks in which it asks for none.

    The first release gave aliases to the network host, where they have no effect.
    """
    for network in attachments(spec):
        for old_network in attachments(old):
            if network["Target"] == old_network["Target"] and "Aliases" in old_network:
                network.setdefault("Aliases", old_network["Aliases"])


def _postpone_container_name(spec: ServiceSpec, old: ServiceSpec, implied: Implied) -> bool:
    """Remove that alias where the running service lacks it, and return whether it does."""
    lacking = []
    for aliases, old_aliases in zip(_aliases(spec), _aliases(old), strict=False):
        if implied.alias in aliases and implied.alias not in old_aliases:
            lacking.append(aliases)
    for aliases in lacking:
        aliases.remove(implied.alias)
    return bool(lacking)


def _postpone_shm_size(spec: ServiceSpec, old: ServiceSpec, implied: Implied) -> bool:
    """Remove the mount of ``shm_size`` if the running service lacks it, and return True if so."""
    if not implied.has_shm_size:
        return False
    if any(mount["Target"] == SHARED_MEMORY for mount in mount_list(old)):
        return False
    mounts = mount_list(spec)
    mounts[:] = [mount for mount in mounts if mount["Target"] != SHARED_MEMORY]
    return True


def _postpone_restart_policy(spec: ServiceSpec, old: ServiceSpec, implied: Implied) -> bool:
    """Remove an implied policy if the running service always restarts, and return whether so."""
    is_implied = implied.restarts_on_failure or (implied.runs_once and is_job(spec))
    ends_restarts = _restarts(old) and not _restarts(spec)
    if not (is_implied and ends_restarts):
        return False
    _undo_restart_policy(spec, implied)
    return True


def _undo_restart_policy(spec: ServiceSpec, implied: Implied) -> None:
    """Give a service only the restart and update settings that its ``deploy`` section has."""
    task = spec["TaskTemplate"]
    if implied.deploy.get("restart_policy") is None:
        task.pop("RestartPolicy", None)
    else:
        task.get("RestartPolicy", {}).pop("Condition", None)
    declared_updates = implied.deploy.get("update_config")
    if declared_updates:
        failure_action = declared_updates.get("failure_action") or "pause"
        spec.setdefault("UpdateConfig", {})["FailureAction"] = failure_action
    else:
        spec.pop("UpdateConfig", None)


def _replaces_tasks(wanted: ServiceSpec, old: ServiceSpec) -> bool:
    """Return whether two Specs differ in their tasks, other than in where those run."""
    wanted = copy.deepcopy(wanted)
    old = copy.deepcopy(old)
    keep_earlier_sources(old, wanted)
    for secret in secrets_of(old):  # The wanted ones have only their names yet.
        secret.pop("SecretID", None)
    for config in configs_of(old):
        config.pop("ConfigID", None)
    task_paths = [path for path in differences(old, wanted) if path.startswith("TaskTemplate.")]
    return any(not path.startswith("TaskTemplate.Placement.") for path in task_paths)


def _restarts(spec: ServiceSpec) -> bool:
    """Return whether Swarm restarts a service's tasks however they end, which is its default."""
    return restart_condition(spec) in ("", "any")


def _aliases(spec: ServiceSpec) -> list[list[str]]:
    """Return the Spec's own list of aliases for each network, sorted by the networks' names."""
    networks = sorted(attachments(spec), key=lambda row: row["Target"])
    return [network.get("Aliases") or [] for network in networks]
