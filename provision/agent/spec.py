"""The declaration of a module or action.

One declaration serves documentation (``provision doc``), validation before connecting,
suggestions for typos, censoring of secrets, and type conversion on the node.
"""

from __future__ import annotations

import json
import os
from typing import Any, Dict, Iterable, List, Mapping, NamedTuple, Optional, Tuple

from provision.agent.protocol import date_as_text

TRUE_WORDS = frozenset({"y", "yes", "on", "1", "true", "t"})
FALSE_WORDS = frozenset({"n", "no", "off", "0", "false", "f"})


class ArgumentError(Exception):
    """An argument that a module does not accept.

    Parameters:
        message: one sentence naming the parameter and the value.
        param: the name of the invalid parameter, if there is one.
        hint: how to fix it.
    """

    def __init__(
        self, message: str, param: Optional[str] = None, hint: Optional[str] = None
    ) -> None:
        super().__init__(message)
        self.message = message
        self.param = param
        self.hint = hint


# Dataclasses would import inspect, ast and dis, which takes a fifth of an agent's start time.
class Param(NamedTuple):
    """One parameter.

    Parameters:
        name: Ansible's name for it.
        doc: a sentence about what it does, with units.
        type: str, int, float, bool, list, dict, path (``~`` and variables expanded on the
            node) or raw (not converted). A ``mode`` is raw: both 0644 and "u+x" are valid.
        elements: the type of a list's elements.
        options: the parameters of a dict, or of a list's dicts.
        secret: the value never appears in output, logs or diffs.
        keep_empty: convert an empty string to ``[""]`` instead of an empty list.
    """

    name: str
    doc: str = ""
    type: str = "str"
    required: bool = False
    default: Any = None
    choices: Tuple[Any, ...] = ()
    aliases: Tuple[str, ...] = ()
    elements: Optional[str] = None
    options: Tuple["Param", ...] = ()
    secret: bool = False
    keep_empty: bool = False


