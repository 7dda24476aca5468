"""Read Consul's configuration files, which are in HCL 1 or JSON."""

from __future__ import annotations

import json
import re
from collections import namedtuple

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator
    from typing import Any

_TOKEN = re.compile(
    r"""(?P<blank>\s+|\#[^\n]*|//[^\n]*|/\*.*?\*/)
    |<<-?(?P<end>\w+)\r?\n(?:[^\n]*\n)*?[ \t]*(?P=end)(?=\r?\n|\Z)
    |"(?:\$\{[^}]*\}|\\.|[^"\\])*"
    |[{}\[\],=:]
    |[\w.+-]+""",
    re.DOTALL | re.VERBOSE,
)


class Setting(namedtuple("Setting", ["key", "value", "tokens", "text"])):
    """A setting or block at the top of a file. ``tokens`` omits comments and layout."""

    __slots__ = ()
    key: str
    value: object
    tokens: list[object]
    text: str


def parse(text: str) -> list[Setting]:
    """Return the settings of a file. Raises ValueError if its syntax is wrong."""
    if is_json(text):
        return [
            Setting(key, value, [key, value], f"  {json.dumps(key)}: {json.dumps(value)}")
            for key, value in json.loads(text).items()
        ]
    try:
        return list(_Parser(text).settings())
    except IndexError:
        raise ValueError("it ends too early") from None


def is_json(text: str) -> bool:
    return text.lstrip().startswith("{")


def without(text: str, keys: frozenset[str]) -> str:
    """Return a file without some settings, or "" if no other setting remains."""
    kept = [setting.text for setting in parse(text) if setting.key not in keys]
    if kept and is_json(text):
        return "{\n" + ",\n".join(kept) + "\n}\n"
    return "".join(f"{setting}\n" for setting in kept)


def merge(settings: dict[str, Any], key: str, value: object) -> None:
    """Add a setting as Consul does: blocks are merged, and a later value wins."""
    if isinstance(value, dict) and isinstance(settings.get(key), dict):
        for inner_key, inner_value in value.items():
            merge(settings[key], inner_key, inner_value)
    else:
        settings[key] = value


class _Parser:
    def __init__(self, text: str) -> None:
        self.text, self.index = text, 0
        self.tokens: list[re.Match[str]] = []
        position = 0
        while position < len(text):
            match = _TOKEN.match(text, position)
            if not match:
                raise self.error(position)
            if not match["blank"] and match[0] != ",":
                self.tokens.append(match)
            position = match.end()

    def error(self, position: int) -> ValueError:
        # The line itself may contain a secret.
        line = self.text.count("\n", 0, position) + 1
        return ValueError(f"line {line} has a syntax error")

    def peek(self) -> str:
        return self.tokens[self.index][0]

    def skip(self, *expected: str) -> bool:
        is_next = self.peek() in expected
        self.index += is_next
        return is_next

    def settings(self) -> Iterator[Setting]:
        while self.index < len(self.tokens):
            first = self.index
            key, value = self.pair()
            tokens = self.tokens[first : self.index]
            text = self.text[tokens[0].start() : tokens[-1].end()]
            yield Setting(key, value, [token[0] for token in tokens], text)

    def pair(self) -> tuple[str, object]:
        key = str(self.scalar())
        if self.skip("=", ":") or self.peek() == "{":
            return key, self.value()
        return key, dict([self.pair()])  # a block with a label

    def value(self) -> object:
        if self.skip("{"):
            block: dict[str, object] = {}
            while not self.skip("}"):
                merge(block, *self.pair())
            return block
        if self.skip("["):
            values = []
            while not self.skip("]"):
                values.append(self.value())
            return values
        return self.scalar()

    def scalar(self) -> object:
        token = self.peek()
        if token in "{}[]=:":
            raise self.error(self.tokens[self.index].start())
        self.index += 1
        try:
            return json.loads(token)
        except ValueError:
            return token.strip('"')
