"""Parse options of the ssh command in variables such as ``ansible_ssh_common_args``."""

from __future__ import annotations

import shlex
from dataclasses import dataclass
from typing import Any

from provision.errors import InventoryError
from provision.located import location_of
from provision.transport.target import FORWARD_AGENT

_IRRELEVANT_SETTINGS = frozenset(
    {
        "batchmode",
        "compression",
        "controlmaster",
        "controlpath",
        "controlpersist",
        "gssapiauthentication",
        "kbdinteractiveauthentication",
        "loglevel",
        "passwordauthentication",
        "preferredauthentications",
        "pubkeyauthentication",
        "requesttty",
        "serveralivecountmax",
        "serveraliveinterval",
        "tcpkeepalive",
    }
)
"""Settings that only affect OpenSSH's own client. They are ignored without a warning."""
_OPTIONS = {
    "connecttimeout": "connect_timeout",
    "globalknownhostsfile": "",
    "identityfile": "key_files",
    "port": "port",
    "proxyjump": "jump_hosts",
    "stricthostkeychecking": "host_key_checking",
    "userknownhostsfile": "known_hosts",
    "user": "user",
}
_SSH_CONFIG_SETTINGS = frozenset(
    {"connectionattempts", "hostkeyalias", "hostname", "identitiesonly", "proxycommand"}
)
"""Settings that the transport reads from an SSH configuration file."""
_FLAGS = {"-F": "ssh_config", "-i": "key_files", "-J": "jump_hosts", "-l": "user", "-p": "port"}
_IRRELEVANT_FLAGS = frozenset("CGNTVnqtv")
_PLAIN_FLAGS = "46KMXYafgksxy"
_FLAGS_WITH_VALUES = "BDEILOPQRSWbcemw"


@dataclass(slots=True)
class SshArguments:
    """The fields of a ``Target`` that ssh options set. The other fields are None or empty.

    Parameters:
        ssh_options: Lines for an SSH configuration file.
        unused: Options that have no effect.
    """

    ssh_config: str | None = None
    key_files: tuple[str, ...] = ()
    jump_hosts: tuple[str, ...] = ()
    user: str | None = None
    port: int | None = None
    known_hosts: str | None = None
    host_key_checking: bool | None = None
    connect_timeout: float | None = None
    ssh_options: tuple[str, ...] = ()
    unused: tuple[str, ...] = ()


def parse(text: Any, variable: str) -> SshArguments:
    """Parse command-line options of ssh.

    Parameters:
        variable: The variable that contains the options, for error messages.

    Raises:
        InventoryError: An option is unknown, or has an invalid value.
    """
    at = location_of(text)
    try:
        words = shlex.split(str(text))
    except ValueError as error:
        raise InventoryError(f"{variable} cannot be read: {error}", at=at) from None
    arguments = SshArguments()
    remaining_words = iter(words)
    for word in remaining_words:
        flag, value = word[:2], word[2:]
        if (
            word[:1] == "-"
            and word[1:]
            and not set(word[1:]) - {"A", *_IRRELEVANT_FLAGS, *_PLAIN_FLAGS}
        ):
            if "A" in word:
                arguments.ssh_options += (FORWARD_AGENT,)
            arguments.unused += tuple(f"-{letter}" for letter in word[1:] if letter in _PLAIN_FLAGS)
            continue
        if flag not in ("-o", *_FLAGS) and flag[1:] not in tuple(_FLAGS_WITH_VALUES):
            raise InventoryError(f"{variable}: ssh has no option {word}", at=at)
        value = value or next(remaining_words, "")
        if flag[1:] in tuple(_FLAGS_WITH_VALUES):
            arguments.unused += (flag,)
            continue
        if flag != "-o":
            _set(arguments, _FLAGS[flag], value, variable, at)
            continue
        name, _, setting = value.replace("=", " ", 1).strip().partition(" ")
        key = name.lower()
        if key in _IRRELEVANT_SETTINGS:
            continue
        if key in _OPTIONS:
            _set(arguments, _OPTIONS[key], setting.strip(), variable, at)
        elif key == "forwardagent" and setting.strip().lower() == "yes":
            arguments.ssh_options += (FORWARD_AGENT,)
        elif key in _SSH_CONFIG_SETTINGS and setting.isprintable():
            arguments.ssh_options += (f"{key} {setting.strip()}",)
        else:
            arguments.unused += (f"-o {name}",)
    return arguments


def _set(arguments: SshArguments, field: str, value: str, variable: str, at: Any) -> None:
    if not field:
        return
    try:
        if field == "port":
            arguments.port = int(value)
        elif field == "connect_timeout":
            arguments.connect_timeout = float(value)
        elif field == "key_files":
            arguments.key_files = (*arguments.key_files, value)
        elif field == "jump_hosts":
            arguments.jump_hosts = tuple(hop.strip() for hop in value.split(",") if hop.strip())
        elif field == "host_key_checking":
            arguments.host_key_checking = value.lower() not in ("no", "off", "false")
        elif field == "known_hosts":
            # Use the first file. ssh accepts several, with quotes around names with spaces.
            arguments.known_hosts = next(iter(shlex.split(value)), None)
        else:
            setattr(arguments, field, value)
    except ValueError:
        raise InventoryError(f"{variable}: {value!r} is not a number", at=at) from None
