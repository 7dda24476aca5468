"""Rewrite the settings of `docker compose` that have an equivalent in a swarm.

Source: https://docs.docker.com/reference/compose-file/services/
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace
from graphlib import CycleError, TopologicalSorter
from typing import Any

from provision.compose.build import build_secrets
from provision.compose.document import Document, merge
from provision.compose.mistakes import Mistakes
from provision.compose.section import Section
from provision.errors import DataError, did_you_mean

_BELOW_DEPLOY = {
    "cpus": ("resources", "limits", "cpus"),
    "mem_limit": ("resources", "limits", "memory"),
    "mem_reservation": ("resources", "reservations", "memory"),
    "pids_limit": ("resources", "limits", "pids"),
    "scale": ("replicas",),
}
_WITHOUT_EFFECT = ("attach", "depends_on", "develop", "expose", "profiles")
_SHARED_MEMORY = "/dev/shm"  # nosec B108 - a path in the container
_CONDITIONS = {
    "service_started": "started",
    "service_healthy": "healthy",
    "service_completed_successfully": "completed",
}


def with_profiles(document: Document, active: Collection[str], mistakes: Mistakes) -> Document:
    """Return the document without the services of other profiles."""
    services, kept = document.parts["services"], []
    for name, service in services.sections():
        profiles = service.texts("profiles")
        if not profiles or any(profile in active for profile in (*profiles, "*")):
            kept.append(name)
        else:
            mistakes.forget(name)
    parts = {**document.parts, "services": services.only(*kept)}
    for kind in ("secrets", "configs"):
        unused = _sources(services, kind) - _sources(parts["services"], kind)
        parts[kind] = parts[kind].only(*(key for key in parts[kind].names() if key not in unused))
        for key in unused:
            mistakes.forget(f"{kind}/{key}")
    return replace(document, parts=parts)


def _sources(services: Section, kind: str) -> set[str | None]:
    return {
        entry.text("source")
        for _, service in services.sections()
        for entry in (
            *service.entries(kind),
            *(build_secrets(service) if kind == "secrets" else ()),
        )
    }


def translate(stack: str, document: Document, mistakes: Mistakes) -> dict[str, dict[str, str]]:
    """Change the document in place, and return ``Stack.dependencies``."""
    services, networks = document.parts["services"], document.parts["networks"]
    needs: dict[str, dict[str, str]] = {}
    for name, service in services.sections():
        with mistakes.collect():
            needs[name] = _dependencies(service, services.names())
    with mistakes.collect():
        _refuse_cycle(needs, services)
    for name, service in services.sections():
        settings = services.raw(name)
        for rewrite in (_resources, _memory_mounts, _alias):
            with mistakes.collect():
                rewrite(service, settings)
        _restart(settings, must_end=any(own.get(name) == "completed" for own in needs.values()))
        for key in _WITHOUT_EFFECT:
            settings.pop(key, None)
    for name, network in networks.sections():
        if network.raw("driver") == "bridge" and "driver_opts" not in network:
            networks.raw(name)["driver"] = "overlay"
    return {
        f"{stack}_{name}": {f"{stack}_{other}": condition for other, condition in own.items()}
        for name, own in needs.items()
        if own
    }


def _dependencies(service: Section, names: Collection[str]) -> dict[str, str]:
    conditions = {}
    for name, entry in service.section("depends_on").sections():
        entry.allow_only(("condition", "required", "restart"))
        condition = _CONDITIONS[entry.choice("condition", _CONDITIONS) or "service_started"]
        if name in names:
            conditions[name] = condition
        elif condition != "started" and entry.flag("required") is not False:
            raise DataError(
                f"{service.name} waits for '{name}', which is not deployed",
                at=entry.at,
                hint=did_you_mean(name, names) or "add that service, or select its --profile",
            )
    return conditions


def _refuse_cycle(needs: dict[str, dict[str, str]], services: Section) -> None:
    if all(condition == "started" for own in needs.values() for condition in own.values()):
        needs.clear()  # Nothing waits, so the order does not matter.
    try:
        TopologicalSorter(needs).prepare()
    except CycleError as error:
        raise DataError(
            f"these services depend on each other: {' -> '.join(error.args[1])}",
            at=services.section(error.args[1][0]).location("depends_on"),
            hint="remove one of their entries in depends_on",
        ) from None


def _default(settings: dict[str, Any], keys: tuple[str, ...], value: Any) -> None:
    """Set a value below ``deploy``, unless it has one."""
    for key in reversed(keys):
        value = {key: value}
    settings["deploy"] = merge("deploy", value, settings.get("deploy"))


def _resources(service: Section, settings: dict[str, Any]) -> None:
    for key, keys in _BELOW_DEPLOY.items():
        if (value := settings.pop(key, None)) is not None:
            _default(settings, keys, value)


def _memory_mounts(service: Section, settings: dict[str, Any]) -> None:
    settings.pop("tmpfs", None)
    mounts = list(service.items("volumes"))
    has_shm = any(mount.get("target") == _SHARED_MEMORY for mount in mounts)
    size = settings.pop("shm_size", None) and not has_shm and service.size("shm_size")
    for text in (*service.texts("tmpfs"), *([f"{_SHARED_MEMORY}:size={size}"] if size else [])):
        target, _, words = text.partition(":")
        options = dict(word.partition("=")[::2] for word in words.split(",") if word)
        if others := options.keys() - {"size", "mode", "ro", "rw", "noexec", "nosuid", "nodev"}:
            raise DataError(
                f"{service.name}.tmpfs: a swarm has no option {', '.join(sorted(others))}",
                at=service.location("tmpfs"),
                hint="use only size and mode; mode=1777 lets every user write",
            )
        tmpfs = {key: options.get(key) for key in ("size", "mode")}
        mounts.append(
            {"type": "tmpfs", "target": target, "read_only": "ro" in options, "tmpfs": tmpfs}
        )
        settings["volumes"] = mounts


def _alias(service: Section, settings: dict[str, Any]) -> None:
    if settings.pop("container_name", None):
        names = service.section("networks").names() or ["default"]
        aliases = {name: {"aliases": [service.text("container_name")]} for name in names}
        settings["networks"] = merge("networks", settings.get("networks"), aliases)


def _restart(settings: dict[str, Any], *, must_end: bool) -> None:
    restart, deploy = settings.get("restart"), settings.get("deploy") or {}
    if not isinstance(deploy, dict):
        return
    if restart in ("no", False, "always", "unless-stopped"):
        del settings["restart"]
    has_policy = "restart_policy" in deploy or "restart" in settings
    if not has_policy and (must_end or restart in ("no", False)):
        _default(settings, ("restart_policy", "condition"), "none")
    elif must_end and "restart_policy" in deploy:
        _default(settings, ("restart_policy", "condition"), "on-failure")
    may_end = restart in ("no", False) and not (has_policy or settings.get("ports"))
    if (must_end or may_end) and not str(deploy.get("mode")).endswith("job"):
        # To Swarm's updater, a task that ends has failed.
        update = {"update_config": {"failure_action": "continue"}}
        settings["deploy"] = merge("deploy", settings.get("deploy"), update)
