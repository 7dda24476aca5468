"""Read the existing servers that users pass to `provision up`."""

from __future__ import annotations

import re
import shlex
import subprocess
from collections.abc import Mapping, Sequence
from pathlib import Path

from provision.cluster.declaration import FIRST_NAMED_INDEX, DeclaredNode
from provision.cluster.servers import from_inventory, requirements
from provision.errors import MachineError, UsageError
from provision.machines.installing import how_to_install
from provision.terminal import clean
from provision.threads import ThreadPool
from provision.transport.route import DEFAULT_KEYS

_DESTINATION = re.compile(r"(?:(?P<user>[\w.][\w.-]*)@)?(?P<host>[\w][\w.-]*)(?::(?P<port>\d+))?")
_NAMED_DESTINATION = re.compile(rf"(?P<name>\w[\w-]*)={_DESTINATION.pattern}")
_PUBLIC_KEY = re.compile(r"(ssh-ed25519 [A-Za-z0-9+/=]+)(?: .*)?")
_SSH_OPTIONS = (
    "-o",
    "BatchMode=yes",
    "-o",
    "ConnectTimeout=10",
    "-o",
    "StrictHostKeyChecking=accept-new",
)


def read_servers(texts: Sequence[str]) -> tuple[DeclaredNode, ...]:
    """Return existing servers as machines of a cluster.

    Parameters:
        texts: each one is a destination for OpenSSH, ``[user@]host[:port]``, or the path of an
            inventory. A server given as a destination is named after its host name. A host from an
            inventory keeps its inventory name. ``NAME=destination`` stands for an inventory with
            one host, so OpenSSH's configuration does not apply to it.

    Raises:
        UsageError: an argument is neither a destination nor an inventory, or two servers have the
            same name.
        MachineError: OpenSSH cannot log in to a server.
        InventoryError: the inventory is not valid.
    """
    with ThreadPool(max_workers=16) as pool:
        servers = [server for group in pool.map(_read_argument, texts) for server in group]
    host_names = [name for name, _ in servers]
    if duplicate_names := {name for name in host_names if host_names.count(name) > 1}:
        raise requirements.duplicate_error(duplicate_names)
    return tuple(
        DeclaredNode(name, index, "static", options=options)
        for index, (name, options) in enumerate(servers, FIRST_NAMED_INDEX)
    )


def destination(server: DeclaredNode) -> str | None:
    """Return the destination that ``read_servers`` turns into this server, or None."""
    options = server.options
    if server.driver != "static" or options.keys() - {"address", "user", "port", "host-key"}:
        return None
    text = f"{options.get('user', 'root')}@{options['address']}"
    if (port := options.get("port", "22")) != "22":
        text += f":{port}"
    return text if _DESTINATION.fullmatch(text) else None


def _read_argument(text: str) -> list[tuple[str, dict[str, str]]]:
    """Return the name and the driver options of each server in a destination or inventory."""
    if Path(text).exists():
        servers = list(from_inventory.read(text))
        if not servers:
            raise UsageError(f"the inventory {text} has no hosts")
        return servers
    if match := _NAMED_DESTINATION.fullmatch(text):
        options = {"address": match["host"], "user": match["user"], "port": match["port"]}
        return [(match["name"], {key: value for key, value in options.items() if value})]
    match = _DESTINATION.fullmatch(text)
    if match is None:
        raise UsageError(
            f"'{text}' is neither a server nor an existing inventory",
            hint="write servers as user@address, separated by spaces",
        )
    return [_from_ssh(match["host"], match["user"], match["port"])]


def _from_ssh(host: str, user: str | None, port: str | None) -> tuple[str, dict[str, str]]:
    """Log in to a host with OpenSSH, and return its host name and the driver options for it.

    OpenSSH checks the host key against the user's ``known_hosts``, and adds it if it is new. The
    option ``-G`` prints the configuration of a host: https://man.openbsd.org/ssh#G
    """
    arguments = [*(["-p", port] if port else []), "--", f"{user}@{host}" if user else host]
    options = _endpoint_options(_ssh(["-G"], arguments))

    def run(command: str) -> subprocess.CompletedProcess[str]:
        return subprocess.CompletedProcess(command, 0, _ssh(_SSH_OPTIONS, arguments, command), "")

    return requirements.describe(run, host, options["user"]), options


def _endpoint_options(configuration: str) -> dict[str, str]:
    pairs = [line.partition(" ")[::2] for line in configuration.splitlines()]
    values: Mapping[str, str] = dict(pairs)
    options = {"address": values["hostname"], "user": values["user"], "port": values["port"]}
    if (jump := values.get("proxyjump", "none")) != "none":
        options["jump"] = jump
    own_keys = [
        file
        for setting, file in pairs
        if setting == "identityfile"
        and Path(file).name not in DEFAULT_KEYS
        and Path(file).expanduser().is_file()
    ]
    if own_keys:
        options["key"] = own_keys[0]
    return options


def _ssh(options: Sequence[str], destination: Sequence[str], *command: str) -> str:
    host = destination[-1].rpartition("@")[2]
    try:
        process = subprocess.run(
            ["ssh", *options, *destination, *command],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            errors="replace",
            timeout=60,
            check=False,
        )
    except FileNotFoundError:
        raise UsageError("the program ssh is missing", hint=how_to_install("ssh")) from None
    except subprocess.TimeoutExpired:
        raise MachineError("the server did not answer within 60 seconds", host=host) from None
    if process.returncode:
        reason = (process.stderr.strip().splitlines() or [f"exit code {process.returncode}"])[-1]
        raise MachineError(
            f"cannot log in: {clean(reason)}",
            host=host,
            hint=f"make `ssh {shlex.join(arg for arg in destination if arg != '--')}` work without "
            "a password",
        )
    return process.stdout
