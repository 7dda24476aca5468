"""Build command lines for the system's ``ssh``, and ask it for a host's settings.

ssh keeps the first value of each setting. The order of precedence is therefore: the caller's
options, the target's fields, the user's arguments, provision's defaults, the configuration files.
"""

import getopt
import math
import os
import shlex
import shutil
import subprocess
from collections.abc import Collection, Sequence
from pathlib import Path

from provision import hostport, processes
from provision.errors import Unreachable, UsageError
from provision.transport.target import CLIENTS, Target, check_names, split_jump

KEEPALIVE = 10
DEAD_AFTER = 30
"""Seconds without an answer after which a connection counts as broken."""
SETTINGS_TIMEOUT = 60
"""Seconds that ``ssh -G`` may take. It runs the commands of ``Match exec``."""

HOST_KEY_SETTINGS = frozenset(
    {
        "checkhostip",
        "globalknownhostsfile",
        "hostkeyalias",
        "knownhostscommand",
        "nohostauthenticationforlocalhost",
        "stricthostkeychecking",
        "updatehostkeys",
        "userknownhostsfile",
        "verifyhostkeydns",
    }
)
"""The settings that decide which host keys ssh accepts."""

_FLAGS = "1246AaCfGgKkMNnqsTtVvXxYyB:b:c:D:E:e:F:I:i:J:L:l:m:O:o:P:p:Q:R:S:W:w:"
_DROPPED_FLAGS = frozenset("EGMNOQTVWefnqstvy")
"""Flags that would replace or corrupt a program's input and output, or hide ssh's errors."""
_SETTING_OF_FLAG = {
    "-A": "ForwardAgent=yes",
    "-a": "ForwardAgent=no",
    "-C": "Compression=yes",
    "-S": "ControlPath={}",
}
"""Flags that take precedence over settings or mean something else to scp."""
_FORWARDINGS = ("-L", "-R", "-D", "localforward", "remoteforward", "dynamicforward")
_LIST_SETTINGS = ("identityfile", "certificatefile")


class Settings(dict[str, str]):
    """The output of ``ssh -G``, by lowercase name. Several values are separated by newlines."""

    @property
    def where(self) -> str:
        """``user@address:port`` for messages."""
        return f"{self['user']}@{hostport.join(self['hostname'], self['port'])}"

    def given(self, name: str) -> str | None:
        """Return a setting, or None if it is missing or ``none``."""
        value = self.get(name, "none")
        return None if value.lower() == "none" else value

    def files(self, name: str) -> list[str]:
        """Return the paths of a setting."""
        value = self.given(name) or ""
        if name not in _LIST_SETTINGS:  # These paths are separated by spaces, without quotes.
            value = value.replace(" /", "\n/").replace(" ~", "\n~")
        return value.splitlines()


def is_installed(target: Target) -> bool:
    """Return whether this machine has the target's ssh program."""
    return shutil.which(target.ssh_executable) is not None


def is_used(target: Target) -> bool:
    """Return whether the system's ssh connects to a target. Otherwise, Paramiko does.

    Raises:
        UsageError: the client is unknown, or cannot pass the target's password.
    """
    if target.client not in CLIENTS:
        raise UsageError(
            f"the SSH client '{target.client}' is not supported",
            hint=f"set provision_ssh_client to one of {', '.join(CLIENTS)}",
            host=target.name,
        )
    if target.client == "openssh" and target.password is not None:
        raise UsageError(
            "the SSH client 'openssh' cannot use a password from a variable or an option",
            hint="remove provision_ssh_client, or log in with a key",
            host=target.name,
        )
    if target.client != "auto":
        return target.client == "openssh"
    if target.password is not None or target.private_key is not None:
        return False
    return target.ssh_executable != "ssh" or is_installed(target)


def command(target: Target, *first: str) -> list[str]:
    """Return the ssh command for a target, up to and including the destination.

    Parameters:
        first: options that take precedence over all others.

    Raises:
        UsageError: a name, an argument or the configuration file is invalid.
    """
    return [target.ssh_executable, *first, *options(target), "--", target.address or target.name]


def options(target: Target) -> list[str]:
    """Return the options of ssh for a target. Raises UsageError."""
    try:
        return _options(target)
    except UsageError as error:
        error.host = error.host or target.name
        raise


