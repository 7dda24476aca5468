"""Ask the user's ssh how it reaches a server, and log in with it.

Only ssh knows what a destination means, so nothing here reads its configuration files.
"""

import dataclasses
import functools
import os
import re
import shlex
import shutil
import subprocess
import tempfile
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from provision import hostport, processes
from provision.errors import MachineError, UsageError
from provision.machines.destination import Destination, is_ip_address
from provision.machines.driver import Endpoint
from provision.machines.installing import how_to_install
from provision.terminal import clean
from provision.transport import openssh
from provision.transport.target import Target

Settings = Mapping[str, Sequence[str]]
"""The values of each keyword in the output of ``ssh -G``."""

TIMEOUT = 60
"""Seconds for a whole login, through all jump hosts."""

_NO_LOGIN = 255
_UNWANTED_FLAGS = tuple(f"-{letter}" for letter in "AEJMNOSWfqtvy")
"""Flags that would hide the log, skip the command or the key exchange, or override an option."""
_MARK = "provision-connection"
_MARKED_LINE = re.compile(rf"{_MARK} ?(.*)\n")
_SHOWN_KEY = re.compile(r"^debug1: Server host (?:key|certificate): (\S+) (SHA256:[\w+/]+)", re.M)

_SESSION = (
    "BatchMode=yes",
    # An open connection of the user would skip the key exchange.
    "ControlPath=none",
    "ClearAllForwardings=yes",
    "FingerprintHash=sha256",
    "ForwardAgent=no",
    "ForwardX11=no",
    "LogLevel=DEBUG3",
    "PermitLocalCommand=no",
    "RemoteCommand=none",
    "RequestTTY=no",
    "UpdateHostKeys=no",
)

PINNED_ONLY = (
    f"GlobalKnownHostsFile={os.devnull}",
    "CheckHostIP=no",
    "NoHostAuthenticationForLocalhost=no",
    "UpdateHostKeys=no",
    "VerifyHostKeyDNS=no",
)
"""Options with which ssh trusts only the keys in ``UserKnownHostsFile``, and leaves it as it is."""

LOGIN_SETTINGS = (
    *("proxyjump", "proxycommand", "proxyusefdpass", "addressfamily", "bindaddress"),
    *("bindinterface", "identityfile", "identitiesonly", "identityagent", "certificatefile"),
    *("pkcs11provider", "securitykeyprovider", "gssapiauthentication", "ciphers", "macs"),
    *("kexalgorithms", "pubkeyacceptedalgorithms", "preferredauthentications"),
)
"""The keywords of ``Endpoint.ssh_settings``: those that decide whether a login succeeds."""


@dataclass(frozen=True, slots=True)
class Attempt:
    """The result of one connection.

    Parameters:
        process: the exit code and the output of the command.
        log: ssh's debug log. The messages of jump hosts are in ``process.stderr``.
        local_address: the server's side of the connection; empty without a login.
    """

    process: subprocess.CompletedProcess[str]
    log: str
    local_address: str = ""

    @property
    def is_logged_in(self) -> bool:
        return self.process.returncode != _NO_LOGIN

    @property
    def shown_key(self) -> tuple[str, str] | None:
        """The type and the fingerprint of the server's host key, or None if it did not answer."""
        match = _SHOWN_KEY.search(self.log)
        return (match[1].removesuffix("-cert-v01@openssh.com"), match[2]) if match else None

    @property
    def reason(self) -> str:
        """Why the connection failed. A proxy's message says more than ssh's, which follows it."""
        own = [line for line in self.log.splitlines() if not re.match(r"debug\d|OpenSSH_|$", line)]
        others = [
            line
            for line in self.process.stderr.splitlines()
            if line.strip() and not line.startswith(("debug", "stdio forwarding failed"))
        ]
        lines = own if self.shown_key or not others else others
        return clean(lines[-1].strip()) if lines else f"exit code {self.process.returncode}"


