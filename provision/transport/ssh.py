"""SSH connections through Paramiko: TCP, host key, authentication, channels.

Functions import from ``paramiko`` itself. Importing its submodules in several threads at once can
fail, because they import each other.
"""

import contextlib
import logging
import shlex
import socket
import subprocess
import threading
import time
from collections.abc import Sequence
from typing import Any

lazy from fabric import Config, Connection
lazy from paramiko import Channel, SSHException, Transport
lazy from paramiko.agent import AgentRequestHandler

from provision.errors import Unreachable
from provision.transport import children, known_hosts, login_errors
from provision.transport.authenticate import authenticate
from provision.transport.channel import limited
from provision.transport.logins import Deadline
from provision.transport.openssh import DEAD_AFTER, KEEPALIVE, Settings
from provision.transport.route import Hop, route
from provision.transport.target import Target

# These algorithms are the fastest with hardware support. CBC, 3DES, MD5 and SHA-1 are outdated.
CIPHERS = (
    "aes128-gcm@openssh.com",
    "aes128-ctr",
    "aes256-gcm@openssh.com",
    "aes256-ctr",
    "aes192-ctr",
)
MACS = (
    "hmac-sha2-256-etm@openssh.com",
    "hmac-sha2-512-etm@openssh.com",
    "hmac-sha2-256",
    "hmac-sha2-512",
)
KEX_FIRST = ("curve25519-sha256@libssh.org", "ecdh-sha2-nistp256")

# Without a handler, Python would print Paramiko's tracebacks.
logging.getLogger("paramiko").addHandler(logging.NullHandler())


class SshChannel:
    """Implements ``channel.Channel`` over one SSH channel."""

    def __init__(self, channel: Channel) -> None:
        self._channel = channel

    def recv(self, timeout: float) -> bytes:
        # This timeout also applies to send(), which handles it.
        self._channel.settimeout(timeout)
        return self._channel.recv(1 << 18)

    def send(self, data: bytes | memoryview) -> None:
        view = memoryview(data)
        while view:
            try:
                sent = self._channel.send(view[: 1 << 18])  # type: ignore[arg-type]
            except TimeoutError:
                continue
            if not sent:
                raise ConnectionResetError("the channel is closed")
            view = view[sent:]

    def exit_status(self, timeout: float) -> int | None:
        if not self._channel.status_event.wait(timeout):
            return None
        status = self._channel.exit_status
        return None if status < 0 else status

    def close(self) -> None:
        with contextlib.suppress(OSError, EOFError):
            self._channel.close()


class _PromptSocket(socket.socket):
    """A TCP socket on Linux that acknowledges data at once until the first program has started.

    Until then, sshd holds back a small packet while the previous one is not acknowledged, and
    Linux delays that by 40 ms. It also resets TCP_QUICKACK by itself, so each read sets it again.
    """

    is_logging_in = True

    def recv(self, size: int, flags: int = 0, /) -> bytes:
        data = super().recv(size, flags)
        if self.is_logging_in:
            with contextlib.suppress(OSError):  # Some sandboxes lack the option.
                self.setsockopt(socket.IPPROTO_TCP, socket.TCP_QUICKACK, 1)
        return data


