"""The values of vaults, prompts and password lookups, which a run hides in all its output.

Vaults also hold ordinary values, such as a user's name or a port. Replacing those wherever they
occur would garble the output, so the form of a value and its name decide where it is hidden.
"""

import base64
import functools
import json
import re
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, NamedTuple
from urllib.parse import quote

from provision.errors import DataError
from provision.inventory.vault import Vault
from provision.located import VaultText, parse_yaml
from provision.templating.values import USED_PASSWORDS

MIN_LENGTH = 4
"""Shorter values, such as `80` or `app`, and shorter lines of a secret, are not searched for."""

_MIN_PART_LENGTH = 8
"""Shorter lines of a file, and shorter text between templates, occur in many other places."""
_MAX_BYTES_FOR_LINES = 2**18
"""Searching each event for the lines of a larger file, such as a dump, would be too slow."""
_MAX_BYTES = 2**22

_CONSTANTS = frozenset(("true", "false", "none", "null"))
_ORDINARY = r"[A-Za-z][a-z]{,10}|[A-Z]{,11}|\d{,5}|\d{1,3}(\.\d{1,3})+"
SECRET_NAME = r"(?i)pass|pw|secret|token|key|pin|salt|cred|auth"
_SYNTAX_LINE = r"#!.*|-----.*-----|\[[\w .-]+\]|[\w ]+[{:]"
_ASSIGNMENT = r"""(?:export )?([\w.-]+) ?[=:] ?["']?(.+?)["']?[;,]?"""
_TEMPLATE = r"(?s)\{\{.*?\}\}|\{%.*?%\}"

_answers: set[str] = set()


class PrivateValues(NamedTuple):
    """Values by the places in which they are hidden. Each tuple has the longest first.

    Parameters:
        texts: are hidden wherever they occur.
        passwords: look like ordinary words or numbers, so they are hidden only as whole words.
        words: are ordinary words or numbers whose names suggest no secret. They are hidden as whole
            words, and only in the output of tasks that have read a secret.
    """

    texts: tuple[str, ...] = ()
    passwords: tuple[str, ...] = ()
    words: tuple[str, ...] = ()


NONE = PrivateValues()


def add_answer(answer: str) -> None:
    """Record what the user has typed without seeing it, or has given as a no_log argument."""
    _answers.add(answer)


def known() -> PrivateValues:
    """Return what this process has decrypted, generated or asked for. Without any, return NONE."""
    if not (Vault.plaintexts or _answers or USED_PASSWORDS):
        return NONE
    return _merged(frozenset(Vault.plaintexts), frozenset(_answers | USED_PASSWORDS))


def whole_values() -> set[str]:
    """Return each value behind ``known``, however short or ordinary it is."""
    decrypted = (_of_plaintext(plaintext).wholes for plaintext in frozenset(Vault.plaintexts))
    return _answers.union(USED_PASSWORDS, *decrypted)


def is_distinctive(text: str) -> bool:
    """Return whether a text is unlikely to occur by chance."""
    return len(text) >= _MIN_PART_LENGTH and not re.fullmatch(_ORDINARY, text)


def spellings(secret: str) -> set[str]:
    """Return the texts by which a secret can appear: as it is, quoted, and line by line."""
    secret = secret.strip()
    if not secret:
        return set()
    lines = (line.strip() for line in secret.splitlines())
    return {*_quoted(secret), *(line for line in lines if len(line) >= MIN_LENGTH)}


def _quoted(text: str) -> set[str]:
    """Return a text as it is, and as Python, JSON, YAML and the shell quote it."""
    return {
        text,
        repr(text)[1:-1],
        json.dumps(text)[1:-1],
        json.dumps(json.dumps(text)[1:-1])[1:-1],
        json.dumps(text, ensure_ascii=False)[1:-1],
        text.replace("'", "''"),
        text.replace("'", "'\"'\"'"),
    }


