"""Render the keywords of a play. Their templates see only variables that all hosts share."""

import contextlib
from collections.abc import Mapping
from dataclasses import fields, replace
from typing import Any

from provision.errors import PlaybookError
from provision.located import location_of
from provision.playbook.keywords import keywords_of
from provision.playbook.model import Play
from provision.runner.variables.layers import Layers
from provision.runner.variables.vars_files import VarsFiles
from provision.templating import OMIT, Scope, Templar, is_template

_RENDERED_KEYWORDS = (
    *("name", "hosts", "gather_facts", "serial", "strategy", "order", "max_fail_percentage"),
    "force_handlers",
)
_DEFAULTS = {field.name: field.default for field in fields(Play)} | {"name": None}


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
    templates = {name: value for name, value in templates.items() if is_template(value)}
    if not templates:
        return play
    scope = play_scope(play, templar, magic, extra_vars)
    readers = keywords_of("play")
    keywords: dict[str, Any] = {}
    for name, template in templates.items():
        at = location_of(template) or play.at
        value = templar.render(template, scope, at=at)
        if value is OMIT and name != "hosts":
            keywords[name] = _DEFAULTS[name]
            continue
        if name == "name" and not isinstance(value, str):  # an unnamed play is named by its hosts
            value = str(value)
        if name == "hosts" and (value is None or value is OMIT or value == []):
            keywords[name] = []  # unlike a literal, a template may be empty, as a group can be
            continue
        keywords[name] = readers[name].read(name, value, at)
    if keywords.get("name", play.name) is None:
        hosts = keywords.get("hosts", play.hosts)
        keywords["name"] = ",".join(hosts) if isinstance(hosts, list) else hosts
    return replace(play, **keywords)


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
