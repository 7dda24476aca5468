"""Find the SSH servers on the way to a target, with the settings of ssh_config."""

from __future__ import annotations

import dataclasses
import getpass
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from provision.errors import Location, UsageError
from provision.transport import lazy_invoke
from provision.transport.target import FORWARD_AGENT, Target, check_names, split_jump

HostOptions = Callable[[str], Mapping[str, Any]]
"""Returns the ssh_config options of a host."""

DEFAULT_KEYS = ("id_ed25519", "id_ecdsa", "id_rsa")
MAX_HOPS = 8
_SECTION = re.compile(r"\s*(host|match)[\s=]", re.IGNORECASE)
_INCLUDE = re.compile(r"^\s*include[\s=]+(.+)$", re.IGNORECASE)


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

    @property
    def where(self) -> str:
        host = f"[{self.address}]" if ":" in self.address else self.address
        return f"{self.user}@{host}:{self.port}"


def route(target: Target) -> list[Hop]:
    """Return the hops to a target in order. The last one is the target.

    Raises:
        UsageError: an ssh_config or jump host is invalid, or a name is unsafe in a ProxyCommand.
    """
    try:
        return _route(target)
    except UsageError as error:
        error.host = error.host or target.name
        raise


def _route(target: Target) -> list[Hop]:
    config = _read_config(target)
    address = target.address or target.name
    target_hop = _hop(target, config, address, target.port, target.user)
    if target_hop.proxy_command is not None and not target.jump_hosts:
        # Paramiko replaces %p and %r with the values of the configuration.
        options = (f"port {target_hop.port}", f"user {target_hop.user}", *target.ssh_options)
        config = _read_config(dataclasses.replace(target, ssh_options=options))
        return [_hop(target, config, address, target.port, target.user)]
    jumps = list(target.jump_hosts) or _proxy_jump(config, address)
    hops = [_jump(target, config, jump) for jump in jumps]
    if len(hops) > MAX_HOPS:
        raise UsageError(f"more than {MAX_HOPS} jump hosts")
    return [*hops, dataclasses.replace(target_hop, proxy_command=None)]


def _jump(target: Target, config: HostOptions, text: str) -> Hop:
    user, host, port = split_jump(text)
    # Jump hosts may need other keys and pinned hosts than the target.
    jump_target = dataclasses.replace(target, key_files=(), known_hosts=None, password=None)
    hop = _hop(jump_target, config, host, port, user)
    keys = tuple(Path(name).expanduser() for name in target.key_files)
    hosts = (Path(target.known_hosts).expanduser(),) if target.known_hosts else ()
    return dataclasses.replace(
        hop,
        key_files=tuple(dict.fromkeys(keys + hop.key_files)),
        known_hosts=hosts + hop.known_hosts,
    )


def _hop(target: Target, config: HostOptions, host: str, port: int | None, user: str | None) -> Hop:
    check_names(host, user)  # the lookup puts them into ProxyCommand and Match exec
    options = config(host)
    address = options.get("hostname", host)
    chosen_port = port or int(options.get("port", 22))
    own_keys = [Path(name).expanduser() for name in target.key_files]
    configured_keys = [Path(name).expanduser() for name in options.get("identityfile", [])]
    default_keys = [Path("~/.ssh", name).expanduser() for name in DEFAULT_KEYS]
    identities_only = options.get("identitiesonly", "no").lower() == "yes"
    return Hop(
        address=address,
        port=chosen_port,
        user=user or options.get("user") or getpass.getuser(),
        name=options.get("hostkeyalias", address),
        key_files=tuple(
            own_keys
            or [key for key in configured_keys or default_keys if configured_keys or key.exists()]
        ),
        use_agent=not own_keys and not identities_only,
        known_hosts=_known_hosts(target, options.get("userknownhostsfile")),
        check_key=target.host_key_checking
        and options.get("stricthostkeychecking", "yes").lower() not in ("no", "off"),
        password=target.password,
        proxy_command=options.get("proxycommand"),
        forward_agent=FORWARD_AGENT in target.ssh_options,
        attempts=int(options.get("connectionattempts", 1)),
    )


def _known_hosts(target: Target, configured: str | None) -> tuple[Path, ...]:
    if target.known_hosts:
        return (Path(target.known_hosts).expanduser(),)
    names = configured.split() if configured else ["~/.ssh/known_hosts"]
    return (*(Path(n).expanduser() for n in names), Path("/etc/ssh/ssh_known_hosts"))


def _proxy_jump(config: HostOptions, address: str) -> list[str]:
    text = config(address).get("proxyjump", "none")
    return [] if text.lower() == "none" else [part.strip() for part in text.split(",")]


def _read_config(target: Target) -> HostOptions:
    path = Path(target.ssh_config or "~/.ssh/config").expanduser()
    if target.ssh_config and not path.is_file():
        raise UsageError(
            f"there is no ssh_config file {path}",
            hint="correct ansible_ssh_common_args or remove -F",
        )
    text = "\n".join([*target.ssh_options, *_lines(path, 0)])
    if not text:  # the server can then start its handshake while Paramiko is imported
        return lambda host: {}
    from paramiko import ConfigParseError, SSHConfig

    if "exec" in text:  # Paramiko runs `Match exec` with Invoke
        lazy_invoke.load()
    try:
        return SSHConfig.from_text(text).lookup
    except (ConfigParseError, ValueError) as error:
        raise UsageError(f"cannot parse this file: {error}", at=Location(str(path))) from None


def _lines(path: Path, depth: int, section: str = "Host *") -> list[str]:
    """Return the file's lines with each Include expanded, because Paramiko does not do this.

    Parameters:
        section: the Host or Match line that applies at the start of the file.
    """
    try:
        text = path.read_text(encoding="utf-8", errors="replace")
    except OSError:
        return []
    lines: list[str] = []
    for line in text.splitlines():
        if _SECTION.match(line):
            section = line
        match = _INCLUDE.match(line)
        if not match or depth > MAX_HOPS:
            lines.append(line)
            continue
        for name in match[1].split():
            pattern = Path(name).expanduser()
            base = Path("/" if pattern.is_absolute() else "~/.ssh").expanduser()
            for included in sorted(base.glob(str(pattern).lstrip("/"))):
                included_lines = _lines(included, depth + 1, section)
                lines += included_lines
                if any(map(_SECTION.match, included_lines)):
                    lines.append(section)  # ends the last section of the included file
    return lines