def _within_base64(content: bytes) -> Iterator[str]:
    """Yield the characters that stand for some bytes in the encoding of a longer text.

    They depend on where the bytes begin in a group of three. The outermost characters are left
    out, because they also have bits of the neighbors.
    """
    for offset, first in enumerate((0, 2, 3)):
        padded = bytes(offset) + content
        characters = base64.b64encode(padded).decode()[first : len(padded) * 8 // 6]
        if len(characters) >= _MIN_PART_LENGTH:
            yield characters


@functools.lru_cache(maxsize=1)
def _merged(plaintexts: frozenset[bytes], answers: frozenset[str]) -> PrivateValues:
    sources = [*map(_of_plaintext, plaintexts), *map(_of_answer, answers)]
    return PrivateValues(
        _longest_first(text for source in sources for text in source.texts),
        _longest_first(password for source in sources for password in source.passwords),
        _longest_first(word for source in sources for word in source.words),
    )


def _longest_first(texts: Iterable[str]) -> tuple[str, ...]:
    return tuple(sorted(set(texts), key=len, reverse=True))


@functools.cache
def _of_answer(answer: str) -> _Collector:
    values = _Collector()
    values.add(answer, has_secret_name=True)
    return values


@functools.cache
def _of_plaintext(plaintext: bytes) -> _Collector:
    """Return the values of a file of variables, or else a decrypted text and its lines."""
    values = _Collector()
    if len(plaintext) > _MAX_BYTES or b"\0" in plaintext:
        return values
    text = plaintext.decode(errors="replace").strip()
    try:
        document = parse_yaml(text, "a vault")
    except DataError:
        document = None
    has_variables = isinstance(document, Mapping | list)
    if has_variables:
        for name, value in scalars(document, ""):
            values.add(value, has_secret_name=bool(re.search(SECRET_NAME, name)))
    if has_variables and "\n" in text:
        values.texts.add(text)
    else:  # A password can look like YAML, as `a: b` does.
        values.add(text, has_secret_name=True)
    return values


def scalars(value: Any, name: str) -> Iterator[tuple[str, str]]:
    """Yield each text and number of a document, after the keys that lead to it."""
    if isinstance(value, Mapping):
        for key, part in value.items():
            yield from scalars(part, f"{name}.{key}")
    elif isinstance(value, list):
        for part in value:
            yield from scalars(part, name)
    elif not isinstance(value, VaultText):
        yield name, str(value)


class _Collector:
    """Sorts values into the kinds of ``PrivateValues``."""

    def __init__(self) -> None:
        self.texts: set[str] = set()
        self.passwords: set[str] = set()
        self.words: set[str] = set()
        self.wholes: set[str] = set()

    def add(self, value: str, *, has_secret_name: bool) -> None:
        text = value.strip()
        self.wholes.add(text)
        if len(text) < MIN_LENGTH or text.lower() in _CONSTANTS:
            return
        if re.fullmatch(_ORDINARY, text):
            (self.passwords if has_secret_name else self.words).add(text)
            return
        if len(text) <= MIN_LENGTH + 1 and text.isalnum():  # such as web1, which web10 contains
            self.passwords.add(text)
            return
        self.texts |= _quoted(text)
        if len(text) > _MAX_BYTES_FOR_LINES:
            return
        content = text.encode(errors="replace")
        self.texts |= {base64.b64encode(content).decode(), quote(content), quote(content, safe="")}
        self.texts.update(_within_base64(content))
        self.texts.update(filter(is_distinctive, (text.upper(), text.lower())))
        parts = [part for piece in re.split(_TEMPLATE, text) for part in piece.splitlines()]
        if parts != [text]:
            for part in parts:
                self._add_part(part.strip())

    def _add_part(self, part: str) -> None:
        """Add a line of a value, or the text around its templates."""
        if is_distinctive(part) and not re.fullmatch(_SYNTAX_LINE, part):
            self.texts.add(part)
        elif len(part) >= MIN_LENGTH:
            self.words.add(part)
        assignment = re.fullmatch(_ASSIGNMENT, part)
        if assignment and re.search(SECRET_NAME, assignment[1]):
            self.add(assignment[2], has_secret_name=True)
