"""Keep what a running stack has from the way that releases up to 0.5.0 chose and merged its files.

This is the first step of ``carry_over``. A setting is disputed if the readings give it different
values. It follows the earlier reading, unless the service already has today's value.
"""

from __future__ import annotations

import copy
import re
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import replace
from itertools import chain, repeat
from pathlib import PurePosixPath
from typing import Any

from provision.agent.docker.stack_specs import IMAGE_LABEL, differences
from provision.compose.section import Section
from provision.compose.stack import Stack
from provision.errors import DataError, Location

LABEL, EARLIER, READING = "provision.compose", "1", "2"
"""The label of a service that ignores no setting, and its values for the two readings."""

Spec = dict[str, Any]
_Key = tuple[str, ...]
_Settings = dict[_Key, Any]

_ADOPT = f"add `x-provision: {{compose: {READING}}}` at the top level of the Compose file"
_CONTAINER = ("TaskTemplate", "ContainerSpec")
_IMAGE, _COMMAND, _ARGS = ((*_CONTAINER, field) for field in ("Image", "Command", "Args"))
_FILES = ("Mounts", "Secrets", "Configs")
_LISTS: dict[str, Callable[[Any], str]] = {
    "Env": lambda entry: entry.partition("=")[0],
    "Mounts": lambda entry: str(PurePosixPath(entry["Target"])),
    "Secrets": lambda entry: entry["File"]["Name"],
    "Configs": lambda entry: str(PurePosixPath("/", entry.get("File", {}).get("Name", ""))),
}
"""The lists in which each entry is a setting, and how to name it."""
_WORDS = {
    "Args": "command", "Command": "entrypoint", "Configs": "config", "Dir": "working_dir",
    "DNSConfig": "dns", "Env": "variable", "Hosts": "extra_hosts", "Labels": "label",
    "LogDriver": "logging", "Mode": "mode or replicas", "Mounts": "mount", "Secrets": "secret",
}  # fmt: skip


def with_earlier_reading(
    stack: Stack, running: Mapping[str, Spec], warn: Callable[[str], None]
) -> tuple[Stack, Collection[str]]:
    """Return the stack with what it keeps, and the services that stay with the earlier reading."""
    if not (readings := stack.readings):
        return stack, ()
    wanted, earlier = _by_name(stack), readings.earlier
    adopted = {s["Name"] for s in (*stack.services, *running.values()) if _label(s) == READING}
    if isinstance(earlier, DataError):
        if (running.keys() & wanted.keys()) - adopted:
            raise DataError(
                f"stack {stack.name} may rely on an earlier reading of its files, in which "
                f"{earlier.message}",
                at=earlier.at,
                hint=f"correct that, or to read them as `docker compose` does, {_ADOPT}",
            )
        return stack, ()
    before, now = _by_name(earlier), _by_name(readings.current)
    new = (before.keys() & now.keys()) - running.keys() - adopted
    for name in sorted(new) if running.keys() - adopted else ():  # It may have been renamed.
        if keys := _disputed(_settings(before[name]), _settings(now[name])):
            what = stack.confidential.hide(", ".join(_describe(keys)), parts=True)
            warn(
                f"service {name} is new, so it gets its {what} as `docker compose` reads the "
                "files, and not as earlier releases did"
            )
    held = sorted((running.keys() & before.keys()) - adopted)
    if not held or _runs_current(held, running, before, now):
        return stack, ()

    notes, origins = [], dict.fromkeys(wanted, stack)
    for name in held:
        today = now.get(name, {"Name": name})
        spec, kept = _keep(wanted.get(name, today), running[name], before[name], today)
        if _waits(earlier, name) != _waits(readings.current, name):
            kept.append("depends_on")
        if kept:
            wanted[name], origins[name] = spec, earlier
            what = f"keeps its {', '.join(kept)}" if name in now else "stays in the stack"
            notes.append(f"service {name} {what}")
    for name in sorted(now.keys() - before.keys() - running.keys() - adopted):
        del wanted[name]
        notes.append(f"service {name} is left out")
    disputed = _disputed_objects(earlier, readings.current)
    notes += [f"{kind[:-1]} {name} keeps its definition" for kind, name in disputed]
    if not notes:
        return stack, ()

    files = ", ".join(readings.earlier_files) or "the files"
    notes = [
        f"{note}, as earlier releases read {files}; to get what `docker compose` reads, {_ADOPT}"
        for note in notes
    ]
    notes += [
        f"service {name} is not created; to deploy {files}, use -c and --env-file"
        for name in sorted(before.keys() - now.keys() - running.keys())
    ]
    for note in notes:
        warn(stack.confidential.hide(note, parts=True))
    return _with_objects(_with_services(stack, wanted, origins), earlier, disputed), held