class SshConnection:
    """Implements ``channel.Connection`` over SSH.

    Parameters:
        hops: the SSH servers on the way, if they are already known.

    Raises:
        Unreachable: the name cannot be resolved, the connection is refused or times out, the host
            key is wrong, or the login is denied.
    """

    def __init__(self, target: Target, hops: Sequence[Hop] = ()) -> None:
        self._target = target
        hops = hops or route(target, through_ssh=True)
        self._proxy: children.Child | None = None
        self._transports: list[Transport] = []
        try:
            for hop in hops:
                self._transports.append(self._connect(hop, Deadline(target.connect_timeout)))
        except BaseException:
            self.close()
            raise
        self.user = hops[-1].user
        self.where = hops[-1].where
        self._hop = hops[-1]

    @property
    def alive(self) -> bool:
        return all(transport.is_active() for transport in self._transports)

    def start(self, argv: Sequence[str]) -> SshChannel:
        try:
            channel = self._transports[-1].open_session(timeout=self._target.connect_timeout)
            channel.set_combine_stderr(True)
            if self._hop.forward_agent:
                AgentRequestHandler(channel)
            command = shlex.join(argv)
            with limited(DEAD_AFTER, channel.close):
                channel.exec_command(command)  # nosec B601 # quoted
        except (SSHException, OSError, EOFError) as error:
            raise Unreachable(
                f"{self.where}: the server refuses to start a program: "
                f"{str(error) or 'it closed the connection'}",
                host=self._target.name,
                hint="its sshd may limit sessions (MaxSessions) or force a command",
            ) from None
        if isinstance(sock := self._transports[0].sock, _PromptSocket):
            sock.is_logging_in = False
        return SshChannel(channel)

    def runner(self) -> object:
        hop = self._hop
        connection = Connection(hop.address, user=hop.user, port=hop.port, config=Config(lazy=True))
        connection.transport = self._transports[-1]
        return connection

    def close(self) -> None:
        for transport in reversed(self._transports):
            # Wakes Paramiko's thread, which otherwise only checks every 0.1 s.
            with contextlib.suppress(OSError, AttributeError):
                transport.sock.shutdown(socket.SHUT_RDWR)
            transport.close()
        if self._proxy is not None:
            children.stop(self._proxy)

    def _connect(self, hop: Hop, deadline: Deadline) -> Transport:
        first_server = (hop.proxy, 0) if hop.proxy else (hop.address, hop.port)
        with deadline.turn_at(*first_server, self._target.name) as server:
            try:
                sock = self._socket(hop, deadline)
            except Unreachable as error:
                server.silent(error)
                raise
            with deadline.turn():
                try:
                    return self._log_in(hop, sock, deadline)
                except Unreachable as error:
                    if deadline.over and not hop.proxy:
                        server.silent(error)
                    raise

    def _log_in(self, hop: Hop, sock: Any, deadline: Deadline) -> Transport:
        transport: Transport | None = None
        try:
            transport = _transport(hop, sock)
            _exchange_keys(transport, deadline, self._target.connect_timeout)
            known_hosts.check_host_key(hop, transport.get_remote_server_key(), self._target.name)
            # The server has answered, so allow the full timeout for authentication.
            transport.auth_timeout = self._target.connect_timeout
            authenticate(transport, hop, self._target.name)
            transport.set_keepalive(KEEPALIVE)
        except (SSHException, OSError, EOFError) as error:
            _discard(transport, sock)
            raise self._login_error(hop, error, deadline) from None
        except BaseException:
            _discard(transport, sock)
            raise
        return transport

    def _socket(self, hop: Hop, deadline: Deadline) -> Any:
        if self._transports:
            try:
                return self._transports[-1].open_channel(
                    "direct-tcpip", (hop.address, hop.port), ("", 0), timeout=deadline.left
                )
            except (SSHException, EOFError) as error:
                raise Unreachable(
                    f"{hop.where}: the jump host cannot reach it: {error}",
                    host=self._target.name,
                    hint="check the address as seen from the jump host, and that its sshd "
                    "allows TCP forwarding",
                ) from None
        if hop.proxy_command:
            return self._start_proxy(hop.proxy_command)
        # A str would make Python import the IDNA codec, which takes 3 ms.
        address: Any = hop.address.encode() if hop.address.isascii() else hop.address
        for attempts_left in range(max(1, hop.attempts) - 1, -1, -1):
            try:
                sock = socket.create_connection((address, hop.port), deadline.left)
                break
            except OSError as error:
                if not attempts_left or deadline.left <= 1:
                    raise _connection_error(hop, error, self._target) from None
                time.sleep(1)
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        if hasattr(socket, "TCP_USER_TIMEOUT"):
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, DEAD_AFTER * 1000)
        if hasattr(socket, "TCP_QUICKACK"):
            timeout = sock.gettimeout()
            sock = _PromptSocket(fileno=sock.detach())
            sock.settimeout(timeout)
        return sock

    def _start_proxy(self, command: str) -> socket.socket:
        """Run a ProxyCommand, and return a socket that is connected to it."""
        ours, theirs = socket.socketpair()
        self._proxy_errors = children.private_path()
        with theirs, self._proxy_errors.open("wb") as errors:
            self._proxy = children.start(
                ["/bin/sh", "-c", "exec " + command], stdin=theirs, stdout=theirs, stderr=errors
            )
        return ours

    def _proxy_log(self) -> str:
        """Return the messages of a ProxyCommand that has failed."""
        if self._proxy is None:
            return ""
        with contextlib.suppress(subprocess.TimeoutExpired):
            if self._proxy.wait(1):
                return self._proxy_errors.read_text(errors="replace")
        return ""

    def _login_error(self, hop: Hop, error: Exception, deadline: Deadline) -> Unreachable:
        if log := self._proxy_log():
            settings = Settings(
                user=hop.user, hostname=hop.address, port=str(hop.port), proxycommand=str(hop.proxy)
            )
            return login_errors.login_error(self._target, log, settings, is_from_proxy=True)
        text = str(error) or type(error).__name__
        if deadline.over or isinstance(error, TimeoutError):
            reason = f"no SSH session within {self._target.connect_timeout:g} s: {text}"
            hint = "the host may be starting or overloaded; raise the timeout (-T) if it is slow"
        elif "banner" in text or "protocol version" in text:
            reason = "the service on this port is not SSH"
            hint = "check the port; a machine that is just starting closes connections too"
        elif "Incompatible" in text:
            reason = f"no common algorithm with its SSH server: {text}"
            hint = "the server offers only outdated algorithms; update it"
        else:
            reason = f"the SSH handshake failed: {text}"
            hint = "try `ssh -v` with the same address"
        return Unreachable(f"{hop.where}: {reason}", hint=hint, host=self._target.name)


