"""Determine the host and user of a task's session from variables, keywords and options."""

import os
import sys
from collections.abc import Callable, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any, NamedTuple

from provision.errors import InventoryError, PlaybookError, TemplateError, did_you_mean
from provision.installed_ansible import how_to_install, installed_ansible
from provision.located import location_of
from provision.runner.connections.ssh_arguments import combine, split
from provision.runner.keywords import as_bool, variable_value
from provision.runner.options import RunOptions
from provision.transport import docker_exec
from provision.transport.ssh_arguments import SshArguments, parse_words
from provision.transport.target import (
    BECOME_METHODS,
    BECOME_PLUGINS,
    CLIENTS,
    CONNECTIONS,
    SSH_ALIASES,
    Become,
    CommandRunner,
    PrivateKey,
    Target,
)
lazy from provision.playbook.model import Settings

FindPlugin = Callable[[str, str, Mapping[str, Any], Mapping[str, Any]], CommandRunner | None]
"""Receives the connection's name, the host, its variables, and keywords such as remote_user."""

FindBecome = Callable[[Become, str, str, Mapping[str, Any]], Become | None]
"""Receives the settings, the name of the become method, the host and its variables."""

LOCAL_NAMES = frozenset({"localhost", "127.0.0.1", "::1"})

KEYWORDS = (
    "connection",
    "port",
    "remote_user",
    "become",
    "become_user",
    "become_method",
    "become_exe",
    "become_flags",
)
"""The keywords of plays and tasks that decide how to connect."""

_ALIASES: dict[str, tuple[str, ...]] = {
    "connection": ("ansible_connection",),
    "host": ("ansible_ssh_host", "ansible_host"),
    "port": ("ansible_ssh_port", "ansible_port"),
    "user": ("ansible_ssh_user", "ansible_user"),
    "password": ("ansible_password", "ansible_ssh_password", "ansible_ssh_pass"),
    "key": ("ansible_private_key_file", "ansible_ssh_private_key_file"),
    "key_text": ("ansible_ssh_private_key", "ansible_private_key"),
    "passphrase": ("ansible_ssh_private_key_passphrase", "ansible_private_key_passphrase"),
    "python": ("ansible_python_interpreter",),
    "timeout": ("ansible_timeout", "ansible_ssh_timeout"),
    "checking": ("ansible_host_key_checking", "ansible_ssh_host_key_checking"),
    "client": ("provision_ssh_client",),
    "container": ("provision_container",),
    "container_user": ("ansible_docker_user", "ansible_user"),
    "resolved": ("provision_ssh_resolved",),
    "executable": ("ansible_ssh_executable",),
    "become": ("ansible_become",),
    "become_user": ("ansible_become_user", "ansible_sudo_user"),
    "become_method": ("ansible_become_method",),
    "become_exe": ("ansible_become_exe", "ansible_sudo_exe", "ansible_su_exe"),
    "become_flags": ("ansible_become_flags", "ansible_sudo_flags", "ansible_su_flags"),
    "sudo_directory": ("ansible_sudo_chdir",),
    "su_prompts": ("ansible_su_prompt_l10n",),
    "become_password": (
        "ansible_become_password",
        "ansible_become_pass",
        "ansible_sudo_pass",
        "ansible_su_pass",
    ),
}
_ARGUMENTS = ("ansible_ssh_args", "ansible_ssh_common_args", "ansible_ssh_extra_args")
NAMES = frozenset(
    {*(name for names in _ALIASES.values() for name in names), *_ARGUMENTS, "ansible_su_user"}
)
"""The variables that decide how to connect."""

BECOME_PASSWORDS = frozenset(_ALIASES["become_password"])
PASSWORDS = BECOME_PASSWORDS | frozenset(_ALIASES["password"])
KEY_SECRETS = frozenset({*_ALIASES["key_text"], *_ALIASES["passphrase"]})
"""The variables with a private key as text, and with its passphrase."""
ONLY_FOR_PLAYS = KEY_SECRETS | {*_ALIASES["sudo_directory"], *_ALIASES["su_prompts"]}
"""The variables that a cluster's own login does not use."""


class Connection(NamedTuple):
    """The target of a session, and the user to become, if any."""

    target: Target
    become: Become | None = None


