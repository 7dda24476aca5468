"""Read keywords, and merge those that tasks inherit from plays, roles, and blocks."""

from dataclasses import fields
from typing import Any

from provision.errors import Location, PlaybookError, did_you_mean
from provision.located import LocatedDict, location_of
from provision.playbook import values
from provision.playbook.catalog import Catalog
from provision.playbook.context import LoadState
from provision.playbook.errors import IgnoredKeyword
from provision.playbook.expressions import is_template
from provision.playbook.keywords import Level, keyword_hint, keywords_of
from provision.playbook.model import Settings
from provision.playbook.values import key_location
from provision.templating.environment import native_environment
from provision.templating.values import with_fallback

SYSTEMD_FOR_SERVICE = "service/systemd"
"""The key of the defaults that `service` takes from `systemd`, but not from `systemd_service`."""

_CONCATENATED = frozenset({"vars", "when", "environment", "module_defaults", "keyword_errors"})
_LATE_READERS = (values.boolean, values.conditions, values.integer, values.items, values.number)
"""Readers of values that Ansible converts only when a host reaches the task."""
_GROUP = "group/"
_FIELDS = tuple(field.name for field in fields(Settings))


def merge_settings(outer: Settings, inner: Settings) -> Settings:
    """Merge a level's own settings (``inner``) with those that it inherits (``outer``).

    A template keeps the inherited value as its fallback, because ``omit`` means "not written here".
    """
    merged: dict[str, Any] = {}
    for name in _FIELDS:
        inherited, own = getattr(outer, name), getattr(inner, name)
        if name in _CONCATENATED:
            merged[name] = inherited + own
        elif name == "tags":
            merged[name] = tuple(dict.fromkeys(inherited + own))
        elif name == "delegate_to":  # As in Ansible, its `omit` means the task's own host.
            merged[name] = inherited if own is None else own
        else:
            merged[name] = with_fallback(own, inherited)
    return Settings(**merged)


def without_empty_keywords(data: LocatedDict, level: Level) -> LocatedDict:
    """Return a mapping without keywords that have no value, which Ansible ignores."""
    if None not in data.values():
        return data
    keywords = keywords_of(level)
    copy = LocatedDict(
        {
            key: value
            for key, value in data.items()
            if value is not None or key not in keywords or keywords[key].needs_value
        }
    )
    copy.at, copy.key_at = data.at, data.key_at
    return copy


def read_keyword(name: str, data: LocatedDict, level: Level, at: Location) -> Any:
    """Return the normalized value of a keyword in a mapping.

    Raises:
        PlaybookError: the value has the wrong type.
    """
    keyword = keywords_of(level)[name]
    place = key_location(data, name, at)
    value = data[name]
    return keyword.read(name, value, location_of(value) or place)


def read_or_defer(
    name: str,
    data: LocatedDict,
    level: Level,
    state: LoadState,
    at: Location,
    errors: list[PlaybookError],
) -> Any:
    """Return the normalized value of a keyword, or None if it has an error that is deferred.

    Parameters:
        errors: receives deferred errors. The task then fails when a host reaches it.

    Raises:
        PlaybookError: the value has an error that Ansible also reports before it runs anything.
    """
    if keywords_of(level)[name].read not in _LATE_READERS:
        return read_keyword(name, data, level, at)
    value = None
    with state.errors.defer(errors):
        value = read_keyword(name, data, level, at)
    return value  # noqa: RET504  it is still None if the error was deferred


def debugger_error(keyword: str, at: Location) -> IgnoredKeyword:
    """Return the error for a keyword that starts the task debugger in Ansible."""
    return IgnoredKeyword(
        f"{keyword} has no effect: provision has no task debugger", at=at, hint="run with -v"
    )


