"""Confine ansible-playbook as provision's runner confines itself. This runs in Ansible's process.

Its SSH connections go through the wrappers of ``ssh_tools``. This file covers the rest. If a
release of Ansible lacks one of the methods, it ends with an error before it runs a task.
"""

from __future__ import annotations

import functools
import json
import os
import sys
from importlib import import_module
from typing import Any, Callable, Dict, List, NamedTuple, Optional, Sequence

from . import active, children, known_hosts
from .fetch_records import record_name
from .libraries import after_import
from .password_store import PasswordStore
from .refusal import Refused
from .table import HOST_VARIABLE, Table

CONFINED = "confined"
"""The line of the report which says that Ansible has loaded the guard."""

_LOCALHOST = ("localhost", "127.0.0.1", "::1")
_SSH = ("paramiko", "paramiko_ssh", "smart", "ssh")
_STRATEGIES = ("debug", "free", "host_pinned", "linear")


class Settings(NamedTuple):
    """What the guard in Ansible needs apart from the table.

    Parameters:
        report: a file that gets ``CONFINED``, and the reason if Ansible cannot be confined.
        left_out: ``Inventory.left_out``.
        fetched: the folder of ``FetchedFiles``. Empty if a rehearsal may replace files.
        passwords: the fields of the ``PasswordStore``. Empty if no lookup runs.
    """

    report: str
    left_out: Sequence[str] = ()
    fetched: str = ""
    passwords: Sequence[str] = ()


def install(table: Table, settings: str) -> None:
    """Change Ansible's classes as soon as this process imports them."""
    _Confinement(table, Settings(*json.loads(settings))).install()


def _wrap(owner: Any, name: str, wrapper: Callable[..., Any]) -> None:
    """Replace a function with one that gets it as the first argument."""
    original = getattr(owner, name)

    @functools.wraps(original)
    def call(*arguments: Any, **options: Any) -> Any:
        return wrapper(original, *arguments, **options)

    setattr(owner, name, call)


def _error(kind: str, message: str) -> Exception:
    error: Exception = getattr(import_module("ansible.errors"), kind)(message)
    return error


def _is_local(action: Any) -> bool:
    return bool(action._connection.transport == "local")