def load() -> None:
    """Import Paramiko, which takes a tenth of a second."""
    import paramiko  # noqa: F401, PLC0415


def _transport(hop: Hop, sock: Any) -> Transport:
    transport = Transport(sock)
    options = transport.get_security_options()
    options.ciphers = [name for name in CIPHERS if name in options.ciphers]
    options.digests = [name for name in MACS if name in options.digests]
    preferred_kex = [name for name in KEX_FIRST if name in options.kex]
    options.kex = preferred_kex + [name for name in options.kex if name not in preferred_kex]
    options.key_types = known_hosts.preferred_types(
        known_hosts.pinned_keys(hop), list(options.key_types)
    )
    return transport


def _exchange_keys(transport: Transport, deadline: Deadline, extra_time: float) -> None:
    """Exchange keys with a server. Raises SSHException, OSError or EOFError.

    Parameters:
        extra_time: seconds to add to the deadline if the server is slow but has answered.
    """
    transport.banner_timeout = deadline.left
    transport.handshake_timeout = deadline.left + extra_time
    ended = threading.Event()
    transport.start_client(ended)
    if not ended.wait(deadline.left):
        if not transport.remote_version:
            raise TimeoutError("the server does not answer")
        deadline.extend(extra_time)
        if not ended.wait(deadline.left):
            raise TimeoutError("the server answers, but does not finish the key exchange")
    if not transport.is_active():
        raise transport.get_exception() or EOFError("the server closed the connection")


def _discard(transport: Transport | None, sock: Any) -> None:
    if transport is not None:
        transport.close()
    with contextlib.suppress(OSError):
        sock.close()


def _connection_error(hop: Hop, error: OSError, target: Target) -> Unreachable:
    if isinstance(error, socket.gaierror):
        reason = f"cannot resolve '{hop.address}': {error.strerror}"
        hint = "check the spelling, or set ansible_host to an address"
    elif isinstance(error, TimeoutError):
        reason = f"no answer within {target.connect_timeout:g} s"
        hint = "check that the machine is running and that its firewall allows the port"
    elif isinstance(error, ConnectionRefusedError):
        reason = "connection refused"
        hint = "the machine is up, but no SSH server listens on that port"
    else:
        reason = f"cannot connect: {error.strerror or error}"
        hint = "check the address and this machine's network"
    return Unreachable(f"{hop.where}: {reason}", hint=hint, host=target.name)
