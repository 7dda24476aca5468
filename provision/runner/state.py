"""The state that all plays of a run share: hosts, their variables, sessions and subscribers."""

import os
import threading
from collections.abc import Iterable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from provision.errors import InventoryError, Location, ProvisionError
from provision.inventory import Host, Inventory, refresh_inventory
from provision.inventory.sources import STRICT_HINT
from provision.inventory.variable_files import read_yaml
from provision.playbook.catalog import Catalog
from provision.playbook.model import Playbook, Task
from provision.runner import private_values
from provision.runner.connections.cache import Connections
from provision.runner.connections.resolver import LOCAL_NAMES
from provision.runner.events import Event, Subscriber, Tally, Warned
from provision.runner.files.contents import Contents
from provision.runner.files.folders import Batches
from provision.runner.handlers.pending import PendingHandlers
from provision.runner.options import RunOptions
from provision.runner.run_secrets import RunSecrets
from provision.runner.variables import magic
from provision.runner.variables.borrowed import Borrowed
from provision.runner.variables.collected import CollectedVariables
from provision.runner.variables.layers import Layers
from provision.templating import Scope, Templar
from provision.templating.filters.mappings import combine
from provision.transport.session import Session, Sessions
from provision.transport.target import Target


class RunState:
    """The state that all plays of a run share.

    Attributes:
        recap: The counts of each host.
        custom_stats: The values of set_stats by host; the key "" is for the whole run.
        no_play_had_hosts: No play has matched a host yet.
        unknown_names: Names in patterns that the inventory does not contain.
        failed, unreachable: Hosts that take no part in later plays.
        would_change: Hosts for which check mode has reported a change.
        might_change: Hosts on which check mode has left other work undone, such as a command.
        has_run_tasks: A task has run that does more than gather facts.
        canceled: Set when the user aborts the run, which ends all waiting.
        pending_handlers: Notified handlers that have not run, in this run or in earlier ones.
        loaded: Task files and roles that includes have loaded.
        secrets: The values that no event may contain.
        playbook, play: The playbook and the ``PlayState`` in progress, for plugins.
        plugin_objects: What ``foreign.playbook_objects`` has created for plugins.
        lock: Protects data that the threads of several hosts change.
    """

    def __init__(
        self,
        inventory: Inventory,
        options: RunOptions,
        catalog: Catalog,
        sessions: Sessions,
        subscribers: Sequence[Subscriber],
    ) -> None:
        self.inventory = inventory
        self.options = options
        self.catalog = catalog
        self.sessions = sessions
        for password in filter(None, (options.password, options.become_password)):
            private_values.add_answer(password)
        self.secrets = RunSecrets(hides_private_values=options.hides_secrets)
        self.templar = Templar(
            vault=options.vault,
            lenient=options.allow_broken_conditionals,
            as_ansible=options.as_ansible,
            settings=magic.settings(options),
            deprecate=lambda message, at: self.warn(message, at, deprecation=True),
            secrets=self.secrets,
            password_store=options.password_store,
        )
        self.recap: dict[str, Tally] = {}
        self.custom_stats: dict[str, dict[str, Any]] = {}
        self.failed: set[str] = set()
        self.unreachable: set[str] = set()
        self.would_change: set[str] = set()
        self.might_change: set[str] = set()
        self.pending_handlers = PendingHandlers(
            options.pending_handlers,
            forget=not options.resume_handlers,
            read_only=options.check,
        )
        self.no_play_had_hosts = True
        self.has_run_tasks = False
        self.unknown_names: set[str] = set()
        self.left_out: dict[str, None] = {}
        self.names_left_out_host = False
        self._limited = inventory.limit(options.limit) if options.limit else None
        self.canceled = threading.Event()
        self.lock = threading.RLock()
        self.connections = Connections(
            self.templar, options, inventory, self.is_implicit, self.warn
        )
        self.contents = Contents(options.vault)
        self.batches = Batches()
        self.consul = inventory.consul
        if self.consul is not None:
            self.secrets.add(self.consul.tokens)
        self.start_at = options.start_at_task
        self.confirm_task = options.step
        self.loaded: dict[Any, Any] = {}
        self.playbook: Playbook | None = None
        self.play: Any = None
        self.plugin_objects: object = None
        self.extra_vars: Mapping[str, Any] = options.extra_vars
        sources = [str(source) for source in inventory.sources]
        self.magic = magic.RunVariables(magic.run_variables(options, sources), self._groups)
        self.magic["hostvars"] = magic.HostVars(lambda: self.inventory.hosts, self.host_scope)
        self.workers = ThreadPoolExecutor(options.forks, thread_name_prefix="host")
        self._collected: dict[str, CollectedVariables] = {}
        self._host_magic: dict[str, dict[str, Any]] = {}
        self._inventory_variables: dict[str, Mapping[str, Any]] = {}
        self._subscribers = tuple(subscribers)
        self.witnesses = [found for s in subscribers if (found := getattr(s, "witness", None))]
        self._publish_lock = threading.RLock()
        self._used_sessions: set[Session] = set()
        self._is_controller: dict[Target, bool] = {}
        self._warnings: set[tuple[str, Location | None]] = set()
        self.refresh_groups()

    # events

    def publish(self, event: Event) -> None:
        """Pass an event to every subscriber, one event at a time."""
        event = self.secrets.hide_in(event)
        with self._publish_lock:
            for subscriber in self._subscribers:
                subscriber(event)

    def warn(self, message: str, at: Location | None = None, *, deprecation: bool = False) -> None:
        """Publish a warning, but only once if several hosts cause it."""
        with self._publish_lock:
            if (message, at) not in self._warnings:
                self._warnings.add((message, at))
                self.publish(Warned(message=message, location=at, deprecation=deprecation))

    def warn_unless_strict(self, error: ProvisionError) -> None:
        """Warn about a mistake that Ansible accepts. With ``--strict``, raise it."""
        if self.options.strict:
            raise error
        parts = (error.message, error.hint, STRICT_HINT)
        self.warn("; ".join(filter(None, parts)), error.at)

    def warn_of_name(self, name: str, hint: str | None, at: Location) -> None:
        """Warn once about a name in a pattern that the inventory does not contain.

        Raises:
            InventoryError: The user has chosen an error instead of the warning.
        """
        if name not in self.unknown_names:
            self.unknown_names.add(name)
            message = f"Could not match supplied host pattern, ignoring: {name}"
            if self.options.unknown_names == "error":
                raise InventoryError(message, at=at, hint=hint)
            if self.options.unknown_names != "ignore":
                self.warn(f"{message}: {hint}" if hint else message, at)

    def has_no_log(self, task: Task) -> bool:
        """Return whether a task hides its data. A template may be true for some hosts."""
        no_log = task.settings.no_log
        return self.options.no_log if no_log is None else no_log is not False

    def tally(self, host: str) -> Tally:
        """Return a host's line in the recap."""
        return self.recap.get(host) or self.recap.setdefault(host, Tally())

    def keep_stats(self, hosts: Iterable[str], stats: Mapping[str, Any], aggregate: bool) -> None:
        """Set custom stats. With ``aggregate``, add to existing values if the types allow it."""
        with self.lock:
            for host in hosts:
                values = self.custom_stats.setdefault(host, {})
                for name, value in stats.items():
                    values[name] = _aggregate(values, name, value) if aggregate else value

    # hosts

    def available(self, hosts: Sequence[str]) -> list[str]:
        """Return the hosts that have not failed, are reachable, and match ``--limit``."""
        lost_hosts = self.failed | self.unreachable
        limited, hosts = self.limited, self.without_stand_ins(hosts)
        return [h for h in hosts if h not in lost_hosts and (limited is None or h in limited)]

    def without_stand_ins(self, hosts: Sequence[str]) -> Sequence[str]:
        stand_ins = self.options.stand_ins
        return hosts if stand_ins is None else [host for host in hosts if host not in stand_ins]

    def as_seen(self, hosts: Sequence[str]) -> list[str]:
        """Return the hosts that templates see in a play: the available ones, and the stand-ins."""
        available, stand_ins = self.available(hosts), self.options.stand_ins
        if stand_ins is None:
            return available
        present = set(available)
        return [host for host in hosts if host in present or host in stand_ins]

    def is_implicit(self, host: str) -> bool:
        """Return whether a host is not listed in the inventory, as is usual for localhost."""
        entry = self.inventory.hosts.get(host)
        return entry is None or entry.implicit

    def refresh_groups(self) -> None:
        """Update all data that depends on the inventory, after add_host or group_by changed it."""
        self._host_magic = {}
        self._inventory_variables = {}
        self._limited = None

    @property
    def limited(self) -> set[str] | None:
        """The hosts that ``--limit`` selects, or None without that option."""
        if not self.options.limit:
            return None
        with self.lock:
            if self._limited is None:
                self._limited = self.inventory.limit(self.options.limit, strict=False)
            return self._limited

    def _groups(self) -> dict[str, list[str]]:
        with self.lock:
            return self.inventory.groups_map()

    def refresh_inventory(self) -> None:
        """Read the inventory again (``meta: refresh_inventory``). Raises InventoryError."""
        with self.lock:
            refresh_inventory(self.inventory)
            self.refresh_groups()

    def first_use(self, session: Session) -> bool:
        """Mark a session as used, and return whether this is its first use in the run.

        The facts that a session got when it was opened are out of date after its first task.
        """
        with self.lock:
            is_new = session not in self._used_sessions
            self._used_sessions.add(session)
        return is_new

    def note_machine(self, target: Target, session: Session) -> None:
        """Record whether a session leads to this machine, which its host name tells."""
        if target not in self._is_controller:
            own_name = os.uname().nodename.split(".")[0]
            has_own_name = session.facts.get("hostname", own_name) == own_name
            self._is_controller[target] = target.connection == "local" or has_own_name

    def may_be_controller(self, target: Target) -> bool:
        """Return whether a target is this machine, or has not been reached yet."""
        return self._is_controller.get(target, True)

    # variables

    def collected(self, host: str) -> CollectedVariables:
        """Return the variables that the run has collected for a host."""
        collected = self._collected.get(host)
        if collected is None:
            collected = self._collected.setdefault(
                host,
                CollectedVariables(
                    host,
                    self.options.fact_cache,
                    inject=self.options.inject_facts,
                    as_ansible=self.options.as_ansible,
                ),
            )
        return collected

    def inventory_variables(self, host: str) -> Mapping[str, Any]:
        """Return a host's variables in the inventory. An unknown host has those of ``all``."""
        variables = self._inventory_variables.get(host)
        if variables is None:
            entry = self.inventory.hosts.get(host)
            if entry is None and host in LOCAL_NAMES:  # it has the variables of `all`, too
                entry = Host(host, vars=dict(magic.LOCALHOST_VARIABLES), implicit=True)
            variables = self.inventory.variables(entry or Host(host, implicit=True))
            if entry is None:  # Its name is its address.
                addresses = ("ansible_host", "ansible_ssh_host")
                variables = {key: value for key, value in variables.items() if key not in addresses}
            self._inventory_variables[host] = variables
        return variables

    def host_magic(self, host: str) -> Mapping[str, Any]:
        """Return ``inventory_hostname``, ``group_names`` and the inventory's path for a host."""
        variables = self._host_magic.get(host)
        if variables is None:
            entry = self.inventory.hosts.get(host)
            variables = self._host_magic[host] = {
                "inventory_hostname": host,
                "inventory_hostname_short": host.split(".", 1)[0],
                "group_names": self.inventory.group_names(entry) if entry is not None else [],
                **(
                    magic.inventory_paths(entry) if entry is not None and not entry.implicit else {}
                ),
            }
        return variables

    def host_scope(self, host: str) -> Scope:
        """Return ``hostvars[host]``: a host's variables outside of any task."""
        collected = self.collected(host)
        return self.templar.scope(
            _HostLayers(
                self.host_magic(host),
                self.magic,
                self.extra_vars,
                *self._borrowed(host),
                collected.assigned,
                collected.included,
                collected.injected,
                self.inventory_variables(host),
                collected.unprefixed,
                merges=self.inventory.merges,
            )
        )

    def _borrowed(self, host: str) -> tuple[Mapping[str, Any], ...]:
        stand_ins = self.options.stand_ins
        if stand_ins is None or host not in stand_ins:
            return ()
        return (Borrowed(host, stand_ins, self.collected),)

    def read_yaml(self, path: Path) -> Any:
        """Return the content of a YAML file, decrypted if necessary. Raises DataError."""
        return read_yaml(path, self.options.vault)


class _HostLayers(Layers):
    """A host's variables. Iteration omits ``hostvars``, which would otherwise contain itself."""

    __slots__ = ()

    def __iter__(self) -> Iterator[str]:
        return (name for name in super().__iter__() if name != "hostvars")


def _aggregate(stats: Mapping[str, Any], name: str, value: Any) -> Any:
    if name not in stats:
        return value
    old = stats[name]
    if isinstance(old, Mapping) and isinstance(value, Mapping):
        return combine(old, value, recursive=True)
    same_type = any(isinstance(old, k) and isinstance(value, k) for k in (int, float, str, list))
    return old + value if same_type else old
