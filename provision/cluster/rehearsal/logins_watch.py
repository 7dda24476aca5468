"""Look after the logins of a rehearsal while playbooks run.

A session of root stays open on each machine, like the second terminal of an administrator who
changes sshd. It tells where sshd listens afterwards, and why it refuses a login.
"""

import getpass
import os
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field, replace
from pathlib import Path

from provision import grouping
from provision.cluster.cluster import Cluster
from provision.cluster.connections import login_choice
from provision.cluster.connections.each_machine import on_each_machine, raise_failures
from provision.cluster.inventories.server_logins import Login, LoginReader, command_options
from provision.cluster.rehearsal import logins_playbooks, logins_program, network_host_names
from provision.cluster.rehearsal.logins import root_session
from provision.cluster.rehearsal.logins_program import Report, User
from provision.errors import LoginRefused, ProvisionError, TaskFailed, Unreachable
from provision.inventory.rehearsal import Rehearsal, Server
from provision.machines.driver import SSH_PORT
from provision.machines.ssh_greeting import ssh_problem
from provision.runner.options import RunOptions
from provision.transport.pool import SessionPool
from provision.transport.session import Session
from provision.transport.target import Target
from provision.waiting import attempts

_RESTART_TIMEOUT = 5.0
"""Seconds to wait for an sshd that the last task has reloaded."""
_ANY_ADDRESS = ("0.0.0.0", "*", "[::]")


class LockedOut(ProvisionError):
    """A playbook has closed the login that its next run needs."""

    exit_code = 2


@dataclass(slots=True)
class _Machine:
    """What is known about one machine.

    Parameters:
        console: the session of root that was opened before the run.
        first: the first login of the plays, for each host that has one.
        first_port: the first play's port, if sshd has moved there from the inventory's.
        unused: a user that exists only because nothing names one, and that no play begins with.
        choices: by host, the logins of which one has to work afterwards.
        by_password, as_root: the logins that could use their password, or become root, before.
    """

    server: Server
    console: Session | None = None
    report: Report | None = None
    is_in_plays: bool = False
    first_port: int | None = None
    first: list[Login] = field(default_factory=list)
    unused: list[str] = field(default_factory=list)
    choices: dict[str, list[Login]] = field(default_factory=dict)
    likely_ports: list[int] = field(default_factory=list)
    by_password: set[Login] = field(default_factory=set)
    as_root: set[Login] = field(default_factory=set)

    @property
    def users(self) -> list[str]:
        return list(dict.fromkeys(login.user for own in self.choices.values() for login in own))

    def user(self, name: str) -> User:
        return self.report.users.get(name, User()) if self.report else User()

    @property
    def closed_users(self) -> list[str]:
        """Return the users whom a setting of sshd, such as AllowUsers, probably refuses."""
        users = self.report.users if self.report else {}
        return [name for name, user in users.items() if user.obstacle.startswith("sshd has ")]


@contextmanager
def watching(
    cluster: Cluster, rehearsal: Rehearsal, playbooks: Sequence[Path], options: RunOptions
) -> Iterator[Watch]:
    """Add the first logins of playbooks. After the block, remember how to reach the machines.

    Parameters:
        options: the settings of the run's connections, its limit and its extra variables.
    """
    reader = LoginReader(cluster.store, cluster.declaration, options)
    with cluster.all_machines() as machines, SessionPool() as consoles:
        watch = Watch(machines, _machines(reader, rehearsal, playbooks))
        watch.add_playbooks_users(consoles)
        try:
            yield watch
        except ProvisionError:
            watch.follow()
            raise
        watch.follow()
        network_host_names.record(machines, consoles)


@contextmanager
def for_test(
    cluster: Cluster,
    rehearsal: Rehearsal,
    playbooks: Sequence[Path],
    user: str | None,
    limit: str = "",
) -> Iterator[Watch]:
    """Like ``watching``, for a run that ``require_logins`` follows. It gets -u and --limit."""
    options = command_options(cluster.declaration.inventory_machines[0].inventory)
    options = replace(options, remote_user=user or options.remote_user, limit=limit or None)
    with watching(cluster, rehearsal, playbooks, options) as watch:
        watch.try_logins()
        yield watch


