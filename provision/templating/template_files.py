"""Template files: the ``#jinja2:`` line at their top, and the files that they include."""

from __future__ import annotations

import ast
import os
import pwd
from collections.abc import Callable, Iterator, Mapping, MutableMapping, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from datetime import datetime
from pathlib import Path
from typing import TYPE_CHECKING, Any

from jinja2 import BaseLoader, Environment, Template
from jinja2.exceptions import TemplateNotFound, TemplateSyntaxError

from provision.errors import Location, TemplateError, did_you_mean
from provision.located import OPTIONS_PREFIX, LocatedStr
from provision.templating.bytecode import code_of

if TYPE_CHECKING:
    from provision.templating.scope import Scope

DELIMITERS = (
    "block_start_string",
    "block_end_string",
    "variable_start_string",
    "variable_end_string",
    "comment_start_string",
    "comment_end_string",
)
_OPTIONS: dict[str, type] = {
    **dict.fromkeys(DELIMITERS, str),
    "line_statement_prefix": str,
    "line_comment_prefix": str,
    "trim_blocks": bool,
    "lstrip_blocks": bool,
    "newline_sequence": str,
    "keep_trailing_newline": bool,
}


def with_header(text: str, options: Mapping[str, Any]) -> str:
    """Return a template with the options of a task or lookup in its first line.

    Options in the file itself take precedence.
    """
    pairs = [f"{name}: {options[name]!r}" for name in DELIMITERS if options.get(name) is not None]
    if not options["trim_blocks"]:
        pairs.append("trim_blocks: False")
    if options["lstrip_blocks"]:
        pairs.append("lstrip_blocks: True")
    if not pairs:
        return text
    if text.startswith(OPTIONS_PREFIX):
        return f"{OPTIONS_PREFIX} {', '.join(pairs)},{text.removeprefix(OPTIONS_PREFIX)}"
    return f"{OPTIONS_PREFIX} {', '.join(pairs)}\n{text}"


def split_header(text: str, name: str) -> tuple[str, tuple[tuple[str, Any], ...], int]:
    """Split a template into its body, the options in its header and the header's line count.

    Raises:
        TemplateError: an option is unknown or its value has the wrong type.
    """
    if not text.startswith(OPTIONS_PREFIX):
        return text, (), 0
    line, _, body = text.partition("\n")
    at = Location(name, 1, 1)
    options: dict[str, Any] = {}
    for pair in line[len(OPTIONS_PREFIX) :].split(","):
        key, colon, source = (part.strip() for part in pair.partition(":"))
        if not colon:
            raise TemplateError(
                f"Missing key-value separator `:` in the template options: '{pair.strip()}'",
                at=at,
                hint="write #jinja2: lstrip_blocks: True, trim_blocks: False",
            )
        if key not in _OPTIONS:
            raise TemplateError(
                f"'{pair.strip()}' is not a template option",
                at=at,
                hint=did_you_mean(key, _OPTIONS)
                or "write #jinja2: lstrip_blocks: True, trim_blocks: False",
            )
        try:
            value = ast.literal_eval(source)
        except (ValueError, SyntaxError):
            value = {"true": True, "yes": True, "false": False, "no": False}.get(
                source.lower(), source
            )
        if not isinstance(value, _OPTIONS[key]):
            raise TemplateError(f"the template option '{key}' cannot be {source}", at=at)
        options[key] = value
    return body, tuple(sorted(options.items())), 1


def split_value_header(text: str) -> tuple[str, tuple[tuple[str, Any], ...]]:
    """Split a value of a playbook or inventory into its body and the options in its header.

    Raises:
        TemplateSyntaxError: the header is invalid.
    """
    try:
        body, options, _ = split_header(text, "")
    except TemplateError as error:
        raise TemplateSyntaxError(error.message, 1) from None
    return body, options


def with_file_variables(scope: Scope, path: Path, name: str, dest: object = None) -> Scope:
    """Return a scope with the variables that describe a template file, such as template_host.

    A variable ``ansible_managed`` of the playbook or inventory takes precedence over the setting.

    Parameters:
        name: the path as the task or lookup names it.
    """
    status = path.stat()
    try:
        owner: object = pwd.getpwuid(status.st_uid).pw_name
    except KeyError:
        owner = status.st_uid
    modified = datetime.fromtimestamp(status.st_mtime)  # noqa: DTZ006  local, as Ansible's
    variables = {
        "template_host": os.uname().nodename,
        "template_path": name,
        "template_mtime": modified,
        "template_uid": owner,
        "template_run_date": datetime.now(),  # noqa: DTZ005  local, as Ansible's
        "template_destpath": dest,
        "template_fullpath": str(path.absolute()),
    }
    if "ansible_managed" not in scope:
        setting = scope.templar.settings.get("DEFAULT_MANAGED_STR", "")
        try:
            # Insert file and user names through variables, so that they are never evaluated.
            managed = setting.format(
                file="{{ template_path }}", host="{{ template_host }}", uid="{{ template_uid }}"
            )
        except (ValueError, LookupError) as error:
            raise TemplateError(
                f"the setting ansible_managed has invalid braces: {error!r}",
                hint="use {file}, {host} or {uid}, and double all other braces",
            ) from None
        variables["ansible_managed"] = LocatedStr(modified.strftime(managed))
    return scope.child(variables)


_folders: ContextVar[tuple[Path, ...]] = ContextVar("folders", default=())


_scope: ContextVar[Scope | None] = ContextVar("scope", default=None)


@contextmanager
def rendering(scope: Scope, folders: Sequence[Path]) -> Iterator[None]:
    """Search these folders, and their ``templates`` folders, for files that a template includes.

    Parameters:
        scope: the variables of the template, for lookups in macros that it imports.
    """
    folders_token, scope_token = _folders.set(tuple(folders)), _scope.set(scope)
    try:
        yield
    finally:
        _folders.reset(folders_token)
        _scope.reset(scope_token)


def current_scope() -> Scope | None:
    """Return the variables of the template that is being rendered."""
    return _scope.get()


class IncludeLoader(BaseLoader):
    """Load the files that templates include, import and extend."""

    def find(self, name: str, parent: str | None) -> str:
        """Return the absolute path of an included file, or the name if there is no such file."""
        parent_folders = (Path(parent).parent,) if parent and Path(parent).is_absolute() else ()
        for folder in (*parent_folders, *_folders.get()):
            for path in (folder / name, folder / "templates" / name):
                if path.is_file():
                    return str(path.absolute())
        return name

    def load(
        self, environment: Environment, name: str, globals: MutableMapping[str, Any] | None = None
    ) -> Template:
        text, file, is_unchanged = self.get_source(environment, name)
        code = code_of(
            environment, "include", text, file, lambda: environment.parse(text, name, file), name
        )
        variables = {} if globals is None else globals
        return environment.template_class.from_code(environment, code, variables, is_unchanged)

    def get_source(
        self, environment: Environment, template: str
    ) -> tuple[str, str | None, Callable[[], bool] | None]:
        path = Path(self.find(template, None))
        try:
            modified = path.stat().st_mtime_ns
            text = path.read_text(encoding="utf-8")
        except (OSError, UnicodeDecodeError):
            raise TemplateNotFound(template) from None

        def is_unchanged() -> bool:
            try:
                return path.stat().st_mtime_ns == modified
            except OSError:
                return False

        return text, str(path), is_unchanged
