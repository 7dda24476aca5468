"""Convert values and diffs to text for terminals and reports."""

import difflib
import json
import math
from collections.abc import Mapping
from typing import Any

import yaml

from provision.terminal import clean


def plain_value(value: Any) -> Any:
    """Return a value as JSON types. Values of other types become text."""
    if value is None or isinstance(value, (bool, int)):
        return value
    if isinstance(value, str):
        return str.__str__(value)
    if isinstance(value, float):
        return value if math.isfinite(value) else str(value)
    if isinstance(value, Mapping):
        return {str(key): plain_value(inner) for key, inner in value.items()}
    if isinstance(value, (list, tuple, set, frozenset)):
        return [plain_value(inner) for inner in value]
    return str(value)


class _Dumper(yaml.SafeDumper):
    def ignore_aliases(self, data: Any) -> bool:
        return True


def _string(dumper: yaml.SafeDumper, text: str) -> yaml.ScalarNode:
    style = "|" if "\n" in text else None
    return dumper.represent_scalar("tag:yaml.org,2002:str", text, style=style)


_Dumper.add_representer(str, _string)


def as_yaml(value: Any) -> str:
    """Return a value as readable YAML, with sorted keys and multi-line strings as blocks."""
    text = yaml.dump(
        _clean_strings(plain_value(value)),
        Dumper=_Dumper,
        default_flow_style=False,
        allow_unicode=True,
        indent=4,
    )
    return text.removesuffix("...\n").rstrip("\n")


def as_json(value: Any, *, indented: bool = False) -> str:
    """Return a value as JSON with sorted keys. Control characters are escaped."""
    indent = 4 if indented else None
    return json.dumps(plain_value(value), indent=indent, ensure_ascii=False, sort_keys=True)


def _clean_strings(value: Any) -> Any:
    if isinstance(value, str):
        # A block scalar cannot contain spaces at the end of lines.
        return "\n".join(line.rstrip() for line in clean(value).split("\n"))
    if isinstance(value, dict):
        return {clean(key): _clean_strings(inner) for key, inner in value.items()}
    if isinstance(value, list):
        return [_clean_strings(inner) for inner in value]
    return value


def one_line(value: Any) -> str:
    """Return a value as text on one line."""
    if isinstance(value, str):
        return clean(value).replace("\n", "\\n")
    return clean(json.dumps(plain_value(value), ensure_ascii=False))


def indent(text: str, by: str = "    ") -> list[str]:
    """Split a text into lines and indent them."""
    return [(by + line).rstrip() for line in clean(text).split("\n")]


def seconds(duration: float) -> str:
    """Return a duration as text, such as 0.4 s, 12 s or 3 min 7 s."""
    if duration < 10:
        return f"{duration:.1f} s"
    whole = int(duration)
    if whole < 60:
        return f"{whole} s"
    return f"{whole // 60} min {whole % 60} s"


def diff_lines(diff: Any) -> list[str]:
    """Return the lines of a unified diff, or an empty list if nothing differs.

    Parameters:
        diff: a mapping with before, after and their headers, with ``prepared`` text or with both,
            or a list of such mappings.
    """
    if isinstance(diff, (list, tuple)):
        return [line for entry in diff for line in diff_lines(entry)]
    if not isinstance(diff, Mapping):
        return []
    prepared = []
    if diff.get("prepared"):
        prepared = clean(str(diff["prepared"])).rstrip("\n").split("\n")
    if "before" not in diff and "after" not in diff:
        return prepared
    before, after = _lines(diff.get("before")), _lines(diff.get("after"))
    lines = difflib.unified_diff(
        before,
        after,
        _header("before", diff.get("before_header")),
        _header("after", diff.get("after_header")),
        lineterm="",
    )
    return [line.rstrip("\n") for line in lines] + prepared


def _header(label: str, name: Any) -> str:
    return f"{label}: {clean(str(name))}" if name else label


def _lines(value: Any) -> list[str]:
    if value is None or value == "":
        return []
    text = clean(value) if isinstance(value, str) else as_json(value, indented=True)
    lines = text.split("\n")
    if lines[-1] == "":
        return lines[:-1]
    if isinstance(value, str):
        return [*lines[:-1], lines[-1] + "\n\\ No newline at end of file"]
    return lines