def resolve(
    host: str,
    variables: Mapping[str, Any],
    settings: Settings,
    options: RunOptions,
    *,
    implicit: bool = False,
    find_plugin: FindPlugin | None = None,
    find_become: FindBecome | None = None,
) -> Connection:
    """Return the connection of a task.

    Variables take precedence over the task's keywords, and keywords over options.

    Parameters:
        host: The host's name in the inventory.
        variables: The host's variables, rendered.
        settings: The task's keywords, rendered.
        implicit: The inventory does not contain the host. Localhost is then this machine.
        find_plugin: Returns the connection plugin for connections other than SSH and local.
        find_become: Adds the plugin for become methods other than sudo and su.

    Raises:
        InventoryError: A value is invalid.
        PlaybookError: The type of connection or the become method is unknown.
    """

    def variable(setting: str) -> Any:
        for alias in _ALIASES[setting]:
            value = variable_value(alias, variables)
            if value is not None and value != "":
                return value
        return None

    def become() -> Become | None:
        return _become(host, variables, variable, settings, options, find_become)

    kind = variable("connection") or settings.connection or options.connection
    if kind is None:
        kind = "local" if implicit and host in LOCAL_NAMES else "ssh"
    python = variable("python") or options.connection_variables.get("ansible_python_interpreter")
    if str(python).startswith("auto"):
        python = None
    name = str(kind)
    kind = name.rpartition(".")[2]
    kind = "ssh" if kind in SSH_ALIASES else kind
    if kind == "docker" and (container := variable("container")):  # a platform of a scenario
        user = variable("container_user") or settings.remote_user or options.remote_user
        target = Target(host, docker_exec.NAME, str(container), python=str(python or "python3"))
        target = replace(target, user=str(user) if user else None)
        return Connection(target, become())
    if kind not in CONNECTIONS and find_plugin is not None:
        keywords = {
            "remote_user": variable("user") or settings.remote_user or options.remote_user,
            "port": variable("port") or settings.port,
            "timeout": variable("timeout") or options.timeout or 10,
        }
        plugin = find_plugin(name, host, variables, keywords)
        if plugin is not None:
            address = str(variable("host") or host)
            target = Target(host, name, address, python=str(python or "python3"), plugin=plugin)
            return Connection(target, become())
    if kind not in CONNECTIONS:
        raise PlaybookError(
            f"the connection plugin '{name}' was not found",
            host=host,
            hint=did_you_mean(kind, CONNECTIONS) or _how_to_get(name),
        )
    if kind == "ssh":
        target = _ssh(host, variables, variable, settings, options, python)
        client = variable("client") or ("paramiko" if "paramiko" in name else "auto")
        if client not in CLIENTS:
            raise InventoryError(
                f"provision_ssh_client is {client!r}, which is not an SSH client",
                host=host,
                at=location_of(client),
                hint=f"use one of {', '.join(CLIENTS)}",
            )
        return Connection(replace(target, client=str(client)), become())
    directory = variables.get("playbook_dir")
    target = Target(
        host,
        connection="local",
        python=str(python or sys.executable),
        directory=str(directory) if directory else None,
    )
    return Connection(target, become())


def _how_to_get(plugin: str) -> str:
    collection = plugin.rpartition(".")[0]
    if installed_ansible() and not collection:
        return "use ssh, local, or a connection plugin of an installed collection"
    return how_to_install(collection or "ansible.builtin")


def ssh_options(variables: Mapping[str, Any], options: RunOptions) -> SshArguments:
    """Return the SSH options in variables and settings."""
    texts = {
        name: variable_value(name, variables) or options.connection_variables.get(name)
        for name in _ARGUMENTS
    }
    return parse_words(combine(*(split(text or "", name) for name, text in texts.items())))


