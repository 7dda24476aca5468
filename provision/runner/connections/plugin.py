"""Connection plugins, which reach hosts without SSH, for example with `docker exec`.

They are written for ansible-core's classes, so they need an installed ansible-core.

https://docs.ansible.com/ansible/latest/dev_guide/developing_plugins.html#connection-plugins
"""

import tempfile
import threading
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from importlib import import_module
from pathlib import Path
from typing import Any

from provision.errors import ProvisionError, TaskFailed, Unreachable
from provision.runner.keywords import variable_value
from provision.templating import OMIT, Scope
from provision.templating.plugin_values import Variables
from provision.templating.plugins import PLUGINS, option_from_facts

_CREATE_INPUT_FOLDER = "umask 077 && mktemp -d"


@dataclass(frozen=True)
class ConnectionPlugin:
    """Implements ``target.CommandRunner``.

    Parameters:
        name: The plugin's full name.
        options: The variables that the plugin reads. They distinguish hosts and users.
    """

    name: str
    host: str
    options: str = field(repr=False)
    plugin: Any = field(compare=False, repr=False)
    turn: threading.RLock = field(default_factory=threading.RLock, compare=False, repr=False)

    def run(self, command: str, stdin: bytes) -> tuple[int, bytes, bytes]:
        with self.turn:
            if self.plugin.has_pipelining or not stdin:
                return self._execute(command, stdin)
            return self._run_with_file(command, stdin)

    def _run_with_file(self, command: str, stdin: bytes) -> tuple[int, bytes, bytes]:
        """Send the input as a file, because the plugin cannot write to the command's stdin."""
        status, stdout, stderr = self._execute(_CREATE_INPUT_FOLDER, b"")
        folder = stdout.decode().strip()
        if status or not folder.startswith("/"):
            return status or 1, stdout, stderr
        with tempfile.TemporaryDirectory() as local_folder:
            file = Path(local_folder, "input")
            file.write_bytes(stdin)
            call_plugin(self.host, lambda: self.plugin.put_file(str(file), f"{folder}/input"))
        line = f"{command} < {folder}/input; status=$?; rm -rf {folder}; exit $status"
        return self._execute(line, b"")

    def _execute(self, command: str, stdin: bytes) -> tuple[int, bytes, bytes]:
        status, stdout, stderr = call_plugin(
            self.host, lambda: self.plugin.exec_command(command, in_data=stdin or None)
        )
        return int(status), bytes(stdout), bytes(stderr)


def find_plugin(
    name: str, host: str, variables: Mapping[str, Any], settings: Mapping[str, Any]
) -> ConnectionPlugin | None:
    """Return a host's connection plugin, or None if there is none with this name.

    Parameters:
        variables: The host's variables, rendered on use.
        settings: Keywords and options that plugins read in addition to variables, such as
            remote_user.

    Raises:
        Unreachable, TaskFailed: The plugin rejects its options.
    """
    loader = PLUGINS.loader("connection")
    if loader is None or not loader.find_plugin_with_context(name).resolved:
        return None
    plugin_variables = Variables(variables) if isinstance(variables, Scope) else variables
    return call_plugin(host, lambda: _load(loader, name, host, plugin_variables, settings))


def _load(
    loader: Any, name: str, host: str, variables: Mapping[str, Any], settings: Mapping[str, Any]
) -> ConnectionPlugin:
    context: Any = import_module("ansible.playbook.play_context").PlayContext()
    context.remote_addr = str(variable_value("ansible_host", variables) or host)
    context.remote_user = settings["remote_user"]
    context.timeout = settings["timeout"]
    plugin = loader.get(name, context, new_stdin=None, task_uuid="", ansible_playbook_pid="")
    config: Any = import_module("ansible.constants").config
    options = read_options(config.get_plugin_vars("connection", plugin._load_name), variables, host)
    plugin.set_options(task_keys=settings, var_options=options)
    return ConnectionPlugin(plugin.ansible_name, host, repr((options, settings)), plugin)


def read_options(names: Iterable[str], variables: Mapping[str, Any], host: str) -> dict[str, Any]:
    """Return the variables that are options of a plugin.

    Raises:
        TaskFailed: A fact has the name of an option.
    """
    if fact := option_from_facts(names, variables):
        raise TaskFailed(
            f"the host has sent a fact with the name of the connection's option '{fact}'",
            host=host,
            hint="remove this fact from the host",
        )
    options = {name: variables[name] for name in sorted(names) if name in variables}
    return {name: value for name, value in options.items() if value is not OMIT}


def call_plugin[T](host: str, call: Callable[[], T]) -> T:
    """Call a plugin, and translate its errors."""
    try:
        return call()
    except ProvisionError:
        raise
    except Exception as error:  # noqa: BLE001 - foreign code may raise anything
        connection_failure = import_module("ansible.errors").AnsibleConnectionFailure
        kind = Unreachable if isinstance(error, connection_failure) else TaskFailed
        raise kind(str(error) or type(error).__name__, host=host) from None
