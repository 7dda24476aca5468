"""Find the parts of an expression that can tell one host from the others of its kind."""

import re
from collections.abc import Iterator

_LOGIC = re.compile(r"\b(?:and|or|if|elif|else)\b")
_COMPARISON = re.compile(r"[=!]=|[<>]|\b(in|is)\b|\.(starts|ends)with\(|\bregex_search\b")
_BRACKETS = r"\[(?:[^\[\]]|\[[^\[\]]*\])*\]"
_FILTER = (
    r"\s*\|\s*(?:first|last|min|max|sort|list|reverse|unique|difference|intersect|union|select"
    r"|reject|default)\b(?:\((?:[^()]|\([^()]*\))*\))?"
)
_CHAIN = re.compile(
    rf"(?<![\w.'\"])(?=(?P<list>[A-Za-z_]\w*(?:\.\w+\b(?!\()|{_BRACKETS})*+(?:{_FILTER})*+)"
    rf"(?:\s*\)(?P<outer>{_BRACKETS}|{_FILTER}))?)"
)
_PICK = re.compile(
    r"\[[\s\d:-]+\]|\.\d|\|\s*(first|last|min|max|difference|intersect|select|reject)\b"
)


def comparisons(expression: str) -> Iterator[str]:
    """Yield the parts that may be true for some hosts, and false for others."""
    statement = re.sub(r"^\s*set\s+\w+\s*=", "", expression)
    for whole in (statement, *_in_parentheses(statement)):
        for part in _LOGIC.split(whole):
            if _COMPARISON.search(part) and not re.match(r"\s*for\b", part):
                opened = part.count("(") - part.count(")")
                yield "(" * -opened + part.strip() + ")" * opened


def _in_parentheses(text: str) -> Iterator[str]:
    starts = []
    for position, character in enumerate(text):
        if character == "(":
            starts.append(position + 1)
        elif character == ")" and starts:
            yield text[starts.pop() : position]


def selections(expression: str) -> Iterator[str]:
    """Yield the parts that pick some items of a list, such as ``groups.db[1:]``."""
    for match in _CHAIN.finditer(expression) if _PICK.search(expression) else ():
        text = f"({match['list']}){match['outer']}" if match["outer"] else match["list"]
        if _PICK.search(text):
            yield text
