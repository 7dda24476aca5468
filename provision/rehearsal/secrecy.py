"""Decide which text of a machine a report may show. These functions change nothing.

Known secrets are hidden, but no list has the encodings of a secret, or what a machine generates. So
a value is shown only if each of its words is public: the repository or a package has it too.
"""

import re
from collections.abc import Collection, Iterable
from dataclasses import dataclass, field, fields
from enum import Enum, auto
from fnmatch import fnmatchcase
from pathlib import PurePosixPath

from provision.runner.masking import HIDDEN
from provision.runner.private_values import SECRET_NAME

_WORD = re.compile(r"[^\W_]+")
_VALUE = re.compile(r"[^\s\"'=]+")
"""A value is hidden as a whole, because a password's punctuation also splits it into words."""
_NUMBER = re.compile(r"v?\d{1,5}([kmgt]i?b?|ms|[dhs]|min|px)?|\d\dt\d\d|\d\dz", re.IGNORECASE)
_PLAIN = re.compile(
    r"[dl]?[rwxst]+|(?!(?i:.*[^aeiouy\d]{6}))([A-Za-z][a-z]{,15}|[A-Z]{2,12}"
    r"|[A-Za-z][a-z]{,11}\d{1,3}"
    r"|([a-z]{2,10}|[A-Z]{2,5})?([A-Z](?=[a-z]*[aeiouy])[a-z]{2,12}|To|In|On|No){1,6}([A-Z]{2,5})?)"
)
"""Words that people write, such as `listen`, `ipv4` and `ExecStart`."""
_NAMES_SECRET = re.compile(SECRET_NAME)
_OWN_WORDS = (
    "address ansible attached begin block broadcast cluster end false global host key managed none"
    " of on rw ro running stopped subnet tcp the true udp"
)
"""What modules and records add to a text."""


class Trust(Enum):
    """What a text may show besides public words."""

    PLAIN_WORDS = auto()
    """A package or a program has written it: numbers, and words that no task has passed on."""
    NUMBERS = auto()
    """A task has written it."""
    NOTHING = auto()
    """It may be made of a secret, so the words of secrets are not public either."""


def words_of(texts: Iterable[str]) -> set[str]:
    """Return the words of texts, also those that follow an escape sequence in a YAML string."""
    forms = (form for text in texts for form in {text, text.replace("\\n", " ")})
    return {word for form in forms for word in _WORD.findall(form.lower())}


def names_secret(text: str) -> bool:
    return bool(_NAMES_SECRET.search(text))


@dataclass(slots=True)
class Secrets:
    """What runs have shown about their values. Words are in lower case.

    Parameters:
        values: must not appear anywhere.
        in_files: must not appear in the lines of files. A file whose path is in one shows no lines.
        files: the paths of files that tasks with a secret have named.
        rendered: the paths of files and folders whose whole text comes from a task.
        public_words: those of the repository, of required roles, and of facts.
        passed_words: those of the arguments of tasks.
        secret_words: those of known secrets, even if they are short and ordinary.
    """

    values: set[str] = field(default_factory=set)
    in_files: set[str] = field(default_factory=set)
    files: set[str] = field(default_factory=set)
    rendered: set[str] = field(default_factory=set)
    public_words: set[str] = field(default_factory=set)
    passed_words: set[str] = field(default_factory=set)
    secret_words: set[str] = field(default_factory=set)

    def __or__(self, other: Secrets) -> Secrets:
        return Secrets(*(getattr(self, f.name) | getattr(other, f.name) for f in fields(self)))


class Screen:
    """Hides what is not public.

    Parameters:
        public_values, public_paths: what the project wants to be shown.
    """

    def __init__(
        self,
        secrets: Secrets,
        public_values: Collection[str] = (),
        public_paths: Collection[str] = (),
    ) -> None:
        self.secrets = secrets
        self._public_paths = public_paths
        self._public = secrets.public_words | words_of([_OWN_WORDS, *public_values])
        self._secret = secrets.secret_words - words_of(public_values)
        values = secrets.values.difference(public_values)
        self._values = sorted({value.lower() for value in values}, key=len, reverse=True)
        self._in_files = {text.lower() for text in secrets.in_files}

    def covers(self, text: str) -> bool:
        """Return whether a text has only public words."""
        return words_of([text]) <= self._public

    def without_known(self, text: str) -> str:
        """Return a text without the known secrets, also if a filter has changed their case."""
        lower_text = text.lower()
        for value in (value for value in self._values if value in lower_text):
            text = re.sub(re.escape(value), HIDDEN, text, flags=re.IGNORECASE)
        return text

    def name(self, text: str) -> str:
        """Return a statement about a thing, whose name may be a secret."""
        parts = self.without_known(text).split("/")  # A path stays readable around a secret.
        return "/".join(self._judged(part, Trust.PLAIN_WORDS) for part in parts)

    def line(self, text: str, trust: Trust | None = Trust.PLAIN_WORDS) -> str:
        """Return a line of a file or a log. Without ``trust``, only known secrets are hidden."""
        lower_text = text.lower()
        if any(secret in lower_text for secret in self._in_files):
            return HIDDEN
        text = self.without_known(text)
        if trust is None:
            return text
        start = _start_of_secret(text)
        return self._judged(text[:start], trust) + self._judged(text[start:], Trust.NOTHING)

    def trust_in(self, path: str, *, is_of_package: bool) -> Trust | None:
        """Return the value of ``trust`` for the lines of a file."""
        if any(fnmatchcase(path, pattern) for pattern in self._public_paths):
            return None
        if path in self.secrets.files or names_secret(path.rpartition("/")[2]):
            return Trust.NOTHING
        places = map(str, (path, *PurePosixPath(path).parents))
        is_edited = is_of_package and self.secrets.rendered.isdisjoint(places)
        return Trust.PLAIN_WORDS if is_edited else Trust.NUMBERS

    def _judged(self, text: str, trust: Trust) -> str:
        def shown(value: re.Match[str]) -> str:
            is_public = all(self._is_public(word, trust) for word in _WORD.findall(value[0]))
            return value[0] if is_public else HIDDEN

        return _VALUE.sub(shown, text)

    def _is_public(self, word: str, trust: Trust) -> bool:
        lower_word = word.lower()
        if trust is Trust.NOTHING:
            return lower_word in self._public and lower_word not in self._secret
        if lower_word in self._public or lower_word in self._secret:
            return lower_word in self._public
        is_plain = _PLAIN.fullmatch(word) and lower_word not in self.secrets.passed_words
        return bool(_NUMBER.fullmatch(word) or (trust is Trust.PLAIN_WORDS and is_plain))


def _start_of_secret(line: str) -> int:
    """Return the position from which a line may have the value of a secret setting."""
    for value in _VALUE.finditer(line):
        if names_secret(value[0]):
            is_only_name = re.fullmatch(r"[#$\w.-]+:?", value[0])
            return value.end() if is_only_name else value.start()
    return len(line)