class Spec(NamedTuple):
    """A module or action as users see it.

    Parameters:
        name: the short name, which is also the name of the file.
        collection: the collection whose FQCN also names it, such as ``ansible.builtin``.
        summary: a sentence.
        free_form: the parameter that receives a bare string (``command: uptime``), if any.
        check_mode: whether it can report changes without making them. If not, check mode skips it.
        diff: whether it can return ``diff``.
        returns: the result's keys besides ``changed``, name -> description.
        required_if: (param, value, other params) triples.
        refused: Ansible's parameters that are not supported, and what to do instead.
    """

    name: str
    summary: str
    collection: str = "ansible.builtin"
    params: Tuple[Param, ...] = ()
    free_form: Optional[str] = None
    check_mode: bool = True
    diff: bool = False
    returns: Tuple[Tuple[str, str], ...] = ()
    required_one_of: Tuple[Tuple[str, ...], ...] = ()
    required_together: Tuple[Tuple[str, ...], ...] = ()
    mutually_exclusive: Tuple[Tuple[str, ...], ...] = ()
    required_if: Tuple[Tuple[str, Any, Tuple[str, ...]], ...] = ()
    aliases: Tuple[str, ...] = ()
    refused: Tuple[Tuple[str, str], ...] = ()
    source: str = ""

    @property
    def fqcn(self) -> str:
        return self.collection + "." + self.name

    def validate(
        self, args: Mapping[str, Any], is_template: Any = None, on_node: bool = False
    ) -> Dict[str, Any]:
        """Return arguments with canonical names, converted types and defaults.

        Parameters:
            args: the task's arguments.
            is_template: tells whether a value is not known yet (at load time). Such values are kept
                unchanged and satisfy "required".
            on_node: also expand paths, which is only possible on the node.

        Raises:
            ArgumentError: unknown, missing, conflicting or wrongly typed parameters.
        """
        unknown_yet = is_template or (lambda value: False)
        for name, why in self.refused:
            if args.get(name) not in (None, False):
                raise ArgumentError(f"{self.name}: parameter '{name}' is not supported", name, why)
        explicit_args = _canonical(self.name, self.params, self._without_refused(args))
        validated_args = _coerce_all(self.name, self.params, explicit_args, unknown_yet, on_node)
        if on_node:
            # The controller has also sent the defaults, which the user did not set.
            defaults = {param.name: param.default for param in self.params}
            explicit_args = {
                name: value for name, value in explicit_args.items() if value != defaults[name]
            }
        self._check_relations(explicit_args, unknown_yet)
        return validated_args

    def _without_refused(self, args: Mapping[str, Any]) -> Mapping[str, Any]:
        # An unsupported parameter is harmless if it is false or None.
        names = {name for name, _ in self.refused}
        return {key: value for key, value in args.items() if key not in names}

    def secrets(self, args: Mapping[str, Any]) -> List[str]:
        """Return the values of secret parameters, which must never be shown."""
        return [str(v) for v in _secret_values(self.params, args) if v not in (None, "")]

    def _check_relations(self, args: Mapping[str, Any], unknown_yet: Any) -> None:
        set_names = {name for name, value in args.items() if value is not None}
        for names in self.required_one_of:
            if not set_names.intersection(names):
                raise ArgumentError(
                    f"{self.name}: one of the following is required: {', '.join(names)}"
                )
        # A value that is not known yet may turn out to be omitted.
        definite_names = {name for name in set_names if not unknown_yet(args[name])}
        for names in self.mutually_exclusive:
            conflicting = [name for name in names if name in definite_names]
            if len(conflicting) > 1:
                raise ArgumentError(
                    f"{self.name}: parameters are mutually exclusive: {'|'.join(conflicting)}",
                    conflicting[1],
                )
        for names in self.required_together:
            if definite_names.intersection(names) and not set_names.issuperset(names):
                raise ArgumentError(
                    f"{self.name}: parameters are required together: {', '.join(names)}"
                )
        defaults = {p.name: p.default for p in self.params}
        for name, value, needed in self.required_if:
            actual = args.get(name, defaults.get(name))
            missing = [n for n in needed if n not in set_names]
            if actual == value and missing:
                raise ArgumentError(
                    f"{self.name}: {name} is {value!r} but these are missing: {', '.join(missing)}"
                )


def _is_abbreviation(short: str, word: str) -> bool:
    """Return whether ``short`` abbreviates ``word``, as "src" abbreviates "source"."""
    rest = iter(word)
    return word[:1] == short[:1] and all(letter in rest for letter in short)


def _closest(word: str, names: List[str]) -> List[str]:
    import difflib  # takes 3 ms, and only error messages need it

    abbreviations = [name for name in names if len(name) > 2 and _is_abbreviation(name, word)]
    if abbreviations:
        return [max(abbreviations, key=len)]
    return difflib.get_close_matches(word, names, n=1)


def _canonical(where: str, params: Iterable[Param], args: Mapping[str, Any]) -> Dict[str, Any]:
    names = {}
    for param in params:
        names[param.name] = param.name
        for alias in param.aliases:
            names[alias] = param.name
    canonical_args: Dict[str, Any] = {}
    for key, value in args.items():
        if key not in names:
            suggestions = _closest(str(key), list(names))
            raise ArgumentError(
                _unsupported(where, str(key)),
                str(key),
                f"did you mean '{suggestions[0]}'?"
                if suggestions
                else f"supported: {', '.join(sorted(set(names.values()))) or 'none'}",
            )
        canonical_args[names[key]] = value
    return canonical_args


def _unsupported(where: str, key: str) -> str:
    module, _, within = where.partition(": ")
    return f"Unsupported parameters for ({module}) module: {within + '.' if within else ''}{key}"


def _coerce_all(
    where: str, params: Iterable[Param], args: Mapping[str, Any], unknown_yet: Any, on_node: bool
) -> Dict[str, Any]:
    params = list(params)
    missing = sorted(p.name for p in params if p.required and args.get(p.name) is None)
    if missing:
        raise ArgumentError(
            f"{where}: missing required arguments: {', '.join(missing)}", missing[0]
        )
    coerced_args: Dict[str, Any] = {}
    for param in params:
        value = args.get(param.name)
        if value is None:
            value = param.default
            if value is None:
                coerced_args[param.name] = None
                continue
        if unknown_yet(value):
            coerced_args[param.name] = value
            continue
        coerced_args[param.name] = _coerce(where, param, param.type, value, unknown_yet, on_node)
    return coerced_args


