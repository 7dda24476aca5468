"""Compare a service with the requested one, and create its Spec."""

from __future__ import annotations

import copy
from typing import Any, Dict, Mapping, Optional, Tuple

from provision.agent.docker.connection import set_nested
from provision.agent.docker.engine_api import Engine
from provision.agent.docker.registries import accepted_login_header, full_name
from provision.agent.docker.service_fields import FIELDS, Field, with_env_files, without_digest
from provision.agent.docker.service_lists import list_fields
from provision.agent.task import ModuleFailed

# Maps each mode to its key in the Spec.
MODES = {
    "replicated": "Replicated",
    "global": "Global",
    "replicated-job": "ReplicatedJob",
    "global-job": "GlobalJob",
}
_GLOBAL_MODES = ("global", "global-job")


class Desired:
    """The service that a module's arguments describe.

    Parameters:
        args: the module's arguments.
        engine: resolves networks, secrets and configs to IDs, and images to digests.
    """

    def __init__(self, args: Mapping[str, Any], engine: Engine) -> None:
        self.mode = str(args["mode"])
        self.replicas = int(args["replicas"])
        self.force = bool(args["force_update"])
        self._concurrent = args["max_concurrent"]
        self._merge_labels = args["labels_state"] == "merge"
        self._removed_labels = set(args["labels_to_remove"] or ())
        self._name = args["name"]
        self._fields = (*FIELDS, *list_fields(engine))
        self._forms: Dict[str, Any] = {}
        environment = with_env_files("env_files", args["env"], args["env_files"] or [])
        for field in self._fields:
            form = field.requested(dict(args, env=environment))
            if form is not None:
                self._forms[field.param] = form
        if self._merge_labels:
            self._forms.setdefault("labels", {})
        if args["resolve_image"] and "image" in self._forms:
            image = self._forms["image"]
            self._forms["image"] = with_digest(engine, image, accepted_login_header(engine, image))

    def differences(self, spec: Mapping[str, Any]) -> Dict[str, Tuple[Any, Any]]:
        """Return the settings that an update changes: parameter -> (current, requested)."""
        changes = self._requested_changes(spec)
        return {**changes, **self.dropped(spec)} if changes else changes

    def dropped(self, spec: Mapping[str, Any]) -> Dict[str, Tuple[Any, Any]]:
        """Return the settings that the task omits. One with an image describes a whole service."""
        if not spec or "image" not in self._forms:
            return {}
        whole = self._applied(self._bare(spec))
        omitted = (field for field in self._fields if field.param not in self._forms)
        values = {field.param: (field.read(spec), field.read(whole)) for field in omitted}
        return {name: (old, new) for name, (old, new) in values.items() if old and old != new}

    def _bare(self, spec: Mapping[str, Any]) -> Dict[str, Any]:
        """Return the parts of a Spec that no task drops."""
        container = {"Image": spec["TaskTemplate"]["ContainerSpec"]["Image"]}
        template = {"ContainerSpec": container, "ForceUpdate": _force_update_count(spec)}
        labels = {"Labels": spec.get("Labels") or {}} if self._merge_labels else {}
        return {"Name": spec["Name"], "Mode": spec["Mode"], "TaskTemplate": template, **labels}

    def _requested_changes(self, spec: Mapping[str, Any]) -> Dict[str, Tuple[Any, Any]]:
        changes = {}
        for field in self._fields:
            if field.param not in self._forms:
                continue
            current, requested = self._current(field, spec), self._requested(field, spec)
            if current != requested:
                changes[field.param] = (current, requested)
        mode, replicas = mode_of(spec)
        if mode != self.mode:
            changes["mode"] = (mode, self.mode)
        elif self.replicas >= 0 and mode not in _GLOBAL_MODES and replicas != self.replicas:
            changes["replicas"] = (replicas, self.replicas)
        concurrent = _job(spec).get("MaxConcurrent")
        if mode == self.mode == "replicated-job" and self._concurrent not in (None, 0, concurrent):
            changes["max_concurrent"] = (concurrent, self._concurrent)
        if self.force:
            count = _force_update_count(spec)
            changes["force_update"] = (count, count + 1)
        return changes

    def spec(self, current: Mapping[str, Any]) -> Dict[str, Any]:
        """Return a complete Spec. It keeps as much as possible of the current one."""
        drops = self._requested_changes(current) and self.dropped(current)
        return self._applied(self._bare(current) if drops else current)

    def _applied(self, current: Mapping[str, Any]) -> Dict[str, Any]:
        new_spec = copy.deepcopy(dict(current))
        new_spec.setdefault("Name", self._name)  # an existing service may be named by its ID
        changed = self._requested_changes(current)
        # A default can depend on whether its group exists: parallelism is 0 in an empty group.
        groups = {param.partition(".")[0] for param in changed}
        if self.mode.endswith("-job") and "mode" in changed:
            # The swarm refuses it for jobs. If the task sets it, that must stop the recreation.
            new_spec.pop("UpdateConfig", None)
            groups.add("update_config")
        if "logging.driver" in changed and "logging.options" not in self._forms:
            new_spec.get("TaskTemplate", {}).pop("LogDriver", None)  # options fit only one driver
        for field in self._fields:
            is_changed = not current or field.param.partition(".")[0] in groups
            if field.param in self._forms and is_changed:
                field.write(new_spec, self._requested(field, current))
        for key in ("UpdateConfig", "RollbackConfig"):
            if new_spec.get(key) and not current.get(key):
                new_spec[key].setdefault("Parallelism", 1)  # 0 would stop all tasks at once
        old_mode, old_replicas = mode_of(current)
        replicas = self.replicas
        if replicas < 0:
            replicas = old_replicas if current and old_mode not in _GLOBAL_MODES else 1
        concurrent = self._concurrent
        if concurrent is None and _job(current).get("MaxConcurrent") != old_replicas:
            concurrent = _job(current).get("MaxConcurrent")  # a limit stays; "all" follows replicas
        new_spec["Mode"] = {MODES[self.mode]: _mode_body(self.mode, replicas, concurrent)}
        if self.force and current:
            new_spec["TaskTemplate"]["ForceUpdate"] = _force_update_count(current) + 1
        return new_spec

    def facts(self, spec: Mapping[str, Any]) -> Dict[str, Any]:
        """Return a Spec as parameters, as docker_swarm_service does."""
        facts: Dict[str, Any] = {}
        for field in self._fields:
            set_nested(facts, field.param.split("."), field.read(spec))
        facts["name"] = spec.get("Name")
        facts["mode"], facts["replicas"] = mode_of(spec)
        facts["force_update"] = _force_update_count(spec)
        return facts

    def _requested(self, field: Field, spec: Mapping[str, Any]) -> Any:
        requested = self._forms[field.param]
        if field.param != "labels" or not self._merge_labels:
            return requested
        current = field.read(spec)
        return dict(
            {k: v for k, v in current.items() if k not in self._removed_labels}, **requested
        )

    def _current(self, field: Field, spec: Mapping[str, Any]) -> Any:
        current = field.read(spec)
        # A client may have pinned the digest of the requested image.
        if field.param == "image" and current and "@" not in self._forms["image"]:
            return field.form("image", without_digest(current))
        return current


