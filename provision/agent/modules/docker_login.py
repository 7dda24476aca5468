"""Manage credentials for registries."""

from __future__ import annotations

from typing import Any, Dict

from provision.agent.docker.connection import COLLECTION, CONNECTION, with_engine
from provision.agent.docker.engine_api import Engine, EngineError
from provision.agent.docker.registries import DOCKER_HUB, Credentials, registry_key
from provision.agent.spec import Param, Spec
from provision.agent.task import ModuleTask

SPEC = Spec(
    name="docker_login",
    collection=COLLECTION,
    summary="Log in to a registry, or log out.",
    params=(
        Param(
            "registry_url",
            "The registry.",
            default=DOCKER_HUB,
            aliases=("registry", "url"),
        ),
        Param("username", "The user."),
        Param("password", "The password, or a token.", secret=True),
        Param("state", default="present", choices=("present", "absent")),
        Param(
            "reauthorize",
            "Log in even if the same credentials are already stored.",
            type="bool",
            default=False,
            aliases=("reauth",),
        ),
        Param(
            "config_path",
            "The Docker CLI's configuration with the credentials. It is created with mode 0600.",
            type="path",
            default="~/.docker/config.json",
            aliases=("dockercfg_path",),
        ),
        *CONNECTION,
    ),
    required_if=(("state", "present", ("username", "password")),),
    returns=(("login_result", "The user name and the registry."),),
    source="https://docs.docker.com/reference/api/engine/ (System)",
)


def _run(task: ModuleTask, engine: Engine) -> Dict[str, Any]:
    args = task.args
    registry = registry_key(args["registry_url"])
    credentials = Credentials(args["config_path"])
    current = credentials.get(registry)
    if args["state"] == "absent":
        if current and not task.check:
            credentials.erase(registry)
        return {"changed": current is not None}
    result = {"username": args["username"], "serveraddress": registry}
    requested = {"username": args["username"], "password": args["password"]}
    if current == requested and not args["reauthorize"]:
        return {"changed": False, "login_result": result}
    credential = _log_in(task, engine, registry, requested)
    if not task.check:
        credentials.store(registry, credential)
    return {"changed": True, "login_result": result}


run = with_engine(_run)


def _log_in(
    task: ModuleTask, engine: Engine, registry: str, credentials: Dict[str, str]
) -> Dict[str, str]:
    try:
        answer = engine.post("/auth", dict(credentials, serveraddress=registry))
    except EngineError as error:
        raise task.fail(
            f"cannot log in to {registry} as {credentials['username']}: {error.reason}"
        ) from None
    token = (answer or {}).get("IdentityToken")
    return dict(credentials, identitytoken=token) if token else credentials
