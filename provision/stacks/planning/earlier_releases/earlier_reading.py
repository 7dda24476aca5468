"""Keep what a running stack has from the way that releases up to 0.5.0 chose and merged its files.

This is the first step of ``carry_over``. A setting is *disputed* if the readings give it different
values. It follows the earlier reading, unless the service already has today's value. A service has
*adopted* today's reading once it has the label for that. The section "Stacks that run with the
earlier reading" of docs/upgrading.md has the rules for users.
"""

import re
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass, replace
from typing import Any, NamedTuple

from provision.agent.docker.stack_specs import IMAGE_LABEL
from provision.compose.review import READING_LABEL
from provision.compose.section import Section
from provision.compose.stack import Stack
from provision.docker_types import ServiceSpec, attachments, configs_of, secrets_of, service_labels
from provision.errors import DataError, Location
from provision.stacks.planning.earlier_releases.spec_settings import (
    CONTAINER,
    Key,
    Settings,
    agree,
    describe,
    is_mounted_within,
    list_of,
    settings_of,
    spec_of,
)

LABEL = READING_LABEL
"""The label of a service that ignores no setting."""
EARLIER = "1"
"""Its value for the earlier reading."""
READING = "2"
"""Its value for today's reading."""


_ADOPT = f"add `x-provision: {{compose: {READING}}}` at the top level of the Compose file"
_IMAGE = (*CONTAINER, "Image")
_ENTRYPOINT = (*CONTAINER, "Command")
_COMMAND = (*CONTAINER, "Args")


@dataclass(frozen=True, slots=True)
class _Services:
    """A stack's services by name: in the swarm, and in the two readings of its files.

    Parameters:
        adopted: those with the label for today's reading, in the swarm or in the files.
    """

    running: Mapping[str, ServiceSpec]
    earlier: Mapping[str, ServiceSpec]
    current: Mapping[str, ServiceSpec]
    adopted: set[str]


@dataclass(frozen=True, slots=True)
class _Versions:
    """The settings of one service.

    Parameters:
        wanted: today's reading, with the mounts and the image that the plan has prepared for it.
    """

    wanted: Settings
    running: Settings
    earlier: Settings
    current: Settings


class _Object(NamedTuple):
    """A network, a secret or a config. ``kind`` is the plural, as in a Compose file."""

    kind: str
    name: str


@dataclass(frozen=True, slots=True)
class _Definition:
    """An object's entry in a stack, and the section of the Compose file that declares it."""

    entry: dict[str, Any]
    section: Section


def with_earlier_reading(
    stack: Stack, running: Mapping[str, ServiceSpec], warn: Callable[[str], None]
) -> tuple[Stack, Collection[str]]:
    """Return the stack with what it keeps, and the services that stay with the earlier reading.

    Raises:
        DataError: services rely on the earlier reading, and the files have not chosen it, or are
            invalid in it.
    """
    readings = stack.readings
    if not readings:
        return stack, ()
    labeled = [*stack.services, *running.values()]
    adopted = {spec["Name"] for spec in labeled if _label(spec) == READING}
    earlier = readings.earlier
    if isinstance(earlier, DataError):
        _refuse_invalid_reading(stack, running.keys() - adopted, earlier)
        return stack, ()

    services = _Services(running, _by_name(earlier), _by_name(readings.current), adopted)
    _warn_of_new_services(stack, services, warn)
    not_adopted = sorted((running.keys() & services.earlier.keys()) - adopted)
    if not not_adopted or _runs_current_reading(services, not_adopted):
        return stack, ()

    specs = _by_name(stack)
    origins = dict.fromkeys(specs, stack)
    notes = []
    for name in not_adopted:
        versions = _versions(name, specs, services)
        kept_keys, kept_values = _kept_settings(versions)
        kept_names = describe(kept_keys)
        if _awaited(earlier, name) != _awaited(readings.current, name):
            kept_names.append("depends_on")
        if not kept_names:
            continue
        specs[name] = spec_of(versions.wanted | kept_values)
        origins[name] = earlier
        if name in services.current:
            notes.append(f"service {name} keeps its {', '.join(kept_names)}")
        else:
            notes.append(f"service {name} stays in the stack")
    for name in _added_by_current_reading(services):
        del specs[name]
        notes.append(f"service {name} is left out")
    disputed_objects = _disputed_objects(earlier, readings.current)
    for kind, name in disputed_objects:
        notes.append(f"{kind.removesuffix('s')} {name} keeps its definition")
    if not notes:
        return stack, ()

    if not readings.is_earlier_chosen:
        # An edit of a disputed setting looks like an unchanged file, and would have no effect.
        message = (
            f"stack {stack.name} runs as earlier releases read its files, so that edits may have "
            f"no effect: {'; '.join(notes)}"
        )
        raise DataError(
            stack.confidential.hide(message, parts=True),
            hint=f"to get what `docker compose` reads, {_ADOPT}, and review `--check --diff`; "
            f"`compose: {EARLIER}` keeps the earlier reading",
        )
    for warning in _warnings(notes, services, readings.earlier_files):
        warn(stack.confidential.hide(warning, parts=True))
    stack = _with_services(stack, specs, origins)
    return _with_objects(stack, earlier, disputed_objects), not_adopted


