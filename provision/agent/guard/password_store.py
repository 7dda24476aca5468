"""The passwords that a rehearsal uses in place of those of real hosts.

Both runners use this file for the lookups ``password`` and ``passwordstore``.
"""

from __future__ import annotations

import contextlib
import hashlib
import hmac
import os
import secrets
import tempfile
from typing import Any, Dict, Mapping, NamedTuple

_TRUE_WORDS = ("1", "on", "t", "true", "y", "yes")
_DEFAULT_LENGTH = 16


class PasswordStore(NamedTuple):
    """A store that has one file for each password.

    Parameters:
        folder: is in the cluster's directory, and need not exist.
        seed_file: has the random text from which new passwords are derived. The clusters that
            `rehearse --since` compares thus get the same ones.
    """

    folder: str
    seed_file: str

    def file_for(self, path: str) -> str:
        """Return the file that replaces a file of the lookup ``password``."""
        return os.path.join(self.folder, "files", os.path.abspath(path).lstrip("/"))

    def seed_for(self, path: str) -> str:
        """Return the seed for the password of a file. It is the same in each checkout."""
        in_project = os.path.join(os.getcwd(), path).startswith(os.path.join(os.getcwd(), ""))
        return self._derived(os.path.relpath(path) if in_project else os.path.normpath(path))

    def entry(self, term: str, options: Mapping[str, Any]) -> str:
        """Return the result of the lookup ``passwordstore``, and create a missing entry."""
        name, *words = term.split()
        settings: Dict[str, Any] = dict(options)
        settings.update(word.partition("=")[::2] for word in words if "=" in word)
        subkey = settings.get("subkey", "password")
        if subkey != "password":
            name = f"{name}.{subkey}"
        file = os.path.join(self.folder, "passwordstore", os.path.normpath(f"/{name}").lstrip("/"))
        given = str(settings.get("userpass") or "")
        overwrites = str(settings.get("overwrite")).lower() in _TRUE_WORDS
        if given and overwrites:
            with contextlib.suppress(FileNotFoundError):
                os.unlink(file)
        length = int(settings.get("length", _DEFAULT_LENGTH))
        generated = hashlib.shake_256(self._derived(name).encode()).hexdigest(length)[:length]
        return _read_or_create(file, given or generated)

    def _derived(self, name: str) -> str:
        seed = _read_or_create(self.seed_file, secrets.token_hex(32))
        return hmac.new(seed.encode(), os.fsencode(name), "sha256").hexdigest()


def _read_or_create(path: str, text: str) -> str:
    """Return the text of a private file. Of several processes, the first one chooses it."""
    if not os.path.exists(path):
        os.makedirs(os.path.dirname(path), 0o700, exist_ok=True)
        with tempfile.NamedTemporaryFile("w", encoding="utf-8", dir=os.path.dirname(path)) as draft:
            draft.write(text + "\n")
            draft.flush()
            with contextlib.suppress(FileExistsError):
                os.link(draft.name, path)
    with open(path, encoding="utf-8") as file:
        return file.read().rstrip("\n")