@dataclass(frozen=True, slots=True)
class UserSsh:
    """The user's ssh, for one server.

    Parameters:
        name: the server's name in messages.
        arguments, key_file, jump_hosts: what the user has set apart from ssh's configuration.
    """

    name: str
    destination: Destination
    arguments: tuple[str, ...] = ()
    key_file: Path | None = None
    jump_hosts: tuple[str, ...] = ()

    @classmethod
    def of(cls, name: str, endpoint: Endpoint) -> UserSsh:
        """Return the ssh that reaches a stored server."""
        destination = Destination(endpoint.address, endpoint.user, endpoint.port)
        return cls(
            name,
            Destination.parse(endpoint.destination) if endpoint.destination else destination,
            tuple(endpoint.ssh_arguments),
            endpoint.key_file,
            tuple(endpoint.jump_hosts),
        )

    def as_user(self, user: str) -> UserSsh:
        return dataclasses.replace(self, destination=self.destination._replace(user=user))

    def __str__(self) -> str:
        """Return the command with which the user can try the same login, without secrets."""
        words = (word for word in openssh.for_display(self._words()) if word != "--")
        return shlex.join(["ssh", *words])

    def settings(self) -> Settings:
        """Return what ssh would use for this server. This opens no connection.

        Raises:
            UsageError: ssh refuses its configuration or the arguments.
        """
        if is_installed():
            return _settings(self._words(), self.name)
        host, user, port = self.destination
        return {"hostname": [host], "user": [user or "root"], "port": [str(port or 22)]}

    def endpoint(self) -> Endpoint:
        """Return the server's endpoint, without host keys and without a cluster address."""
        settings, defaults = self.settings(), default_settings()
        host, user, port = self.destination
        if self.values("-l", "user"):
            user = settings["user"][0]
        if self.values("-p", "port"):
            port = int(settings["port"][0])
        timeout = settings.get("connecttimeout", [""])[0]
        return Endpoint(
            address=settings["hostname"][0],
            user=settings["user"][0],
            port=int(settings["port"][0]),
            key_file=self.key_file,
            jump_hosts=self.jump_hosts,
            connect_timeout=int(timeout) if timeout.isdigit() and int(timeout) else 10,
            destination=str(Destination(host, user, port)),
            ssh_arguments=self.arguments,
            ssh_settings=tuple(
                f"{keyword} {value}"
                for keyword in LOGIN_SETTINGS
                if settings.get(keyword) != defaults.get(keyword)
                for value in settings.get(keyword, ())
            ),
        )

    def attempt(self, command: str, *options: str) -> Attempt:
        """Connect, and run a command if the login succeeds.

        Parameters:
            options: as for ``-o``. They win over the user's, and do not apply to jump hosts.

        Raises:
            UsageError: ssh is not installed.
            MachineError: ssh did not finish in time.
        """
        if not is_installed():
            raise UsageError("the program ssh is missing", hint=how_to_install("ssh"))
        own = [*options, *_SESSION]
        settings = self.settings()
        is_pinned = any(option.startswith("HostKeyAlias=") for option in options)
        if is_pinned and settings.get("knownhostscommand", ["none"])[0] != "none":
            own.append("KnownHostsCommand=none")  # Older versions of ssh lack this setting.
        if settings.get("connecttimeout", ["none"])[0] == "none":
            own.append("ConnectTimeout=10")
        script = f"sh -c 'echo {_MARK} $SSH_CONNECTION'; {command}"
        # Files instead of pipes, which a jump host's background process could keep open.
        with tempfile.TemporaryDirectory(prefix="provision-") as folder:
            files = [Path(folder, name) for name in ("stdout", "stderr", "log")]
            files[2].touch()
            argv = ["ssh", "-E", str(files[2]), *(f"-o{option}" for option in own)]
            argv += self._connecting_words()
            try:
                with files[0].open("wb") as stdout, files[1].open("wb") as stderr:
                    code = processes.run(
                        [*argv, script],
                        stdout=stdout,
                        stderr=stderr,
                        timeout=TIMEOUT,
                    ).returncode
            except subprocess.TimeoutExpired:
                raise MachineError(
                    f"the server did not answer within {TIMEOUT} seconds",
                    host=self.name,
                    hint=f"run `{self}` to see where it waits",
                ) from None
            output, errors, log = (file.read_text("utf-8", errors="replace") for file in files)
        marked = _MARKED_LINE.search(output)
        address = "".join(marked[1].split()[2:3]) if marked else ""
        process = subprocess.CompletedProcess(
            command, code, _MARKED_LINE.sub("", output, count=1), errors
        )
        return Attempt(process, log, address if is_ip_address(address) else "")

    def no_login(self, attempt: Attempt) -> MachineError:
        """Return the error for an attempt that did not log in."""
        if attempt.shown_key:
            return MachineError(
                f"cannot log in: {attempt.reason}",
                host=self.name,
                hint=f"make `{self}` work without a password",
            )
        endpoint = self.endpoint()
        if not endpoint.proxy:
            return MachineError(
                f"no SSH server at {place(endpoint)}: {attempt.reason}",
                host=self.name,
                hint="check whether the address is correct, the server is on, and a firewall "
                f"blocks port {endpoint.port}; then run the same command again",
            )
        if "Host key verification failed" in attempt.process.stderr:
            has_changed = "HAS CHANGED" in attempt.process.stderr
            problem = "contradicts" if has_changed else "is not in"
            return MachineError(
                f"cannot reach {place(endpoint)}: the host key of a jump host {problem} your "
                "known_hosts",
                host=self.name,
                hint=f"run `{self}`, and compare the fingerprint with the jump host's own",
            )
        return MachineError(
            f"cannot reach {place(endpoint)}: {attempt.reason}",
            host=self.name,
            hint=f"make `{self}` work without a password",
        )

    def values(self, flag: str, keyword: str = "") -> list[str]:
        """Return the arguments' values of a flag, and of the setting with the same meaning."""
        pairs = openssh.split_arguments(self.arguments)
        pairs = [openssh.split_setting(pair[1]) if pair[0] == "-o" else pair for pair in pairs]
        return [value.strip('"') for name, value in pairs if name in (flag, keyword)]

    def _words(self) -> list[str]:
        host, user, port = self.destination
        words = ["-p", str(port)] if port else []
        words += ["-i", str(self.key_file)] if self.key_file else []
        words += ["-J", ",".join(self.jump_hosts)] if self.jump_hosts else []
        if (
            user and self.arguments
        ):  # ssh uses the first value that it gets, and reads `user@` last.
            return [*words, "-l", user, *self.arguments, "--", host]
        return [*words, *self.arguments, "--", f"{user}@{host}" if user else host]

    def _connecting_words(self) -> list[str]:
        """Return arguments that log in as the cluster's sessions will."""
        jumps = self.jump_hosts or "".join(self.values("-J", "proxyjump")[:1]).split(",")
        kept = openssh.without(self.arguments, _UNWANTED_FLAGS)
        arguments = (*kept, *(("-o", "IdentitiesOnly=yes") if self.key_file else ()))
        words = dataclasses.replace(self, arguments=arguments, jump_hosts=())._words()
        if jumps[0].lower() in ("", "none"):
            return words
        keys = [
            *([str(self.key_file)] if self.key_file else []),
            *self.values("-i", "identityfile"),
        ]
        config = next(reversed(self.values("-F")), None)
        target = Target(self.name, key_files=tuple(keys), ssh_config=config)
        return [f"-oProxyCommand={openssh.proxy_command(target, jumps)}", *words]


