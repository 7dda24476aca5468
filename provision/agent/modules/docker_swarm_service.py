"""Manage services of a swarm."""

from __future__ import annotations

from typing import Any, Dict, Mapping, Optional, Tuple

from provision.agent.docker.api_versions import SERVICE, require_support
from provision.agent.docker.connection import COLLECTION, diff_of, with_engine
from provision.agent.docker.convergence import Watch
from provision.agent.docker.engine_api import Engine, EngineError, segment
from provision.agent.docker.registries import accepted_login_header
from provision.agent.docker.service import Desired
from provision.agent.docker.service_params import PARAMS
from provision.agent.docker.swarm import find_named, require_manager, update_object
from provision.agent.spec import Spec
from provision.agent.system import kernel
from provision.agent.task import ModuleFailed, ModuleTask

SPEC = Spec(
    name="docker_swarm_service",
    collection=COLLECTION,
    summary="Create, change or remove a swarm service. Run this on a manager.",
    params=PARAMS,
    diff=True,
    returns=(
        ("swarm_service", "The service, in the format of this module's parameters."),
        ("changes", "The parameters that differed."),
        ("rebuilt", "Whether the service was recreated, because its mode cannot be changed."),
    ),
    source="https://docs.docker.com/reference/api/engine/ (Service)",
)


def _run(task: ModuleTask, engine: Engine) -> Dict[str, Any]:
    require_manager(engine)
    service = _find(engine, task.args["name"])
    if task.args["state"] == "absent":
        return _absent(task, engine, service)
    require_support(engine, task.args, SERVICE)
    desired = Desired(task.args, engine)
    if service is None:
        return _create(task, engine, desired)
    return _change(task, engine, desired, service)


run = with_engine(_run)


def _find(engine: Engine, name: str) -> Optional[Dict[str, Any]]:
    service = find_named(engine, "services", name)
    # The Engine also accepts the beginning of an ID.
    return service if service and name in (service["ID"], service["Spec"]["Name"]) else None


def _absent(task: ModuleTask, engine: Engine, service: Optional[Dict[str, Any]]) -> Dict[str, Any]:
    if service and not task.check:
        engine.delete(f"/services/{segment(service['ID'])}")
    return {
        "changed": service is not None,
        "changes": [],
        "rebuilt": False,
        "swarm_service": {},
        "msg": "Service removed" if service else "Service absent",
    }


def _create(task: ModuleTask, engine: Engine, desired: Desired) -> Dict[str, Any]:
    if not task.args["image"]:
        raise task.fail(f"service {task.args['name']} does not exist and image is not given")
    spec = desired.spec({})
    if not task.check:
        _request_creation(task, engine, spec)
        _wait(task, engine, True)
    return _result(task, "Service created", desired, spec, {"exists": (False, True)}, False)


def _change(
    task: ModuleTask, engine: Engine, desired: Desired, service: Mapping[str, Any]
) -> Dict[str, Any]:
    changed = desired.differences(service["Spec"])
    rebuild = "mode" in changed
    spec = desired.spec(service["Spec"])
    path = f"/services/{segment(service['ID'])}"
    # replicated is the default, so the task may not have mentioned a mode at all.
    if rebuild and desired.mode == "replicated" and not task.args["image"]:
        mode = changed["mode"][0]
        raise task.fail(
            f"service {task.args['name']} has mode {mode}, and mode replicated would recreate it; "
            f"set mode={mode} to keep it, or set image to confirm the change"
        )
    if rebuild and not task.check:
        _rebuild(task, engine, service, spec)
    elif changed and not task.check:
        query = {"registryAuthFrom": "spec"}
        headers = _login(task, engine, spec)
        update_object(engine, path, lambda current: desired.spec(current["Spec"]), query, headers)
    if not task.check:
        _wait(task, engine, bool(changed))
    text = "Service rebuilt" if rebuild else "Service updated" if changed else "Service unchanged"
    result = _result(task, text, desired, spec, changed, rebuild)
    dropped = desired.dropped(service["Spec"])
    if changed and dropped:
        result["warnings"] = ["the update removes what the task omits: " + ", ".join(dropped)]
    return result


def _rebuild(
    task: ModuleTask, engine: Engine, service: Mapping[str, Any], spec: Dict[str, Any]
) -> None:
    """Replace a service by one with another mode, but only if the swarm accepts that one."""
    path = f"/services/{segment(service['ID'])}"
    try:
        # The swarm validates an update before it refuses the new mode, so this is a dry run.
        update_object(engine, path, lambda current: spec, None, _login(task, engine, spec))
    except EngineError as error:
        if "mode change is not allowed" not in error.reason:
            raise
    engine.delete(path)
    try:
        _request_creation(task, engine, spec)
    except EngineError as error:
        _request_creation(task, engine, service["Spec"])
        raise task.fail(
            f"{error.message}; the service was recreated with its previous settings", changed=True
        ) from None


def _request_creation(task: ModuleTask, engine: Engine, spec: Mapping[str, Any]) -> None:
    engine.request("POST", "/services/create", None, spec, _login(task, engine, spec))


def _login(task: ModuleTask, engine: Engine, spec: Mapping[str, Any]) -> Dict[str, str]:
    if not task.args["with_registry_auth"]:
        return {}
    return accepted_login_header(engine, spec["TaskTemplate"]["ContainerSpec"]["Image"])


def _wait(task: ModuleTask, engine: Engine, changed: bool) -> None:
    if task.args["detach"]:
        return
    service = _find(engine, task.args["name"])
    if service is None:
        raise task.fail(f"service {task.args['name']} was removed while waiting for it")
    name = service["Spec"]["Name"]
    watch = Watch(engine, f"service {name}", {"id": [service["ID"]]}, [name] if changed else [])
    try:
        watch.wait(task.args["wait_timeout"], task.emit)
    except ModuleFailed as failure:
        failure.result["changed"] = changed
        raise


def _result(
    task: ModuleTask,
    text: str,
    desired: Desired,
    spec: Mapping[str, Any],
    changed: Mapping[str, Tuple[Any, Any]],
    rebuilt: bool,
) -> Dict[str, Any]:
    result: Dict[str, Any] = {
        "changed": bool(changed),
        "changes": sorted(set(changed) - {"exists"}),
        "rebuilt": rebuilt,
        "swarm_service": desired.facts(spec),
        "msg": text,
    }
    hints = kernel.service_hints(spec) if changed else []
    if hints:
        result["warnings"] = hints
    if task.diff:
        result["diff"] = diff_of(changed)
    return result
