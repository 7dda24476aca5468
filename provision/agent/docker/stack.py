"""Deploy or remove a stack."""

from __future__ import annotations

import copy
import time
from typing import Any, Callable, Dict, List, Mapping

from provision.agent.docker.connection import timeout_of
from provision.agent.docker.convergence import Watch, unfinished_work
from provision.agent.docker.engine_api import Engine, EngineError, segment
from provision.agent.docker.networks import is_removed
from provision.agent.docker.registries import accepted_login_header
from provision.agent.docker.service import with_digest
from provision.agent.docker.service_state import assess, is_job
from provision.agent.docker.stack_homes import keep_homes, uses_data
from provision.agent.docker.stack_parts import Parts, remove, remove_when_free, stack_objects
from provision.agent.docker.stack_specs import (
    IMAGE_LABEL,
    Changes,
    differences,
    forbids_privileges,
    keep_earlier_sources,
    mode_conflict,
    privileges_conflict,
    spec_for_update,
)
from provision.agent.docker.swarm import require_manager, update_object
from provision.agent.docker.task_ends import tasks_of
from provision.agent.system import kernel
from provision.agent.task import ModuleFailed, ModuleTask

_REMOVAL_ORDER = ("services", "secrets", "configs", "networks")


class StackChange:
    """One run of docker_stack.

    Parameters:
        task: a task with docker_stack's arguments for the agent.
        engine: the Engine of a manager.
    """

    def __init__(self, task: ModuleTask, engine: Engine) -> None:
        self._task = task
        self._args = task.args
        self._engine = engine
        self._stack = task.args["name"]
        self._actions: List[str] = []
        self._changes: Dict[str, Changes] = {}
        self._hints: List[str] = []

    def present(self) -> Dict[str, Any]:
        """Create networks, secrets and configs, then services. Return the module's result."""
        require_manager(self._engine)
        parts = Parts(
            self._engine, self._stack, self._report, self._task.check, timeout_of(self._task)
        )
        missing = []
        for kind in ("networks", "secrets", "configs"):
            missing += parts.look(kind, self._args[kind] or [])
        if missing:
            raise ModuleFailed(
                f"stack {self._stack} uses external objects that do not exist in the swarm; create "
                f"them on a manager: {'; '.join(missing)}"
            )
        existing = {
            service["Spec"]["Name"]: service
            for service in stack_objects(self._engine, "services", self._stack)
        }
        specs = [self._prepare(spec, existing.get(spec["Name"])) for spec in self._args["services"]]
        parts.make()
        requested = {spec["Name"]: parts.resolve(spec) for spec in specs}
        for name, spec in requested.items():
            self._deploy_service(spec, existing.get(name))
        if self._args["prune"]:
            for name in sorted(set(existing) - set(requested)):
                if not self._task.check:
                    remove(self._engine, "services", existing[name]["ID"])
                self._record_change(f"Removed service {name}", name, {"exists": (True, False)})
        if not self._args["detach"] and not self._task.check:
            self._wait(requested)
        parts.remove_old()
        return self._result()

    def absent(self) -> Dict[str, Any]:
        """Remove everything in the stack. Return the module's result."""
        require_manager(self._engine)
        retries = self._args["absent_retries"]
        for attempt in range(retries + 1):
            remaining = self._remove_all(first=attempt == 0)
            if not remaining or self._task.check or not retries:
                return self._result()
            if attempt < retries:
                time.sleep(self._args["absent_retries_interval"])
        raise self._task.fail(
            f"stack {self._stack} still has {', '.join(remaining)} after {retries} retries",
            changed=True,
        )

    def _prepare(self, spec: Dict[str, Any], existing: Any) -> Dict[str, Any]:
        """Return the Spec to deploy. Raises ModuleFailed if the service cannot change to it."""
        name, current = spec["Name"], existing["Spec"] if existing else {}
        if existing and mode_conflict(current, spec):
            raise ModuleFailed(mode_conflict(current, spec))
        spec = copy.deepcopy(spec)
        self._require_privileges(spec)
        if uses_data(spec):
            keep_homes(current, spec, [] if existing else self._engine.get("/nodes"))
        for warning in keep_earlier_sources(current, spec):
            self._hints.append(f"service {name} {warning}")
            self._task.emit(f"warning: service {name} {warning}\n")
        return spec

    def _require_privileges(self, spec: Mapping[str, Any]) -> None:
        """Raise ModuleFailed if a node would drop a service's no-new-privileges."""
        if forbids_privileges(spec):
            reason = privileges_conflict(spec["Name"], self._engine.get("/nodes"))
            if reason:
                raise ModuleFailed(f"{reason}; remove it from security_opt, or upgrade Docker")

    def _deploy_service(self, requested: Dict[str, Any], existing: Any) -> None:
        name = requested["Name"]
        current_spec = existing["Spec"] if existing else {}
        requested = self._with_image(requested, current_spec)
        if existing is None:
            self._add_kernel_hints(name, requested)
            if not self._task.check:
                self._create(requested)
            self._record_change(f"Created service {name}", name, {"exists": (False, True)})
            return
        changed = differences(current_spec, requested)
        action = "Updated" if changed else "Retried"
        problem, replaces_tasks = unfinished_work(self._engine, existing)
        path = f"/services/{segment(existing['ID'])}"
        if not changed and not problem:
            login = {} if self._task.check else self._login_header(requested)
            # A new login would make finished tasks run again.
            if (
                login
                and not is_job(current_spec)
                and not assess(existing, tasks_of(self._engine, existing)).finished
            ):
                update_object(self._engine, path, lambda row: row["Spec"], None, login)
            return
        changed = changed or {"state": (problem, "started")}

        def new_spec(current: Dict[str, Any]) -> Dict[str, Any]:
            spec = spec_for_update(current["Spec"], requested)
            # A new container already is a new task, and the old version's tasks may still run.
            if replaces_tasks and not any(".ContainerSpec." in path for path in changed):
                spec["TaskTemplate"]["ForceUpdate"] = spec["TaskTemplate"].get("ForceUpdate", 0) + 1
            return spec

        self._add_kernel_hints(name, requested)
        if not self._task.check:
            query = {"registryAuthFrom": "spec"}
            update_object(
                self._engine,
                path,
                new_spec,
                query,
                self._login_header(requested),
            )
        self._record_change(f"{action} service {name}", name, changed)

    def _create(self, spec: Dict[str, Any]) -> None:
        try:
            self._engine.request("POST", "/services/create", None, spec, self._login_header(spec))
        except EngineError as error:
            raise ModuleFailed(f"cannot create service {spec['Name']}: {error.reason}") from None

    def _login_header(self, spec: Mapping[str, Any]) -> Dict[str, str]:
        if not self._args["with_registry_auth"]:
            return {}
        return accepted_login_header(self._engine, spec["TaskTemplate"]["ContainerSpec"]["Image"])

    def _with_image(self, requested: Dict[str, Any], current: Mapping[str, Any]) -> Dict[str, Any]:
        policy = self._args["resolve_image"]
        task = requested["TaskTemplate"]
        image = task["ContainerSpec"]["Image"]
        if policy not in ("always", "changed"):
            return requested
        if policy == "changed" and (current.get("Labels") or {}).get(IMAGE_LABEL) == image:
            return requested
        # Nodes get the controller's credentials only with with_registry_auth.
        pinned_image = with_digest(self._engine, image, self._login_header(requested))
        container_spec = dict(task["ContainerSpec"], Image=pinned_image)
        return dict(requested, TaskTemplate=dict(task, ContainerSpec=container_spec))

    def _wait(self, names: Mapping[str, Mapping[str, Any]]) -> None:
        services = stack_objects(self._engine, "services", self._stack)
        ids = [service["ID"] for service in services if service["Spec"]["Name"] in names]
        changed = [name for name in self._changes if name in names]
        watch = Watch(self._engine, f"stack {self._stack}", {"id": ids}, changed)
        try:
            if ids:
                watch.wait(self._args["wait_timeout"], self._task.emit)
            require_kept(self._engine, self._stack, names, differences)
        except ModuleFailed as failure:
            failure.result.update(self._result())
            raise

    def _remove_all(self, first: bool) -> List[str]:
        remaining = []
        for kind in _REMOVAL_ORDER:
            for owned_object in stack_objects(self._engine, kind, self._stack):
                name = owned_object["Name"] if kind == "networks" else owned_object["Spec"]["Name"]
                remaining.append(f"{kind[:-1]} {name}")
                if kind == "networks" and is_removed(owned_object):
                    continue
                if not self._task.check:
                    identity = owned_object.get("ID") or owned_object["Id"]
                    remove_when_free(self._engine, kind, identity, timeout_of(self._task))
                if first:
                    self._record_change(
                        f"Removed {kind[:-1]} {name}", name, {"exists": (True, False)}
                    )
        return remaining

    def _add_kernel_hints(self, name: str, spec: Mapping[str, Any]) -> None:
        self._hints += [f"service {name}: {hint}" for hint in kernel.service_hints(spec)]

    def _record_change(self, action: str, name: str, changes: Changes) -> None:
        self._report(action)
        self._changes[name] = changes

    def _report(self, action: str) -> None:
        self._actions.append(action)
        self._task.emit(action + "\n")

    def _result(self) -> Dict[str, Any]:
        return stack_result(self._actions, self._hints, self._changes, self._task.diff)