def _machines(
    reader: LoginReader, rehearsal: Rehearsal, playbooks: Sequence[Path]
) -> dict[str, _Machine]:
    by_host = logins_playbooks.of_playbooks(reader, rehearsal, playbooks)
    machines = {}
    for server in rehearsal.imitated:
        machine = machines[server.name] = _Machine(server)
        plays = {host: own for host, own in by_host.items() if host in server.hosts}
        written = reader.of_server(server)
        machine.is_in_plays = bool(plays)
        machine.first = [own.logins[0] for own in plays.values() if own.logins[0]]
        machine.likely_ports = [port for own in plays.values() for port in own.ports]
        for login in written:
            in_plays = plays[login.host].logins if login.host in plays else [login]
            if login.is_named:
                machine.choices[login.host] = [login]
            elif all(in_plays) and (login.host in plays or not plays):
                machine.choices[login.host] = list(dict.fromkeys(filter(None, in_plays)))
        needed = {login.user for login in machine.first}
        needed |= {own.user for own in written if own.host not in plays or not own.is_implied}
        if machine.first:
            machine.unused = list({getpass.getuser()}.intersection(server.users.values()) - needed)
    return machines


class Watch:
    """The logins of all machines, from before a playbook's run until after it."""

    def __init__(self, cluster: Cluster, machines: dict[str, _Machine]) -> None:
        self._cluster = cluster
        self._machines = {name: own for name, own in machines.items() if name in cluster.endpoints}
        self._saved = dict(cluster.endpoints)
        self._followed: dict[str, Report | None] = {}

    def add_playbooks_users(self, consoles: SessionPool) -> None:
        """Open the consoles. Give a machine on which no playbook has run the first play's login."""
        login_choice.use_working(self._cluster, consoles, self._machines)
        self._save()

        def add(machine: _Machine) -> None:
            with suppress(Unreachable, TaskFailed):  # The run reports it if it needs the machine.
                machine.console = root_session(self._cluster, consoles, machine.server.name)
            if machine.console and machine.is_in_plays:
                port = machine.first[0].port if machine.first else machine.server.port
                result = logins_program.call(
                    machine.console,
                    "first-run",
                    accounts=logins_program.accounts(machine.first),
                    unused=machine.unused,
                    port=None if port == machine.server.port else port,
                )
                machine.first_port = result.get("port")

        self._on_each(add)

    def try_logins(self) -> None:
        """Find out before the run what ``require_logins`` can expect after it."""

        def try_all(machine: _Machine) -> None:
            target = self._cluster.target(machine.server.name)
            if machine.first_port and not self._cluster.endpoints[target.name].is_forwarded:
                target = target.at_port(machine.first_port)
            for login, *_ in machine.choices.values():
                if login.password and not login.names_key:
                    with suppress(ProvisionError):
                        sessions.get(_as_user(target, login, only_password=True))
                        machine.by_password.add(login)
                with suppress(ProvisionError):
                    only_password = login in machine.by_password
                    sessions.get(_as_user(target, login, only_password=only_password), login.become)
                    machine.as_root.add(login)

        with SessionPool() as sessions:
            self._on_each(try_all)

    def require_logins(self) -> None:
        """Open a new login to each host as its next run would, wherever sshd listens now.

        Raises:
            LockedOut: a login or its sudo no longer works.
        """
        problems: dict[str, list[tuple[Login, ProvisionError]]] = {}

        def check(machine: _Machine) -> None:
            if not machine.console and not machine.is_in_plays:  # It was unreachable before.
                return
            for _ in attempts(_RESTART_TIMEOUT, 1):
                found = problems[machine.server.name] = self._problems(machine, sessions)
                if not any(_is_silent(error) for _, error in found):
                    break

        self._find_sshd()
        with SessionPool() as sessions:
            self._on_each(check)
            silent = [n for n, found in problems.items() if any(_is_silent(e) for _, e in found)]
            self._choose_own_logins(sessions, [n for n in self._machines if n not in silent])
        self._followed = {name: machine.report for name, machine in self._machines.items()}
        if any(problems.values()):
            raise self._locked_out(problems)

    def follow(self) -> None:
        """Remember the port, the host keys and a user with which provision reaches each machine."""
        self._find_sshd()
        # Firewalls limit new connections, so a machine that has not changed gets none.
        changed = [
            name
            for name, machine in self._machines.items()
            if machine.console and self._followed.get(name, ()) != machine.report
        ]
        with SessionPool() as sessions:
            self._choose_own_logins(sessions, changed)

    def _on_each(self, act: Callable[[_Machine], None]) -> None:
        failures = on_each_machine(list(self._machines), lambda name: act(self._machines[name]))
        raise_failures(failures, "could not be prepared for the playbook")

    def _read_report(self, machine: _Machine) -> None:
        machine.report = None
        with suppress(ProvisionError):  # A reboot ends the console.
            if machine.console:
                own_users = login_choice.own_users(self._cluster, machine.server.name)
                users = dict.fromkeys((*machine.users, *own_users))
                machine.report = logins_program.report(machine.console, users)

    def _find_sshd(self) -> None:
        cluster = self._cluster

        def find(machine: _Machine) -> None:
            self._read_report(machine)
            name = machine.server.name
            endpoint = cluster.endpoints[name]
            if machine.report and machine.report.host_keys:
                is_same = set(machine.report.host_keys) == set(endpoint.host_keys)
                keys = endpoint.host_keys if is_same else tuple(machine.report.host_keys)
                endpoint = replace(endpoint, host_keys=keys)
            if machine.console and not endpoint.is_forwarded:
                endpoint = replace(endpoint, port=self._ports(machine)[0])
            cluster.endpoints[name] = endpoint

        self._on_each(find)
        self._save()

    def _ports(self, machine: _Machine) -> list[int]:
        """Return the ports at which a machine may answer, the most likely one first."""
        cluster, server = self._cluster, machine.server
        endpoint = cluster.endpoints[server.name]
        if endpoint.is_forwarded:
            return [endpoint.port]
        if machine.report:
            return machine.report.ports(endpoint.port, server.port) or [endpoint.port]
        for port in dict.fromkeys((endpoint.port, *machine.likely_ports)):
            if not ssh_problem(endpoint.address, port):
                return [port]
        with suppress(ProvisionError):  # The driver of containers can look inside.
            return [cluster.driver.endpoint(cluster.spec, server.name).port]
        return [endpoint.port]

    def _problems(
        self, machine: _Machine, sessions: SessionPool
    ) -> list[tuple[Login, ProvisionError]]:
        """Return the logins that fail. Use another port of sshd if a firewall closes the first."""
        name = machine.server.name
        endpoint, target = self._cluster.endpoints[name], self._cluster.target(name)
        problems: list[tuple[Login, ProvisionError]] = []
        for port in self._ports(machine) if machine.report else [endpoint.port]:
            results = (
                _failure(machine, sessions, target.at_port(port), logins)
                for logins in machine.choices.values()
            )
            problems = list(filter(None, results))
            if not any(_is_silent(error) for _, error in problems):
                self._cluster.endpoints[name] = replace(endpoint, port=port)
                break
        return problems

    def _choose_own_logins(self, sessions: SessionPool, names: Sequence[str]) -> None:
        self._save()  # The pinned host keys have the port in their names.
        users = {name: self._machines[name].users for name in names}
        closed_users = {name: self._machines[name].closed_users for name in names}
        login_choice.use_working(self._cluster, sessions, names, users, closed_users)
        self._save()

    def _save(self) -> None:
        endpoints = self._cluster.endpoints
        login_choice.save(self._cluster, [n for n in endpoints if endpoints[n] != self._saved[n]])
        self._saved = dict(endpoints)

    def _locked_out(self, problems: dict[str, list[tuple[Login, ProvisionError]]]) -> LockedOut:
        hosts: dict[tuple[str, str], list[str]] = {}
        hints = []
        for name, machine in self._machines.items():
            self._read_report(machine)
            endpoint = self._cluster.endpoints[name]
            for login, error in problems.get(name, ()):
                port = SSH_PORT if endpoint.is_forwarded else endpoint.port
                cause, hint = _explained(machine, login, error, endpoint.cluster_address, port)
                hosts.setdefault((login.user, cause), []).append(login.host)
                hints.append(hint)
                if endpoint.is_forwarded and _is_silent(error):
                    hints.append(
                        "only port 22 is forwarded to these machines, so allow it or use VMs"
                    )
        lines = [
            f"  {user} on {grouping.names(own)}: {cause}" for (user, cause), own in hosts.items()
        ]
        summary = "the playbook has locked out its own login, as it would on the servers:"
        return LockedOut("\n".join([summary, *lines]), hint="; ".join(dict.fromkeys(hints)))


