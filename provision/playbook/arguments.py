"""Arguments of modules: read them from a task, merge them, and check what is known before a run."""

import codecs
import re
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from typing import Any

from provision.agent.spec import ArgumentError, Spec
from provision.errors import Location, PlaybookError, did_you_mean
from provision.located import LocatedDict, LocatedStr, location_of
from provision.playbook import reference
from provision.playbook.catalog import IMPORTS, INCLUDES, Catalog
from provision.playbook.expressions import is_template
from provision.playbook.foreign import ForeignSpec
from provision.playbook.values import located_copy
from provision.templating.values import has_markers

RAW_PARAMS = "_raw_params"
"""The key for text that is not ``key=value``, if the module has no free-form parameter."""
ARGS_TEMPLATE = "_args_template"
"""The key of ``args: "{{ mapping }}"`` if the task also has other arguments."""

_COMMANDS = frozenset({"command", "shell", "script", "raw"})
_COMMAND_OPTIONS = frozenset(
    {
        "chdir",
        "creates",
        "decrypt",
        "executable",
        "removes",
        "stdin",
        "stdin_add_newline",
        "strip_empty_ends",
    }
)
"""The options in a command line. All other ``a=b`` words belong to the command."""
# The name can be a template, for set_fact.
_KEY = re.compile(r"""((?:[^\s='"\\{]|\{\{.*?\}\})+)=(.*)""", re.DOTALL)
_SPACES = " \t\r\n"
# YAML's folded style turns the newline after a backslash into a space.
_CONTINUATION = re.compile(r"\\(?:\n| (?! ))")
_ESCAPE = re.compile(
    r"\\(?:U[0-9a-fA-F]{8}|u[0-9a-fA-F]{4}|x[0-9a-fA-F]{2}|N\{[^}]+\}|[\\'\"abfnrtv])"
)
_CLOSING = {"{{": "}}", "{%": "%}", "{#": "#}"}
_END_OF_RAW = re.compile(r"\{?\{%[-+]?\s*endraw\s*[-+]?%\}")


def read_arguments(spec: Spec, value: Any, at: Location, catalog: Catalog) -> Any:
    """Return a module's arguments as a mapping, or as a template that returns one.

    Raises:
        PlaybookError: the arguments are a list, or text with an unclosed quote or template.
    """
    if value is None:
        return located_copy({}, at)
    if isinstance(value, dict):
        return located_copy(value, location_of(value) or at)
    at = location_of(value) or at
    if isinstance(value, list):
        raise PlaybookError(f"{spec.name} takes a mapping of parameters, not a list", at=at)
    pairs, rest = _split_text(spec, str(value), at, catalog)
    args = located_copy(
        {LocatedStr(key, at): LocatedStr(text, at) for key, text in pairs.items()}, at
    )
    args.key_at.update(dict.fromkeys(pairs, at))
    if spec.name not in _COMMANDS:
        rest = rest.rstrip("\n")
    if rest:
        if spec.free_form is None and not pairs and is_whole_template(rest):
            return value
        name = spec.free_form or RAW_PARAMS
        args[name] = LocatedStr(rest, at, unsafe=getattr(value, "unsafe", False))
        args.key_at[name] = at
    return args


def _split_text(
    spec: Spec, text: str, at: Location, catalog: Catalog
) -> tuple[dict[str, str], str]:
    options = {
        name
        for param in spec.params
        for name in (param.name, *param.aliases)
        if spec.name not in _COMMANDS or param.name != spec.free_form
    }
    if spec.name in _COMMANDS:
        options &= _COMMAND_OPTIONS

    def is_option(key: str) -> bool:
        return spec.free_form is None or catalog.is_open_ended(spec) or key in options

    try:
        return parse_text(text, at, is_option)
    except PlaybookError:
        if catalog.as_ansible:
            raise
        # A here-document can contain a single apostrophe. But the command must not run without
        # a chdir or creates that stands before or after it.
        words = text.split()
        pairs = [_KEY.fullmatch(word) for word in (words[0], words[-1])]
        if spec.name in _COMMANDS and not any(pair and is_option(pair[1]) for pair in pairs):
            return {}, text.strip()
        raise


def is_whole_template(text: str) -> bool:
    """Return whether a template has no text around its braces, so that it can return a mapping."""
    return is_template(text) and text.startswith("{{") and text.endswith("}}")


