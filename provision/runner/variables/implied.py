"""The variables that a task's templates see although nothing defines them.

Most of them describe the connection under all the names that Ansible has for it. They are computed
when a template asks, and are no part of a host's variables, so they never decide how to connect.
"""

from collections.abc import Callable, Mapping
from typing import Any

from jinja2.utils import missing

from provision.playbook.model import Task
from provision.runner.options import RunOptions
from provision.templating import Scope
from provision.templating.lazy import wrap

_SPELLINGS = (
    ("ansible_ssh_host", "ansible_host"),
    ("ansible_ssh_user", "ansible_user"),
    ("ansible_ssh_port", "ansible_port"),
    ("ansible_ssh_pass", "ansible_password"),
    ("ansible_ssh_private_key_file", "ansible_private_key_file"),
    ("ansible_ssh_timeout", "ansible_timeout"),
    ("ansible_ssh_pipelining", "ansible_pipelining"),
)
_OTHER_SPELLING = dict(_SPELLINGS) | {second: first for first, second in _SPELLINGS}

SHELL = "ansible_shell_executable"
OF_CONNECTION = frozenset({*_OTHER_SPELLING, "ansible_connection_user", "ansible_shell_executable"})
"""The names that describe the delegate in a delegated task."""


def defaults_of(options: RunOptions) -> dict[str, Any]:
    """Return the values that a run's options and settings give."""
    values = {
        "ansible_module_compression": "ZIP_DEFLATED",
        "ansible_password": options.password,
        "ansible_pipelining": True,
        "ansible_port": options.connection_variables.get("ansible_port"),
        "ansible_private_key_file": options.private_key and str(options.private_key),
        "ansible_shell_executable": options.connection_variables.get(SHELL, "/bin/sh"),
        "ansible_timeout": int(options.timeout or 10),
    }
    known = {name: value for name, value in values.items() if value is not None}
    return known | {_OTHER_SPELLING[name]: known[name] for name in known.keys() & _OTHER_SPELLING}


def value_of(
    defaults: Mapping[str, Any],
    host_lists: Mapping[str, Callable[[], list[str]]],
    task: Task,
    name: str,
    scope: Scope,
) -> Any:
    """Return the value of a name that no variable has, or ``missing``."""
    if name in host_lists:
        return host_lists[name]()
    if name == "environment":
        return wrap(list(task.settings.environment), scope)
    source = _OTHER_SPELLING.get(name)
    if name == "ansible_connection_user" and scope.lookup("ansible_connection") == "local":
        source = "ansible_user"
    # A variable may be defined by way of its other spelling, with a default.
    if source and source in scope and not scope.is_rendering(source):
        return scope.lookup(source)
    return defaults.get(name, missing)