def _runs_current(
    names: Iterable[str],
    running: Mapping[str, Spec],
    before: Mapping[str, Spec],
    now: Mapping[str, Spec],
) -> bool:
    """Return whether all signs say that today's reading was deployed, as it can be with -c."""
    has_sign = bool(running.keys() & (now.keys() - before.keys()))
    for name in names:
        if name not in now or _label(running[name]) == EARLIER:
            return False
        old, earlier, current = (_settings(specs[name]) for specs in (running, before, now))
        for key in _disputed(earlier, current):
            # A mounted file may have become a config.
            is_copied = (
                _list_of(key) == "Mounts"
                and key not in current
                and any(_is_below(k, key[-1]) for k in old)
            )
            if is_copied or not _agree(old, current, [key]):
                return False
            has_sign |= key in current
    return has_sign


def _keep(wanted: Spec, running: Spec, before: Spec, now: Spec) -> tuple[Spec, list[str]]:
    """Return the wanted Spec with the disputed settings that it keeps, and their names."""
    settings, old, earlier, current = map(_settings, (wanted, running, before, now))
    prepared, kept = dict(settings), []
    for key in _disputed(earlier, current):
        keys, origin = [key], earlier
        # Mounts and images were prepared for today's reading only, so the running ones stand in.
        if _list_of(key) == "Mounts":
            declared = (earlier.keys() | current.keys()) - {key}
            keys = [k for k in {**prepared, **old} if k not in declared and _is_below(k, key[-1])]
            origin = old
        elif key == _IMAGE:
            keys.append(("Labels", IMAGE_LABEL))
            versions = rf"{re.escape(earlier[key])}(:latest)?(-[0-9a-f]{{12}})?(@.+)?"
            origin = old if re.fullmatch(versions, old[key]) else earlier
        elif key == _COMMAND and _ARGS not in current:
            keys.append(_ARGS)  # An empty entrypoint is given the image's command.
        if _IMAGE in current and _agree(old, prepared, keys):
            continue
        kept.append(key)
        settings.update({k: origin.get(k) for k in keys})
    return _spec(settings), _describe(kept)


def _disputed(earlier: _Settings, current: _Settings) -> list[_Key]:
    keys = (earlier.keys() | current.keys()) - {("Labels", IMAGE_LABEL), ("Labels", LABEL)}
    return sorted(key for key in keys if earlier.get(key) != current.get(key))


def _disputed_objects(earlier: Stack, current: Stack) -> list[_Key]:
    return [
        (kind, old["name"])
        for kind in ("networks", "secrets", "configs")
        for old in earlier.data()[kind]
        if any(new["name"] == old["name"] and new != old for new in current.data()[kind])
    ]


def _agree(old: _Settings, new: _Settings, keys: Iterable[_Key]) -> bool:
    """Return whether some settings are the same, apart from the Engine's defaults."""
    return not differences(_spec(old), _spec(old | {key: new.get(key) for key in keys}))


