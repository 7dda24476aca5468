"""The networks, secrets and configs of a stack."""

from __future__ import annotations

import time
from typing import Any, Callable, Collection, Dict, List, Mapping, Optional, Sequence, Tuple

from provision.agent.docker.engine_api import Engine, EngineError, segment
from provision.agent.docker.networks import in_swarm, is_removed
from provision.agent.docker.stack_specs import STACK_LABEL, references
from provision.agent.docker.swarm import find_named
from provision.agent.task import ModuleFailed

VERSION_LABEL = "provision.stack.version"
"""A label of a stack's secrets and configs that identifies their content."""
KEEPS_LABEL = "provision.release.keeps"
"""The label of a release's record that lists the IDs of its secrets and configs."""
PLACEHOLDER_ID = "(made in this run)"
"""The ID of new objects in check mode."""

CREATE_COMMANDS = {
    "networks": "docker network create --driver overlay --attachable {}",
    "secrets": "docker secret create {} FILE",
    "configs": "docker config create {} FILE",
}


def stack_objects(engine: Engine, kind: str, stack: str) -> List[Dict[str, Any]]:
    """Return a stack's objects in the swarm.

    Parameters:
        kind: ``services``, ``secrets``, ``configs`` or ``networks``.

    Raises:
        ModuleFailed: the name is empty. As a label's value, it would match every stack.
    """
    if not stack:
        raise ModuleFailed("the stack's name is empty")
    objects: List[Dict[str, Any]] = engine.get(
        f"/{kind}", {"filters": {"label": [f"{STACK_LABEL}={stack}"]}}
    )
    return objects


class Parts:
    """The objects that services refer to.

    Parameters:
        report: called with a sentence after each change.
        check: whether to run in check mode, which changes nothing.
        seconds: how long to wait for objects that are being removed.
    """

    def __init__(
        self,
        engine: Engine,
        stack: str,
        report: Callable[[str], None],
        check: bool,
        seconds: float,
    ) -> None:
        self._seconds = seconds
        self._engine = engine
        self._stack = stack
        self._report = report
        self._check = check
        self._ids: Dict[str, Dict[str, str]] = {"networks": {}, "secrets": {}, "configs": {}}
        self._missing: List[Any] = []

    def look(self, kind: str, entries: List[Mapping[str, Any]]) -> List[str]:
        """Look up the existing objects, without creating any.

        Returns:
            The commands that would create the missing external objects.

        Raises:
            ModuleFailed: an existing object differs in a setting that cannot be changed.
        """
        create_commands = []
        for entry in entries:
            name, body = entry["name"], entry.get("body")
            existing = self._find(kind, name, bool(entry.get("predefined")))
            if existing is not None:
                self._ids[kind][name] = existing.get("ID") or existing["Id"]
                reason = conflict(self._stack, kind, entry, existing)
                if reason:
                    raise ModuleFailed(reason)
            elif body is None:
                create_commands.append(CREATE_COMMANDS[kind].format(name))
            else:
                self._ids[kind][name] = PLACEHOLDER_ID
                self._missing.append((kind, name, body))
        return create_commands

    def make(self) -> None:
        """Create the missing objects."""
        for kind, name, body in self._missing:
            if not self._check:
                created = self._make(kind, dict(body, Name=name))
                self._ids[kind][name] = created.get("ID") or created["Id"]
            self._report(f"Created {kind[:-1]} {name}")

    def _make(self, kind: str, body: Dict[str, Any]) -> Any:
        deadline = time.monotonic() + self._seconds
        while True:
            try:
                return self._engine.post(f"/{kind}/create", body)
            except EngineError as error:
                # A network with this name was just removed, and its containers are still stopping.
                name_in_use = kind == "networks" and error.status == 409
                if not name_in_use or time.monotonic() >= deadline:
                    raise
            time.sleep(0.3)

    def resolve(self, spec: Mapping[str, Any]) -> Dict[str, Any]:
        """Return a service's Spec with IDs instead of names."""
        task = dict(spec["TaskTemplate"])
        container_spec = dict(task["ContainerSpec"])
        task["Networks"] = [
            dict(network, Target=self._ids["networks"][network["Target"]])
            for network in task.get("Networks") or ()
        ]
        for kind, title in (("secrets", "Secret"), ("configs", "Config")):
            references = container_spec.get(title + "s") or ()
            if references:
                container_spec[title + "s"] = [
                    dict(reference, **{title + "ID": self._ids[kind][reference[title + "Name"]]})
                    for reference in references
                ]
        return dict(spec, TaskTemplate=dict(task, ContainerSpec=container_spec))

    def remove_old(self, declared: Optional[Mapping[str, Collection[str]]] = None) -> None:
        """Remove the result of ``unused_versions``. By default, what was looked up is declared."""
        own = {k: stack_objects(self._engine, k, self._stack) for k in ("secrets", "configs")}
        for kind, row in unused_versions(self._engine.get("/services"), own, declared or self._ids):
            if not self._check:
                remove(self._engine, kind, row["ID"])
            self._report(f"Removed {kind[:-1]} {row['Spec']['Name']}")

    def _find(self, kind: str, name: str, predefined: bool) -> Optional[Dict[str, Any]]:
        if predefined:
            return in_swarm(self._engine, name)
        if kind == "networks":
            networks = self._engine.get("/networks", {"filters": {"name": [name]}})
            matches = [
                network
                for network in networks
                if network["Name"] == name and not is_removed(network)
            ]
            matches.sort(key=lambda network: network["Scope"] != "swarm")
            return matches[0] if matches else None
        stored = find_named(self._engine, kind, name)
        return stored if stored and stored["Spec"]["Name"] == name else None


