"""Find the module that a task names."""

import re
from collections.abc import Sequence
from typing import Any, NamedTuple

from provision.agent.spec import Spec
from provision.errors import Location, PlaybookError, nearest
from provision.installed_ansible import installed_ansible
from provision.located import LocatedDict, LocatedStr, location_of
from provision.playbook.arguments import merge_arguments, read_arguments
from provision.playbook.catalog import Catalog
from provision.playbook.expressions import is_template
from provision.playbook.foreign import ForeignSpec
from provision.playbook.keywords import Level, keyword_hint, keywords_of
from provision.playbook.model import Settings
from provision.playbook.values import key_location, located_copy

_REMOVED_ACTIONS = {
    "include": "use include_tasks, or import_tasks if the file name is known before the run",
}
_NAME_AND_REST = re.compile(r"\s*((?:\{\{.*?\}\}|\S)+)(.*)", re.DOTALL)


class Action(NamedTuple):
    """The module that a task names, and its arguments.

    Parameters:
        written: the module's name in the playbook.
        local: whether the task uses ``local_action``.
    """

    spec: Spec
    args: Any
    at: Location
    written: str
    local: bool = False


def find_action(
    data: LocatedDict,
    catalog: Catalog,
    level: Level,
    at: Location,
    collections: Sequence[str] = (),
    module: str | None = None,
) -> Action:
    """Return the module that a task names.

    Parameters:
        collections: collections that are searched first for a short name.
        module: the rendered module name, if ``action`` is a template. Without it, the returned Spec
            has the template as its name.

    Raises:
        PlaybookError: the task has no module, several modules, or an unknown module or keyword.
    """
    keywords = keywords_of(level)
    modules: list[str] = []
    unknown_keys: list[Any] = []
    for key in data:
        if key in keywords or (isinstance(key, str) and key.startswith("with_")):
            continue
        if isinstance(key, str) and catalog.find(key, collections):
            modules.append(key)
        else:
            unknown_keys.append(key)
    action_keys = [key for key in ("action", "local_action") if key in data]
    names = [*modules, *action_keys]
    if len(names) > 1:
        first, second = sorted(names[:2], key=list(data).index)
        raise PlaybookError(
            f"this task has two modules: '{first}' and '{second}'",
            at=key_location(data, second, at),
            hint="write two tasks, and begin each with '- '",
        )
    if unknown_keys:
        spec = catalog.find(modules[0]) if modules else None
        raise _unknown_key_error(unknown_keys[0], data, catalog, level, spec, at)
    if not names:
        raise PlaybookError("this task has no module", at=at)
    name = names[0]
    place = key_location(data, name, at)
    if action_keys:
        return _read_explicit(name, data[name], catalog, place, collections, module)
    spec = catalog.find(name, collections)
    assert spec is not None
    return Action(spec, read_arguments(spec, data[name], place, catalog), place, written=name)


def check_is_installed(action: Action, catalog: Catalog) -> None:
    """With ``as_ansible``, raise PlaybookError for a missing module, even if it may not run."""
    spec = action.spec
    if not catalog.as_ansible or not isinstance(spec, ForeignSpec):
        return
    # Without Ansible, nothing shows which modules its users have.
    if spec.refusal and not spec.path.name and installed_ansible():
        raise PlaybookError(spec.refusal, at=action.at, hint=spec.hint)


def check_can_run(action: Action, settings: Settings) -> None:
    """Check that provision can run a module.

    A task with ``when`` passes this check, because it may be meant for other systems. It fails
    later if a host runs it.

    Raises:
        PlaybookError: provision cannot run the module.
    """
    spec = action.spec
    if isinstance(spec, ForeignSpec) and spec.refusal and not settings.when:
        raise PlaybookError(spec.refusal, at=action.at, hint=spec.hint)


def _unknown_key_error(
    key: Any, data: LocatedDict, catalog: Catalog, level: Level, spec: Spec | None, at: Location
) -> PlaybookError:
    place = key_location(data, key, at)
    word = str(key)
    if word in _REMOVED_ACTIONS:
        return PlaybookError(f"'{word}' is not supported", at=place, hint=_REMOVED_ACTIONS[word])
    if spec is None:
        return _unknown_module_error(word, catalog, place, keywords=tuple(keywords_of(level)))
    hint = keyword_hint(word, level)
    params = {name for param in spec.params for name in (param.name, *param.aliases)}
    if word in params:
        hint = f"indent it below '{spec.name}:', because it is a parameter of {spec.name}"
    elif word in keywords_of("play"):
        hint = f"move '{word}' to the play"
    elif word in keywords_of("block"):
        hint = "move the module to a task inside the block"
    return PlaybookError(
        f"'{word}' is not a valid attribute for a {level.capitalize()}", at=place, hint=hint
    )


def _unknown_module_error(
    word: str, catalog: Catalog, at: Location, keywords: tuple[str, ...] = ()
) -> PlaybookError:
    """Return the error for a name that is not a module and not one of the ``keywords``."""
    match = catalog.suggest(word)
    if match is None or nearest(word, (match, *keywords)) != match:
        match = nearest(word, keywords) or match
    hint = f"did you mean '{match}'?" if match else "`provision doc` lists the modules"
    kind = "module or keyword" if keywords else "module"
    return PlaybookError(f"there is no {kind} '{word}'", at=at, hint=hint)


def _read_explicit(
    key: str,
    value: Any,
    catalog: Catalog,
    at: Location,
    collections: Sequence[str],
    module: str | None,
) -> Action:
    """Read ``action: copy src=a dest=b`` or ``action: {module: copy, src: a, args: {dest: b}}``."""
    mapping = located_copy(value if isinstance(value, dict) else {"module": value}, at)
    text = mapping.pop("module", None)
    match = _NAME_AND_REST.fullmatch(text) if isinstance(text, str) else None
    if match is None:
        raise PlaybookError(
            f"{key} does not name a module", at=at, hint=f"write {key}: MODULE key=value ..."
        )
    place = location_of(text) or at
    name = LocatedStr(match[1], place)
    local = key == "local_action"
    if module is None and is_template(name):
        return Action(ForeignSpec(name), located_copy({}, at), at, name, local)
    spec = catalog.find(module or name, collections)
    if spec is None:
        raise _unknown_module_error(module or name, catalog, at)
    inline_args = read_arguments(spec, LocatedStr(match[2].strip(), place) or None, at, catalog)
    nested_args = mapping.get("args")
    # If ``args`` is a list, it is a parameter of the module.
    if isinstance(nested_args, dict) or is_template(nested_args):
        del mapping["args"]
    args = merge_arguments(inline_args, mapping or None, at)
    if isinstance(nested_args, dict):
        args = merge_arguments(located_copy(nested_args, at), args, at)
    elif is_template(nested_args):  # in Ansible, a template has lower precedence than a mapping
        args = merge_arguments(args, nested_args, at)
    return Action(spec, args, at, name, local)