def _options(target: Target) -> list[str]:
    check_names(target.address or target.name, target.user)
    arguments = split_arguments(target.ssh_arguments)
    words = as_options("RemoteCommand=none", "RequestTTY=no", "PermitLocalCommand=no")
    if target.ssh_config:
        words += ["-F", str(config_file(target))]
    words += as_options(*target.ssh_options, *_own_settings(target))
    for flag, value in arguments:
        if flag in _SETTING_OF_FLAG:
            words += as_options(_SETTING_OF_FLAG[flag].format(quoted(value)))
        elif flag[1] not in _DROPPED_FLAGS and not (flag == "-F" and target.ssh_config):
            words += [flag, value] if f"{flag[1]}:" in _FLAGS else [flag]
    names = {split_setting(value)[0] if flag == "-o" else flag for flag, value in arguments}
    if target.jump_hosts:
        words += as_options(f"ProxyCommand={proxy_command(target, target.jump_hosts)}")
    if not target.host_key_checking:
        # ssh would store the unchecked key, and trust it from then on.
        words += as_options(f"UserKnownHostsFile={os.devnull}")
    if names.isdisjoint(_FORWARDINGS):
        words += as_options("ClearAllForwardings=yes")
    return words + as_options(
        "ForwardAgent=no",
        "ForwardX11=no",
        f"ConnectTimeout={math.ceil(target.connect_timeout)}",
        f"ServerAliveInterval={KEEPALIVE}",
        f"ServerAliveCountMax={DEAD_AFTER // KEEPALIVE}",
    )


def _own_settings(target: Target) -> list[str]:
    lines = [f"Port={target.port}"] if target.port else []
    if target.user:
        lines.append(f"User={quoted(target.user)}")
    lines += [f"IdentityFile={quoted_path(key)}" for key in target.key_files]
    if target.key_files and target.ssh_config == os.devnull:
        lines.append("IdentitiesOnly=yes")
    if not target.host_key_checking:
        lines.append("StrictHostKeyChecking=no")
    elif target.known_hosts:
        lines += [
            f"UserKnownHostsFile={quoted_path(target.known_hosts)}",
            f"GlobalKnownHostsFile={os.devnull}",
            "StrictHostKeyChecking=yes",
            "UpdateHostKeys=no",
            "CheckHostIP=no",
            "VerifyHostKeyDNS=no",
            "NoHostAuthenticationForLocalhost=no",
        ]
    return lines


def pin_options(target: Target, settings: Settings) -> list[str]:
    """Return the options that a pin needs beyond ``options``. Old versions of ssh reject them."""
    has_command = target.known_hosts and settings.given("knownhostscommand")
    return as_options("KnownHostsCommand=none") if has_command else []


def config_file(target: Target) -> Path:
    """Return the target's configuration file. Raises UsageError if a named one is missing."""
    path = Path(target.ssh_config or "~/.ssh/config").expanduser()
    if target.ssh_config and (not path.exists() or path.is_dir()):
        raise UsageError(
            f"there is no ssh_config file {path}",
            hint="correct ansible_ssh_common_args or remove -F",
        )
    return path


def proxy_command(target: Target, jump_hosts: Sequence[str]) -> str:
    """Return a ProxyCommand that reaches a target through jump hosts.

    Unlike with ProxyJump, the jump hosts can also use the target's keys and pinned host keys.

    Raises:
        UsageError: a jump host is invalid.
    """
    jump = jump_target(target, jump_hosts[-1])
    configured = settings(jump)
    lines = [f"IdentityFile={quoted_path(key)}" for key in target.key_files]
    if lines:  # Naming one key turns off the default keys.
        lines += [f"IdentityFile={quoted(key)}" for key in configured.files("identityfile")]
    if target.host_key_checking and (own_files := known_hosts_files(target)):
        files = [*configured.files("userknownhostsfile"), *own_files]
        lines += [f"UserKnownHostsFile={' '.join(map(quoted_path, files))}", "UpdateHostKeys=no"]
    if jump_hosts[:-1]:
        lines.append(f"ProxyCommand={proxy_command(target, jump_hosts[:-1])}")
    program, *words = command(jump, *as_options("ControlMaster=no", *lines))
    # The ssh that runs this command replaces each token that begins with a percent sign.
    program, rest = (shlex.join(part).replace("%", "%%") for part in ([program], words))
    return f"{program} -W '[%h]:%p' {rest}"


def known_hosts_files(target: Target) -> list[str]:
    """Return the files with host keys that the target's own fields name."""
    if target.known_hosts:
        return [target.known_hosts]
    return shlex.split(dict(map(split_setting, target.ssh_options)).get("userknownhostsfile", ""))


