"""Read plays, including those that import_playbook inserts."""

from dataclasses import replace
from pathlib import Path
from typing import Any

from provision.errors import Location, PlaybookError
from provision.located import LocatedDict, LocatedStr, location_of
from provision.playbook import values
from provision.playbook.arguments import read_arguments
from provision.playbook.context import (
    LoadState,
    TaskListContext,
    playbook_variables,
    render_name,
)
from provision.playbook.expressions import check_templates, is_template
from provision.playbook.keywords import keywords_of
from provision.playbook.model import Node, Play, Settings
from provision.playbook.play_arguments import validation_task
from provision.playbook.role_metadata import read_role_entry
from provision.playbook.roles import RoleUse, add_to_play, read_role
from provision.playbook.settings import (
    check_keywords,
    debugger_error,
    merge_settings,
    read_keyword,
    read_settings,
    unknown_keyword_errors,
    without_empty_keywords,
)
from provision.playbook.tasks import read_nodes
from provision.playbook.values import key_location, located_copy
from provision.transport.target import BECOME_METHODS, BECOME_PLUGINS

_IMPORT_KEYS = ("name", "tags", "vars", "when")
_NOT_COPIED_TO_FIELDS = frozenset(
    {
        *("collections", "debugger", "handlers", "name", "post_tasks", "pre_tasks", "roles"),
        *("tasks", "validate_argspec", "vars"),
    }
)
"""Keywords that are not fields of Play, or whose fields need more than the keyword's value."""


def read_playbook(
    path: Path, state: LoadState, inherited: Settings, importing: tuple[Path, ...] = ()
) -> list[Play]:
    """Return the plays of a file in order. Plays and tasks with errors are left out.

    Parameters:
        inherited: the settings that the plays inherit from import_playbook.
        importing: the playbooks that import this one, outermost first.

    Raises:
        PlaybookError: the file cannot be read, or is not a list of plays.
    """
    data = state.read_yaml(path)
    at = location_of(data) or Location(str(path))
    if data == []:
        raise PlaybookError("A playbook must contain at least one play", at=at)
    if not isinstance(data, list):
        hint = "begin each play with '- '" if isinstance(data, dict) else None
        raise PlaybookError("a playbook must be a list of plays", at=at, hint=hint)
    plays: list[Play] = []
    for entry in data:
        with state.errors.collect():
            place = location_of(entry) or at
            if not isinstance(entry, LocatedDict):
                raise PlaybookError("a play must be a mapping", at=place)
            import_key = _import_key(entry, state)
            if import_key:
                chain = (*importing, path.resolve())
                plays += _import_playbook(entry, import_key, path, state, inherited, chain, place)
            else:
                plays.append(_read_play(entry, path, state.for_play(), inherited, place))
    return plays


def _import_key(entry: LocatedDict, state: LoadState) -> str | None:
    """Return the key for import_playbook as written, or None if the entry is a play."""
    for key in entry:
        spec = state.catalog.find(key) if isinstance(key, str) else None
        if spec is not None and spec.name == "import_playbook":
            return str(key)
    return None


def _import_playbook(
    entry: LocatedDict,
    import_key: str,
    path: Path,
    state: LoadState,
    inherited: Settings,
    chain: tuple[Path, ...],
    at: Location,
) -> list[Play]:
    ignored_keys = (keywords_of("play").keys() & keywords_of("task").keys()) - {"collections"}
    for key in entry:
        if key != import_key and key not in _IMPORT_KEYS and key not in ignored_keys:
            raise PlaybookError(
                f"import_playbook cannot have '{key}'",
                at=key_location(entry, key, at),
                hint=f"supported: {', '.join(_IMPORT_KEYS)}",
            )
    spec = state.catalog.find("import_playbook")
    assert spec is not None
    place = key_location(entry, import_key, at)
    file = read_arguments(spec, entry[import_key], place, state.catalog).get("file")
    if not file:
        raise PlaybookError("import_playbook has no file name", at=place)
    keywords = located_copy({key: entry[key] for key in _IMPORT_KEYS if key in entry}, at)
    keywords.key_at = entry.key_at
    keywords = without_empty_keywords(keywords, "role")
    own_vars = keywords.get("vars")
    layers = (
        playbook_variables(path.parent),
        state.extra_vars,
        *reversed(inherited.vars),
        own_vars if isinstance(own_vars, dict) else {},
    )
    hint = "import each possible playbook, with `when`"
    name = render_name("the playbook's name", file, layers, place, hint)
    target = state.catalog.foreign.collections.playbook(name) or path.parent / name
    if target.resolve() in chain:
        names = " -> ".join(playbook.name for playbook in (*chain, target))
        raise PlaybookError(f"this playbook imports itself: {names}", at=place)
    if not target.is_file():
        if suggestion := state.catalog.foreign.collections.playbook_hint(name):
            raise PlaybookError(f"there is no playbook '{name}'", at=place, hint=suggestion)
        raise PlaybookError(f"there is no playbook '{target}'", at=place)
    own_settings = read_settings(keywords, "role", state, at)
    inner_state = replace(state, base=target.parent)
    return read_playbook(target, inner_state, merge_settings(inherited, own_settings), chain)