def _refuse_invalid_reading(stack: Stack, not_adopted: Collection[str], error: DataError) -> None:
    """Raise DataError if a wanted service runs, and has not adopted today's reading."""
    if any(spec["Name"] in not_adopted for spec in stack.services):
        raise DataError(
            f"stack {stack.name} may rely on an earlier reading of its files, in which "
            f"{error.message}",
            at=error.at,
            hint=f"correct that, or to read them as `docker compose` does, {_ADOPT}",
        )


def _warn_of_new_services(stack: Stack, services: _Services, warn: Callable[[str], None]) -> None:
    """Warn of the disputed settings of new services, because these may be renamed old ones."""
    if services.running.keys() <= services.adopted:  # Nothing runs with the earlier reading.
        return
    in_both_readings = services.earlier.keys() & services.current.keys()
    for name in sorted(in_both_readings - services.running.keys() - services.adopted):
        keys = _disputed(settings_of(services.earlier[name]), settings_of(services.current[name]))
        if keys:
            setting_names = stack.confidential.hide(", ".join(describe(keys)), parts=True)
            warn(
                f"service {name} is new, so it gets its {setting_names} as `docker compose` reads "
                "the files, and not as earlier releases did"
            )


def _added_by_current_reading(services: _Services) -> list[str]:
    """Return the services that only today's reading has, and that neither run nor adopt it."""
    only_current = services.current.keys() - services.earlier.keys()
    return sorted(only_current - services.running.keys() - services.adopted)


def _warnings(notes: list[str], services: _Services, earlier_files: Iterable[str]) -> list[str]:
    """Return the notes with their advice, and a line per service that is not created."""
    files = ", ".join(earlier_files) or "the files"
    warnings = [
        f"{note}, as earlier releases read {files}; to get what `docker compose` reads, {_ADOPT}"
        for note in notes
    ]
    only_earlier = services.earlier.keys() - services.current.keys()
    for name in sorted(only_earlier - services.running.keys()):
        warnings.append(f"service {name} is not created; to deploy {files}, use -c and --env-file")
    return warnings


def _runs_current_reading(services: _Services, names: Iterable[str]) -> bool:
    """Return whether today's reading was deployed, as it can be with -c.

    That needs one sign for it, and none of these running services may contradict it.
    """
    only_current = services.current.keys() - services.earlier.keys()
    has_sign = any(name in services.running for name in only_current)
    for name in names:
        if name not in services.current or _label(services.running[name]) == EARLIER:
            return False
        running = settings_of(services.running[name])
        current = settings_of(services.current[name])
        for key in _disputed(settings_of(services.earlier[name]), current):
            if _has_mount_that_current_lacks(key, running, current):
                return False
            if not agree(running, current, [key]):
                return False
            if key in current:  # A setting that both merely lack is no sign.
                has_sign = True
    return has_sign


def _has_mount_that_current_lacks(key: Key, running: Settings, current: Settings) -> bool:
    """Return whether a mount of only the earlier reading runs, perhaps as configs or secrets."""
    if list_of(key) != "Mounts" or key in current:
        return False
    target = key[-1]
    return any(is_mounted_within(running_key, target) for running_key in running)


def _versions(name: str, wanted: Mapping[str, ServiceSpec], services: _Services) -> _Versions:
    """Return a running service's settings. If today's reading lacks it, that has only its name."""
    current = services.current.get(name, {"Name": name})
    return _Versions(
        wanted=settings_of(wanted.get(name, current)),
        running=settings_of(services.running[name]),
        earlier=settings_of(services.earlier[name]),
        current=settings_of(current),
    )


def _kept_settings(versions: _Versions) -> tuple[list[Key], Settings]:
    """Return the disputed settings that a service keeps, and the values that replace today's."""
    is_in_current_reading = _IMAGE in versions.current  # Every service has an image.
    kept_keys = []
    kept_values: Settings = {}
    for key in _disputed(versions.earlier, versions.current):
        linked_keys = _linked_keys(key, versions)
        if is_in_current_reading and agree(versions.running, versions.wanted, linked_keys):
            continue  # It already has today's value.
        kept_keys.append(key)
        origin = versions.running if _stays_as_it_runs(key, versions) else versions.earlier
        for linked_key in linked_keys:
            kept_values[linked_key] = origin.get(linked_key)
    return kept_keys, kept_values


def _linked_keys(key: Key, versions: _Versions) -> list[Key]:
    """Return the settings that stand for a disputed one in a Spec that is ready to deploy."""
    if list_of(key) == "Mounts":
        # The mount may have become configs and secrets, which neither reading declares.
        target = key[-1]
        declared_separately = (versions.earlier.keys() | versions.current.keys()) - {key}
        deployed_keys = versions.wanted | versions.running
        within = [other for other in deployed_keys if is_mounted_within(other, target)]
        return [other for other in within if other not in declared_separately]
    if key == _IMAGE:
        return [key, ("Labels", IMAGE_LABEL)]
    if key == _ENTRYPOINT and _COMMAND not in versions.current:
        return [key, _COMMAND]  # An empty entrypoint is given the image's command.
    return [key]