def mode_of(spec: Mapping[str, Any]) -> Tuple[str, int]:
    """Return a Spec's mode and number of replicas (0 if global)."""
    mode_entry = spec.get("Mode") or {}
    for mode, key in MODES.items():
        if key in mode_entry:
            count_key = "TotalCompletions" if mode == "replicated-job" else "Replicas"
            default = 0 if mode in _GLOBAL_MODES else 1
            return mode, (mode_entry[key] or {}).get(count_key, default)
    return (next(iter(mode_entry)), 0) if mode_entry else ("replicated", 1)


def _job(spec: Mapping[str, Any]) -> Mapping[str, int]:
    return (spec.get("Mode") or {}).get("ReplicatedJob") or {}


def _mode_body(mode: str, replicas: int, concurrent: Optional[int]) -> Dict[str, Any]:
    if mode in _GLOBAL_MODES:
        return {}
    if mode == "replicated-job":
        return {"TotalCompletions": replicas, "MaxConcurrent": concurrent or replicas}
    return {"Replicas": replicas}


def _force_update_count(spec: Mapping[str, Any]) -> int:
    return int((spec.get("TaskTemplate") or {}).get("ForceUpdate") or 0)


def with_digest(engine: Engine, image: str, headers: Mapping[str, str]) -> str:
    """Return an image's name with its current digest in the registry. Raises ModuleFailed.

    Parameters:
        headers: the registry's credentials, if the Engine may see them.
    """
    if "@" in image:
        return image
    try:
        distribution = engine.request(
            "GET", f"/distribution/{full_name(image)}/json", headers=headers
        )
    except ModuleFailed as failure:
        raise ModuleFailed(
            f"cannot resolve image {image} to a digest: {failure.message}; "
            "use resolve_image=false if no registry can be reached"
        ) from None
    return f"{image}@{distribution['Descriptor']['digest']}"
