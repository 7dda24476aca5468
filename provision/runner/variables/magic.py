"""The variables that the runner itself sets, such as ``ansible_play_hosts`` and ``role_path``.

https://docs.ansible.com/ansible/latest/reference_appendices/special_variables.html
"""

import os
import platform
import sys
import uuid
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from provision.installed_ansible import followed_version
from provision.inventory import Host
from provision.playbook.model import Role, Settings
from provision.runner.connections.resolver import LOCAL_NAMES
from provision.runner.options import RunOptions
from provision.templating.values import with_fallback

LOCALHOST_VARIABLES = {"ansible_connection": "local", "ansible_python_interpreter": sys.executable}
"""Variables of localhost if the inventory does not contain it."""


class HostVars(Mapping[str, Any]):
    """``hostvars``: the variables of every host, created on use.

    Parameters:
        hosts: Returns the hosts by name.
        scope_of: Returns the variables of a host.
    """

    __slots__ = ("_hosts", "_scope_of")

    def __init__(
        self, hosts: Callable[[], Mapping[str, Any]], scope_of: Callable[[str], Any]
    ) -> None:
        self._hosts = hosts
        self._scope_of = scope_of

    def __getitem__(self, name: str) -> Any:
        if name not in self:
            raise KeyError(name)
        return self._scope_of(name)

    def __contains__(self, name: object) -> bool:
        return name in self._hosts() or name in ("localhost", "127.0.0.1")

    def __iter__(self) -> Iterator[str]:
        return iter(self._hosts())

    def __len__(self) -> int:
        return len(self._hosts())


class RunVariables(dict[str, Any]):
    """The variables of a run, of which ``groups`` is computed on use.

    Computing it after each ``add_host`` or ``group_by`` would take quadratic time.
    """

    def __init__(self, values: Mapping[str, Any], groups: Callable[[], Any]) -> None:
        super().__init__(values, groups=None)
        self._groups = groups

    def __getitem__(self, name: str) -> Any:
        return self._groups() if name == "groups" else super().__getitem__(name)

    def __iter__(self) -> Iterator[str]:
        # Without this method, ``{**variables}`` would bypass ``__getitem__``.
        return super().__iter__()


def settings(options: RunOptions) -> dict[str, Any]:
    """Return the settings of a run under their names in Ansible, for the ``config`` lookup."""
    return {
        "DEFAULT_BECOME": options.become,
        "DEFAULT_BECOME_METHOD": options.become_method or "sudo",
        "DEFAULT_BECOME_USER": options.become_user or "root",
        "DEFAULT_FORCE_HANDLERS": options.force_handlers,
        "DEFAULT_MANAGED_STR": options.ansible_managed,
        "DEFAULT_FORKS": options.forks,
        "DEFAULT_NO_LOG": options.no_log,
        "DEFAULT_PRIVATE_KEY_FILE": options.private_key,
        "DEFAULT_REMOTE_USER": options.remote_user,
        "DEFAULT_ROLES_PATH": [str(path) for path in options.roles_path],
        "DEFAULT_STRATEGY": options.strategy,
        "DEFAULT_TIMEOUT": int(options.timeout or 10),
        "HOST_KEY_CHECKING": options.host_key_checking,
        "TASK_TIMEOUT": int(options.task_timeout or 0),
    }


def run_variables(options: RunOptions, inventory_sources: list[str]) -> dict[str, Any]:
    """Return the variables that are the same for all hosts and plays."""
    return {
        "ansible_check_mode": options.check,
        "ansible_config_file": options.config_file and str(options.config_file.absolute()),
        "ansible_diff_mode": options.diff,
        "ansible_forks": options.forks,
        "ansible_run_tags": list(options.tags) or ["all"],
        "ansible_skip_tags": list(options.skip_tags),
        **({"ansible_limit": options.limit} if options.limit else {}),
        "ansible_verbosity": options.verbosity,
        "ansible_version": followed_version(),
        "ansible_playbook_python": sys.executable,
        "ansible_controller_python_version": platform.python_version(),
        "ansible_inventory_sources": [
            str(Path(source).resolve()) if Path(source).exists() else source
            for source in inventory_sources
        ],
    }


def inventory_paths(host: Host) -> dict[str, Any]:
    """Return the file that first names a host, and its folder (None for an inline host list)."""
    source = host.source
    if source is None or not Path(source).exists():
        return {"inventory_file": source, "inventory_dir": None}
    file = Path(os.path.abspath(source))  # noqa: PTH100  keeps links, as Ansible does
    return {"inventory_file": str(file), "inventory_dir": str(file.parent)}


def connection_defaults(
    host: str,
    settings: Settings,
    options: RunOptions,
    inventory_variables: Mapping[str, Any],
    *,
    implicit: bool,
) -> dict[str, Any]:
    """Return defaults for a task's connection variables. All other variables take precedence.

    Parameters:
        inventory_variables: The host's variables, which may use the older ``ansible_ssh_*`` names.
        implicit: The inventory does not contain the host.
    """
    address = "127.0.0.1" if implicit and host in LOCAL_NAMES else host
    user = inventory_variables.get("ansible_ssh_user")
    user = user or with_fallback(settings.remote_user or None, options.remote_user)
    return {
        "ansible_connection": with_fallback(
            settings.connection or None, options.connection or "ssh"
        ),
        "ansible_host": inventory_variables.get("ansible_ssh_host") or address,
        **({"ansible_user": user} if user else {}),
    }


def role_name_variables(roles: Sequence[Role]) -> dict[str, Any]:
    """Return the names of a play's roles, and of the roles that these depend on."""
    # A role is a dependency if it has a parent that did not include or import it.
    dependencies = [role.name for role in roles if len(role.parents) > len(role.includers)]
    direct_roles = list(
        dict.fromkeys(role.name for role in roles if len(role.parents) == len(role.includers))
    )
    return {
        "ansible_role_names": list(dict.fromkeys([*dependencies, *direct_roles])),
        "ansible_play_role_names": direct_roles,
        "ansible_dependent_role_names": list(dict.fromkeys(dependencies)),
        "role_names": direct_roles,
    }


def role_variables(role: Role) -> dict[str, Any]:
    """Return the variables that only the tasks of a role see."""
    variables: dict[str, Any] = {
        "role_name": role.name if "/" in role.name else role.path.name,
        "ansible_role_name": role.name,
        "role_path": str(role.path.absolute()),
        "role_uuid": str(uuid.uuid4()),
        "ansible_collection_name": role.collection,
    }
    if role.includers:
        parents = role.includers[::-1]
        variables["ansible_parent_role_names"] = [parent.name for parent in parents]
        variables["ansible_parent_role_paths"] = [str(parent.path.absolute()) for parent in parents]
    return variables
