"""Render a play's keywords and ask for its ``vars_prompt``, with the variables that hosts share."""

from __future__ import annotations

import contextlib
import getpass
import sys
from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from provision.errors import PlaybookError
from provision.located import is_trusted, location_of, trust
from provision.playbook.keywords import keywords_of
from provision.playbook.model import Play
from provision.runner.keywords import as_bool
from provision.runner.variables.layers import Layers
from provision.runner.variables.vars_files import VarsFiles
from provision.templating import OMIT, Scope, Templar, is_template
from provision.templating.crypt import hash_password
from provision.terminal import clean

_RENDERED_KEYWORDS = (
    *("name", "hosts", "gather_facts", "serial", "strategy", "order", "max_fail_percentage"),
    "force_handlers",
)


def render_keywords(
    play: Play, templar: Templar, magic: Mapping[str, Any], extra_vars: Mapping[str, Any]
) -> Play:
    """Return a play with its keywords rendered.

    Parameters:
        magic: The variables that the runner itself sets.

    Raises:
        TemplateError: A template fails, for example because it uses variables of hosts.
        PlaybookError: A template renders to a value that is invalid for its keyword.
    """
    templates = {name: getattr(play, name) for name in _RENDERED_KEYWORDS}
    templates = {name: value for name, value in templates.items() if _contains_template(value)}
    if not templates:
        return play
    scope = play_scope(play, templar, magic, extra_vars)
    readers = keywords_of("play")
    keywords: dict[str, Any] = {}
    for name, template in templates.items():
        at = location_of(template) or play.at
        value = templar.render(
            list(template) if isinstance(template, tuple) else template, scope, at=at
        )
        if name == "name" and not isinstance(value, str):  # an unnamed play is named by its hosts
            value = str(value)
        if name == "hosts" and (value is None or value is OMIT or value == []):
            keywords[name] = []  # unlike a literal, a template may be empty, as a group can be
            continue
        keywords[name] = readers[name].read(name, value, at)
    return replace(play, **keywords)


def _contains_template(value: Any) -> bool:
    if isinstance(value, (list, tuple)):
        return any(_contains_template(entry) for entry in value)
    return is_template(value)


def play_scope(
    play: Play, templar: Templar, magic: Mapping[str, Any], extra_vars: Mapping[str, Any]
) -> Scope:
    """Return the variables of a play that are the same for all hosts."""
    directory = play.file.absolute().parent

    def scope(*vars_files: Mapping[str, Any]) -> Scope:
        layers = Layers(
            {"playbook_dir": str(directory)},
            magic,
            extra_vars,
            *(role.vars for role in reversed(play.roles)),
            *vars_files,
            play.vars,
            *(role.defaults for role in reversed(play.roles)),
        )
        return templar.scope(layers, search=(directory,), at=play.at)

    vars_files = VarsFiles(play, directory, templar, lambda host: scope())
    with contextlib.suppress(PlaybookError):  # raised again when a host needs the file
        return scope(*vars_files.of(""))
    return scope()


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
        entry = {key: templar.render(value, scope, at=play.at) for key, value in prompt.items()}
        name = entry["name"]
        if name in extra_vars:
            continue
        if sys.stdin.isatty():
            answers[name] = _value_of(entry, _ask(entry))
        elif "default" in entry:
            answers[name] = _value_of(entry, entry["default"])
        else:
            raise PlaybookError(
                f"vars_prompt asks for '{name}', but there is no terminal",
                at=play.at,
                hint=f"set it with -e {name}=...",
            )
    return answers


def _ask(entry: dict[str, Any]) -> Any:
    default = entry.get("default")
    text = str(entry.get("prompt") or entry["name"])
    question = clean(f"{text} [{default}]: " if default is not None else f"{text}: ")
    read = getpass.getpass if as_bool(entry.get("private", True)) else input
    answer = read(question)
    if as_bool(entry.get("confirm", False)):
        while read(f"confirm {question}") != answer:
            answer = read(question)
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