def _as_user(target: Target, login: Login, *, only_password: bool) -> Target:
    # Without any key file, the keys of ssh-agent would be offered.
    keys = (os.devnull,) if only_password else target.key_files
    return replace(target, user=login.user, password=login.password, key_files=keys)


def _failure(
    machine: _Machine, sessions: SessionPool, target: Target, logins: Sequence[Login]
) -> tuple[Login, ProvisionError] | None:
    """Return the last of a host's logins with its error, or None if one of them works."""
    failures = []
    for login in reversed(logins):
        # The cluster's key must not hide that an operator with only a password is locked out.
        only_password = login in machine.by_password and not machine.user(login.user).has_key
        try:
            become = login.become if login in machine.as_root else None
            sessions.get(_as_user(target, login, only_password=only_password), become)
        except ProvisionError as error:
            failures.append((login, error))
        else:
            return None
    return failures[0]


def _is_silent(error: ProvisionError) -> bool:
    """Return whether a login has failed before any SSH server answered."""
    symptoms = ("connection refused", "no answer within", "cannot connect", "no SSH session within")
    return type(error) is Unreachable and any(symptom in error.message for symptom in symptoms)


def _explained(
    machine: _Machine, login: Login, error: ProvisionError, address: str, port: int
) -> tuple[str, str]:
    """Return the likely cause of a failed login, and a hint."""
    user = machine.user(login.user)
    if isinstance(error, TaskFailed):
        return error.message, (
            f"keep the {login.become.method} rule and the password of {login.user}, or put the "
            "new password into ansible_become_password"
        )
    if _is_silent(error):
        return _why_silent(machine.report, address, port)
    if "no common algorithm" in error.message:
        return "sshd offers no algorithm that provision's own SSH client has", (
            "OpenSSH may still log in to the servers; for a rehearsal, keep aes256-gcm@openssh.com "
            "in Ciphers and curve25519-sha256@libssh.org in KexAlgorithms"
        )
    cause = user.obstacle
    if not cause and login in machine.by_password and not user.has_key:
        change = "the password has changed" if user.allows_passwords else "sshd refuses passwords"
        cause = f"{change}, and the user has no authorized key"
    cause = cause or (
        "sshd refuses the login" if isinstance(error, LoginRefused) else error.message
    )
    if login.user == "root":
        return cause, (
            "if root's login is meant to close, set ansible_user to the user that the playbook "
            "creates, and give only its first play `vars: {ansible_user: root}` and "
            "`ignore_unreachable: true`"
        )
    return (
        cause,
        f"let {login.user} log in after the playbook, or name another user in ansible_user",
    )


def _why_silent(report: Report | None, address: str, port: int) -> tuple[str, str]:
    firewall_hint = (
        f"allow port {port} in the firewall; in a rehearsal, a rule for only another server, "
        "an interface or a named set does not match"
    )
    if report is None:
        return f"nothing answers on port {port}", f"check that sshd starts, and {firewall_hint}"
    addresses = {own for own, own_port in report.listening if own_port == port}
    if not addresses and not report.configured_ports:
        return "sshd does not run, because its configuration is not valid", (
            "give the task that writes it `validate: /usr/sbin/sshd -t -f %s`"
        )
    if not addresses:
        return "sshd does not run, or listens only on loopback", "keep the service ssh running"
    if addresses.isdisjoint((*_ANY_ADDRESS, address)):
        return f"sshd listens only on {', '.join(sorted(addresses))}", (
            "a rehearsal connects to the machine's own address, so add that to ListenAddress"
        )
    return f"sshd listens on port {port}, so a firewall probably blocks it", firewall_hint
