"""The address and settings of a connection, independent of inventories."""

import re
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from typing import Protocol

from provision.errors import UsageError

CONNECTIONS = ("ssh", "local")
SSH_ALIASES = ("smart", "paramiko", "paramiko_ssh")
"""Ansible's other names for ssh."""

CLIENTS = ("auto", "openssh", "paramiko")

BECOME_METHODS = ("sudo", "su")
"""The methods that need no plugin of Ansible."""
BECOME_PLUGINS = ("doas", "dzdo", "ksu", "machinectl", "pbrun", "pfexec", "pmrun", "sesu", "sudosu")
"""The plugins of community.general that Ansible also knows by these short names."""

FORWARD_AGENT = "forwardagent yes"
"""The only entry of ``Target.ssh_options`` that lets a node use ssh-agent."""

# Only characters without a special meaning in shells, ssh_config and command-line options.
_HOST = re.compile(r"(?!-)[\w.:%-]+")
_USER = re.compile(r"(?!-)[\w.@+\\-]+")
_JUMP = re.compile(r"(?:ssh://)?(?:([^@\s]+)@)?(\[[^\]]+\]|[^:@\s\[\]]+)(?::(\d+))?/?")


def check_names(host: str, user: str | None = None) -> None:
    """Refuse names that could inject commands or options into a command line or ssh_config.

    Raises:
        UsageError: a name is invalid.
    """
    if not _HOST.fullmatch(host):
        raise UsageError(
            f"{host!r} cannot be a host name or address",
            hint="use letters, digits, '.', '-', '_', ':' and '%', and no '-' at the beginning",
        )
    if user is not None and not _USER.fullmatch(user):
        raise UsageError(
            f"{user!r} cannot be a user name",
            hint="use letters, digits, '.', '-', '_', '@' and '+', and no '-' at the beginning",
        )


def split_jump(text: str) -> tuple[str | None, str, int | None]:
    """Return the user, host and port of a jump host. Raises UsageError."""
    parts = _JUMP.fullmatch(text)
    if not parts:
        raise UsageError(f"{text!r} is not a jump host", hint="write it as [user@]host[:port]")
    user, host, port = parts.groups()
    host = host.strip("[]")
    check_names(host, user)
    return user, host, int(port) if port else None


@dataclass(frozen=True, slots=True)
class Become:
    """Another user on the node.

    Parameters:
        user: the name of the user.
        method: ``sudo`` or ``su``.
        password: sent over stdin, never in arguments.
        flags: options for sudo (default: ``-H``) or su, quoted as in a shell.
        program: the program to run, if it differs from ``method``. It may have arguments.
        plugin: builds the command of any other method.
        directory: the folder in which sudo starts.
        prompts: further password prompts of su, without their colon.
    """

    user: str = "root"
    method: str = "sudo"
    password: str | None = field(default=None, repr=False)
    flags: str | None = None
    program: str = ""
    plugin: Elevator | None = None
    directory: str | None = None
    prompts: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class PrivateKey:
    """A private key in the format of OpenSSH or PEM. It exists only in memory."""

    text: str = field(repr=False)
    passphrase: str | None = field(default=None, repr=False)


class Elevator(Protocol):
    """Builds the commands of a become method. Equal objects build equivalent ones."""

    def wrap(self, argv: Sequence[str]) -> tuple[str, str]:
        """Return a shell command, and its password prompt. That is "" if it asks on a terminal."""
        ...


class CommandRunner(Protocol):
    """Runs commands on one host. Equal objects reach the same host in the same way."""

    def run(self, command: str, stdin: bytes) -> tuple[int, bytes, bytes]:
        """Run a shell command. Return its status and output. Raises Unreachable or TaskFailed."""
        ...


@dataclass(frozen=True, slots=True)
class Target:
    """One way to reach one host.

    Parameters:
        name: the host's name in the inventory, for messages.
        connection: ``ssh``, ``local``, or the name of a connection plugin.
        address: host name or IP address. Default: the name.
        port, user: None uses ssh_config, or else port 22 and the current user.
        key_files: private keys to offer, in order. If empty, the keys from ssh_config, ssh-agent
            and ~/.ssh are used.
        known_hosts: a file with pinned host keys. None uses ssh_config or ~/.ssh/known_hosts.
        host_key_checking: whether to check the host key. Only the user can turn this off.
        ssh_config: a configuration file to use instead of ~/.ssh/config. With ``os.devnull``,
            the user's configuration only applies to jump hosts.
        jump_hosts: ``[user@]host[:port]``, in order.
        ssh_options: lines of ssh_config that take precedence over all other settings.
        python: the interpreter on the node.
        directory: the working directory of a local agent.
        plugin: the connection plugin, if ``connection`` names one.
        connect_timeout: seconds to wait for each step of a login: the server's first answer, the
            key exchange, and the authentication. Targets that differ only in this share a
            connection.
        client: ``openssh`` for the system's ssh, or ``paramiko``. ``auto`` means the system's ssh,
            unless it is missing or there is a password or a ``private_key``. Dask workers always
            use Paramiko.
        ssh_arguments: the user's further options of ssh. The other fields take precedence.
        ssh_executable: the name or path of the system's ssh.
        private_key: the only key to offer to the host itself. Only Paramiko can use it.
    """

    name: str
    connection: str = "ssh"
    address: str = ""
    port: int | None = None
    user: str | None = None
    password: str | None = field(default=None, repr=False)
    key_files: tuple[str, ...] = ()
    known_hosts: str | None = None
    host_key_checking: bool = True
    ssh_config: str | None = None
    jump_hosts: tuple[str, ...] = ()
    ssh_options: tuple[str, ...] = ()
    python: str = "/usr/bin/python3"
    directory: str | None = None
    plugin: CommandRunner | None = None
    connect_timeout: float = field(default=10.0, compare=False)
    client: str = "auto"
    ssh_arguments: tuple[str, ...] = ()
    ssh_executable: str = "ssh"
    private_key: PrivateKey | None = None

    def at_port(self, port: int) -> Target:
        """Return the way to another port of the same server, which has the same pinned keys."""
        if port == self.port or self.port in (None, 22):  # A pin without a port applies to all.
            return replace(self, port=port)
        alias = f"HostKeyAlias=[{self.address}]:{self.port}"
        return replace(self, port=port, ssh_options=(*self.ssh_options, alias))
