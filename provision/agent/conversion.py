"""Convert the value of a parameter to its type, as Ansible's modules do.

The controller converts each value and the node converts the result again, so every function
returns its own results unchanged. For a value that it cannot convert, it raises a ValueError that
names the expected type but not the value, which may be secret.
"""

from __future__ import annotations

import json
from typing import Any, Callable, Dict, Iterator, List, Sequence

from provision.agent.protocol import date_as_text

TRUE_WORDS = frozenset({"y", "yes", "on", "1", "true", "t"})
FALSE_WORDS = frozenset({"n", "no", "off", "0", "false", "f"})
_MAX_DIGITS = 4000


def to_json(value: Any) -> str:
    """Return a list or dict as JSON, and any other value as ``to_text`` does."""
    if not isinstance(value, (dict, list, tuple)):
        return to_text(value)
    try:
        return json.dumps(value, default=date_as_text)
    except (TypeError, ValueError):
        raise ValueError("a structure that JSON can represent") from None


def to_text(value: Any) -> str:
    """Return a value as text. A list or dict becomes Python's notation: ``['a', True]``."""
    if isinstance(value, (dict, list, tuple)):
        # Ansible's modules receive JSON, in which keys and dates have become text.
        return str(json.loads(to_json(value)))
    if hasattr(value, "isoformat"):
        return date_as_text(value)
    return "" if value is None else str(value)


def to_bool(value: Any) -> bool:
    if isinstance(value, (int, float)) and value in (0, 1):
        return bool(value)
    word = str(value).strip().lower()
    if word not in TRUE_WORDS and word not in FALSE_WORDS:
        raise ValueError("a boolean")
    return word in TRUE_WORDS


def to_choice(value: Any, choices: Sequence[Any]) -> Any:
    """Return the choice, such as "yes", that YAML has turned into a boolean, or else the value."""
    if value not in ("True", "False") or value in choices:
        return value
    words = TRUE_WORDS if value == "True" else FALSE_WORDS
    candidates = [choice for choice in choices if str(choice) in words or choice == to_bool(value)]
    return candidates[0] if len(candidates) == 1 else value


def to_int(value: Any) -> int:
    """Return a whole number, which may be written as ``3122.0`` or ``1e3``.

    A boolean is refused, because ``uid: no`` must not mean root.
    """
    try:
        return int(str(value), 10)
    except ValueError:
        import decimal  # slow to import, and rarely needed

    try:
        number = decimal.Decimal(value if isinstance(value, float) else str(value))
    except decimal.InvalidOperation:
        raise ValueError("a number") from None
    if not number.is_finite() or number.adjusted() > _MAX_DIGITS or number != int(number):
        raise ValueError("a whole number")
    return int(number)


def to_float(value: Any) -> float:
    try:
        return float(str(value))
    except ValueError:
        raise ValueError("a number") from None


def to_list(value: Any) -> List[Any]:
    """Return a list. Text is split at commas, and any other value becomes the only element."""
    if isinstance(value, (list, tuple)):
        return list(value)
    if isinstance(value, dict):
        return [value]
    text = to_text(value)
    return [part.strip() for part in text.split(",")] if text else []


def to_dict(value: Any) -> Dict[Any, Any]:
    """Return a dict. Text is JSON, Python's notation, or pairs such as ``a=1 b="x y",c=3``."""
    if isinstance(value, str):
        text = value.strip()
        value = _parse_braces(text) if text.startswith("{") else _parse_pairs(text)
    if not isinstance(value, dict):
        raise ValueError("a dictionary")  # noqa: TRY004 - text can be at fault, too
    return value


BY_TYPE: Dict[str, Callable[[Any], Any]] = {
    "str": to_text,
    "path": to_text,
    "bool": to_bool,
    "int": to_int,
    "float": to_float,
    "list": to_list,
    "dict": to_dict,
}


def _parse_braces(text: str) -> Any:
    try:
        return json.loads(text)
    except (ValueError, RecursionError):
        import ast  # slow to import, and rarely needed

    try:
        return json.loads(to_json(ast.literal_eval(text)))
    except (SyntaxError, TypeError, ValueError, RecursionError, MemoryError):
        raise ValueError("a dictionary") from None


def _parse_pairs(text: str) -> Dict[str, str]:
    if "=" not in text:
        raise ValueError("a dictionary")
    words = [word for word in _words(text) if word]
    if all("=" in word for word in words):
        return {key: value for key, _, value in (word.partition("=") for word in words)}
    # In `title=My shop, tier = db`, the commas leave no doubt about where each value ends.
    pairs = [part.split("=") for part in text.split(",") if part.strip()]
    if any(len(pair) != 2 for pair in pairs):
        raise ValueError("a dictionary")
    return {key.strip(): value.strip() for key, value in pairs}


def _words(text: str) -> Iterator[str]:
    """Split text at commas and spaces. Quotes group, and a backslash escapes any character."""
    word, quote = "", ""
    characters = iter(text)
    for character in characters:
        if character == "\\":
            word += next(characters, "")
        elif character == quote or (not quote and character in "'\""):
            quote = "" if quote else character
        elif quote or character not in ", ":
            word += character
        else:
            yield word
            word = ""
    yield word
