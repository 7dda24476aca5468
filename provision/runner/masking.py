"""Replace secrets in texts and in nested values."""

import re
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Any

from provision.runner.events import ALWAYS_SHOWN

HIDDEN = "********"

STATUS_KEYS = ("changed", "failed", "skipped", "unreachable", "attempts", "retries")
_RESULT_KEYS = frozenset(
    {*STATUS_KEYS, ALWAYS_SHOWN, "censored", "exception", "hint", "location", "msg", "rc"}
    | {"after", "after_header", "before", "before_header", "diff", "prepared"}
    | {"ansible_facts", "deprecations", "item", "results", "warnings"}
    | {"stderr", "stderr_lines", "stdout", "stdout_lines"}
)
"""The keys that subscribers read. They stay intact even if a short secret is a part of one."""
_WORD_START = r"(?:(?<![^\W_])|(?<=\B-[A-Za-z])|(?<=\\[nrt]))"
"""A word can also follow an option, as in `-pword`, or an escape sequence."""


def hide_values(value: Any, secrets: Sequence[str]) -> Any:
    """Return a value with every occurrence of the secrets replaced, at any depth."""
    if not secrets:
        return value
    # Replace the longest first, because a secret can contain another one.
    longest_first = sorted(set(secrets), key=len, reverse=True)
    hide = partial(hide_text, secrets=longest_first)
    return hide_with(value, hide, hide)


def hide_text(text: str, secrets: Sequence[str]) -> str:
    """Return text with the secrets replaced, in their order."""
    for secret in secrets:
        if secret in text:
            text = text.replace(secret, HIDDEN)
    return text


def hide_words(text: str, words: Sequence[str]) -> str:
    """Return text with the words replaced, unless they are parts of longer words."""
    present = sorted((word for word in words if word in text), key=len, reverse=True)
    if not present:
        return text
    return re.sub(rf"{_WORD_START}(?:{'|'.join(map(re.escape, present))})(?![^\W_])", HIDDEN, text)


def all_text(value: Any) -> str:
    """Return the texts, keys and numbers of a value as one text."""
    texts, pending = [], [value]
    while pending:
        part = pending.pop()
        if isinstance(part, str):
            texts.append(part)
        elif isinstance(part, (list, tuple)):
            pending += part
        elif isinstance(part, (int, float)):
            texts.append(str(part))
        elif part is not None and isinstance(part, Mapping):
            pending += part.keys()
            pending += part.values()
    return "\0".join(texts)


def hide_with(value: Any, hide: Callable[[str], str], hide_key: Callable[[str], str]) -> Any:
    """Return a value whose texts and numbers have passed through ``hide``."""
    if isinstance(value, str):
        return hide(value)
    if isinstance(value, Mapping):
        return {
            key if key in _RESULT_KEYS else hide_with(key, hide_key, hide_key): hide_with(
                inner, hide, hide_key
            )
            for key, inner in value.items()
        }
    if isinstance(value, list | tuple):
        return [hide_with(inner, hide, hide_key) for inner in value]
    is_number = isinstance(value, int | float) and not isinstance(value, bool)
    return HIDDEN if is_number and hide(str(value)) == HIDDEN else value
