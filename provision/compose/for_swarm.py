"""Rewrite the settings of `docker compose` that have an equivalent in a swarm.

Source: https://docs.docker.com/reference/compose-file/services/
"""

from collections.abc import Collection, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from graphlib import CycleError, TopologicalSorter
from itertools import pairwise
from typing import Any

from provision.compose.build import build_secrets
from provision.compose.document import Document, merge
from provision.compose.long_form import is_loopback
from provision.compose.mistakes import Mistakes
from provision.compose.objections import Unfollowed, add_objection
from provision.compose.section import Section
from provision.errors import DataError, did_you_mean

SHARED_MEMORY = "/dev/shm"
IMPLIED_KEY = "x-\0implied"
"""The key of a translated service that holds its ``Implied``."""

_BELOW_DEPLOY = {
    "cpus": ("resources", "limits", "cpus"),
    "mem_limit": ("resources", "limits", "memory"),
    "mem_reservation": ("resources", "reservations", "memory"),
    "pids_limit": ("resources", "limits", "pids"),
    "scale": ("replicas",),
}
_WITHOUT_EFFECT = ("attach", "depends_on", "develop", "expose", "profiles")
# A service does the same without these.
_TUNING = (
    "annotations", "blkio_config", "cpu_count", "cpu_percent", "cpu_shares", "cpuset",
    "mem_swappiness", "memswap_limit", "oom_kill_disable", "storage_opt",
)  # fmt: skip
_RESTART_CONDITIONS = {"always": "any", "unless-stopped": "any", "no": "none"}
_CONDITIONS = {
    "service_started": "started",
    "service_healthy": "healthy",
    "service_completed_successfully": "completed",
}


@dataclass(slots=True)
class Implied:
    """The effects of those settings of a service that a running one may have ignored.

    Parameters:
        alias: its ``container_name``.
        runs_once: its restart condition comes from ``restart: "no"``, or from being awaited.
        restarts_on_failure: its restart policy comes from ``restart: on-failure``.
        is_awaited: another service waits for its end.
        deploy: that section without these effects.
    """

    alias: str = ""
    has_shm_size: bool = False
    runs_once: bool = False
    restarts_on_failure: bool = False
    is_awaited: bool = False
    deploy: Mapping[str, Any] = field(default_factory=dict)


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
    needs: dict[str, dict[str, str]] = {name: {} for name in services.names()}
    for name, service in services.sections():
        with _objecting(services.raw(name)):
            needs[name] = _dependencies(service, services, name, document.warnings)
    _break_cycles(needs, services, document.warnings)
    awaited = {name for own in needs.values() for name in own if own[name] == "completed"}
    for name, service in services.sections():
        settings = services.raw(name)
        implied = settings[IMPLIED_KEY] = Implied(is_awaited=name in awaited)
        for rewrite in (_resources, _tmpfs, _spellings):
            with mistakes.collect():
                rewrite(service, settings)
        for imply in (_shared_memory, _alias):
            with _objecting(settings):
                imply(service, settings, implied)
        _restart(settings, implied)
        with mistakes.collect():
            document.warnings.extend(_unpublish_loopback(stack, name, services))
        document.warnings.extend(
            f"{service.location(key)}: {service.name}.{key} is ignored: a swarm has no such setting"
            for key in _TUNING
            if key in service
        )
        for key in (*_WITHOUT_EFFECT, *_TUNING):
            settings.pop(key, None)
    for name, network in networks.sections():
        if network.raw("driver") == "bridge":
            with mistakes.collect():
                options = network.labels("driver_opts")
                options.pop("com.docker.network.bridge.name", None)
                # Other options can keep ports private or containers apart.
                if options.keys() <= {"com.docker.network.driver.mtu"}:
                    networks.raw(name).update(driver="overlay", driver_opts=options)
    return {
        f"{stack}_{name}": {f"{stack}_{other}": condition for other, condition in own.items()}
        for name, own in needs.items()
        if own
    }