def merge_arguments(args: Any, keyword: Any, at: Location) -> Any:
    """Return a module's arguments merged with those of the keyword ``args``.

    The module's own arguments have the higher precedence.
    """
    if keyword is None:
        return args
    if not args:
        return keyword
    if not isinstance(keyword, dict):
        keyword = {ARGS_TEMPLATE: keyword}
    if not isinstance(args, dict):
        args = located_copy({RAW_PARAMS: args}, at)
    merged = located_copy(keyword, location_of(keyword) or at)
    merged.update(args)
    merged.key_at.update(args.key_at)
    return merged


def refuse_internal_names(spec: Spec, args: Any, at: Location) -> None:
    """Raise PlaybookError for an argument whose name has the reserved prefix ``_ansible_``."""
    for name in args if isinstance(args, dict) else ():
        if isinstance(name, str) and name.startswith("_ansible_") and spec.name not in _COMMANDS:
            raise PlaybookError(
                "The prefix '_ansible_' is reserved for internal use only. "
                f"{spec.name} cannot have the parameter '{name}'",
                at=location_of(name) or at,
                hint="rename or remove the parameter",
            )


class _UnquotedLocation(Location):
    """A place whose lines an error must not show."""

    def excerpt(self, context: int = 1) -> str:
        return ""


def has_written_secret(spec: Spec, args: Any) -> bool:
    """Return whether a task's own text holds the value of a secret parameter."""
    if not isinstance(args, dict):
        return False
    return any(not has_markers(secret) for secret in spec.secrets(args))


@contextmanager
def without_secret_lines(spec: Spec, args: Any) -> Iterator[None]:
    """Keep an error in a task's arguments from quoting lines that hold a secret."""
    try:
        yield
    except PlaybookError as error:
        if error.at and has_written_secret(spec, args):
            error.at = _UnquotedLocation(error.at.file, error.at.line, error.at.column)
        raise


def validate_arguments(
    spec: Spec, args: Any, defaults: Sequence[Any], catalog: Catalog, at: Location
) -> None:
    """Check a module's arguments, except for the values of templates.

    Parameters:
        defaults: the arguments from ``module_defaults``, which can include required ones.

    Raises:
        PlaybookError: the module does not accept the arguments.
    """
    if not isinstance(args, dict) or any(map(is_template, defaults)):
        return
    if isinstance(spec, ForeignSpec) and spec.refusal:  # the module never runs
        return
    if spec.name in (*IMPORTS, *INCLUDES):
        _check_options(spec, args, at)
    text = args.get(RAW_PARAMS)
    if spec.free_form is None and text is not None and not is_whole_template(text):
        raise PlaybookError(
            f"{spec.name} does not support raw params: '{text}'",
            at=location_of(text) or at,
            hint="write key=value, or a mapping with one parameter per line",
        )
    if ARGS_TEMPLATE in args or (spec.free_form is None and text is not None):
        return
    merged: dict[Any, Any] = {}
    for source in (*defaults, args):
        merged.update(source)
    if catalog.is_open_ended(spec):
        declared = {name for param in spec.params for name in (param.name, *param.aliases)}
        merged = {key: value for key, value in merged.items() if key in declared}
    try:
        spec.validate(merged, is_template=is_template)
    except ArgumentError as error:
        if reference.find_accepting(spec, merged, error, catalog) is not None:
            return
        param_at = _param_location(spec, args, error.param) or at
        hint = reference.hint_for(spec, error, catalog)
        raise PlaybookError(error.message, at=param_at, hint=hint) from None
    except TypeError, ValueError, AttributeError:
        raise PlaybookError(f"{spec.name}: these arguments are malformed", at=at) from None


def _check_options(spec: Spec, args: dict[Any, Any], at: Location) -> None:
    """Check the option names and types of an import or include. Raises PlaybookError."""
    param_names = {name for param in spec.params for name in (param.name, *param.aliases)}
    for key, value in args.items():
        place = _param_location(spec, args, key) or at
        if key not in param_names and key not in (RAW_PARAMS, ARGS_TEMPLATE):
            hint = (
                did_you_mean(str(key), param_names)
                or f"supported: {', '.join(sorted(param_names))}"
            )
            raise PlaybookError(f"Invalid options for {spec.name}: {key}", at=place, hint=hint)
        if str(key).endswith("_from") and isinstance(value, dict | list):
            kind = "dict" if isinstance(value, dict) else "list"
            raise PlaybookError(f"Expected a string for {key} but got a {kind}", at=place)


