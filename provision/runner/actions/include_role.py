"""include_role: run a role, whose name can depend on earlier tasks."""

from typing import Any

from provision.errors import MissingFile, PlaybookError
from provision.playbook.catalog import STATEMENTS
from provision.playbook.loader import LoadedRole, load_role
from provision.playbook.model import Node
from provision.runner.actions.include_tasks import refuse_endless_include
from provision.runner.context import Action, TaskContext
from provision.runner.keywords import as_bool
from provision.runner.outcome import Result
from provision.runner.play.cursor import IncludedTasks

_FILES = ("tasks_from", "vars_from", "defaults_from", "handlers_from")


def run(context: TaskContext) -> Result:
    refuse_endless_include(context)
    args, state, play = context.args, context.run, context.play
    name = str(args["name"])
    files: dict[str, Any] = {option: str(args[option]) for option in _FILES if args.get(option)}
    key = (context.task.id, name, tuple(files.items()))
    with state.lock:
        loaded: Any = state.loaded.get(key)
        if loaded is None:
            loaded = state.loaded[key] = _load_or_fail(context, name, files)
        role: LoadedRole = loaded
        roles = role.in_order()
        play.add_role_names([dependency.role for dependency in roles])
        public = args.get("public")
        if state.options.private_role_vars is False if public is None else public:
            play.add_roles([dependency.role for dependency in roles])
        handlers = [node for dependency in roles for node in dependency.handlers]
        play.handlers.include(handlers, context.inherited(), context.host)
    keys = play.role_keys(context.host)
    repeats = as_bool(args.get("allow_duplicates", True))
    nodes: list[Node] = []
    for dependency in roles:
        may_repeat = repeats if dependency is role else dependency.allow_duplicates
        if may_repeat or dependency.key not in keys:
            keys.append(dependency.key)
            nodes += dependency.nodes
    context.outcome.included.append(IncludedTasks(nodes, context.inherited(), name))
    return {"changed": False}


def _load_or_fail(context: TaskContext, name: str, files: dict[str, Any]) -> LoadedRole:
    """Load a role. MissingFile fails the task, and any other PlaybookError ends the run."""
    try:
        return _load(context, name, files)
    except PlaybookError as error:
        rescuable = context.args.get("rescuable")
        if rescuable is None:
            raise
        kind = MissingFile if rescuable else PlaybookError
        raise kind(error.message, at=error.at, hint=error.hint) from None


def _load(context: TaskContext, name: str, files: dict[str, Any]) -> LoadedRole:
    task, state, play = context.task, context.run, context.play
    return load_role(
        name,
        state.catalog,
        at=task.at,
        settings=task.apply or task.settings,
        base=play.directory,
        within=task.role,
        roles_path=state.options.roles_path,
        replaced_roles=state.options.replaced_roles,
        validate=bool(context.args["rolespec_validate"]),
        read=state.read_yaml,
        variables={**play.play.vars, **state.extra_vars, "groups": state.magic["groups"]},
        deferred=[],  # a task with errors fails when a host reaches it
        **files,
    )


ACTION = Action(next(spec for spec in STATEMENTS if spec.name == "include_role"), run)