@contextmanager
def _objecting(settings: dict[str, Any]) -> Iterator[None]:
    """Turn an error into an objection, for settings that a running service may have ignored."""
    try:
        yield
    except DataError as error:
        add_objection(settings, Unfollowed(error))


def _dependencies(
    service: Section, services: Section, own_name: str, warnings: list[str]
) -> dict[str, str]:
    """Return the services that one waits for, and object to the waits that cannot happen."""
    settings, names = services.raw(own_name), services.names()
    if isinstance(service.raw("depends_on"), str):
        declared = service.only(depends_on={service.raw("depends_on"): None})
    else:
        declared = service
    conditions = {}
    for name, entry in declared.section("depends_on").sections():
        with _objecting(settings):
            entry.allow_only(("condition", "required", "restart"))
        with _objecting(settings):
            condition = _CONDITIONS[entry.choice("condition", _CONDITIONS) or "service_started"]
            if name in names:
                conditions[name] = condition
            elif entry.flag("required") is not False:
                error = DataError(
                    f"{service.name} depends on '{name}', which is not in this deployment",
                    at=entry.at,
                    hint=did_you_mean(name, names)
                    or "select its --profile, or add `required: false` if another stack has it",
                )
                if condition != "started":
                    raise error
                warnings.append(Unfollowed(error).warning)  # Nothing would wait for it anyway.
    return conditions


def _break_cycles(needs: dict[str, dict[str, str]], services: Section, warnings: list[str]) -> None:
    """Remove the weakest dependencies of each cycle, so that a migration still comes first."""
    strength = list(_CONDITIONS.values()).index
    while cycle := _cycle(needs):
        weakest = min((needs[name][other] for name, other in pairwise(cycle)), key=strength)
        dropped = {name: other for name, other in pairwise(cycle) if needs[name][other] == weakest}
        for name, other in dropped.items():
            del needs[name][other]
        effects = ", and ".join(f"{name} does not wait for {dropped[name]}" for name in dropped)
        objection = Unfollowed(
            DataError(
                f"these services depend on each other: {' -> '.join(cycle)}, so {effects}",
                at=services.section(cycle[0]).location("depends_on"),
                hint="remove one of their entries in depends_on",
            )
        )
        if weakest == "started":  # No wait is lost.
            warnings.append(objection.warning)
            continue
        for name in dropped:
            add_objection(services.raw(name), objection)


def _cycle(needs: Mapping[str, Collection[str]]) -> list[str]:
    """Return services that each depend on the next, with the first one again at the end, or []."""
    try:
        TopologicalSorter(needs).prepare()
    except CycleError as error:
        return list(reversed(error.args[1]))
    return []


def _default(settings: dict[str, Any], keys: tuple[str, ...], value: Any) -> None:
    """Set a value below ``deploy``, unless it has one."""
    for key in reversed(keys):
        value = {key: value}
    settings["deploy"] = merge("deploy", value, settings.get("deploy"))


def _resources(service: Section, settings: dict[str, Any]) -> None:
    for key, keys in _BELOW_DEPLOY.items():
        if (value := settings.pop(key, None)) is not None:
            _default(settings, keys, value)
    settings.pop("cpu_period", None)
    if settings.pop("cpu_quota", None) and (quota := service.number("cpu_quota") or 0) > 0:
        _default(settings, _BELOW_DEPLOY["cpus"], quota / (service.number("cpu_period") or 100_000))


def _spellings(service: Section, settings: dict[str, Any]) -> None:
    """Rewrite what only `docker compose` accepts, and has one evident meaning."""
    condition = service.section("deploy").section("restart_policy").text("condition")
    if condition in _RESTART_CONDITIONS:
        policy = {"restart_policy": {"condition": _RESTART_CONDITIONS[condition]}}
        settings["deploy"] = merge("deploy", settings["deploy"], policy)
    if service.section("healthcheck").flag("disable"):
        settings["healthcheck"].pop("test", None)
    for key in ("ports", "volumes", "secrets", "configs"):
        if entries := settings.get(key):
            # Each repetition of a port without a published number publishes another one.
            entries[:] = [
                entry
                for index, entry in enumerate(entries)
                if entry not in entries[:index] or (key == "ports" and not entry.get("published"))
            ]


