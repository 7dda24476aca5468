"""Readers of keyword values: each checks a value as written and returns it normalized.

Readers accept templates where the value can be computed. Everything else must have the right type
now, so that errors are found before any host is changed.
"""

from collections.abc import Callable
from typing import Any

from provision.agent.spec import FALSE_WORDS, TRUE_WORDS
from provision.errors import Location, PlaybookError, did_you_mean
from provision.located import LocatedDict, LocatedList, location_of
from provision.playbook.expressions import is_template

Reader = Callable[[str, Any, Location], Any]
"""A function that returns the normalized value or raises PlaybookError.

Its arguments are a name for error messages, the value, and the value's location.
"""

STRATEGIES = ("linear", "free", "host_pinned", "debug")
ORDERS = ("inventory", "reverse_inventory", "sorted", "reverse_sorted", "shuffle")
_JINJA_WORDS = frozenset({"False", "None", "True", "false", "none", "not", "true"})
_NAME_HINT = "use letters, digits, and _, and do not start with a digit"
_PROMPT_KEYS = (
    *("name", "prompt", "default", "private", "confirm", "unsafe"),
    *("encrypt", "salt", "salt_size"),
)


def type_error(
    name: str, wanted: str, value: Any, at: Location, hint: str | None = None
) -> PlaybookError:
    """Return the error for a value of the wrong type."""
    if isinstance(value, (dict, list)):
        description = "a mapping" if isinstance(value, dict) else "a list"
    else:
        description = "nothing" if value is None else repr(value)
    return PlaybookError(f"{name} must be {wanted}, not {description}", at=at, hint=hint)


def anything(name: str, value: Any, at: Location) -> Any:
    return value


def boolean(name: str, value: Any, at: Location) -> Any:
    if isinstance(value, bool) or is_template(value):
        return value
    word = str(value).strip().lower() if isinstance(value, (str, int)) else ""
    if word in TRUE_WORDS:
        return True
    if word in FALSE_WORDS:
        return False
    raise PlaybookError(
        f"{name}: The value {value!r} could not be converted to 'bool'",
        at=at,
        hint="write true or false, or a template",
    )


def text(name: str, value: Any, at: Location) -> Any:
    if isinstance(value, str):
        return value
    if value is None or isinstance(value, (dict, list)):
        raise type_error(name, "text", value, at)
    return str(value)


def integer(name: str, value: Any, at: Location) -> Any:
    if is_template(value):
        return value
    if isinstance(value, str) and value.strip().lstrip("-").isdecimal():
        return int(value)
    if isinstance(value, int) and not isinstance(value, bool):
        return value
    raise type_error(name, "a whole number", value, at)


def number(name: str, value: Any, at: Location) -> Any:
    if is_template(value):
        return value
    if isinstance(value, str):
        try:
            return float(value) if "." in value else int(value)
        except ValueError:
            raise type_error(name, "a number", value, at) from None
    if isinstance(value, (int, float)) and not isinstance(value, bool):
        return value
    raise type_error(name, "a number", value, at)


def identifier(name: str, value: Any, at: Location) -> Any:
    if isinstance(value, str) and is_variable_name(value):
        return value
    raise PlaybookError(f"{name}: Invalid variable name '{value}'", at=at, hint=_NAME_HINT)


def registration(name: str, value: Any, at: Location) -> Any:
    """Read a variable's name, or a mapping from names to expressions."""
    if not isinstance(value, dict):
        return identifier(name, value, at)
    for key, expression in value.items():
        place = key_location(value, key, at)
        identifier(name, key, place)
        if isinstance(expression, str) and is_template(expression):
            raise PlaybookError(
                f"{name}: the value of {key} must be an expression, not a template",
                at=place,
                hint=f"remove the braces, as in `{key}: _task.result.stdout`",
            )
    return value


def identifier_or_template(name: str, value: Any, at: Location) -> Any:
    return value if is_template(value) else identifier(name, value, at)


def is_variable_name(name: Any) -> bool:
    """Return whether templates can use a variable of this name."""
    return (
        isinstance(name, str)
        and name.isascii()
        and name.isidentifier()
        and name not in _JINJA_WORDS
    )


def mapping(name: str, value: Any, at: Location) -> Any:
    if isinstance(value, dict):
        return value
    raise type_error(name, "a mapping", value, at)


def arguments(name: str, value: Any, at: Location) -> Any:
    if isinstance(value, dict) or is_template(value):
        return value
    raise type_error(name, "a mapping or a template that returns one", value, at)


def variables(name: str, value: Any, at: Location) -> Any:
    if value is None:
        return {}
    if not isinstance(value, dict):
        hint = "write 'name: value' without '- '" if isinstance(value, list) else None
        raise type_error(name, "a mapping of names to values", value, at, hint)
    for key in value:
        if not is_variable_name(key):
            raise PlaybookError(
                f"Invalid variable name '{key}'",
                at=key_location(value, key, at),
                hint=_NAME_HINT,
            )
    return value


def mappings(name: str, value: Any, at: Location) -> Any:
    return _read_entries(name, value, at, mapping)


def environment(name: str, value: Any, at: Location) -> Any:
    return _read_entries(name, value, at, anything)


def _read_entries(name: str, value: Any, at: Location, read: Reader) -> tuple[Any, ...]:
    if value is None:
        return ()
    entries = value if isinstance(value, list) else [value]
    return tuple(read(name, entry, location_of(entry) or at) for entry in entries)


def sequence(name: str, value: Any, at: Location) -> Any:
    if value is None:
        return LocatedList()
    if isinstance(value, list):
        return value
    hint = "begin each entry with '- '" if isinstance(value, dict) else None
    error = type_error(name, "a list", value, at, hint)
    if name == "roles":
        error.message = f"A malformed role declaration was encountered: {error.message}"
    raise error