class _Confinement:
    def __init__(self, table: Table, settings: Settings) -> None:
        self._table = table
        self._settings = settings
        self._host = ""  # Ansible forks for each task and host.
        self._fetched: Optional[str] = None
        self._changes = {
            "ansible.executor.task_executor": self._change_executor,
            "ansible.inventory.manager": self._change_inventory,
            "ansible.playbook.play": self._change_plays,
            "ansible.plugins.action": self._change_actions,
            "ansible.plugins.loader": self._change_loaders,
        }

    def install(self) -> None:
        for name in list(self._changes):
            after_import(name, self._change)

    def _change(self, module: Any) -> None:
        self._changes.pop(module.__name__)(module)

    def _change_executor(self, module: Any) -> None:
        _wrap(module.TaskExecutor, "__init__", self._note_host)

    def _change_inventory(self, module: Any) -> None:
        _wrap(module.InventoryManager, "get_hosts", self._hosts)
        self._report(CONFINED)

    def _change_plays(self, module: Any) -> None:
        _wrap(module.Play, "load_data", self._play)

    def _change_actions(self, module: Any) -> None:
        _wrap(module.ActionBase, "__init__", self._begin_action)
        _wrap(module.ActionBase, "_compute_environment_string", self._environment)
        _wrap(module.ActionBase, "_configure_module", self._module)
        _wrap(module.ActionBase, "_low_level_execute_command", self._execute)

    def _change_loaders(self, module: Any) -> None:
        _wrap(module.connection_loader, "get_with_context", self._connection)
        _wrap(module.strategy_loader, "get", self._strategy)
        _wrap(module.lookup_loader, "get", self._lookup)

    def _report(self, line: str) -> None:
        if os.access(self._settings.report, os.W_OK):
            with open(self._settings.report, "a", encoding="utf-8") as file:
                file.write(line + "\n")

    # hosts and plays

    def _note_host(self, init: Any, executor: Any, *arguments: Any, **options: Any) -> None:
        init(executor, *arguments, **options)
        self._host = str(executor._host.name)

    def _hosts(
        self, get_hosts: Any, inventory: Any, pattern: Any = "all", *rest: Any, **options: Any
    ) -> List[Any]:
        """Select the controller only for a pattern that names it."""
        terms = sys.modules["ansible.inventory.manager"].split_host_pattern(pattern)
        left_out = set(self._settings.left_out) - set(terms).intersection(_LOCALHOST)
        hosts = get_hosts(inventory, pattern, *rest, **options)
        return [host for host in hosts if host.name not in left_out]

    def _play(self, load_data: Any, play: Any, *arguments: Any, **options: Any) -> Any:
        loaded = load_data(play, *arguments, **options)
        if "{" not in str(play.strategy):
            self._require_builtin(str(play.strategy))
        return loaded

    def _strategy(self, get: Any, name: str, *arguments: Any, **options: Any) -> Any:
        self._require_builtin(name)
        for module in list(self._changes):
            import_module(module)
        if self._changes:  # Another importer has loaded a module.
            raise _error("AnsibleError", f"a rehearsal cannot confine {min(self._changes)}")
        return get(name, *arguments, **options)

    def _require_builtin(self, strategy: str) -> None:
        collection, _, name = strategy.rpartition(".")
        if name not in _STRATEGIES or collection not in ("", "ansible.builtin", "ansible.legacy"):
            reason = f"the strategy {strategy} may connect by itself"
            self._report(reason)
            raise _error("AnsibleError", f"a rehearsal cannot run, because {reason}")

    # connections

    def _connection(self, get: Any, name: str, *arguments: Any, **options: Any) -> Any:
        kind = name.rpartition(".")[2]
        if kind != "local" and kind not in _SSH:
            raise _error(
                "AnsibleConnectionFailure",
                f"the host is not contacted in a rehearsal: the connection {name} leads to none "
                "of the machines",
            )
        return get("ansible.builtin." + ("ssh" if kind in _SSH else kind), *arguments, **options)

    def _begin_action(self, init: Any, action: Any, *arguments: Any, **options: Any) -> None:
        init(action, *arguments, **options)
        os.environ[HOST_VARIABLE] = str(action._task.delegate_to or self._host)
        if self._settings.fetched and type(action).__module__.endswith(".action.fetch"):
            self._protect_files(action)

    def _execute(self, execute: Any, action: Any, cmd: str, *rest: Any, **options: Any) -> Any:
        try:
            for server in self._table.servers:
                if os.environ[HOST_VARIABLE] in server.hosts:
                    server.reach(server.port)
        except Refused as error:
            raise _error("AnsibleConnectionFailure", str(error)) from None
        if not _is_local(action):
            return execute(action, cmd, *rest, **options)
        # A module in Python loads the guard, which then sees what the module really does.
        is_module = "AnsiballZ_" in cmd or b"ansiballz" in (options.get("in_data") or b"").lower()
        # Any other module reads its arguments from a file.
        is_other_module = cmd.partition(";")[0].strip().endswith("/args")
        given = repr(action._task.args) if is_other_module else ""
        with active.unchecked() if is_module and not given else active.with_input(given):
            return execute(action, cmd, *rest, **options)

    def _environment(self, compute: Any, action: Any, raw_environment_out: Any = None) -> Any:
        """Put the guard into the command line of a local module, where sudo keeps it."""
        variables: Dict[str, Any] = {} if raw_environment_out is None else raw_environment_out
        prefix = compute(action, variables)
        if not _is_local(action):
            return prefix
        environment = {**os.environ, **{name: str(value) for name, value in variables.items()}}
        variables.update(children.variables(self._table, environment))
        return action._connection._shell.env_prefix(**variables)

    def _module(
        self, configure: Any, action: Any, module_name: str, module_args: Any, task_vars: Any
    ) -> Any:
        if _is_local(action):
            module_args.update(
                known_hosts.arguments_with_copy(self._table, module_name, module_args)
            )
        return configure(action, module_name, module_args, task_vars)

    # data of real hosts

    def _lookup(self, get: Any, *arguments: Any, **options: Any) -> Any:
        def with_own_file(parse: Any, term: str) -> Any:
            name, settings = parse(term)
            path = lookup._loader.path_dwim(name)
            if path == os.devnull:
                return name, settings
            return store.file_for(path), {**settings, "seed": store.seed_for(path)}

        def own_entries(run: Any, terms: Any, variables: Any = None, **settings: Any) -> Any:
            return [store.entry(term, settings) for term in terms]

        lookup = get(*arguments, **options)
        if not self._settings.passwords:
            return lookup
        store = PasswordStore(*self._settings.passwords)
        module = type(lookup).__module__
        if module == "ansible.plugins.lookup.password":
            _wrap(lookup, "_parse_parameters", with_own_file)
        elif module.endswith(".passwordstore"):
            _wrap(lookup, "run", own_entries)
        return lookup

    def _protect_files(self, action: Any) -> None:
        """Do what ``FetchedFiles`` does. fetch compares its file, makes the folder, and writes."""
        module = sys.modules[type(action).__module__]
        if not hasattr(module.checksum, "__wrapped__"):
            _wrap(module, "checksum", self._note_file)
            _wrap(module, "makedirs_safe", self._claim_file)
        _wrap(action, "run", self._record_file)

    def _note_file(self, checksum: Any, path: str) -> Any:
        self._fetched = path
        return checksum(path)

    def _claim_file(self, makedirs: Any, *arguments: Any) -> Any:
        record = self._record()
        if record and not os.path.exists(record):
            raise _error(
                "AnsibleActionFail",
                f"a rehearsal does not replace {self._fetched}, because that file may come from a "
                "real host; move the file away, or set PROVISION_OVERWRITE=1",
            )
        return makedirs(*arguments)

    def _record_file(self, run: Any, *arguments: Any, **options: Any) -> Any:
        result = run(*arguments, **options)
        record = self._record() if result.get("changed") else None
        if record:
            os.makedirs(self._settings.fetched, 0o700, exist_ok=True)
            os.close(os.open(record, os.O_WRONLY | os.O_CREAT, 0o600))
        return result

    def _record(self) -> Optional[str]:
        """Return the path of the record for the file as it is now, or None if it is empty."""
        if not self._fetched or not os.path.isfile(self._fetched):
            return None
        with open(self._fetched, "rb") as file:
            content = file.read()
        name = record_name(self._fetched, content)
        return os.path.join(self._settings.fetched, name) if content else None
