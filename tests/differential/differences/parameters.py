"""Differences in reading the arguments of all modules.

``explains`` receives a `Call` or a `Line`, provision's arguments (None if it refuses them), and a
function that returns the reference's arguments for any input. It rewrites the input to what
provision promises to read, and the reference must then agree.
"""

import re
from collections.abc import Callable, Iterator, Mapping
from typing import Any, NamedTuple

from tests.differential.comparison import Difference


class Call(NamedTuple):
    """A module's declaration in Ansible's notation, and a task's arguments."""

    declared: Mapping[str, Any]
    args: Mapping[str, Any]


class Line(NamedTuple):
    """A task whose arguments are one string."""

    module: str
    text: str


def single(value: Any, **option: Any) -> Call:
    return Call({"options": {"a": option}}, {"a": value})


def spelled_out(declared: Mapping[str, Any], args: Mapping[str, Any], used: set[str]) -> dict:
    """Write the arguments so that the reference reads them as provision promises to.

    Parameters:
        declared: an option with ``keeps_null`` keeps that value.
        used: receives the names of the differences that apply.
    """
    options = {
        alias: option
        for name, option in declared["options"].items()
        for alias in (name, *option.get("aliases", ()))
    }
    if any(value is None for value in args.values()):
        used.add("null")
    return {
        name: _spelled_out(options.get(name, {}), options.get(name, {}).get("type"), value, used)
        for name, value in args.items()
        if value is not None or options.get(name, {}).get("keeps_null")
    }


def _spelled_out(option: Mapping[str, Any], kind: str | None, value: Any, used: set[str]) -> Any:
    if kind == "list" and value is not None:
        items = list(_items(option, value, used))
        return items or value if isinstance(value, dict) else items
    if kind in ("int", "float") and isinstance(value, bool):
        used.add("number")
        return "refused"
    if kind == "dict" and isinstance(value, str):
        parts = [part.split("=") for part in value.split(",") if part.strip()]
        if value.strip().startswith("{"):
            used.update(["dict"] if value[0] != "{" else [])
            return value.strip()
        if parts and all(len(part) == 2 for part in parts) and _has_word_without_value(value):
            used.add("dict")
            value = {key.strip(): text.strip() for key, text in parts}
    if kind == "dict" and isinstance(value, dict) and option.get("options"):
        return spelled_out(option, value, used)
    return value


def _items(option: Mapping[str, Any], value: Any, used: set[str]) -> Iterator[Any]:
    element = option.get("elements") or "raw"
    if isinstance(value, dict):
        items = [value] if element in ("dict", "raw") else []
        used.update(["list"] if items else [])
    elif isinstance(value, list):
        items = value
    else:
        text = value.isoformat() if hasattr(value, "isoformat") else str(value)
        items = [item.strip() for item in text.split(",")] if text else []
        used.update(["list"] if items != text.split(",") else [])
    return (_spelled_out(option, element, item, used) for item in items)


def _has_word_without_value(text: str) -> bool:
    words = re.findall(r"""(?s)(?:\\.?|"(?:\\.?|[^"])*"?|'(?:\\.?|[^'])*'?|[^ ,])+""", text.strip())
    return any(
        "=" not in word and not re.fullmatch(r"""(""|'')*["']?\\?""", word) for word in words
    )


def _reads(name: str) -> Callable[[Call, Any, Any], bool]:
    def explains(call: Call, ours: Any, reference: Callable[[Call], Any]) -> bool:
        used: set[str] = set()
        args = spelled_out(call.declared, call.args, used)
        return name in used and ours == reference(Call(call.declared, args))

    return explains


CONVERSION = (
    Difference(
        "parameters that are `null`",
        "The parameter counts as not set, and its default applies. Ansible fails, or uses an "
        "empty string, if the parameter is required or has a default.",
        single(None, type="bool", default=True),
        _reads("null"),
    ),
    Difference(
        "list parameters",
        "Spaces around the commas in `a, b` are removed, an empty string is an empty list, and a "
        "single mapping is a list of one. Ansible keeps the spaces and the empty string as part "
        "of the names, and refuses the mapping.",
        single("a, b", type="list", elements="str"),
        _reads("list"),
    ),
    Difference(
        "dictionary parameters",
        "`title=My shop, tier = db`, and JSON with a space before it, are accepted because their "
        "meaning is clear. Ansible refuses them.",
        single("title=My shop, tier = db", type="dict"),
        _reads("dict"),
    ),
    Difference(
        "number parameters",
        "A boolean is refused. Ansible reads it as 0 or 1, although `uid: no` does not mean root.",
        single(False, type="int"),
        _reads("number"),
    ),
)


_MASKS = {"\\\\": "\ue000", "\\ ": "\ue001", "\\=": "\ue002", "=": "\ue003"}
_SHELL_SYNTAX = re.compile(r"\\\\|(?<=\S)\\ |\\=|(?<!\S)=|\t|(?<= )\\\s")
_APOSTROPHE = re.compile(r"(?<=\w)'(?=\w)")


def _mask(match: re.Match[str]) -> str:
    is_continuation = match[0] == "\\ " and match.string[match.start() - 1] == " "
    return " " if is_continuation else _MASKS.get(match[0], " ")


def _follows_the_shell(line: Line, ours: Any, reference: Callable[[Line], Any]) -> bool:
    """Hide the escapes from the reference, and give it spaces for tabs and continuations."""
    text = _SHELL_SYNTAX.sub(_mask, line.text)
    theirs = reference(line._replace(text=text))
    if text == line.text or ours is None or theirs is None:
        return text != line.text and ours == theirs
    for name, value in theirs.items():
        backslash = "\\\\" if name == "cmd" else "\\"
        theirs[name] = value.translate(
            {0xE000: backslash, 0xE001: "\\ ", 0xE002: "\\=", 0xE003: "="}
        )
    return _without_spacing(line, ours) == _without_spacing(line, theirs)


def _keeps_the_command(line: Line, ours: Any, reference: Callable[[Line], Any]) -> bool:
    if line.module != "shell" or ours is None:
        return False
    if _APOSTROPHE.search(line.text) and ours == {"cmd": line.text.strip()}:
        return True
    theirs = reference(line)
    return theirs is not None and _without_spacing(line, ours) == _without_spacing(line, theirs)


def _without_spacing(line: Line, args: Mapping[str, str]) -> dict[str, Any]:
    """Keep the words and lines of a command. Ansible loses a line break after an option."""
    command = args.get("cmd", "")
    if re.search(r"(?s)\b(chdir|creates|removes|executable|stdin)=.*\n", line.text):
        command = "".join(command.split())
    return {**args, "cmd": [row.split() for row in command.splitlines() if row.strip()]}


FREE_FORM = (
    Difference(
        "commands as one string",
        "The command keeps its inner spaces and line breaks, and may contain a single apostrophe, "
        "as in a here-document. Ansible loses some of the spaces, loses the line break after an "
        "option such as `chdir`, and refuses the apostrophe.",
        Line("shell", "cat <<END\nit's\nEND"),
        _keeps_the_command,
    ),
    Difference(
        "`key=value` arguments",
        "As in a shell, a tab separates arguments, and a backslash escapes a space or another "
        "backslash and stays before `=`. Ansible splits at an escaped space but not at a tab, "
        'refuses `"C:\\\\"`, and changes backslashes in words with `\\=` or a leading `=`, '
        "and line breaks after a continued line.",
        Line("file", "path=/a\tstate=touch"),
        _follows_the_shell,
    ),
)

DIFFERENCES = (*CONVERSION, *FREE_FORM)
