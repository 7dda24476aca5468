"""Template files: the variables that describe them, and the files that they include."""

import os
import pwd
from collections.abc import Callable, Iterator, MutableMapping, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from datetime import datetime
from pathlib import Path
from typing import Any

from jinja2 import BaseLoader, Environment, Template
from jinja2.exceptions import TemplateNotFound

from provision.errors import TemplateError
from provision.located import LocatedStr
from provision.templating.bytecode import code_of
lazy from provision.templating.scope import Scope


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
        except OSError, UnicodeDecodeError:
            raise TemplateNotFound(template) from None

        def is_unchanged() -> bool:
            try:
                return path.stat().st_mtime_ns == modified
            except OSError:
                return False

        return text, str(path), is_unchanged