def _ssh(
    host: str,
    variables: Mapping[str, Any],
    variable: Callable[[str], Any],
    settings: Settings,
    options: RunOptions,
    python: Any,
) -> Target:
    fields = ssh_options(variables, options).fields()
    user = variable("user") or settings.remote_user or fields.get("user") or options.remote_user
    port = variable("port") or settings.port or fields.get("port")
    port = port or options.connection_variables.get("ansible_port")
    key = variable("key") or options.private_key
    if key:
        fields["key_files"] = (str(Path(str(key)).expanduser()), *fields.get("key_files", ()))
    timeout = variable("timeout") or fields.get("connect_timeout") or options.timeout
    if timeout is not None:
        fields["connect_timeout"] = _number(host, "timeout", timeout)
    checking = variable("checking")
    if not (options.host_key_checking if checking is None else as_bool(checking)):
        fields["host_key_checking"] = False
    if python is not None:
        fields["python"] = str(python)
    program = variable("executable") or options.connection_variables.get("ansible_ssh_executable")
    if program:
        fields["ssh_executable"] = os.path.expanduser(str(program))  # noqa: PTH111 - keeps "./"
    password = variable("password") or options.password
    fields["user"] = str(user) if user else None
    fields["port"] = int(_number(host, "port", port)) if port else None
    fields["password"] = None if password is None else str(password)
    fields["private_key"] = _private_key(variable)
    # A cluster's inventory repeats what ssh resolved at the last `up`. ssh resolves it again.
    resolved = variable("resolved")
    for field in ("user", "port") if isinstance(resolved, Mapping) else ():
        if fields[field] == resolved.get(field):
            fields[field] = None
    return Target(host, address=str(variable("host") or host), **fields)


def _private_key(variable: Callable[[str], Any]) -> PrivateKey | None:
    """Return the key that a variable contains. Raises InventoryError if it is none."""
    try:
        text, passphrase = variable("key_text"), variable("passphrase")
    except TemplateError as error:  # Its message could quote the key.
        raise InventoryError(
            "ansible_private_key or its passphrase is undefined, or cannot be decrypted",
            at=error.at,
        ) from None
    if not text:
        return None
    if "PRIVATE KEY-----" not in str(text):
        raise InventoryError(
            "ansible_private_key does not contain a private key",
            hint="for the path of a key, use ansible_private_key_file",
        )
    return PrivateKey(str(text), None if passphrase is None else str(passphrase))


def _become(
    host: str,
    variables: Mapping[str, Any],
    variable: Callable[[str], Any],
    settings: Settings,
    options: RunOptions,
    find_become: FindBecome | None,
) -> Become | None:
    """Return the user to become, or None."""
    become = variable("become")
    if become is None:
        become = settings.become
    if become is None:
        become = options.become
    if not as_bool(become):
        return None
    name = variable("become_method") or settings.become_method or options.become_method or "sudo"
    method = str(name).rpartition(".")[2]

    def own_variable(suffix: str, setting: str) -> Any:
        """Prefer the method's own variable, such as ansible_su_pass, to the general one."""
        return variable_value(f"ansible_{method}_{suffix}", variables) or variable(setting)

    user = own_variable("user", "become_user") or settings.become_user or options.become_user
    password = own_variable("pass", "become_password") or options.become_password
    defaults = options.connection_variables
    flags = own_variable("flags", "become_flags")
    if flags is None:
        flags = settings.become_flags
    if flags is None:
        flags = defaults.get("ansible_become_flags")
    program = own_variable("exe", "become_exe") or settings.become_exe
    program = str(program or defaults.get("ansible_become_exe") or "")
    general = Become(
        str(user or "root"),
        method,
        None if password is None else str(password),
        None if flags is None else str(flags),
        "" if program == method else program,
    )
    if method == "sudo" and (directory := variable("sudo_directory")):
        return replace(general, directory=str(directory))
    if method == "su" and (prompts := variable("su_prompts")):
        texts = prompts if isinstance(prompts, list) else str(prompts).split(",")
        return replace(general, prompts=tuple(filter(None, (str(text).strip() for text in texts))))
    if method in BECOME_METHODS:
        return general
    if find_become and (with_plugin := find_become(general, str(name), host, variables)):
        return with_plugin
    hint = did_you_mean(method, BECOME_METHODS) or "use sudo or su"
    if find_become and method in BECOME_PLUGINS:
        hint = how_to_install("community.general")
    raise PlaybookError(
        f"become method '{method}' is not supported",
        host=host,
        at=location_of(settings.become_method),
        hint=hint,
    )


def _number(host: str, setting: str, value: Any) -> float:
    try:
        return float(value)
    except TypeError, ValueError:
        raise InventoryError(
            f"the connection's {setting} is {value!r}, which is not a number",
            host=host,
            at=location_of(value),
        ) from None
