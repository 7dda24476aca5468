"""The folder ``meta`` of a role: its dependencies, and the variables that it accepts.

https://docs.ansible.com/ansible/latest/playbook_guide/playbooks_reuse_roles.html
"""

from dataclasses import dataclass, field, replace
from pathlib import Path, PurePath
from typing import Any, NamedTuple

from provision.errors import Location, PlaybookError, did_you_mean
from provision.located import LocatedDict, location_of
from provision.playbook.context import LoadState, render_name
from provision.playbook.expressions import is_template
from provision.playbook.keywords import keywords_of
from provision.playbook.model import Role, Settings, Task
from provision.playbook.search import find_in_role
from provision.playbook.settings import read_keyword, read_settings, without_empty_keywords
from provision.playbook.values import (
    boolean,
    is_variable_name,
    key_location,
    located_copy,
    texts,
)

_META_KEYS = ("allow_duplicates", "argument_specs", "collections", "dependencies", "galaxy_info")
_OPTION_TYPES = (
    *("str", "int", "float", "bool", "list", "dict", "path", "raw", "json", "jsonarg"),
    *("bytes", "bits"),
)
_OPTION_KEYS = (
    *("aliases", "apply_defaults", "choices", "default", "deprecated_aliases", "description"),
    *("elements", "fallback", "mutually_exclusive", "no_log", "options", "removed_at_date"),
    *("removed_in", "removed_in_version", "required", "required_by", "required_if"),
    *("required_one_of", "required_together", "type", "version_added"),
)


@dataclass(frozen=True, kw_only=True, eq=False, repr=False)
class RoleEntry:
    """An entry of ``roles:`` in a play or of ``dependencies:`` in a role.

    Parameters:
        vars: the variables under the key ``vars``.
        params: the variables that are keys of the entry itself.
    """

    name: str
    at: Location
    settings: Settings = field(default_factory=Settings)
    vars: dict[str, Any] = field(default_factory=dict)
    params: dict[str, Any] = field(default_factory=dict)


class RoleMetadata(NamedTuple):
    """The contents of a role's ``meta`` files.

    Parameters:
        collections: collections that are searched first for short names.
        argument_specs: the declaration of each entry point, as written.
    """

    collections: tuple[str, ...] = ()
    dependencies: tuple[RoleEntry, ...] = ()
    allow_duplicates: bool = False
    argument_specs: Any = None


def read_metadata(role: Path, state: LoadState) -> RoleMetadata:
    """Read the ``meta`` files of a role. Dependencies with errors are left out.

    Raises:
        PlaybookError: a file is not a mapping, or has an unknown key.
    """
    specs = _read_argument_specs(role, state)
    path = find_in_role(role, "meta", "main")
    data = state.read_yaml(path) if path and path.is_file() else None
    if not data:
        return RoleMetadata(argument_specs=specs)
    at = location_of(data) or Location(str(path))
    if not isinstance(data, LocatedDict):
        raise PlaybookError("a role's meta must be a mapping", at=at)
    for key in data:
        if key not in _META_KEYS:
            raise PlaybookError(
                f"a role's meta has no key '{key}'",
                at=key_location(data, key, at),
                hint=did_you_mean(str(key), _META_KEYS) or f"supported: {', '.join(_META_KEYS)}",
            )
    entries = data.get("dependencies") or []
    if not isinstance(entries, list):
        raise PlaybookError(
            "dependencies must be a list of roles", at=key_location(data, "dependencies", at)
        )
    dependencies = []
    for entry in entries:
        with state.errors.collect():
            place = location_of(entry) or at
            dependencies.append(read_role_entry(_with_galaxy_name(entry, place), state, place))
    allow_duplicates = boolean(
        "allow_duplicates",
        data.get("allow_duplicates", False),
        key_location(data, "allow_duplicates", at),
    )
    collections = data.get("collections") or []
    return RoleMetadata(
        tuple(texts("collections", collections, key_location(data, "collections", at))),
        tuple(dependencies),
        allow_duplicates is True,
        specs if specs is not None else data.get("argument_specs"),
    )


def _read_argument_specs(role: Path, state: LoadState) -> Any:
    path = find_in_role(role, "meta", "argument_specs")
    if path is None or not path.is_file():
        return None
    data = state.read_yaml(path)
    if data is None:
        return None
    if not isinstance(data, dict) or "argument_specs" not in data:
        raise PlaybookError(
            "this file must be a mapping with the key argument_specs",
            at=location_of(data) or Location(str(path)),
        )
    return data["argument_specs"]


def _with_galaxy_name(entry: Any, at: Location) -> Any:
    """Add the name under which ansible-galaxy installs a dependency that has only ``src``."""
    if not isinstance(entry, dict) or "src" not in entry or "role" in entry or "name" in entry:
        return entry
    named_entry = located_copy(entry, at)
    file = str(entry["src"]).rpartition("/")[2].partition(",")[0]
    named_entry["name"] = file.removesuffix(".git").removesuffix(".tar.gz")
    return named_entry


