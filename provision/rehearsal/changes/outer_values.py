"""Find the values that a run gets from outside of its repository, and hide them as secrets."""

import re
import threading
from collections.abc import Collection, Iterable
from contextlib import suppress
from pathlib import Path
from typing import Any

from provision.errors import DataError
from provision.located import load_yaml
from provision.outside import Question
from provision.rehearsal.changes import inputs
from provision.rehearsal.secrecy import Screen, Secrets, names_secret, words_of
from provision.runner import private_values

_OF_VARIABLES = re.compile(r".*(\.ya?ml|\.json|/(group|host)_vars/.*)")
_FILE_LOOKUPS = ("csvfile", "file", "ini")


class OuterValues:
    """The values of -e, of ignored files and of lookups that have other words than the repository.

    Parameters:
        own: has the repository's words.
        files: those of the repository.
        public_values: what the project wants to be shown.
    """

    def __init__(
        self, checkout: Path, files: Iterable[Path], own: Secrets, public_values: Collection[str]
    ) -> None:
        self.secrets = Secrets()
        self._checkout, self._seen = checkout, set(map(str, files))
        self._screen, self._public_values = Screen(own), public_values
        self._lock = threading.Lock()

    def add_variables(self, variables: Any) -> None:
        for name, value in private_values.scalars(variables, ""):
            self._add(value, has_secret_name=names_secret(name))

    def add_question(self, question: Question) -> None:
        is_external = inputs.is_external(question)
        if is_external or question.source in _FILE_LOOKUPS:
            is_named = is_external and names_secret(f"{question.source} {question.terms}")
            for value in question.answers:
                if isinstance(value, str):
                    self._add(value, has_secret_name=is_named)

    def add_opened(self, paths: set[str]) -> None:
        """Add the variables of the checkout's ignored files that a run has opened since."""
        with self._lock:
            new = paths - self._seen
            self._seen |= new
        inside = [path for path in new if Path(path).is_relative_to(self._checkout)]
        for path in set(filter(_OF_VARIABLES.fullmatch, inside)) - {
            *inputs.of_requirements(inside)
        }:
            with suppress(DataError):
                if Path(path).is_file() and ".provision" not in Path(path).parts:
                    self.add_variables(load_yaml(Path(path)))

    def _add(self, value: str, *, has_secret_name: bool) -> None:
        is_template = "{{" in value
        is_path = value.startswith("/") and Path(value).exists()
        if not value or is_template or is_path or value in self._public_values:
            return
        if not has_secret_name and self._screen.covers(value):
            return
        if has_secret_name or (private_values.is_distinctive(value) and not value.isalpha()):
            private_values.add_answer(value)  # The playbook's output hides it too.
        else:
            self.secrets.secret_words |= words_of([value])