def _unpublish_loopback(stack: str, name: str, services: Section) -> Iterator[str]:
    """Remove a service's ports that are not meant for the network, and yield a note about them."""
    service = services.section(name)
    private = [port for port in service.entries("ports") if is_loopback(port.raw("host_ip"))]
    if not private:
        return
    ports = service.items("ports")
    ports[:] = [port for port in ports if not is_loopback(port.get("host_ip"))]
    for port in private:
        if not port.number("target", 1):
            raise port.invalid("target", "a port")
    targets = list(dict.fromkeys(str(port.raw("target")) for port in private))
    note = (
        f"{service.name} does not publish port {', '.join(targets)} of 127.0.0.1 or ::1, because a "
        f"swarm would open it to the network; services reach it at {name}:{targets[0]}, and "
        f"`provision deploy exec {stack}_{name} COMMAND` runs a client beside it"
    )
    if tcp := [port for port in private if (port.text("protocol") or "tcp").lower() == "tcp"]:
        target = tcp[0].raw("target")
        note += (
            f"; from this machine, use `provision ssh -L {tcp[0].raw('published') or target}:"
            f"ADDRESS:{target} NODE`, with the address that "
            "`provision ssh NODE docker network inspect docker_gwbridge` lists for its ID in "
            "`provision ssh NODE docker ps`"
        )
    yield f"{private[0].at}: {private[0].at.hide(note)}"


def _tmpfs(service: Section, settings: dict[str, Any]) -> None:
    settings.pop("tmpfs", None)
    mounts = list(service.items("volumes"))
    for target, words in dict(text.partition(":")[::2] for text in service.texts("tmpfs")).items():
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


def _shared_memory(service: Section, settings: dict[str, Any], implied: Implied) -> None:
    mounts = settings.get("volumes") or []
    has_mount = any(mount.get("target") == SHARED_MEMORY for mount in mounts)
    if size := settings.pop("shm_size", None) and not has_mount and service.size("shm_size"):
        mount = {"type": "tmpfs", "target": SHARED_MEMORY, "tmpfs": {"size": size}}
        settings["volumes"], implied.has_shm_size = [*mounts, mount], True


def _alias(service: Section, settings: dict[str, Any], implied: Implied) -> None:
    if settings.pop("container_name", None):
        implied.alias = service.text("container_name") or ""
        names = service.section("networks").names() or ["default"]
        aliases = {name: {"aliases": [implied.alias]} for name in names}
        settings["networks"] = merge("networks", settings.get("networks"), aliases)


def _restart(settings: dict[str, Any], implied: Implied) -> None:
    restart, deploy = settings.get("restart"), settings.get("deploy") or {}
    if not isinstance(deploy, dict):
        return
    if restart in ("no", False, "always", "unless-stopped"):
        del settings["restart"]
    implied.deploy, must_end, policy = deploy, implied.is_awaited, deploy.get("restart_policy")
    implied.restarts_on_failure = policy is None and str(restart).startswith("on-failure")
    has_policy = "restart_policy" in deploy or "restart" in settings
    if not has_policy and (must_end or restart in ("no", False)):
        _default(settings, ("restart_policy", "condition"), "none")
        implied.runs_once = True
    elif must_end and "restart_policy" in deploy:
        _default(settings, ("restart_policy", "condition"), "on-failure")
        implied.runs_once = not (isinstance(policy, dict) and policy.get("condition"))
    may_end = restart in ("no", False) and not (has_policy or settings.get("ports"))
    if (must_end or may_end) and not str(deploy.get("mode")).endswith("job"):
        # To Swarm's updater, a task that ends has failed.
        update = {"update_config": {"failure_action": "continue"}}
        settings["deploy"] = merge("deploy", settings.get("deploy"), update)
