"""Read how playbooks log in to the servers of a rehearsal. Nothing here contacts a server."""

import getpass
import threading
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from types import SimpleNamespace
from typing import Any
from weakref import WeakKeyDictionary

from provision.cluster.inventories import description, passwords, source
from provision.cluster.model.declaration import Declaration
from provision.errors import ProvisionError, TemplateError
from provision.inventory import Host
from provision.inventory.rehearsal import Server
from provision.machines import rehearsal_passwords
from provision.machines.store import ClusterStore
from provision.runner.connections import resolver
from provision.runner.keywords import render_keyword
from provision.runner.options import RunOptions
from provision.templating import Scope, Templar
from provision.transport.target import Become, check_names

_USERS = ("ansible_user", "ansible_ssh_user")
_DECISIVE = (*_USERS, "ansible_connection", "remote_user", "connection")
_KEYWORDS = ("connection", "port", "remote_user", "become_method", "become_exe", "become_flags")

_by_machine: WeakKeyDictionary[ClusterStore, dict[str, list[Login]]] = WeakKeyDictionary()
_reading = threading.Lock()


@dataclass(frozen=True, slots=True, kw_only=True)
class Login:
    """How a playbook logs in to a host, and how it becomes root there.

    Parameters:
        is_named: whether a variable of the host names the user.
        is_implied: whether nothing names a user, so that ssh takes the local user's name.
        names_key: whether a setting names a private key.
    """

    host: str
    user: str
    port: int = 22
    password: str | None = field(default=None, repr=False)
    become: Become = field(default_factory=Become)
    is_named: bool = False
    is_implied: bool = False
    names_key: bool = False


class LoginReader:
    """Resolves logins like the runner does.

    Parameters:
        options: those of a run. The default has the settings and passwords of the command.
    """

    def __init__(
        self, store: ClusterStore, declaration: Declaration, options: RunOptions | None = None
    ) -> None:
        path, folder = declaration.inventory_machines[0].inventory, declaration.playbook_folder
        self.inventory = description.beside_playbook(store, path, folder)
        self.options = options or command_options(path)
        self._extra = {"playbook_dir": folder, **self.options.extra_vars}
        self._passwords = rehearsal_passwords.store_in(store.directory)
        self.templar = Templar(vault=self.inventory.vault, password_store=self._passwords)

    def scope(self, host: str, play_variables: Mapping[str, Any] = {}) -> Scope:
        """Return the variables of a host in a play."""
        extra = {**play_variables, **self._extra}
        own = self.inventory.hosts.get(host) or Host(host)
        return source.scope_of(
            self.inventory, own, extra, self.inventory.vault, password_store=self._passwords
        )

    def of_server(self, server: Server) -> list[Login]:
        """Return the login of each of a server's hosts, as the inventory has it."""
        logins = (self.of_host(server, host) for host in server.hosts)
        return [login for login in logins if login]

    def of_host(
        self,
        server: Server,
        host: str,
        keywords: Mapping[str, Any] = {},
        play_variables: Mapping[str, Any] = {},
    ) -> Login | None:
        """Return a host's login in a play, or None if only a run can tell it, or reject it."""
        scope = self.scope(host, play_variables)
        try:
            variables = self._rendered(scope, sorted(resolver.NAMES), scope)
            rendered = self._rendered(keywords, _KEYWORDS, scope)
            settings: Any = SimpleNamespace(**{**dict.fromkeys(resolver.KEYWORDS), **rendered})
            variables |= {"ansible_become": True, "ansible_become_user": "root"}
            target, become = resolver.resolve(host, variables, settings, self.options)
            user = target.user or server.users[host]
            check_names("machine", user)
        except ProvisionError:
            return None
        if target.connection != "ssh":
            return None
        return Login(
            host=host,
            user=user,
            port=target.port or server.port,
            password=target.password,
            become=become or Become(),
            is_named=any(variables.get(name) for name in _USERS),
            is_implied=not target.user and user == getpass.getuser(),
            names_key=bool(target.key_files),
        )

    def _rendered(
        self, values: Mapping[str, Any], names: Sequence[str], scope: Scope
    ) -> dict[str, Any]:
        """Render settings, and leave out the minor ones that need a run or a missing vault."""
        rendered = {}
        for name in names:
            try:
                if name not in values:
                    continue
                value = values[name]
                is_keyword = values is not scope
                if is_keyword:
                    value = render_keyword(value, scope, self.templar)
                rendered[name] = value
            except TemplateError:
                if name in _DECISIVE:
                    raise
        return rendered


def command_options(inventory: str) -> RunOptions:
    """Return the settings of connections in ansible.cfg, with the passwords of the command."""
    given = passwords.current()
    return replace(
        given.connection_defaults(inventory),
        extra_vars=given.variables,
        password=given.for_login(inventory),
        become_password=given.for_become(inventory),
    )


def of_machine(store: ClusterStore, declaration: Declaration, machine: str) -> list[Login]:
    """Return the inventory's logins to a machine. There are none if it cannot be read."""
    with _reading:
        if store not in _by_machine:
            _by_machine[store] = _read_all(store, declaration)
        return _by_machine[store].get(machine, [])


def _read_all(store: ClusterStore, declaration: Declaration) -> dict[str, list[Login]]:
    try:
        servers = description.of_cluster(store, declaration).imitated
        reader = LoginReader(store, declaration)
    except ProvisionError:  # `down` and `ssh` also have to work without the vault.
        return {}
    return {server.name: reader.of_server(server) for server in servers}
