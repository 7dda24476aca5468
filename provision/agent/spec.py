"""The declaration of a module or action.

One declaration serves documentation (``provision doc``), validation before connecting,
suggestions for typos, censoring of secrets, and type conversion on the node.
"""

from __future__ import annotations

import contextlib
import os
from typing import Any, Dict, Iterable, List, Mapping, NamedTuple, Optional, Tuple, Union

from provision.agent import conversion

TRUE_WORDS = conversion.TRUE_WORDS
FALSE_WORDS = conversion.FALSE_WORDS

Groups = Tuple[Tuple[str, ...], ...]
RequiredIf = Tuple[Tuple[Any, ...], ...]
RequiredBy = Tuple[Tuple[str, Tuple[str, ...]], ...]


class ArgumentError(Exception):
    """An argument that a module does not accept.

    Parameters:
        message: one sentence naming the parameter and the value.
        param: the name of the invalid parameter, if there is one.
        hint: how to fix it.
        unsupported: the parameter or choice is unknown or refused, so Ansible's module may have it.
    """

    def __init__(
        self,
        message: str,
        param: Optional[str] = None,
        hint: Optional[str] = None,
        unsupported: bool = False,
    ) -> None:
        super().__init__(message)
        self.message = message
        self.param = param
        self.hint = hint
        self.unsupported = unsupported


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
        structure: what a list or dict becomes in a str parameter: ``python`` (its notation, as in
            Ansible), ``json``, or ``keep`` if the module converts it itself.
        required_one_of: this and the next fields relate the ``options``, as those of `Spec` do.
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
    structure: str = "python"
    required_one_of: Groups = ()
    required_together: Groups = ()
    mutually_exclusive: Groups = ()
    required_if: RequiredIf = ()
    required_by: RequiredBy = ()


STATE = Param("state", "Whether it should exist.", default="present", choices=("absent", "present"))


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
        required_if: (param, value, other params) triples. With True as a fourth element, one of
            the others is enough.
        required_by: (param, the other params that it needs) pairs.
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
    required_one_of: Groups = ()
    required_together: Groups = ()
    mutually_exclusive: Groups = ()
    required_if: RequiredIf = ()
    aliases: Tuple[str, ...] = ()
    refused: Tuple[Tuple[str, str], ...] = ()
    source: str = ""
    required_by: RequiredBy = ()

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
                message = f"{self.name}: parameter '{name}' is not supported"
                raise ArgumentError(message, name, why, unsupported=True)
        args = self._without_refused(args)
        return _validate(self.name, self, self.params, args, unknown_yet, on_node)

    def _without_refused(self, args: Mapping[str, Any]) -> Mapping[str, Any]:
        # An unsupported parameter is harmless if it is false or None.
        names = {name for name, _ in self.refused}
        return {key: value for key, value in args.items() if key not in names}

    def secrets(self, args: Mapping[str, Any]) -> List[str]:
        """Return the values of secret parameters, which must never be shown."""
        return [str(v) for v in _secret_values(self.params, args) if v not in (None, "")]


def _validate(
    where: str,
    owner: Union[Spec, Param],
    params: Tuple[Param, ...],
    args: Mapping[str, Any],
    unknown_yet: Any,
    on_node: bool,
) -> Dict[str, Any]:
    """Validate the arguments of a module, or the options of one of its parameters."""
    explicit_args = _canonical(where, params, args)
    validated_args = _coerce_all(where, params, explicit_args, unknown_yet, on_node)
    # A value that is not known yet may turn out to be omitted.
    definite_names = {name for name, value in explicit_args.items() if not unknown_yet(value)}
    for names in owner.mutually_exclusive:
        conflicting = [name for name in names if name in definite_names]
        if on_node and len(conflicting) > 1:
            # The controller has also sent the defaults, which the user did not set.
            defaults = _coerce_all(
                where, [p for p in params if not p.required], {}, unknown_yet, False
            )
            conflicting = [n for n in conflicting if explicit_args[n] != defaults.get(n)]
        if len(conflicting) > 1:
            raise ArgumentError(
                f"{where}: parameters are mutually exclusive: {'|'.join(conflicting)}",
                conflicting[1],
            )
    _check_requirements(where, owner, validated_args, unknown_yet)
    return validated_args