def _coerce(
    where: str, param: Param, kind: str, value: Any, unknown_yet: Any, on_node: bool
) -> Any:
    place = f"{where}: {param.name}"
    if kind == "list":
        items = [""] if param.keep_empty and value == "" else _to_list(value)
        element = param.elements or ("dict" if param.options else "raw")
        return [
            item
            if unknown_yet(item)
            else _coerce(where, param, element, item, unknown_yet, on_node)
            for item in items
        ]
    if kind == "dict":
        if isinstance(value, str):
            value = _dict_from_text(place, param, value)
        if not isinstance(value, dict):
            raise _type_error(place, param, "a dictionary", value)
        if not param.options:
            return value
        nested_args = _canonical(place, param.options, value)
        return _coerce_all(place, param.options, nested_args, unknown_yet, on_node)
    value = _coerce_scalar(place, param, kind, value, on_node)
    if param.choices and value not in param.choices:
        suggestions = _closest(str(value), [str(c) for c in param.choices])
        value_text = "(secret)" if param.secret else repr(value)
        raise ArgumentError(
            f"{place}: {value_text} is not one of: {', '.join(str(c) for c in param.choices)}",
            param.name,
            f"did you mean '{suggestions[0]}'?" if suggestions else None,
        )
    return value


def _coerce_scalar(place: str, param: Param, kind: str, value: Any, on_node: bool) -> Any:
    if kind == "raw":
        return value
    if kind == "bool":
        if isinstance(value, bool):
            return value
        word = str(value).strip().lower()
        if word in TRUE_WORDS:
            return True
        if word in FALSE_WORDS:
            return False
        raise _type_error(place, param, "a boolean", value)
    if kind in ("int", "float"):
        if isinstance(value, bool):
            raise _type_error(place, param, "a number", value)
        try:
            return int(str(value), 10) if kind == "int" else float(value)
        except (TypeError, ValueError):
            raise _type_error(place, param, "a number", value) from None
    if isinstance(value, (dict, list)):
        # As in Ansible, a structure becomes JSON if a string is expected, as for copy's content.
        value = json.dumps(value, default=date_as_text)
    text = str(value)
    if kind == "path" and on_node:
        text = os.path.expanduser(os.path.expandvars(text))
    return text


def _to_list(value: Any) -> List[Any]:
    if isinstance(value, (list, tuple)):
        return list(value)
    if isinstance(value, str):
        return [part.strip() for part in value.split(",")] if value else []
    return [value]


def _dict_from_text(place: str, param: Param, text: str) -> Any:
    stripped = text.strip()
    if stripped.startswith("{"):
        try:
            return json.loads(stripped)
        except ValueError:
            raise _type_error(place, param, "a dictionary", text) from None
    pairs = [part.split("=", 1) for part in stripped.split(",") if part.strip()]
    if not pairs or any(len(pair) != 2 for pair in pairs):
        raise _type_error(place, param, "a dictionary", text)
    return {key.strip(): value.strip() for key, value in pairs}


def _type_error(place: str, param: Param, expected_type: str, value: Any) -> ArgumentError:
    value_text = "the value" if param.secret else repr(value)
    return ArgumentError(f"{place}: {value_text} is not {expected_type}", param.name)


def _secret_values(params: Iterable[Param], args: Mapping[str, Any]) -> Iterable[Any]:
    for param in params:
        for name in (param.name, *param.aliases):
            value = args.get(name)
            if value is None:
                continue
            if param.secret:
                yield from value if isinstance(value, list) else [value]
            elif param.options:
                for entry in value if isinstance(value, list) else [value]:
                    if isinstance(entry, dict):
                        yield from _secret_values(param.options, entry)