def _settings(data: Mapping[str, Any], place: _Key = ()) -> _Settings:
    """Return the settings of a Spec by their paths."""
    settings: _Settings = {}
    for field, value in data.items():
        key = (*place, field)
        if place == _CONTAINER and field in _LISTS:
            for entry in copy.deepcopy(value or ()):
                if field in ("Secrets", "Configs"):
                    entry.pop(f"{field[:-1]}ID", None)
                settings[(*key, _LISTS[field](entry))] = entry
        elif isinstance(value, dict) and field not in ("Mode", "LogDriver"):
            settings |= _settings(value, key)
        else:
            settings[key] = copy.deepcopy(value)
    return settings


def _spec(settings: _Settings) -> Spec:
    spec: Spec = {}
    for key in sorted(key for key, value in settings.items() if value is not None):
        parent, field = spec, _list_of(key)
        for name in _CONTAINER if field else key[:-1]:
            parent = parent.setdefault(name, {})
        if field:
            parent.setdefault(field, []).append(settings[key])
        else:
            parent[key[-1]] = settings[key]
    return spec


def _list_of(key: _Key) -> str | None:
    return key[2] if key[:2] == _CONTAINER and key[2] in _LISTS else None


def _is_below(key: _Key, target: str) -> bool:
    return _list_of(key) in _FILES and PurePosixPath(key[-1]).is_relative_to(target)


def _describe(keys: Iterable[_Key]) -> list[str]:
    """Return the names of settings, without their values."""
    names = []
    for key in keys:
        field = next(name for name in key if name not in (*_CONTAINER, "EndpointSpec"))
        word = _WORDS.get(field) or re.sub(r"(?<=[a-z])(?=[A-Z])", "_", field).lower()
        names.append(f"{word} {key[-1]}" if field in (*_LISTS, "Labels") else word)
    return list(dict.fromkeys(names))


def _with_services(stack: Stack, specs: Mapping[str, Spec], origins: Mapping[str, Stack]) -> Stack:
    """Return the stack with these services, each with the declaration of its reading."""
    sections, dependencies = [], {}
    for name in specs:
        origin = origins[name]
        sections.append(origin.sections["services"][list(_by_name(origin)).index(name)])
        needs = origin.dependencies.get(name, {})
        if present := {other: needs[other] for other in needs if other in specs}:
            dependencies[name] = present
    return replace(
        stack,
        services=list(specs.values()),
        sections={**stack.sections, "services": sections},
        dependencies=dependencies,
    )


def _with_objects(stack: Stack, earlier: Stack, disputed: Collection[_Key]) -> Stack:
    """Return the stack with the networks, secrets and configs that its services now use."""
    tasks = [spec["TaskTemplate"] for spec in stack.services]
    used = {"networks": {network["Target"] for task in tasks for network in task["Networks"]}}
    for title in ("Secret", "Config"):
        references = (entry for t in tasks for entry in t["ContainerSpec"].get(f"{title}s", ()))
        kind = f"{title.lower()}s"
        used[kind] = {entry[f"{title}Name"] for entry in references}
        used[kind] |= {entry["name"] for entry in earlier.data()[kind]}
    objects: dict[str, Any] = {}
    sections = dict(stack.sections)
    for kind, names in used.items():
        undeclared = Section(None, kind, Location(stack.name))
        # The copies of mounted files that only a running service has are in the swarm already.
        chosen = {name: ({"name": name}, undeclared) for name in sorted(names)}
        for origin in (earlier, stack):
            declarations = chain(origin.sections[kind], repeat(undeclared))
            for entry, section in zip(origin.data()[kind], declarations, strict=False):
                name = entry["name"]
                if name in names and (origin is earlier or (kind, name) not in disputed):
                    chosen[name] = entry, section
        objects[kind] = [entry for entry, _ in chosen.values()]
        sections[kind] = [section for _, section in chosen.values()]
    return replace(stack, sections=sections, **objects)


def _waits(stack: Stack, name: str) -> dict[str, str]:
    return {k: v for k, v in stack.dependencies.get(name, {}).items() if v != "started"}


def _by_name(stack: Stack) -> dict[str, Spec]:
    return {spec["Name"]: spec for spec in stack.services}


def _label(spec: Spec) -> str | None:
    return (spec.get("Labels") or {}).get(LABEL)
