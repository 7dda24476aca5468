"""Read existing servers from an inventory, with the connections that `provision play` would use."""

import math
import os
import shlex
from collections.abc import Iterator, Mapping
from pathlib import Path
from types import SimpleNamespace
from typing import Any

from provision.cluster.inventories import names, passwords, roles, secrets, source
from provision.cluster.model.declaration import DeclaredNode, refuse_too_many_nodes
from provision.errors import InventoryError, TemplateError, UsageError
from provision.inventory import Host, Inventory
from provision.machines.driver import SERVER_DRIVER
from provision.runner.connections import resolver
from provision.runner.options import RunOptions
from provision.transport.target import SSH_ALIASES, Become, Target

_ARGUMENTS = ("ansible_ssh_args", "ansible_ssh_common_args", "ansible_ssh_extra_args")
_FILE_FLAGS = ("-F", "-i")
_FILE_SETTINGS = ("certificatefile", "identityfile", "userknownhostsfile")


def servers(path: str) -> list[DeclaredNode]:
    """Return the hosts of an inventory that become nodes, without their indexes and roles.

    Raises:
        UsageError: there is no host, there are too many, or a host is not reached by SSH.
        InventoryError, TemplateError: the inventory is not valid, or cannot be decrypted.
    """
    absolute = os.path.abspath(path)  # noqa: PTH100 - keeps links, as Ansible does
    inventory = source.read(absolute)
    if not inventory.hosts:
        raise UsageError(f"the inventory {path} has no hosts")
    hosts = roles.members(inventory)
    refuse_too_many_nodes(len(hosts))
    with source.without_excerpts():
        return [_server(absolute, inventory, host) for host in hosts]


def _server(path: str, inventory: Inventory, host: Host) -> DeclaredNode:
    given = passwords.current()
    name = str(host.name)  # a plain string, without its location in the file
    # As in Ansible's commands without a playbook, paths of keys start at the current folder.
    extra = {"playbook_dir": str(Path.cwd()), **given.variables}
    scope = source.scope_of(inventory, host, extra, inventory.vault)
    try:
        # Passwords are rendered when they are needed, and never reach the stored node.
        settings = resolver.NAMES - names.PASSWORDS - resolver.ONLY_FOR_PLAYS
        wanted = settings | names.SERVER_OPTIONS.keys()
        variables = {key: scope[key] for key in sorted(wanted) if key in scope}
    except TemplateError as error:
        error.host = name
        error.hint = error.hint or "define it in the inventory; facts are not known before a login"
        raise
    _refuse_secret_arguments(inventory, host, variables, extra)
    defaults = given.connection_defaults(path)
    target, become = _connection(name, variables, defaults)
    options = {
        "address": target.address,
        "user": target.user,
        "port": target.port,
        "key": _key(variables, defaults),
        "ssh-arguments": shlex.join(_ssh_arguments(variables, defaults)),
        **{option: variables.get(key) for key, option in names.SERVER_OPTIONS.items()},
    }
    return DeclaredNode(
        name,
        0,
        SERVER_DRIVER,
        options={key: str(value) for key, value in options.items() if value not in (None, "")},
        connection=_other_settings(target, become),
        inventory=path,
        inventory_variables=names.recorded(inventory.variables(host)),
    )


def _refuse_secret_arguments(
    inventory: Inventory, host: Host, variables: Mapping[str, Any], extra: Mapping[str, Any]
) -> None:
    arguments = {name: variables[name] for name in _ARGUMENTS if variables.get(name)}
    if arguments and (found := secrets.from_vault(inventory, host, extra, arguments)):
        raise UsageError(
            f"{found[0]} uses a value from a vault, but a cluster stores SSH arguments unencrypted",
            host=str(host.name),
            hint="let the ProxyCommand read its secret from a file or from the environment, and "
            "write the arguments unencrypted, in the inventory or in your SSH configuration",
        )


def _connection(
    name: str, variables: Mapping[str, Any], defaults: RunOptions
) -> tuple[Target, Become]:
    kind = str(variables.get("ansible_connection") or defaults.connection or "ssh")
    if kind.rpartition(".")[2] not in ("ssh", *SSH_ALIASES):
        raise UsageError(
            f"ansible_connection is {kind}, but the nodes of a cluster are reached by SSH",
            host=name,
            hint=f"set ansible_connection=ssh for this host, or list only the nodes in the groups "
            f"{names.MANAGERS} and {names.WORKERS}",
        )
    keywords: Any = SimpleNamespace(**dict.fromkeys(resolver.KEYWORDS))
    target, become = resolver.resolve(
        name, {**variables, "ansible_become": True}, keywords, defaults
    )
    if target.port is not None and not 0 < target.port < 65536:
        raise InventoryError(f"{target.port} is not a port", host=name, hint="correct ansible_port")
    assert become is not None
    return target, become


def _other_settings(target: Target, become: Become) -> dict[str, str]:
    """Return the settings that differ from their defaults, as variables."""

    def as_variables(target: Target, become: Become) -> dict[str, Any]:
        return {
            "ansible_become_exe": become.program,
            "ansible_become_flags": become.flags,
            "ansible_become_method": become.method,
            "ansible_python_interpreter": target.python,
            "ansible_ssh_timeout": math.ceil(target.connect_timeout),
            "provision_ssh_client": target.client,
        }

    defaults = as_variables(Target(target.name), Become())
    values = as_variables(target, become)
    return {name: str(value) for name, value in values.items() if value != defaults[name]}


def _key(variables: Mapping[str, Any], defaults: RunOptions) -> str | None:
    key = variables.get("ansible_private_key_file") or variables.get("ansible_ssh_private_key_file")
    key = key or defaults.private_key
    return _absolute(str(key)) if key else None


def _ssh_arguments(variables: Mapping[str, Any], defaults: RunOptions) -> Iterator[str]:
    """Yield the options of ssh with absolute paths, because later commands run in any folder."""
    texts = (variables.get(name) or defaults.connection_variables.get(name) for name in _ARGUMENTS)
    words = (word for text in texts if text for word in shlex.split(str(text)))
    for word in words:
        flag = word[:2]
        if flag not in ("-o", *_FILE_FLAGS):
            yield word
            continue
        value = word[2:] or next(words, "")
        setting, _, file = value.replace("=", " ", 1).partition(" ")
        if flag in _FILE_FLAGS:
            value = _absolute(value)
        elif setting.lower() in _FILE_SETTINGS and file != (path := _absolute(file)):
            value = value if " " in file else f'{setting}="{path}"'
        yield from (flag, value)


def _absolute(path: str) -> str:
    """Return an absolute path, unless ssh gives the text a special meaning."""
    is_special = path in ("", "none") or path[0] in "/~%$\"'"
    return path if is_special else os.path.abspath(path)  # noqa: PTH100 - keeps links
