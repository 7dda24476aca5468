"""docker_stack: deploy compose files that are on the node.

The controller parses them, because the agent has no YAML parser. The agent then uses the API of the
node's Docker Engine, so that the node does not need the `docker` command.
"""

import base64
import posixpath
from collections.abc import Mapping
from typing import Any

from provision.agent.docker.connection import CONNECTION
from provision.agent.modules.docker_stack import RETURNS, SHARED_PARAMS
from provision.agent.modules.docker_stack import SPEC as MODULE
from provision.agent.spec import Param, Spec
from provision.compose import Source, Stack, load_stack
from provision.compose.objections import Update
from provision.compose.review import asks_for_all_settings, review
from provision.compose.sources import in_first_folder
from provision.errors import DataError, Location, ProvisionError, TaskFailed
from provision.runner.context import Action, TaskContext
from provision.runner.outcome import Result
from provision.text_files import decode

_COMPOSE = Param(
    "compose",
    "Compose files of version 3, as paths on the node or as mappings. Later files override earlier "
    "ones. Relative paths in them start at the folder of the first file. ${NAME} is replaced by a "
    "variable of the task's environment.",
    type="list",
    elements="raw",
)


def run(context: TaskContext) -> Result:
    args = dict(context.args)
    compose = args.pop("compose") or []
    if args["state"] == "absent":
        return context.call("docker_stack", args)
    if not compose:
        raise TaskFailed("docker_stack: compose is missing", at=context.task.at)
    node_files = _NodeFiles(context)
    try:
        sources = [node_files.source(entry, number) for number, entry in enumerate(compose, 1)]
        stack = load_stack(str(args["name"]), in_first_folder(sources), context.env)
    except DataError as error:
        raise TaskFailed(str(error.message), at=error.at, hint=error.hint) from None
    except ProvisionError as error:
        raise TaskFailed(error.message, at=context.task.at, hint=error.hint) from None
    for secret in stack.secrets:
        data = (secret.get("body") or {}).get("Data")
        if data:
            context.censor.add_secrets([base64.b64decode(data).decode("utf-8", "replace")])
    context.censor.add_secrets(stack.confidential.values())
    if stack.objections or stack.confinements:
        preview = context.call("docker_stack", {**args, **stack.data()}, check=True)
        if preview.get("failed"):
            return stack.confidential.hide_result(preview)
        stack = _reviewed(stack, preview.get("stack_spec_diff", {}))
    result = stack.confidential.hide_result(context.call("docker_stack", {**args, **stack.data()}))
    if stack.warnings:
        result["warnings"] = [*result.get("warnings", ()), *stack.warnings]
    return result


def _reviewed(stack: Stack, differences: Mapping[str, Any]) -> Stack:
    """Return the stack with its confinements. Raises TaskFailed if it would do harm."""
    updates = {}
    for spec in stack.services:
        name = spec["Name"]
        changes = differences.get(name, {})
        is_requested = name in stack.confinements and asks_for_all_settings(stack, name)
        updates[name] = Update(spec, None if "exists" in changes else changes, is_requested)
    try:
        return review(stack, updates, stack.warnings.append)
    except DataError as error:
        raise TaskFailed(error.message, at=error.at, hint=error.hint) from None


class _NodeFiles:
    """The files of a task's node."""

    def __init__(self, context: TaskContext) -> None:
        self._context = context

    def source(self, entry: Any, number: int) -> Source:
        at = self._context.task.at
        if isinstance(entry, dict):
            name = str(at) if at else f"compose[{number}]"
            return Source(entry, name, "", self._read_absolute, home=self._home)
        if not isinstance(entry, str):
            raise DataError(f"compose[{number}] is neither a path nor a mapping", at=at)
        content = self._read(entry, at or Location(entry))
        folder = posixpath.join(posixpath.dirname(entry), "")
        return Source(decode(content, entry), entry, folder, self._read, home=self._home)

    def _home(self) -> str | None:
        result = self._context.call("stat", {"path": "~"}, check=False)
        home: str | None = result.get("stat", {}).get("path")
        return home

    def _read(self, path: str, at: Location) -> bytes:
        result = self._context.call("slurp", {"src": path}, check=False)
        if result.get("failed"):
            raise DataError(
                f"cannot read {path} on the node: {result.get('msg')}",
                at=at,
                hint="copy it to the node in an earlier task, or use a file of the controller with "
                "compose: [\"{{ lookup('file', 'stack.yml') | from_yaml }}\"]",
            )
        return base64.b64decode(result["content"])

    def _read_absolute(self, path: str, at: Location) -> bytes:
        if path.startswith(("/", "~")):
            return self._read(path, at)
        raise DataError(
            f"the path {path} is relative, but the compose content is not in a file",
            at=at,
            hint="write an absolute path on the node",
        )


ACTION = Action(
    Spec(
        name=MODULE.name,
        collection=MODULE.collection,
        summary="Deploy or remove a stack of compose files. Run it on a swarm manager.",
        params=(*SHARED_PARAMS, _COMPOSE, *CONNECTION),
        refused=(
            ("docker_cli", "the module uses the API of the Docker Engine, not the docker command"),
            ("cli_context", "the module does not use the docker command; set docker_host"),
        ),
        diff=True,
        returns=RETURNS,
        source="https://docs.docker.com/reference/compose-file/",
    ),
    run,
)
