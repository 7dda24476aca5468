"""Names of variables that facts and other data from nodes must not set.

These variables control how provision connects to hosts, or the runner sets them itself. A playbook
can set them, for example with ``set_fact``. ansible-core protects the same names from facts.
"""

import re
from collections.abc import Callable, Iterable
from typing import Any

from provision.errors import Location, TaskFailed
from provision.located import is_trusted, location_of
from provision.runner.connections import resolver
from provision.templating.environment import native_environment

_FAMILIES = re.compile(
    r"""ansible_(?:
        # connections, users, interpreters, and the modules that gather facts
        .*_interpreter
        | (?:become|su|sudo|connection|shell|scp|sftp|paramiko|paramiko_ssh|psrp|winrm|local)_.*
        | ssh_(?!host_key_).*
        | su | sudo | ssh | shell | executable | pipelining | async_dir | remote_tmp | rsync_path
        | module_compression | common_remote_group | facts_modules | network_os
        | python_module_rlimit_nofile
        # variables of the run, its hosts and the task
        | (?:play|playbook|role|parent_role|dependent_role|inventory|controller|loop|failed)_.*
        | facts | delegated_vars | search_path | config_file | managed | limit | loop | index_var
        | check_mode | diff_mode | forks | run_tags | skip_tags | verbosity | version
    )""",
    re.VERBOSE,
)
_RUNNER_VARIABLES = frozenset(
    {"environment", "group_names", "groups", "hostvars", "inventory_dir", "inventory_file"}
    | {"inventory_hostname", "inventory_hostname_short", "item", "omit", "play_hosts"}
    | {"playbook_dir", "role_name", "role_names", "role_path", "role_uuid", "vars"}
    | {"ansible_collection_name", "ansible_current_hosts"}
    | {"template_destpath", "template_fullpath", "template_path"}
)


def is_reserved(name: str) -> bool:
    """Return whether a node must not set a variable of this name."""
    return (
        name in resolver.NAMES
        or name in _RUNNER_VARIABLES
        or _FAMILIES.fullmatch(name) is not None
        or name in native_environment().globals  # functions such as lookup
    )


def warn_of_functions(
    variables: Iterable[str], warn: Callable[[str, Location], None], at: Location
) -> None:
    """Warn about variables that hide a template function, such as ``lookup``."""
    functions = native_environment().globals
    for name in variables:
        if name in functions:
            warn(f"Found variable using reserved name '{name}'.", location_of(name) or at)


def refuse_computed(names: Iterable[Any], at: Location) -> None:
    """Refuse reserved names that are the result of a template.

    Raises:
        TaskFailed: A name is reserved and not written in the playbook.
    """
    for name in names:
        if isinstance(name, str) and not is_trusted(name) and is_reserved(name):
            raise TaskFailed(
                f"'{name}' is not set, because its name comes from data that a node may have sent",
                at=at,
                hint=f"write the name in the playbook: {name}: value",
            )
