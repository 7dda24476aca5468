"""``vars_prompt``: variables that the user enters at the start of a play."""

import getpass
import sys
from collections.abc import Mapping
from typing import Any

from provision.errors import PlaybookError
from provision.located import is_trusted, trust
from provision.playbook.model import Play
from provision.runner import private_values
from provision.runner.keywords import as_bool
from provision.runner.variables.layers import Layers
from provision.templating import Templar
from provision.templating.crypt import hash_password
from provision.templating.scope import Secrets
from provision.terminal import clean


def ask_for_variables(
    play: Play, templar: Templar, magic: Mapping[str, Any], extra_vars: Mapping[str, Any]
) -> dict[str, Any]:
    """Return the user's answers by variable.

    Variables set on the command line get no prompt. Without a terminal the defaults apply.

    Raises:
        PlaybookError: There is neither a terminal nor a default.
    """
    answers: dict[str, Any] = {}
    scope = templar.scope(Layers(magic, extra_vars, play.vars), at=play.at)
    for prompt in play.vars_prompt:
        entry = templar.render(prompt, scope, at=play.at)
        name = entry["name"]
        if name in extra_vars:
            continue
        if sys.stdin.isatty():
            answers[name] = _value_of(entry, _ask(entry, templar.secrets))
        elif "default" in entry:
            answers[name] = _value_of(entry, entry["default"])
        else:
            raise PlaybookError(
                f"vars_prompt asks for '{name}', but there is no terminal",
                at=play.at,
                hint=f"set it with -e {name}=...",
            )
    return answers


def _ask(entry: dict[str, Any], secrets: Secrets | None) -> Any:
    default = entry.get("default")
    text = str(entry.get("prompt") or entry["name"])
    question = clean(f"{text} [{default}]: " if default is not None else f"{text}: ")
    question = secrets.hide(question) if secrets else question
    is_private = as_bool(entry.get("private", True))
    read = getpass.getpass if is_private else input
    answer = read(question)
    if as_bool(entry.get("confirm", False)):
        while read(f"confirm {question}") != answer:
            answer = read(question)
    if is_private:
        private_values.add_answer(answer or str(default or ""))
    return trust(answer) if answer else default


def _value_of(entry: dict[str, Any], answer: Any) -> Any:
    """Return the value of the variable: text, hashed if ``encrypt`` is set.

    Text that the user enters, or writes as the default, may be a template unless ``unsafe`` is set.
    The result of a template is never rendered again, because it may come from a node.
    """
    value = str(answer)
    may_be_template = isinstance(answer, str) and is_trusted(answer)
    if entry.get("encrypt"):
        kind = str(entry["encrypt"]).removesuffix("_crypt")
        size = entry.get("salt_size")
        value = hash_password(value, kind, entry.get("salt"), None if size is None else int(size))
    return trust(value) if may_be_template and not as_bool(entry.get("unsafe", False)) else value