def _check_requirements(
    where: str, owner: Union[Spec, Param], args: Mapping[str, Any], unknown_yet: Any
) -> None:
    """Check which parameters need others. ``args`` are converted, and include the defaults."""

    def missing(names: Iterable[str]) -> List[str]:
        return [name for name in names if args.get(name) is None]

    def is_definite(name: str) -> bool:
        return args.get(name) is not None and not unknown_yet(args[name])

    for names in owner.required_one_of:
        if len(missing(names)) == len(names):
            raise ArgumentError(f"{where}: one of the following is required: {', '.join(names)}")
    for names in owner.required_together:
        if missing(names) and any(map(is_definite, names)):
            raise ArgumentError(f"{where}: parameters are required together: {', '.join(names)}")
    for name, value, needed, *more in owner.required_if:
        one_is_enough = any(more)
        if args.get(name) == value and len(missing(needed)) >= (
            len(needed) if one_is_enough else 1
        ):
            problem = "one of these is required" if one_is_enough else "these are missing"
            raise ArgumentError(
                f"{where}: {name} is {value!r} but {problem}: {', '.join(missing(needed))}"
            )
    for name, needed in owner.required_by:
        if missing(needed) and is_definite(name):
            raise ArgumentError(f"{where}: {name} requires: {', '.join(missing(needed))}", name)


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
    for key in args:
        if key not in names:
            suggestions = _closest(str(key), list(names))
            raise ArgumentError(
                _unsupported(where, str(key)),
                str(key),
                f"did you mean '{suggestions[0]}'?"
                if suggestions
                else f"supported: {', '.join(sorted(set(names.values()))) or 'none'}",
                unsupported=True,
            )
    # As in Ansible, an alias overrides the name and the aliases before it.
    return {name: args[key] for key, name in names.items() if args.get(key) is not None}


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
    if kind == "list":
        return _coerce_list(where, param, value, unknown_yet, on_node)
    place = f"{where}: {param.name}"
    value = _convert(place, param, kind, value)
    if kind == "dict" and param.options:
        return _validate(place, param, param.options, value, unknown_yet, on_node)
    if kind == "path" and on_node:
        value = os.path.expanduser(os.path.expandvars(value))
    if param.choices:
        value = conversion.to_choice(value, param.choices) if kind == param.type else value
        if value not in param.choices:
            raise _choice_error(place, param, value)
    return value


def _coerce_list(
    where: str, param: Param, value: Any, unknown_yet: Any, on_node: bool
) -> List[Any]:
    element = param.elements or ("dict" if param.options else "raw")
    if isinstance(value, dict) and element not in ("dict", "raw"):
        raise _type_error(f"{where}: {param.name}", param, "a list", value)
    items = [""] if param.keep_empty and value == "" else conversion.to_list(value)
    return [
        item if unknown_yet(item) else _coerce(where, param, element, item, unknown_yet, on_node)
        for item in items
    ]


def _convert(place: str, param: Param, kind: str, value: Any) -> Any:
    if kind == "raw" or (param.structure == "keep" and isinstance(value, (dict, list))):
        return value
    try:
        if param.structure == "json":
            return conversion.to_json(value)
        return conversion.BY_TYPE[kind if kind in conversion.BY_TYPE else "str"](value)
    except ValueError as error:
        raise _type_error(place, param, str(error), value) from None


def _choice_error(place: str, param: Param, value: Any) -> ArgumentError:
    suggestions = [] if param.secret else _closest(str(value), [str(c) for c in param.choices])
    value_text = "(secret)" if param.secret else repr(value)
    return ArgumentError(
        f"{place}: {value_text} is not one of: {', '.join(str(c) for c in param.choices)}",
        param.name,
        f"did you mean '{suggestions[0]}'?" if suggestions else None,
        unsupported=True,
    )


def _type_error(place: str, param: Param, expected_type: str, value: Any) -> ArgumentError:
    has_secret = param.secret or any(option.secret for option in param.options)
    value_text = "the value" if has_secret else repr(value)
    is_text_for_dict = expected_type == "a dictionary" and isinstance(value, str)
    hint = 'write a mapping, or pairs such as a=1 b="two words"' if is_text_for_dict else None
    return ArgumentError(f"{place}: {value_text} is not {expected_type}", param.name, hint)


def _secret_values(params: Iterable[Param], args: Mapping[str, Any]) -> Iterable[Any]:
    for param in params:
        for name in (param.name, *param.aliases):
            value = args.get(name)
            if value is None:
                continue
            if param.secret and param.structure == "keep" and isinstance(value, (dict, list)):
                with contextlib.suppress(ValueError):  # such a value never reaches the module
                    yield from (conversion.to_json(value), conversion.to_text(value))
            elif param.secret:
                yield from value if isinstance(value, list) else [value]
            elif param.options:
                for entry in value if isinstance(value, list) else [value]:
                    if isinstance(entry, dict):
                        yield from _secret_values(param.options, entry)
