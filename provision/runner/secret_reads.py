"""Tell whether a task has read a secret, whatever its templates have made of it since.

A search for the value would miss one that is encoded, hashed, split or short.
"""

import threading
from typing import Any

from provision.inventory.variable_files import EncryptedFiles
from provision.located import VaultText
from provision.runner import private_values
from provision.runner.private_values import PrivateValues
from provision.templating.reads import Reads

_NO_SOURCES = frozenset(("ansible_facts", "groups"))
"""Many tasks read these large values, which come from no vault."""


class SecretSources:
    """The variables of a run that are secret, or that are made of a secret.

    Attributes:
        derived_names: the facts and registered results of tasks that have read a secret.
    """

    def __init__(self) -> None:
        self.derived_names: set[str] = set()
        self._secret_paths: set[str] = set()
        self._encrypted_files = EncryptedFiles()
        self._lock = threading.Lock()

    def are_in(self, reads: Reads) -> bool:
        """Return whether a task has read a secret so far. Each read is examined only once."""
        if reads.has_secret:
            return True
        known = private_values.known()
        if known is private_values.NONE:
            return False
        with self._lock:  # A task's output arrives in another thread, while it may still read.
            values = []
            while reads.lookups:
                values.append(reads.lookups.pop())
            while reads.variables:
                scope, read_name = reads.variables.pop()
                # A variable that was rendered for an earlier task does not read its parts again.
                names = {read_name} if read_name in _NO_SOURCES else scope.mentions([read_name])
                if any(name in self.derived_names for name in names):
                    reads.has_secret = True
                values += [scope.raw(name) for name in names - _NO_SOURCES]
            if values and not reads.has_secret and self._has_secret(values, known):
                reads.has_secret = True
        return reads.has_secret

    def note_file(self, path: str, reads: Reads) -> None:
        """Remember the file of a task that has read a secret, and treat its later tasks alike.

        Their diffs have lines of context, which can show the secret from before a rotation.
        """
        if path in self._secret_paths:
            reads.has_secret = True
        elif self.are_in(reads):
            self._secret_paths.add(path)

    def _has_secret(self, values: list[Any], known: PrivateValues) -> bool:
        texts: list[str] = []
        pending = list({id(value): value for value in values}.values())
        while pending:
            value = pending.pop()
            if not isinstance(value, str | int | dict | list | tuple):  # such as hostvars
                continue
            if isinstance(value, VaultText) or self._encrypted_files.contain(value):
                return True
            if isinstance(value, str | int):
                texts.append(str(value))
            else:
                pending += value.values() if isinstance(value, dict) else value
        has_password = not set(known.passwords).isdisjoint(texts)
        joined = "\0".join(texts)
        return has_password or any(secret in joined for secret in known.texts)
