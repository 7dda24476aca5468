"""Deploy or remove a stack."""

from __future__ import annotations

import copy
import time
from typing import Any, Dict, List, Mapping, Optional, Tuple

from provision.agent import kernel
from provision.agent.docker.connection import timeout_of
from provision.agent.docker.convergence import Watch, unfinished_work
from provision.agent.docker.networks import is_removed
from provision.agent.docker.registries import login_header
from provision.agent.docker.service import with_digest
from provision.agent.docker.stack_parts import Parts, remove, stack_objects
from provision.agent.docker.stack_specs import (
    IMAGE_LABEL,
    Changes,
    differences,
    keep_earlier_sources,
    other_mode,
    spec_for_update,
)
from provision.agent.docker.swarm import require_manager, update_object
from provision.agent.engine_api import Engine, EngineError, segment
from provision.agent.task import ModuleFailed, ModuleTask

_REMOVAL_ORDER = ("services", "secrets", "configs", "networks")


def stages(
    names: List[str], dependencies: Mapping[str, Mapping[str, str]]
) -> List[Tuple[List[str], List[str]]]:
    """Return the steps of a deployment: the services to wait for, and those to deploy then."""
    needs = {
        name: [(n, c != "started") for n, c in dependencies.get(name, {}).items() if n in names]
        for name in names
    }
    levels = dict.fromkeys(names, 0)
    for name in names * len(names):
        levels[name] = max((levels[other] + waits for other, waits in needs[name]), default=0)
    groups = [
        [name for name in names if levels[name] == level] for level in sorted(set(levels.values()))
    ]
    return [
        (sorted({other for name in group for other, waits in needs[name] if waits}), group)
        for group in groups
    ]


class StackChange:
    """One run of docker_stack.

    Parameters:
        task: a task with docker_stack's arguments for the agent.
        engine: the Engine of a manager.
        dependencies: see ``Stack.dependencies`` in provision.compose.
        is_unproven: see ``Watch``.
    """

    def __init__(
        self,
        task: ModuleTask,
        engine: Engine,
        dependencies: Optional[Mapping[str, Mapping[str, str]]] = None,
        is_unproven: bool = False,
    ) -> None:
        self._dependencies = dependencies or {}
        self._is_unproven = is_unproven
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
        for awaited, names in stages(list(requested), self._dependencies):
            if awaited and not self._task.check:
                self._wait({name: requested[name] for name in awaited})
            for name in names:
                self._deploy_service(requested[name], existing.get(name))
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
        if existing and other_mode(current, spec):
            raise ModuleFailed(
                f"cannot change the mode of service {name} from {', '.join(current['Mode'])} to "
                f"{', '.join(spec['Mode'])}, because a swarm does not allow that; restore "
                "deploy.mode, give the service another name, or remove the service first"
            )
        spec = copy.deepcopy(spec)
        for warning in keep_earlier_sources(current, spec):
            self._hints.append(f"service {name} {warning}")
            self._task.emit(f"warning: service {name} {warning}\n")
        return spec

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
        if not changed and not problem:
            return
        changed = changed or {"state": (problem, "started")}

        def new_spec(current: Dict[str, Any]) -> Dict[str, Any]:
            spec = spec_for_update(current["Spec"], requested)
            # A new container already is a new task, and the old version's tasks may still run.
            if replaces_tasks and not any(".ContainerSpec." in path for path in changed):
                spec["TaskTemplate"]["ForceUpdate"] = spec["TaskTemplate"].get("ForceUpdate", 0) + 1
            return spec

        self._add_kernel_hints(name, requested)
        path = f"/services/{segment(existing['ID'])}"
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
        return login_header(spec["TaskTemplate"]["ContainerSpec"]["Image"])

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
        needs = [item for own in self._dependencies.values() for item in own.items()]
        watch = Watch(
            self._engine,
            f"stack {self._stack}",
            {"id": ids},
            [name for name in self._changes if name in names],
            must_finish=[name for name, condition in needs if condition == "completed"],
            is_unproven=self._is_unproven,
        )
        try:
            if ids:
                watch.wait(self._args["wait_timeout"], self._task.emit)
            self._require_kept(names)
        except ModuleFailed as failure:
            failure.result.update(self._result())
            raise

    def _require_kept(self, requested: Mapping[str, Mapping[str, Any]]) -> None:
        """Fail if what has converged is not what was deployed."""
        services = stack_objects(self._engine, "services", self._stack)
        current = {service["Spec"]["Name"]: service["Spec"] for service in services}
        for name, spec in requested.items():
            paths = differences(current.get(name, {}), spec)
            if any(
                path.endswith((".Image", ".Env", ".Args", ".Configs", ".Secrets")) for path in paths
            ):
                raise ModuleFailed(
                    f"service {name} was changed or rolled back during this deployment",
                    service=name,
                )

    def _remove_all(self, first: bool) -> List[str]:
        remaining = []
        for kind in _REMOVAL_ORDER:
            for owned_object in stack_objects(self._engine, kind, self._stack):
                name = owned_object["Name"] if kind == "networks" else owned_object["Spec"]["Name"]
                remaining.append(f"{kind[:-1]} {name}")
                if kind == "networks" and is_removed(owned_object):
                    continue
                if not self._task.check:
                    self._remove(kind, owned_object.get("ID") or owned_object["Id"])
                if first:
                    self._record_change(
                        f"Removed {kind[:-1]} {name}", name, {"exists": (True, False)}
                    )
        return remaining

    def _remove(self, kind: str, identity: str) -> None:
        """Remove an object. It may stay in use until the tasks of a removed service end."""
        deadline = time.monotonic() + timeout_of(self._task)
        while True:
            try:
                remove(self._engine, kind, identity)
                return
            except EngineError as error:
                if "in use" not in error.reason or time.monotonic() >= deadline:
                    raise
            time.sleep(0.3)

    def _add_kernel_hints(self, name: str, spec: Mapping[str, Any]) -> None:
        self._hints += [f"service {name}: {hint}" for hint in kernel.service_hints(spec)]

    def _record_change(self, action: str, name: str, changes: Changes) -> None:
        self._report(action)
        self._changes[name] = changes

    def _report(self, action: str) -> None:
        self._actions.append(action)
        self._task.emit(action + "\n")

    def _result(self) -> Dict[str, Any]:
        sides = [
            {
                name: {path: pair[side] for path, pair in changes.items()}
                for name, changes in self._changes.items()
            }
            for side in (0, 1)
        ]
        result: Dict[str, Any] = {"changed": bool(self._actions), "actions": self._actions}
        if self._hints:
            result["warnings"] = self._hints
        if self._changes:
            result["stack_spec_diff"] = {
                name: {path: list(pair) for path, pair in changes.items()}
                for name, changes in self._changes.items()
            }
        if self._task.diff:
            result["diff"] = {"before": sides[0], "after": sides[1]}
        return result