def conflict(stack: str, kind: str, entry: Mapping[str, Any], existing: Mapping[str, Any]) -> str:
    """Return why an existing object cannot serve as the one that a stack declares, or ""."""
    name, body = entry["name"], entry.get("body")
    if kind == "networks":
        if existing.get("Scope") != "swarm":
            return (
                f"network {name} is local to this node; services need a network of the swarm "
                "(driver overlay)"
            )
        differing = _network_differences(existing, body) if body else []
        if differing:
            return (
                f"network {name} exists, and its {', '.join(differing)} cannot be changed: "
                f"remove stack {stack} first, or give the network another "
                "name"
            )
        return ""
    if not body:
        return ""
    # The Engine shows the content of a config, but never that of a secret.
    version = (existing["Spec"].get("Labels") or {}).get(VERSION_LABEL)
    other_data = existing["Spec"].get("Data") not in (None, body.get("Data"))
    if other_data or (version and version != body["Labels"].get(VERSION_LABEL, version)):
        return (
            f"{kind[:-1]} {name} exists with other content, which cannot be changed: remove "
            "its name from the compose file, so that it gets a new name with each content"
        )
    return ""


def unused_versions(
    services: Sequence[Mapping[str, Any]],
    own: Mapping[str, Sequence[Mapping[str, Any]]],
    declared: Mapping[str, Collection[str]],
) -> List[Tuple[str, Mapping[str, Any]]]:
    """Return the secrets and configs that no service uses or can roll back to, with their kinds.

    Parameters:
        own, declared: a stack's objects, and the names in its files, by kind.
    """
    specs = [spec for row in services for spec in (row["Spec"], row.get("PreviousSpec") or {})]
    used = {identity for spec in specs for kind in own for identity in references(spec, kind)}
    for record in own["configs"]:
        used.update((record["Spec"].get("Labels") or {}).get(KEEPS_LABEL, "").split())
    unused = []
    for kind, rows in own.items():
        for row in rows:
            name, version = (
                row["Spec"]["Name"],
                (row["Spec"].get("Labels") or {}).get(VERSION_LABEL),
            )
            # An object with a name of the user's choice may be meant for other stacks.
            is_version = version and name.endswith(f"-{version}")
            if is_version and row["ID"] not in used and name not in declared[kind]:
                unused.append((kind, row))
    return unused


def remove_when_free(engine: Engine, kind: str, identity: str, seconds: float) -> None:
    """Remove an object. It may stay in use until the tasks of a removed service end."""
    deadline = time.monotonic() + seconds
    while True:
        try:
            remove(engine, kind, identity)
            return
        except EngineError as error:
            if "in use" not in error.reason or time.monotonic() >= deadline:
                raise
        time.sleep(0.3)


def remove(engine: Engine, kind: str, identity: str) -> None:
    """Remove an object if it exists."""
    try:
        engine.delete(f"/{kind}/{segment(identity)}")
    except EngineError as error:
        # An Engine answers with status 500 for a network that is removed but still in use.
        if error.status != 404 and not error.reason.endswith("not found"):
            raise


def _network_differences(network: Mapping[str, Any], body: Mapping[str, Any]) -> List[str]:
    differing_keys = [
        key
        for key, default in (
            ("Driver", "overlay"),
            ("Attachable", False),
            ("Internal", False),
            ("EnableIPv6", False),
        )
        if (network.get(key) or default) != (body.get(key) or default)
    ]
    for key in ("Options", "Labels"):
        current = network.get(key) or {}
        if any(current.get(name) != value for name, value in (body.get(key) or {}).items()):
            differing_keys.append(key)
    requested = [subnet.get("Subnet") for subnet in (body.get("IPAM") or {}).get("Config") or ()]
    subnets = [subnet.get("Subnet") for subnet in (network.get("IPAM") or {}).get("Config") or ()]
    if requested and not set(requested) <= set(subnets):
        differing_keys.append("subnets")
    return differing_keys
