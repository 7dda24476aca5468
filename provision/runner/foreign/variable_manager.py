"""Offer the variables and hosts of a run through the interface of Ansible's variable manager.

Plugins get copies, so they cannot change the run. As in Ansible, ``get_vars`` returns templates as
they are written, and only ``hostvars`` renders them.
"""

import contextlib
from collections.abc import Callable, Iterator, Mapping, Sequence
from importlib import import_module
from typing import Any, NoReturn

from provision.errors import DataError
from provision.inventory.vault import Vault
from provision.located import VaultText, is_trusted
from provision.runner.play.cursor import Step
from provision.runner.play.keywords import play_scope
from provision.runner.state import RunState
from provision.templating.plugin_values import (
    Variables,
    accept_in_ansibles_templates,
    without_marks,
)

_COMPUTED = ("groups", "hostvars")


def as_written(value: Any, vault: Vault | None = None) -> Any:
    """Return a copy of raw data in which ansible-core can render only the user's own text.

    Parameters:
        vault: Decrypts encrypted values. Those that it cannot decrypt stay as they are.
    """
    trust = import_module("ansible.template").trust_as_template

    def convert(part: Any) -> Any:
        if isinstance(part, Mapping):
            return {without_marks(key): convert(item) for key, item in part.items()}
        if isinstance(part, list | tuple):
            return [convert(item) for item in part]
        if not is_trusted(part):
            return without_marks(part)
        if vault and isinstance(part, VaultText):
            with contextlib.suppress(DataError):
                return trust(vault.decrypt(part))
        return trust(str(part))

    return convert(value)


class _Partial:
    """An object that has only the commonly used part of the interface of Ansible's."""

    def __getattr__(self, name: str) -> NoReturn:
        raise AttributeError(f"provision does not give plugins '{type(self).__name__}.{name}'")


class _ReadOnly(dict[str, Any]):
    """Variables that report a change, which would otherwise be lost without notice."""

    def _refuse(self, *_: Any, **__: Any) -> NoReturn:
        raise TypeError("provision does not let this plugin change variables")

    __setitem__ = __delitem__ = update = setdefault = _refuse

    def __reduce__(self) -> tuple[Any, ...]:
        return dict, (dict(self),)  # A copy can be changed.


class HostVars(Mapping[str, Any]):
    """The variables of each host, rendered on use."""

    def __init__(self, run: RunState) -> None:
        self._hostvars: Mapping[str, Any] = run.magic["hostvars"]

    def __getitem__(self, host: str) -> Variables:
        return Variables(self._hostvars[host])

    def __iter__(self) -> Iterator[str]:
        return iter(self._hostvars)

    def __len__(self) -> int:
        return len(self._hostvars)


class InventoryManager(_Partial):
    """The hosts and groups of a run."""

    def __init__(self, run: RunState) -> None:
        self._run = run
        self._hosts: dict[str, Any] = {}
        self._sources = list(run.magic["ansible_inventory_sources"])

    @property
    def hosts(self) -> dict[str, Any]:
        return {name: self.host(name) for name in self._run.inventory.hosts}

    def host(self, name: str) -> Any:
        """Return the object of a host, which need not be in the inventory."""
        if name not in self._hosts:
            host = self._hosts[name] = import_module("ansible.inventory.host").Host(name)
            group_class = import_module("ansible.inventory.group").Group
            entry = self._run.inventory.hosts.get(name)
            host.implicit = self._run.is_implicit(name)
            host.groups = [group_class(group.name) for group in entry.all_groups()] if entry else []
            host.vars = _ReadOnly(as_written(entry.vars if entry else {}))
        return self._hosts[name]

    def get_host(self, hostname: str) -> Any:
        return self.host(hostname) if hostname in self._run.magic["hostvars"] else None

    def get_hosts(self, pattern: str | Sequence[str] = "all", ignore_limits: bool = False) -> Any:
        limited = None if ignore_limits else self._run.limited
        names = (host.name for host in self._run.inventory.match(pattern))
        return [self.host(name) for name in names if limited is None or name in limited]

    list_hosts = get_hosts

    def get_groups_dict(self) -> dict[str, list[str]]:
        return {name: list(hosts) for name, hosts in self._run.inventory.groups_map().items()}


class VariableManager(_Partial):
    """The variables of the current play.

    Parameters:
        step_of: Returns the step that a plugin's task stands for, or None.

    Attributes:
        batch: The hosts of the batch that has been announced last.
    """

    def __init__(self, run: RunState, loader: Any, step_of: Callable[[Any], Step | None]) -> None:
        accept_in_ansibles_templates(HostVars)
        self._run = run
        self._loader = loader
        self._step_of = step_of
        self._inventory = InventoryManager(run)
        self._hostvars = HostVars(run)
        self.batch: Sequence[str] = ()

    @property
    def extra_vars(self) -> dict[str, Any]:
        return _ReadOnly(as_written(self._run.extra_vars, self._run.options.vault))

    _extra_vars = extra_vars

    def get_vars(self, play: Any = None, host: Any = None, task: Any = None, **_: Any) -> Any:
        """Return the variables of the run, and those of a play, a host and a task."""
        variables = as_written(self._raw(play, host, task), self._run.options.vault)
        variables["groups"] = self._inventory.get_groups_dict()
        variables["vars"] = dict(variables)
        variables["hostvars"] = self._hostvars
        return variables

    def _raw(self, play: Any, host: Any, task: Any) -> dict[str, Any]:
        run, state = self._run, self._run.play
        step = self._step_of(task)
        overrides: dict[str, Any] = {}
        if state is None or (play is None and step is None):
            scope = run.host_scope(host.name) if host else run.templar.scope(run.magic)
            overrides.update(run.extra_vars)
        elif host is None and step is None:
            scope = play_scope(state.play, run.templar, run.magic, run.extra_vars)
            overrides.update(state.magic)
        else:
            name = host.name if host else next(iter(state.batch), "localhost")
            scope = state.scope(name, step.task, step.extras) if step else state.scope(name)
        if state is not None and play is not None:
            batch = run.available(self.batch)
            overrides.update(ansible_play_batch=batch, play_hosts=batch)
        return {name: scope.raw(name) for name in scope if name not in _COMPUTED} | overrides