def require_kept(
    engine: Engine, stack: str, requested: Mapping[str, Any], compare: Callable[[Any, Any], Changes]
) -> None:
    """Raise ModuleFailed if what has converged is not what was deployed."""
    current = {row["Spec"]["Name"]: row["Spec"] for row in stack_objects(engine, "services", stack)}
    for name, spec in requested.items():
        if name not in current or any(
            path.endswith((".Image", ".Env", ".Args", ".Configs", ".Secrets"))
            for path in compare(current[name], spec)
        ):
            raise ModuleFailed(
                f"service {name} was changed or rolled back during this deployment", service=name
            )


def stack_result(
    actions: List[str], warnings: List[str], changes: Mapping[str, Changes], diff: bool
) -> Dict[str, Any]:
    """Return the result of docker_stack."""
    result: Dict[str, Any] = {"changed": bool(actions), "actions": actions}
    if warnings:
        result["warnings"] = warnings
    if changes:
        result["stack_spec_diff"] = {
            name: {path: list(pair) for path, pair in own.items()} for name, own in changes.items()
        }
    if diff:
        result["diff"] = {
            side: {
                name: {p: pair[index] for p, pair in own.items()} for name, own in changes.items()
            }
            for index, side in enumerate(("before", "after"))
        }
    return result