def jump_target(target: Target, text: str) -> Target:
    """Return a jump host as a target. The user's configuration always applies to it."""
    user, host, port = split_jump(text)
    return Target(
        target.name,
        address=host,
        port=port,
        user=user,
        host_key_checking=target.host_key_checking,
        ssh_config=None if target.ssh_config == os.devnull else target.ssh_config,
        ssh_executable=target.ssh_executable,
        connect_timeout=target.connect_timeout,
    )


def settings(target: Target) -> Settings:
    """Return the settings with which ssh would connect to a target.

    Raises:
        UsageError: ssh is missing, or rejects its arguments or its configuration.
        Unreachable: ssh does not answer.
    """
    try:
        result = processes.run(
            command(target, "-G"),
            capture_output=True,
            timeout=SETTINGS_TIMEOUT,
            mode="background",
        )
    except OSError as error:
        raise UsageError(
            f"cannot run {target.ssh_executable}: {error.strerror}",
            hint="install OpenSSH's client, or correct ansible_ssh_executable",
            host=target.name,
        ) from None
    except subprocess.TimeoutExpired:
        raise Unreachable(
            f"ssh did not read its configuration within {SETTINGS_TIMEOUT} s",
            hint="check the commands of the `Match exec` lines in your SSH configuration",
            host=target.name,
        ) from None
    values = Settings()
    for line in os.fsdecode(result.stdout).splitlines():
        name, _, value = line.partition(" ")
        values[name] = f"{values[name]}\n{value}" if name in values else value
    if result.returncode or not {"user", "hostname", "port"} <= values.keys():
        reason = "; ".join(result.stderr.decode(errors="replace").strip().splitlines()[:3])
        raise UsageError(
            f"ssh rejects its options or its configuration: {reason or 'it prints no settings'}",
            hint=f"correct them until `{users_command(target, '-G')}` works",
            host=target.name,
        )
    return values


def users_command(target: Target, *first: str) -> str:
    """Return a short command with which the user can try a login, for hints."""
    words = [target.ssh_executable, *first]
    words += ["-F", target.ssh_config] if target.ssh_config else []
    words += ["-J", ",".join(target.jump_hosts)] if target.jump_hosts else []
    words += ["-p", str(target.port)] if target.port else []
    words += [word for key in target.key_files for word in ("-i", key)]
    words += for_display([*as_options(*target.ssh_options), *target.ssh_arguments])
    host = target.address or target.name
    return shlex.join([*words, f"{target.user}@{host}" if target.user else host])


def for_display(words: Sequence[str]) -> list[str]:
    """Return ssh's arguments without the text of a ProxyCommand, which may contain a secret."""

    def shown(word: str) -> str:
        name, value = split_setting(word.removeprefix("-o"))
        if name != "proxycommand" or value.lower() == "none":
            return word
        return f"{'-o' if word.startswith('-o') else ''}ProxyCommand=..."

    return list(map(shown, words))


def without(words: Sequence[str], names: Collection[str]) -> tuple[str, ...]:
    """Return ssh's arguments without some flags and lowercase settings. Raises UsageError."""
    return tuple(
        word
        for flag, value in split_arguments(words)
        if (split_setting(value)[0] if flag == "-o" else flag) not in names
        for word in ((flag, value) if value else (flag,))
    )


def split_arguments(words: Sequence[str]) -> list[tuple[str, str]]:
    """Return ssh's arguments as flags with their values. Raises UsageError."""
    try:
        arguments, rest = getopt.getopt(list(words), _FLAGS)
    except getopt.GetoptError as error:
        if f"{error.opt}:" in _FLAGS and len(error.opt) == 1:
            raise UsageError(f"the option -{error.opt} of ssh needs a value") from None
        dashes = "-" if len(error.opt) == 1 else "--"
        raise UsageError(f"ssh has no option {dashes}{error.opt}") from None
    if rest:
        raise UsageError(f"ssh has no option {rest[0]}")
    return arguments


def split_setting(line: str) -> tuple[str, str]:
    """Return the lowercase name and the value of ``NAME=VALUE`` or ``NAME VALUE``."""
    name = next(iter(line.replace("=", " ").split()), "")
    return name.lower(), line.strip()[len(name) :].strip().removeprefix("=").strip()


def as_options(*lines: str) -> list[str]:
    """Return lines of a configuration file as command-line options."""
    return [word for line in lines for word in ("-o", line)]


def quoted(value: str) -> str:
    """Quote the value of a setting."""
    return '"' + value.replace('"', '\\"') + '"'


def quoted_path(path: str | Path) -> str:
    """Quote a path. A percent sign would otherwise begin one of ssh's tokens."""
    return quoted(str(Path(path).expanduser()).replace("%", "%%"))
