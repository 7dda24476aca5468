"""The lookup ``password``, which generates passwords and stores them in files.

A rehearsal neither reads nor writes the passwords of real hosts, but has its own store.
"""

import os
import secrets
import string
import threading
from pathlib import Path
from typing import Any
lazy from random import Random

from provision import whole_file
from provision.errors import TemplateError, did_you_mean
from provision.templating.crypt import hash_password, salt_length
from provision.templating.lazy import finalize
from provision.templating.lookups.base import Lookup, Request
from provision.templating.reads import note_secret
from provision.templating.values import USED_PASSWORDS

_DEFAULT_CHARS = ("ascii_letters", "digits", ".,:-_")
_OPTIONS = {"length": 20, "chars": _DEFAULT_CHARS, "encrypt": None, "seed": None, "ident": None}
# Hosts run in threads, and all of them must get the password that the first one stores.
_FILES_LOCK = threading.Lock()


def password(request: Request) -> list[Any]:
    """Return random passwords: ``path length=20 chars=digits``.

    A password stays the same as long as its file exists. Only the owner can read the file. With the
    path ``/dev/null`` each use gives a new password. Relative paths start in the playbook's folder.
    """
    passwords = []
    for term in request.texts():
        path, options = _parse(term)
        options = request.take(**{**_OPTIONS, **options})
        file = Path(request.scope.get("playbook_dir", ""), Path(path).expanduser())
        store = request.scope.templar.password_store
        if store is not None and str(file) != os.devnull:
            seed = store.seed_for(str(file))
            options = {**options, "seed": seed, "salt_seed": f"salt {seed}"}
            file = Path(store.file_for(str(file)))
        passwords.append(_password(file, options))
    return passwords


def passwordstore(request: Request, plugin: Lookup) -> list[Any]:
    """Return the entries of the plugin ``passwordstore``, or those of a rehearsal's store."""
    store = request.scope.templar.password_store
    if store is None:
        entries = plugin(request)
    else:
        options = {name: finalize(value) for name, value in request.options.items()}
        entries = [store.entry(term, options) for term in request.texts()]
    USED_PASSWORDS.update(entry for entry in entries if isinstance(entry, str))
    note_secret()
    return entries


def _parse(term: str) -> tuple[str, dict[str, Any]]:
    """Return the path, which may contain spaces, and the options after it."""
    first, *words = term.split(" ")
    options: dict[str, Any] = dict(word.split("=", 1) for word in words if "=" in word)
    for name in options.keys() - _OPTIONS.keys():
        raise TemplateError(
            f"the lookup 'password' has no option '{name}'", hint=did_you_mean(name, _OPTIONS)
        )
    if ",," in options.get("chars", ""):
        options["chars"] = [*filter(None, options["chars"].split(",")), ","]
    return " ".join([first, *(word for word in words if "=" not in word)]), options


def _password(path: Path, options: dict[str, Any]) -> str:
    uses_file = str(path) != os.devnull
    encrypt = options["encrypt"]
    with _FILES_LOCK:
        stored = _stored(path) if uses_file else (None, None, None)
        text, salt, ident = stored
        if text is None:
            text = _random(int(options["length"]), _alphabet(options["chars"]), options["seed"])
        if encrypt and salt is None:
            alphabet = string.ascii_letters + string.digits
            salt = _random(salt_length(str(encrypt)), alphabet, options.get("salt_seed"))
        if encrypt and options["ident"]:
            if ident not in (None, str(options["ident"])):
                raise TemplateError(
                    f"the password in {path} has the ident {ident}, not {options['ident']}",
                    hint="remove the option ident, or change it in the file",
                )
            ident = str(options["ident"])
        if uses_file and (text, salt, ident) != stored:
            content = f"{text} salt={salt}" if salt else text
            _store(path, f"{content} ident={ident}" if ident else content)
    USED_PASSWORDS.add(text)
    note_secret()
    return hash_password(text, str(encrypt), salt, ident=ident) if encrypt else text


def _stored(path: Path) -> tuple[str | None, str | None, str | None]:
    """Return the password, the salt and the ident in a file."""
    try:
        content = path.read_text(encoding="utf-8").rstrip()
    except FileNotFoundError:
        return None, None, None
    text, separator, settings = content.rpartition(" salt=")
    salt, _, ident = settings.partition(" ident=")
    return (text, salt, ident or None) if separator else (content, None, None)


def _store(path: Path, content: str) -> None:
    path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    whole_file.write(path, content + "\n")


def _alphabet(chars: Any) -> str:
    names = chars.split(",") if isinstance(chars, str) else list(chars)
    characters = "".join(getattr(string, name, name) for name in names if isinstance(name, str))
    characters = characters.replace('"', "").replace("'", "")
    if not characters:
        raise TemplateError("the option 'chars' selects no characters")
    return characters


def _random(length: int, alphabet: str, seed: Any) -> str:
    if seed is not None:
        source = Random(str(seed))
        return "".join(source.choice(alphabet) for _ in range(length))
    return "".join(secrets.choice(alphabet) for _ in range(length))


PASSWORDS: dict[str, Lookup] = {"password": password}