def _stays_as_it_runs(key: Key, versions: _Versions) -> bool:
    """Return whether a kept setting has the running value instead of the earlier reading's.

    Mounts and images were prepared for today's reading only, so the running ones stand in.
    """
    if list_of(key) == "Mounts":
        return True
    if key != _IMAGE:
        return False
    # The running image has to be the earlier reading's, perhaps with a build's tag or a digest.
    pattern = rf"{re.escape(versions.earlier[key])}(:latest)?(-[0-9a-f]{{12}})?(@.+)?"
    return bool(re.fullmatch(pattern, versions.running[key]))


def _disputed(earlier: Settings, current: Settings) -> list[Key]:
    """Return the settings in which the readings differ, apart from provision's own labels."""
    keys = (earlier.keys() | current.keys()) - {("Labels", IMAGE_LABEL), ("Labels", LABEL)}
    return sorted(key for key in keys if earlier.get(key) != current.get(key))


def _disputed_objects(earlier: Stack, current: Stack) -> list[_Object]:
    """Return the objects that both readings have, with different definitions."""
    disputed = []
    for kind in ("networks", "secrets", "configs"):
        for old in earlier.data()[kind]:
            namesakes = [new for new in current.data()[kind] if new["name"] == old["name"]]
            if any(new != old for new in namesakes):
                disputed.append(_Object(kind, old["name"]))
    return disputed


def _with_services(
    stack: Stack, specs: Mapping[str, ServiceSpec], origins: Mapping[str, Stack]
) -> Stack:
    """Return the stack with these services, each with the declaration of its reading.

    Parameters:
        origins: by service, the stack in the reading that the service follows.
    """
    sections = []
    dependencies = {}
    objections = {}
    confinements = {}
    for name in specs:
        origin = origins[name]
        objections[name] = origin.objections.get(name, ())
        if name in origin.confinements:
            confinements[name] = origin.confinements[name]
        position = list(_by_name(origin)).index(name)
        sections.append(origin.sections["services"][position])
        declared = origin.dependencies.get(name, {})
        conditions = {other: declared[other] for other in declared if other in specs}
        if conditions:
            dependencies[name] = conditions
    return replace(
        stack,
        services=list(specs.values()),
        sections={**stack.sections, "services": sections},
        dependencies=dependencies,
        objections=objections,
        confinements=confinements,
    )


def _with_objects(stack: Stack, earlier: Stack, disputed: Collection[_Object]) -> Stack:
    """Return the stack with the networks, secrets and configs that its services now use.

    Each has the definition of today's reading, unless it is disputed or only the earlier has it.
    """
    objects: dict[str, Any] = {}
    sections = dict(stack.sections)
    for kind, names in _needed_objects(stack, earlier).items():
        undeclared = Section(None, kind, Location(stack.name))
        earlier_definitions = _definitions(earlier, kind, undeclared)
        current_definitions = _definitions(stack, kind, undeclared)
        definitions = []
        for name in sorted(names):
            if name in current_definitions and _Object(kind, name) not in disputed:
                definitions.append(current_definitions[name])
            elif name in earlier_definitions:
                definitions.append(earlier_definitions[name])
            else:  # The copy of a mounted file that only a running service has is in the swarm.
                definitions.append(_Definition({"name": name}, undeclared))
        objects[kind] = [definition.entry for definition in definitions]
        sections[kind] = [definition.section for definition in definitions]
    return replace(stack, sections=sections, **objects)


def _needed_objects(stack: Stack, earlier: Stack) -> dict[str, set[str]]:
    """Return the names that services use, with the earlier reading's secrets and configs."""
    networks: set[str] = set()
    secrets = {entry["name"] for entry in earlier.secrets}
    configs = {entry["name"] for entry in earlier.configs}
    for spec in stack.services:
        networks.update(network["Target"] for network in attachments(spec))
        secrets.update(secret["SecretName"] for secret in secrets_of(spec))
        configs.update(config["ConfigName"] for config in configs_of(spec))
    return {"networks": networks, "secrets": secrets, "configs": configs}


def _definitions(stack: Stack, kind: str, undeclared: Section) -> dict[str, _Definition]:
    """Return a stack's objects of one kind by name.

    Parameters:
        undeclared: the section for the copies of mounted files, which follow the declared objects.
    """
    sections = stack.sections[kind]
    definitions = {}
    for position, entry in enumerate(stack.data()[kind]):
        section = sections[position] if position < len(sections) else undeclared
        definitions[entry["name"]] = _Definition(entry, section)
    return definitions


def _awaited(stack: Stack, name: str) -> dict[str, str]:
    """Return the services that a service waits for, each with the condition."""
    conditions = stack.dependencies.get(name, {})
    return {other: condition for other, condition in conditions.items() if condition != "started"}


def _by_name(stack: Stack) -> dict[str, ServiceSpec]:
    return {spec["Name"]: spec for spec in stack.services}


def _label(spec: ServiceSpec) -> str | None:
    labels = service_labels(spec)
    return labels.get(LABEL)
