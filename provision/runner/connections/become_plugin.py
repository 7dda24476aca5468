"""Become methods other than sudo and su, such as doas. Ansible's plugins build their commands.

https://docs.ansible.com/ansible/latest/plugins/become.html
"""

import shlex
import threading
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from importlib import import_module
from typing import Any

from provision.runner.connections.plugin import call_plugin, read_options
from provision.templating import Scope
from provision.templating.plugin_values import Variables
from provision.templating.plugins import PLUGINS
from provision.transport.target import Become

_lock = threading.Lock()
"""A plugin keeps the prompt of its last command in an attribute."""


@dataclass(frozen=True)
class BecomePlugin:
    """Implements ``target.Elevator``.

    Parameters:
        options: The values that the plugin reads. They distinguish its sessions.
    """

    host: str
    options: str = field(repr=False)
    plugin: Any = field(compare=False, repr=False)

    def wrap(self, argv: Sequence[str]) -> tuple[str, str]:
        shell = PLUGINS.loader("shell").get("sh")
        shell.executable = "/bin/sh"
        command = "exec " + shlex.join(argv)
        with _lock:
            line = call_plugin(self.host, lambda: self.plugin.build_become_command(command, shell))
            prompt = self.plugin.prompt
        return str(line), prompt if isinstance(prompt, str) else ""


def with_plugin(
    become: Become, name: str, host: str, variables: Mapping[str, Any]
) -> Become | None:
    """Return the settings as the plugin of this name reads them, or None if there is none.

    Raises:
        TaskFailed: The plugin rejects its options.
    """
    loader = PLUGINS.loader("become")
    if loader is None or not loader.find_plugin_with_context(name).resolved:
        return None
    plugin_variables = Variables(variables) if isinstance(variables, Scope) else variables
    return call_plugin(host, lambda: _load(loader.get(name), become, host, plugin_variables))


def _load(plugin: Any, become: Become, host: str, variables: Mapping[str, Any]) -> Become:
    keywords = {
        "become_user": become.user,
        "become_pass": become.password,
        "become_flags": become.flags,
        "become_exe": become.program or None,
    }
    keywords = {name: value for name, value in keywords.items() if value is not None}
    config: Any = import_module("ansible.constants").config
    options = read_options(config.get_plugin_vars("become", plugin._load_name), variables, host)
    plugin.set_options(task_keys=keywords, var_options=options)
    # Variables such as ansible_doas_pass may have replaced the general ones.
    user = plugin.get_option("become_user") if plugin.has_option("become_user") else None
    password = plugin.get_option("become_pass") if plugin.has_option("become_pass") else None
    return replace(
        become,
        user=str(user or become.user),
        password=str(password) if password else None,
        plugin=BecomePlugin(host, repr((options, keywords)), plugin),
    )
