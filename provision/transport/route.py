"""Find the SSH servers on the way to a target, and the settings that Paramiko needs for them.

The system's ssh reads the user's configuration (``ssh -G``). Only a machine without it falls back
on Paramiko's own reader, which knows neither Include nor most forms of Match.
"""

import dataclasses
import getpass
import os
import re
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

lazy from paramiko import ConfigParseError, SSHConfig

from provision import hostport
from provision.errors import Location, UsageError
from provision.transport import lazy_invoke, openssh
from provision.transport.openssh import Settings
from provision.transport.target import FORWARD_AGENT, PrivateKey, Target, check_names

DEFAULT_KEYS = ("id_ed25519", "id_ecdsa", "id_rsa")
MAX_HOPS = 8


@dataclass(frozen=True, slots=True)
class Hop:
    """A jump host or the target's own SSH server, with all its settings.

    Parameters:
        name: its name in known_hosts, which is its address unless HostKeyAlias is set.
        key_files: the private keys to offer, in order.
        use_agent: also offer the keys in ssh-agent.
        known_hosts: the files with pinned keys.
        check_key: whether to check the host key. Only the user can turn this off.
        attempts: how many times to try to connect, with a pause of one second.
        forward_agent: let the server use ssh-agent. Only options of this run can enable this,
            because a configuration file for other programs must not expose keys to nodes.
        proxy_command: a command that connects to the server, instead of TCP.
        proxy: names the proxy in a way that is the same for all hosts behind it.
        has_alias: ``name`` is a HostKeyAlias, which stands in known_hosts without a port.
        private_key: a key to offer before ``key_files``.
    """

    address: str
    port: int
    user: str
    name: str
    key_files: tuple[Path, ...]
    use_agent: bool
    known_hosts: tuple[Path, ...]
    check_key: bool = True
    password: str | None = dataclasses.field(default=None, repr=False)
    proxy_command: str | None = None
    attempts: int = 1
    forward_agent: bool = False
    proxy: str | None = None
    has_alias: bool = False
    private_key: PrivateKey | None = None

    @property
    def known_port(self) -> int:
        """The port in known_hosts."""
        return 22 if self.has_alias else self.port

    @property
    def where(self) -> str:
        return f"{self.user}@{hostport.join(self.address, self.port)}"


def route(target: Target, *, through_ssh: bool = False) -> list[Hop]:
    """Return the hops to a target in order. The last one is the target.

    Parameters:
        through_ssh: leave the jump hosts to the system's ssh, if it is installed and they
            need not be offered a key that exists only in memory.

    Raises:
        UsageError: an ssh_config or jump host is invalid, or a name is unsafe in a ProxyCommand.
    """
    try:
        return _route(target, through_ssh)
    except UsageError as error:
        error.host = error.host or target.name
        raise


def _route(target: Target, through_ssh: bool) -> list[Hop]:
    settings = _settings(dataclasses.replace(target, jump_hosts=()))
    hop = _hop(target, settings)
    configured_jumps = settings.given("proxyjump")
    jumps: Sequence[str] = target.jump_hosts
    if not jumps and configured_jumps and hop.proxy_command is None:
        jumps = [part.strip() for part in configured_jumps.split(",")]
    if len(jumps) > MAX_HOPS:
        raise UsageError(f"more than {MAX_HOPS} jump hosts")
    if jumps and through_ssh and not target.private_key and openssh.is_installed(target):
        command = _expand(openssh.proxy_command(target, jumps), target, settings)
        return [dataclasses.replace(hop, proxy_command=command, proxy=jumps[0])]
    if jumps:
        hop = dataclasses.replace(hop, proxy_command=None, proxy=None)
    return [*(_jump(target, jump) for jump in jumps), hop]


def _jump(target: Target, text: str) -> Hop:
    # Jump hosts may need other keys and pinned hosts than the target.
    jump = openssh.jump_target(target, text)
    hop = _hop(dataclasses.replace(jump, private_key=None), _settings(jump))
    keys = tuple(Path(name).expanduser() for name in target.key_files)
    hosts = tuple(Path(name).expanduser() for name in openssh.known_hosts_files(target))
    return dataclasses.replace(
        hop,
        key_files=tuple(dict.fromkeys(keys + hop.key_files)),
        known_hosts=hosts + hop.known_hosts,
        private_key=target.private_key,
    )


