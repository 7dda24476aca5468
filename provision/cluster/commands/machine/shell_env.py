"""Format environment variables that point `docker` at a machine, in the syntax of each shell."""

import os
import shlex
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from urllib.parse import urlsplit

from provision.cluster.connections import node_ports
from provision.cluster.connections.machine_lookup import ClusterMachine
from provision.cluster.credentials import docker_tls
from provision.machines.driver import ENGINE_PORT
from provision.machines.proxies import download_proxies

VARIABLES = ("DOCKER_TLS_VERIFY", "DOCKER_HOST", "DOCKER_CERT_PATH", "DOCKER_MACHINE_NAME")
SHELLS = ("bash", "zsh", "sh", "fish", "powershell", "cmd")


def variables(machine: ClusterMachine, url: str | None = None) -> dict[str, str]:
    """Return the environment variables for Docker's client.

    Parameters:
        url: the URL of the Engine. The default is the result of ``engine_url``.

    Raises:
        UsageError: the certificates are missing, expired, or not for the machine's address.
    """
    files = docker_tls.client_files(machine.cluster, machine.name)
    return {
        "DOCKER_TLS_VERIFY": "1",
        "DOCKER_HOST": url or engine_url(machine),
        "DOCKER_CERT_PATH": str(files.directory),
        "DOCKER_MACHINE_NAME": machine.name,
    }


def engine_url(machine: ClusterMachine) -> str:
    """Return the URL of a machine's Engine. Open a background tunnel if the Engine needs one.

    Raises:
        Unreachable, MachineError: the tunnel cannot be opened.
    """
    return node_ports.engine_url(node_ports.to_print(machine.cluster, machine.name, ENGINE_PORT))


def without_proxy(url: str, *, always: bool = False) -> dict[str, str]:
    """Return NO_PROXY with the host of a URL added, so that programs connect to it directly.

    Parameters:
        always: return the variable even if this shell uses no proxy.
    """
    if not always and not download_proxies():
        return {}
    host = urlsplit(url).hostname or ""
    new_values = {}
    for name in [name for name in ("no_proxy", "NO_PROXY") if name in os.environ] or ["NO_PROXY"]:
        hosts = [entry for entry in os.environ.get(name, "").split(",") if entry]
        new_values[name] = ",".join(hosts if host in hosts else [*hosts, host])
    return new_values


def this_shell(environment: Mapping[str, str] = os.environ) -> str:
    """Return the name of the shell in $SHELL, or bash if that shell is not supported."""
    name = Path(environment.get("SHELL", "bash")).name
    return name if name in SHELLS else "bash"


def set_lines(shell: str, values: Mapping[str, str]) -> list[str]:
    """Return the commands that set variables."""
    setter = _SETTERS[shell]
    return [setter(name, value) for name, value in values.items()]


def unset_lines(shell: str, names: Sequence[str] = VARIABLES) -> list[str]:
    """Return the commands that remove variables."""
    return [_UNSETTERS[shell].format(name) for name in names]


def usage(shell: str, command: str) -> str:
    """Return a comment that explains how to run the commands."""
    return _USAGE[shell].format(command)


def _powershell(name: str, value: str) -> str:
    quoted = value.replace("'", "''")
    return f"$Env:{name} = '{quoted}'"


_SETTERS: dict[str, Callable[[str, str], str]] = {
    **dict.fromkeys(("bash", "zsh", "sh"), lambda n, v: f"export {n}={shlex.quote(v)}"),
    "fish": lambda n, v: "set -gx {} '{}';".format(n, v.replace("\\", "\\\\").replace("'", "\\'")),
    "powershell": _powershell,
    "cmd": lambda n, v: f"SET {n}={v}",
}
_UNSETTERS = {
    **dict.fromkeys(("bash", "zsh", "sh"), "unset {}"),
    "fish": "set -e {};",
    "powershell": "Remove-Item Env:\\{} -ErrorAction SilentlyContinue",
    "cmd": "SET {}=",
}
_USAGE = {
    **dict.fromkeys(("bash", "zsh", "sh"), '# Run this to configure your shell:\n# eval "$({})"'),
    "fish": "# Run this to configure your shell:\n# {} | source",
    "powershell": "# Run this to configure your shell:\n# & {} | Invoke-Expression",
    "cmd": ("REM Run this to configure your shell:\nREM @FOR /f \"tokens=*\" %i IN ('{}') DO @%i"),
}