def is_installed() -> bool:
    return shutil.which("ssh") is not None


def place(endpoint: Endpoint) -> str:
    """Return where a server is, for messages. A ProxyCommand may contain a secret."""
    text = hostport.join(endpoint.address, endpoint.port)
    if f"proxycommand {endpoint.proxy}" in endpoint.ssh_settings:
        return f"{text} behind its ProxyCommand"
    return f"{text} behind {endpoint.proxy}" if endpoint.proxy else text


def default_settings() -> Settings:
    """Return ssh's settings without any configuration."""
    program = shutil.which("ssh")
    return _defaults_of(program) if program else {}


@functools.cache
def _defaults_of(program: str) -> Settings:
    return _settings(["-F", os.devnull, "localhost"], None, program)


def _settings(words: Sequence[str], name: str | None, program: str = "ssh") -> Settings:
    """Parse the output of ``ssh -G``: https://man.openbsd.org/ssh#G"""
    try:
        process = processes.run(
            [program, "-G", "-T", *words],
            capture_output=True,
            text=True,
            errors="replace",
            timeout=TIMEOUT,
        )
    except subprocess.TimeoutExpired:
        raise UsageError(
            f"ssh did not read its configuration within {TIMEOUT} seconds",
            host=name,
            hint="check the commands of `Match exec` in it",
        ) from None
    settings: dict[str, list[str]] = {}
    for line in process.stdout.splitlines():
        keyword, _, value = line.partition(" ")
        settings.setdefault(keyword, []).append(value)
    if process.returncode or not settings.keys() >= {"hostname", "user", "port"}:
        reason = (process.stderr.strip().splitlines() or [f"exit code {process.returncode}"])[0]
        raise UsageError(
            f"ssh refuses its configuration or arguments: {clean(reason)}",
            host=name,
            hint="correct them, then run the same command again",
        )
    return settings