def _hop(target: Target, settings: Settings) -> Hop:
    def paths(name: str) -> list[Path]:
        return [Path(_expand(file, target, settings)).expanduser() for file in settings.files(name)]

    own_keys = [Path(name).expanduser() for name in target.key_files]
    keys = paths("identityfile") or [Path("~/.ssh", name).expanduser() for name in DEFAULT_KEYS]
    known_hosts = [
        *(paths("userknownhostsfile") or [Path("~/.ssh/known_hosts").expanduser()]),
        *(paths("globalknownhostsfile") or [Path("/etc/ssh/ssh_known_hosts")]),
    ]
    checking = settings.get("stricthostkeychecking", "yes").lower()
    if target.known_hosts:
        known_hosts, checking = [Path(target.known_hosts).expanduser()], "yes"
    proxy = settings.given("proxycommand")
    has_one_key = target.private_key is not None
    return Hop(
        address=settings["hostname"],
        port=int(settings["port"]),
        user=settings["user"],
        name=settings.get("hostkeyalias", settings["hostname"]),
        key_files=() if has_one_key else tuple(own_keys or [key for key in keys if key.exists()]),
        use_agent=not (own_keys or has_one_key)
        and settings.get("identitiesonly", "no").lower() != "yes",
        known_hosts=tuple(known_hosts),
        check_key=target.host_key_checking and checking not in ("no", "off", "false"),
        password=target.password,
        proxy_command=proxy and _expand(proxy, target, settings),
        forward_agent=FORWARD_AGENT in target.ssh_options,
        attempts=int(settings.get("connectionattempts", 1)),
        proxy=proxy,
        has_alias="hostkeyalias" in settings,
        private_key=target.private_key,
    )


def _expand(text: str, target: Target, settings: Settings) -> str:
    """Replace the tokens that ``ssh -G`` leaves in commands and paths."""
    name = target.address or target.name
    tokens = {
        "%": "%",
        "d": str(Path.home()),
        "h": settings["hostname"],
        "k": settings.get("hostkeyalias", name),
        "n": name,
        "p": settings["port"],
        "r": settings["user"],
    }
    return re.sub("%(.)", lambda token: tokens.get(token[1], token[0]), text)


def _settings(target: Target) -> Settings:
    address = target.address or target.name
    check_names(address, target.user)  # They end up in ProxyCommand and Match exec.
    has_input = target.ssh_config != os.devnull or target.ssh_arguments
    if has_input and openssh.is_installed(target):
        return openssh.settings(target)
    values = {"hostname": address, "port": "22", **_read_without_ssh(target, address)}
    for line in reversed(target.ssh_options):
        name, value = openssh.split_setting(line)
        values[name] = value if name == "proxycommand" else value.replace('"', "")
    values["port"] = str(target.port or values["port"])
    values["user"] = target.user or values.get("user") or getpass.getuser()
    return Settings(values)


def _read_without_ssh(target: Target, address: str) -> dict[str, str]:
    path = openssh.config_file(target)
    try:
        text = path.read_text(encoding="utf-8", errors="replace")
    except OSError:
        return {}
    if not text:  # the server can then start its handshake while Paramiko is imported
        return {}
    if "exec" in text:  # Paramiko runs `Match exec` with Invoke
        lazy_invoke.load()
    # Paramiko replaces %p and %r with the values of the configuration.
    own = [
        f"{name} {value}" for name, value in (("port", target.port), ("user", target.user)) if value
    ]
    try:
        config = SSHConfig.from_text("\n".join([*own, text]))
        options: dict[str, object] = dict(config.lookup(address))
    except (ConfigParseError, ValueError) as error:
        raise UsageError(
            f"cannot parse this file: {error}",
            at=Location(str(path)),
            hint="install OpenSSH's client, which provision then asks for the settings",
        ) from None
    return {
        name: "\n".join(value) if isinstance(value, list) else str(value)
        for name, value in options.items()
    }