def _read_play(
    data: LocatedDict, path: Path, state: LoadState, inherited: Settings, at: Location
) -> Play:
    if "hosts" not in data:
        action = next((k for k in data if isinstance(k, str) and state.catalog.find(k)), None)
        if action is not None:
            raise PlaybookError(
                f"'{action}' is not a valid attribute for a Play, because it belongs in a task",
                at=at,
                hint="move it to a play, under tasks:",
            )
        check_keywords(data, "play", at)
        raise PlaybookError("this play has no hosts", at=at)
    data = without_empty_keywords(_with_remote_user(data), "play")
    for error in unknown_keyword_errors(data, "play", at):
        state.errors.add(error)
    fields = _read_fields(data, state, at)
    settings = Settings()
    with state.errors.collect():
        own_settings = read_settings(data, "play", state, at)
        if collection := state.catalog.foreign.collections.of_playbook(path):
            own_settings = replace(
                own_settings, collections=(collection, *(own_settings.collections or ()))
            )
        settings = merge_settings(inherited, own_settings)
        with state.errors.defer():  # a host's variables can override become_method
            _check_become_method(own_settings, data, at)
    # Variables of import_playbook have the precedence of play variables, and override the play's.
    play_vars: dict[str, Any] = {}
    for layer in (*settings.vars[len(inherited.vars) :], *inherited.vars):
        play_vars.update(layer)
    settings = replace(settings, vars=())
    state.play_vars, state.vars_files = play_vars, fields.get("vars_files", ())

    def section(key: str, handlers: bool = False) -> list[Node]:
        nodes = data.get(key)
        if not isinstance(nodes, list):  # _read_fields has reported the error
            return []
        context = TaskListContext(file=path, settings=settings, handlers=handlers)
        return read_nodes(nodes, context, state, location_of(nodes) or at)

    with state.errors.collect():
        fields["validation"] = validation_task(data, path, settings, state, at)
    handlers = section("handlers", handlers=True)
    pre_tasks = section("pre_tasks")
    # Handlers of ``roles:`` come before the play's own, those of imported roles after them.
    imported_handlers, state.handlers = state.handlers, []
    role_nodes = _read_roles(data, settings, state, at)
    role_handlers, state.handlers = state.handlers, imported_handlers
    sections = (pre_tasks, role_nodes, section("tasks"), section("post_tasks"))
    hosts = fields.pop("hosts", "")
    return Play(
        at=at,
        file=path,
        name=_read_name(data, hosts, at),
        hosts=hosts,
        settings=settings,
        sections=sections,
        handlers=(*role_handlers, *handlers, *state.handlers),
        roles=tuple(state.roles),
        role_keys=tuple(state.role_keys),
        vars=play_vars,
        **fields,
    )


def _check_become_method(settings: Settings, data: LocatedDict, at: Location) -> None:
    """Check that provision supports a play's become_method."""
    value = settings.become_method
    if not value or is_template(value):
        return
    collection, _, method = value.rpartition(".")
    if collection in ("", "ansible.builtin", "ansible.legacy"):  # The run looks for other plugins.
        place = key_location(data, "become_method", at)
        values.choice("become_method", method, place, (*BECOME_METHODS, *BECOME_PLUGINS))


def _with_remote_user(data: LocatedDict) -> LocatedDict:
    """Rename the keyword ``user``, which is an old name of ``remote_user``."""
    if "user" not in data:
        return data
    if "remote_user" in data:
        raise PlaybookError(
            "both 'user' and 'remote_user' are set for this play, but they mean the same",
            at=key_location(data, "user", data.at or Location("")),
            hint="remove 'user', which is the old name",
        )
    renamed = located_copy(data, data.at or Location(""))
    renamed["remote_user"] = renamed.pop("user")
    renamed.key_at["remote_user"] = renamed.key_at.pop("user")
    return renamed


def _read_name(data: LocatedDict, hosts: Any, at: Location) -> str:
    if data.get("name") is not None:
        name: str = read_keyword("name", data, "play", at)
        return name
    # Like the host pattern, the name can be a template.
    return LocatedStr(",".join(hosts), at) if isinstance(hosts, list) else hosts


def _read_fields(data: LocatedDict, state: LoadState, at: Location) -> dict[str, Any]:
    """Return the keywords that only plays have, as fields of Play."""
    fields: dict[str, Any] = {}
    keywords = keywords_of("play")
    for key in data:
        keyword = keywords.get(key) if isinstance(key, str) else None
        if keyword is None or keyword.setting:
            continue
        with state.errors.collect():
            value = read_keyword(key, data, "play", at)
            if key not in _NOT_COPIED_TO_FIELDS:
                with state.errors.defer():
                    check_templates(key, value, key_location(data, key, at))
                    if key == "strategy" and value == "debug":
                        raise debugger_error("strategy: debug", key_location(data, key, at))
                fields[key] = value
    return fields


def _read_roles(
    data: LocatedDict, settings: Settings, state: LoadState, at: Location
) -> list[Node]:
    nodes: list[Node] = []
    entries = data.get("roles")
    for item in entries if isinstance(entries, list) else ():
        with state.errors.collect():
            entry = read_role_entry(item, state, location_of(item) or at)
            use = RoleUse(
                name=entry.name,
                at=entry.at,
                settings=merge_settings(settings, entry.settings),
                vars=entry.vars,
                params=entry.params,
            )
            nodes += add_to_play(read_role(use, state), state)
    return nodes