def task_list(name: str, value: Any, at: Location) -> Any:
    if value is None or isinstance(value, list):
        return sequence(name, value, at)
    is_mapping = isinstance(value, dict)
    description = "a mapping" if is_mapping else value
    raise PlaybookError(
        f"A malformed block was encountered while loading {name}: "
        f"{description} should be a list or None",
        at=at,
        hint="begin each task with '- '" if is_mapping else None,
    )


def texts(name: str, value: Any, at: Location) -> Any:
    return _read_entries(name, value, at, text)


def texts_or_template(name: str, value: Any, at: Location) -> Any:
    """Read like ``texts``, but keep a single template, whose ``omit`` is not an empty list."""
    return value if isinstance(value, str) and is_template(value) else texts(name, value, at)


def tags(name: str, value: Any, at: Location) -> Any:
    if value is None:
        raise type_error(name, "labels", value, at, "remove the keyword")
    labels: list[str] = []
    for entry in _read_entries(name, value, at, text):
        # As in Ansible, commas separate tags in plain text, but not in the entries of a list.
        if is_template(entry) or isinstance(value, list):
            labels.append(entry)
        else:
            labels += [label.strip() for label in entry.split(",")]
    return tuple(dict.fromkeys(label for label in labels if label))


def conditions(name: str, value: Any, at: Location) -> Any:
    for entry in value if isinstance(value, list) else [value]:
        if isinstance(entry, (str, bool)) and entry != "":
            continue
        hint = "quote the whole condition" if isinstance(entry, dict) else None
        place = location_of(entry) or at
        raise type_error(name, "a condition or a list of conditions", entry, place, hint)
    return tuple(value) if isinstance(value, list) else (value,)


def items(name: str, value: Any, at: Location) -> Any:
    if isinstance(value, list) or is_template(value):
        return value
    hint = None
    if isinstance(value, str):
        hint = f'write "{{{{ {value} }}}}" for the value of a variable'
    elif isinstance(value, dict):
        hint = 'use "{{ variable | dict2items }}" to loop over a mapping'
    raise type_error(name, "a list or a template that returns one", value, at, hint)


def pattern(name: str, value: Any, at: Location) -> Any:
    if isinstance(value, list) and value:
        return [text(name, entry, location_of(entry) or at) for entry in value]
    if isinstance(value, (str, int)) and not isinstance(value, bool) and str(value).strip():
        return value if isinstance(value, str) else str(value)
    if value in (None, "", []):
        raise PlaybookError("Hosts list cannot be empty. Please check your playbook", at=at)
    raise type_error(name, "a host pattern or a list of host patterns", value or None, at)


def batches(name: str, value: Any, at: Location) -> Any:
    def size(name: str, value: Any, at: Location) -> Any:
        percent = isinstance(value, str) and value.strip().endswith("%")
        if percent and value.strip()[:-1].strip().replace(".", "", 1).isdecimal():
            return value
        if isinstance(value, float):  # Ansible rounds down
            return int(value)
        return integer(name, value, at)

    return _read_entries(name, value, at, size)


def strategy(name: str, value: Any, at: Location) -> Any:
    if is_template(value):
        return value
    return choice(name, text(name, value, at).removeprefix("ansible.builtin."), at, STRATEGIES)


def order(name: str, value: Any, at: Location) -> Any:
    return value if is_template(value) else choice(name, text(name, value, at), at, ORDERS)


def choice(name: str, value: str, at: Location, choices: tuple[str, ...]) -> str:
    """Return the value if it is one of the choices. Raises PlaybookError otherwise."""
    if value in choices:
        return value
    hint = did_you_mean(value, choices) or f"supported: {', '.join(choices)}"
    raise PlaybookError(f"{name} '{value}' is not supported", at=at, hint=hint)


def file_choices(name: str, value: Any, at: Location) -> Any:
    """Read vars_files: each entry is a file, or a list of files to try in order."""

    def choices(name: str, value: Any, at: Location) -> Any:
        return list(texts(name, value, at)) if isinstance(value, list) else text(name, value, at)

    return _read_entries(name, value, at, choices)


def prompts(name: str, value: Any, at: Location) -> Any:
    def prompt(name: str, value: Any, at: Location) -> Any:
        entry = mapping(f"an entry of {name}", value, at)
        if "name" not in entry:
            raise PlaybookError(f"Invalid {name} data structure, missing 'name' key", at=at)
        for key in entry:
            if key not in _PROMPT_KEYS:
                raise PlaybookError(
                    f"{name}: '{key}' is not supported",
                    at=key_location(entry, key, at),
                    hint=did_you_mean(str(key), _PROMPT_KEYS)
                    or f"supported: {', '.join(_PROMPT_KEYS)}",
                )
        identifier(f"the name of an entry of {name}", entry["name"], at)
        for key in ("private", "confirm", "unsafe"):
            if key in entry:
                boolean(f"{name}: {key}", entry[key], key_location(entry, key, at))
        return entry

    return _read_entries(name, value, at, prompt)


def key_location(mapping: Any, key: Any, default: Location) -> Location:
    """Return where a key of a mapping was written."""
    if isinstance(mapping, LocatedDict):
        return mapping.key_at.get(key) or mapping.at or default
    return default


def located_copy(mapping: dict[Any, Any], at: Location) -> LocatedDict:
    """Return a copy of a mapping that keeps the locations of its keys."""
    copy = LocatedDict(mapping)
    copy.at = at
    copy.key_at = dict(getattr(mapping, "key_at", {}))
    return copy