def _param_location(spec: Spec, args: dict[Any, Any], name: str | None) -> Location | None:
    """Return the location of a parameter, which may use an alias or be nested in another one."""
    if name is None:
        return None
    names = {name}
    for param in spec.params:
        if name in (param.name, *param.aliases):
            names.update((param.name, *param.aliases))
    if isinstance(args, LocatedDict):
        for key, location in args.key_at.items():
            if str(key) in names and key in args:
                return location
    for value in args.values():
        for entry in value if isinstance(value, list) else [value]:
            if isinstance(entry, dict) and (inner := _param_location(spec, entry, name)):
                return inner
    return None


def parse_text(
    text: str, at: Location, is_option: Callable[[str], bool]
) -> tuple[dict[str, str], str]:
    """Parse arguments that are written as one string: ``module: key=value key="a b"``.

    Parameters:
        is_option: returns whether a key is a parameter. Other ``a=b`` words are normal text.

    Returns:
        the ``key=value`` pairs without quotes, and the other text as written.

    Raises:
        PlaybookError: a quote or template is not closed.
    """
    pairs: dict[str, str] = {}
    rest: list[str] = []
    position = 0  # the end of the text parsed so far
    for word_start, end in _split_words(text, at):
        start = word_start
        if _CONTINUATION.match(text, start):  # like a shell, ignore an escaped newline
            rest.append(text[position:start])
            start = position = start + 2
            if start == end:
                # Keep one space of the next line's indentation.
                position += max(0, len(text) - start - len(text[start:].lstrip(" ")) - 1)
                continue
        pair = _KEY.fullmatch(text[start:end])
        if pair and is_option(pair[1]):
            pairs[pair[1]] = _read_value(pair[2])
            rest.append("\n" * text.count("\n", position, start))  # do not join two commands
        else:
            rest.append(text[position:end])
        position = end
    # The newline at the end of a command after `shell: |` is part of the command.
    command = "".join(rest).strip()
    return pairs, command + ("\n" if command and text[position:].endswith("\n") else "")


def _read_value(word: str) -> str:
    text = _ESCAPE.sub(_unescape, word).strip()
    return text[1:-1] if _is_quoted(text) else text


def _is_quoted(text: str) -> bool:
    return len(text) >= 2 and text[0] == text[-1] and text[0] in "'\""


def _unescape(escape: re.Match[str]) -> str:
    try:
        return codecs.decode(escape[0], "unicode-escape")
    except UnicodeDecodeError:  # no such character
        return escape[0]


def _split_words(text: str, at: Location) -> list[tuple[int, int]]:
    """Split text at spaces that are outside of quotes and templates.

    Returns:
        the start and end of each word.

    Raises:
        PlaybookError: a quote or template is not closed.
    """
    words: list[tuple[int, int]] = []
    start: int | None = None
    quote = ""
    closing: list[str] = []  # the ends of the open templates, innermost last
    index = 0
    while index < len(text):
        char = text[index]
        step = 1
        if delimiter_length := _follow_templates(text, index, closing):
            step = delimiter_length
        elif not closing:
            if char == "\\":
                step = 2
            elif char == quote:
                quote = ""
            elif char in "'\"" and not quote:
                quote = char
            elif char in _SPACES and not quote:
                if start is not None:
                    words.append((start, index))
                    start = None
                index += 1
                continue
        if start is None:
            start = index
        index += step
    if quote or closing:
        unclosed = f"the quote {quote}" if quote else "a template"
        raise PlaybookError(
            f"{unclosed} is not closed in these arguments: {text.strip()}",
            at=at,
            hint="write the arguments as a mapping with one parameter per line",
        )
    if start is not None:
        words.append((start, len(text)))
    return words


def _follow_templates(text: str, index: int, closing: list[str]) -> int:
    """Update the open templates at a position. Return the length of the delimiter there, or 0."""
    pair = text[index : index + 2]
    if pair[0] == "{" and (end_of_raw := _END_OF_RAW.match(text, index)):
        closing.clear()  # Braces in a raw block are text, and need no end.
        return len(end_of_raw[0])
    if closing and pair == closing[-1]:
        closing.pop()
        return 2
    if pair in _CLOSING and closing[-1:] != ["#}"]:
        closing.append(_CLOSING[pair])
        return 2
    return 0