def read_settings(data: LocatedDict, level: Level, state: LoadState, at: Location) -> Settings:
    """Return the settings in the mapping of a play, role, block, or task, without inherited ones.

    Raises:
        PlaybookError: a value has the wrong type, or a template has an error.
    """
    keywords = keywords_of(level)
    settings: dict[str, Any] = {}
    errors: list[PlaybookError] = []
    for key in data:
        place = key_location(data, key, at)
        if key == "debugger" and data[key] != "never":
            with state.errors.defer():
                raise debugger_error("debugger", place)
        keyword = keywords.get(key) if isinstance(key, str) else None
        if keyword is None or not keyword.setting:
            continue
        value = read_or_defer(key, data, level, state, at, errors)
        if value is None:
            if key == "ignore_errors" and data[key] is not None:
                settings[key] = False  # It must not hide its own error.
            continue
        if key == "when":
            state.check_conditions("when", value, place)
        else:
            state.check_templates(key, value, place)
        if key == "vars":
            state.errors.warn(*reserved_names(value, place))
            value = (value,) if value else ()
        elif key == "collections":
            value = tuple(value)
        elif key == "module_defaults":
            # Continue after an error, because `collections` decides which modules tasks can use.
            with state.errors.collect():
                value = tuple(_with_action_names(entry, state.catalog, place) for entry in value)
        settings[key] = value
    return Settings(**settings, keyword_errors=tuple(errors))


def reserved_names(variables: LocatedDict, at: Location) -> list[PlaybookError]:
    """Return a warning for each variable that hides a template function, such as lookup."""
    return [
        IgnoredKeyword(
            f"Found variable using reserved name '{name}'.", at=key_location(variables, name, at)
        )
        for name in variables.keys() & native_environment().globals.keys()
    ]


def _with_action_names(entry: LocatedDict, catalog: Catalog, at: Location) -> LocatedDict:
    """Return an entry of module_defaults with the module names that ``Task.action`` uses."""
    renamed = LocatedDict()
    renamed.at = entry.at
    for key, value in entry.items():
        place = key_location(entry, key, at)
        name = _action_name(str(key), catalog, place)
        if not (value is None or isinstance(value, dict) or is_template(value)):
            raise PlaybookError(f"module_defaults: {key} must be a mapping", at=place)
        renamed[name] = value or {}
        renamed.key_at[name] = place
        if name == "systemd" and str(key).rpartition(".")[2] == name:
            renamed[SYSTEMD_FOR_SERVICE] = renamed[name]
    return renamed


def _action_name(key: str, catalog: Catalog, at: Location) -> str:
    if key.startswith(_GROUP):
        if catalog.group(key.removeprefix(_GROUP)) is None:
            raise PlaybookError(
                f"module_defaults: there is no group '{key}' here",
                at=at,
                hint="name each module, or install the group's collection",
            )
        return key
    spec = catalog.find(key)
    if spec is None:
        hint = did_you_mean(key, catalog.names())
        raise PlaybookError(f"module_defaults: there is no module '{key}'", at=at, hint=hint)
    return spec.name


def module_defaults_for(action: str, settings: Settings, catalog: Catalog) -> list[Any]:
    """Return the entries of ``module_defaults`` for a module, lowest precedence first.

    Each is a mapping or a template that returns one. Entries for groups come before the module's.
    If several levels set defaults for the same name, only the innermost level counts.
    """
    if not settings.module_defaults:
        return []
    merged: dict[str, Any] = {}
    for entry in settings.module_defaults:
        merged.update(entry)
    matching = [
        defaults
        for name, defaults in merged.items()
        if name.startswith(_GROUP) and action in (catalog.group(name.removeprefix(_GROUP)) or ())
    ]
    return [*matching, merged[action]] if action in merged else matching


def unknown_keyword_errors(data: LocatedDict, level: Level, at: Location) -> list[PlaybookError]:
    """Return an error for each key that is not a keyword at this level."""
    keywords = keywords_of(level)
    return [
        PlaybookError(
            f"'{key}' is not a valid attribute for a {level.capitalize()}",
            at=key_location(data, key, at),
            hint=keyword_hint(str(key), level),
        )
        for key in data
        if key not in keywords
    ]


def check_keywords(data: LocatedDict, level: Level, at: Location) -> None:
    """Check that all keys of a mapping are keywords.

    Raises:
        PlaybookError: for the first unknown key.
    """
    for error in unknown_keyword_errors(data, level, at):
        raise error
