"""Convert values to text for terminals and reports."""

from __future__ import annotations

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