def read_role_entry(entry: Any, state: LoadState, at: Location) -> RoleEntry:
    """Read an entry of ``roles:`` or ``dependencies:``, which is a name or a mapping.

    Raises:
        PlaybookError: the entry has no name or an invalid keyword.
    """
    if isinstance(entry, str) and "," in entry and not is_template(entry):
        raise PlaybookError(
            f"Invalid old style role requirement: {entry}",
            at=at,
            hint="write the name only; requirements.yml sets versions",
        )
    if isinstance(entry, str) and entry.strip():
        return RoleEntry(name=_render_role_name(entry, state, at), at=at)
    if not isinstance(entry, LocatedDict):
        raise PlaybookError("a role must be a name or a mapping with 'role'", at=at)
    names = [entry[key] for key in ("role", "name") if isinstance(entry.get(key), str)]
    if not names:
        raise PlaybookError("this entry has no role name", at=at, hint="write - role: NAME")
    entry = without_empty_keywords(entry, "role")
    keywords = keywords_of("role")
    params: dict[str, Any] = {}
    for key, value in entry.items():
        if key == "role":
            continue
        place = key_location(entry, key, at)
        if key in keywords:
            if not keywords[key].setting:  # read_settings checks the others
                read_keyword(key, entry, "role", at)
        elif is_variable_name(key):
            state.check_templates(key, value, place)
            params[key] = value
        else:
            raise PlaybookError(f"Invalid variable name '{key}'", at=place)
    settings = read_settings(entry, "role", state, at)
    return RoleEntry(
        name=_render_role_name(names[0], state, at),
        at=location_of(names[0]) or at,
        settings=replace(settings, vars=()),
        vars=settings.vars[0] if settings.vars else {},
        params=params,
    )


def _render_role_name(name: str, state: LoadState, at: Location) -> str:
    hint = "use include_role in a task, which is resolved when it runs"
    layers = (state.extra_vars, *state.name_variables())
    return render_name("the role's name", name, layers, at, hint)


def validation_task(
    role: Role, metadata: RoleMetadata, tasks_from: str, settings: Settings
) -> Task | None:
    """Return the task that validates a role's variables, or None if the role declares none.

    Parameters:
        tasks_from: the task file, whose name selects the entry point.

    Raises:
        PlaybookError: the argument specs have an error.
    """
    specs = metadata.argument_specs
    if specs is None:
        return None
    at = location_of(specs) or Location(str(role.path / "meta"))
    if not isinstance(specs, dict):
        raise PlaybookError("argument_specs must be a mapping of entry points", at=at)
    entry_point = PurePath(tasks_from).stem
    spec = specs.get(entry_point)
    if spec is None:
        return None
    if not isinstance(spec, dict):
        raise PlaybookError(f"argument_specs: {entry_point} must be a mapping", at=at)
    options = spec.get("options")
    if options is None:
        return None
    check_options(options, location_of(options) or at)
    description = str(spec.get("short_description") or "").strip()
    return Task(
        at=location_of(spec) or at,
        name=f"Validating arguments against arg spec '{entry_point}'"
        + (f" - {description}" if description else ""),
        action="validate_argument_spec",
        args={
            "argument_spec": options,
            "validate_args_context": {
                "type": "role",
                "name": role.path.name,  # without the collection
                "path": str(role.path.absolute()),
                "argument_spec_name": entry_point,
            },
        },
        settings=replace(settings, tags=tuple(dict.fromkeys((*settings.tags, "always")))),
        file=role.path / "tasks" / "main.yml",
        role=role,
    )


def check_options(options: Any, at: Location) -> None:
    """Check the declarations of variables in argument specs."""
    if not isinstance(options, LocatedDict):
        raise PlaybookError("options must be a mapping of variables", at=at)
    for name, option in options.items():
        place = key_location(options, name, at)
        if not isinstance(option, LocatedDict):
            raise PlaybookError(f"the declaration of '{name}' must be a mapping", at=place)
        for key in option:
            if key not in _OPTION_KEYS:
                raise PlaybookError(
                    f"the declaration of '{name}' has an unknown key '{key}'",
                    at=key_location(option, key, place),
                    hint=did_you_mean(str(key), _OPTION_KEYS),
                )
        for key in ("type", "elements"):
            type_name = option.get(key, "str")
            if type_name not in _OPTION_TYPES:
                raise PlaybookError(
                    f"{name}: there is no type '{type_name}'",
                    at=key_location(option, key, place),
                    hint=did_you_mean(str(type_name), _OPTION_TYPES)
                    or f"supported: {', '.join(_OPTION_TYPES)}",
                )
        if option.get("options") is not None:
            check_options(option["options"], key_location(option, "options", place))
