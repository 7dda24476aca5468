"""Read the existing servers that users pass to `provision up`."""

from __future__ import annotations

import re
import shlex
import subprocess
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path

from provision.access.view import ClusterView, Finding, Node
from provision.cluster.cluster import Cluster, NoSuchCluster
from provision.cluster.creation import on_each_machine
from provision.cluster.declaration import FIRST_NAMED_INDEX, DeclaredNode
from provision.cluster.survey.model import Survey
from provision.errors import DataError, MachineError, ProvisionError, UsageError
from provision.inventory import load_inventory
from provision.machines.driver import ClusterSpec, Endpoint, Progress
from provision.machines.installing import how_to_install
from provision.machines.static import StaticDriver
from provision.machines.store import ClusterStore
from provision.terminal import clean
from provision.threads import ThreadPool
from provision.transport.route import DEFAULT_KEYS

_DESTINATION = re.compile(r"(?:(?P<user>[\w.][\w.-]*)@)?(?P<host>[\w][\w.-]*)(?::(?P<port>\d+))?")
_NAMED_DESTINATION = re.compile(rf"(?P<name>\w[\w-]*)={_DESTINATION.pattern}")
_HOST_NAME = re.compile(r"[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?")
_PUBLIC_KEY = re.compile(r"(ssh-ed25519 [A-Za-z0-9+/=]+)(?: .*)?")
_SSH_OPTIONS = (
    "-o",
    "BatchMode=yes",
    "-o",
    "ConnectTimeout=10",
    "-o",
    "StrictHostKeyChecking=accept-new",
)
_NO_PYTHON, _NO_ROOT = "no python3", "no root"
_DESCRIBE_SCRIPT = f"""cat /proc/sys/kernel/hostname
command -v python3 >/dev/null || echo {_NO_PYTHON}
[ "$(id -u)" = 0 ] || sudo -n true 2>/dev/null || echo {_NO_ROOT}
cat /etc/ssh/ssh_host_ed25519_key.pub 2>/dev/null || true"""

# Maps inventory variables to options of the static driver.
_DRIVER_OPTIONS = {
    "ansible_host": "address",
    "ansible_port": "port",
    "ansible_user": "user",
    "ansible_ssh_private_key_file": "key",
    "cluster_address": "cluster-address",
    "cluster_fingerprint": "fingerprint",
}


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
        raise UsageError(
            f"several servers have the host name {', '.join(sorted(duplicate_names))}",
            hint="run `hostnamectl set-hostname NAME` on one of them, because Swarm and Consul "
            "identify nodes by host name",
        )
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


def require_free(store: ClusterStore, machines: Sequence[DeclaredNode]) -> None:
    """Refuse servers of another cluster, because `up` would replace their Engines' certificates.

    Raises:
        UsageError: another cluster of this user has adopted one of the servers.
    """
    addresses = {_address(machine) for machine in machines if machine.driver == "static"}
    for name in ClusterStore.names(store.root) if addresses else ():
        if name == store.name:
            continue
        with suppress(DataError, NoSuchCluster):  # a damaged cluster must not block others
            for machine in Cluster.open(store.root, name).declaration.servers:
                if _address(machine) in addresses:
                    raise UsageError(
                        f"{machine.name} belongs to cluster '{name}'",
                        hint=f"leave this server out, or release it first with `provision "
                        f"--cluster {name} node remove {machine.name}`",
                    )


def _address(machine: DeclaredNode) -> tuple[str, str]:
    return machine.options.get("address", ""), machine.options.get("port") or "22"


def names(cluster: Cluster) -> list[str]:
    """Return the names of a cluster's existing servers, which provision never destroys."""
    return [node.name for node in cluster.declaration.servers]


def find_new(
    cluster: Cluster, spec: ClusterSpec, progress: Progress
) -> tuple[dict[str, Endpoint], dict[str, ProvisionError]]:
    """Return how to reach each server that is not adopted yet, and the errors of the others.

    This stores nothing.

    Raises:
        UsageError: a server's options are invalid, or two names stand for the same server.
    """
    specs = {node.name: node.spec() for node in cluster.declaration.servers}
    new_names = [name for name in specs if name not in cluster.endpoints]
    driver, endpoints = StaticDriver(), {}
    if new_names:
        driver.prepare(spec, list(specs.values()), progress)

    def find(name: str) -> None:
        endpoints[name] = driver.find(spec, specs[name], progress)

    failures = on_each_machine(new_names, find)
    return {name: endpoints[name] for name in new_names if name in endpoints}, failures


def unknown(cluster: Cluster, survey: Survey) -> dict[str, ProvisionError]:
    """Return an error for each server that could not be surveyed."""
    return {
        name: MachineError(
            f"cannot find out what the server holds: {reason}; nothing was changed on it",
            host=name,
            hint="check that the user can log in with a key, use sudo without a password and run "
            "python3 there, then run the same command again",
        )
        for name, reason in survey.silent.items()
        if name in names(cluster)
    }


def require_host_names(cluster: Cluster, survey: Survey) -> None:
    """Raise MachineError if a server's host name is not its name in the cluster.

    Swarm and Consul identify nodes by host name.
    """
    nodes = [node for name, node in survey.nodes.items() if name in names(cluster)]
    if findings := [f for node in nodes for f in _compare_names(node.name, node.host_name)]:
        raise MachineError("; ".join(map(str, findings)))


def check_host_names(view: ClusterView, names: Sequence[str]) -> list[Finding]:
    """Ask servers for their host names, and return a finding for each one that differs."""

    def compare(node: Node) -> Iterable[Finding]:
        path = "/proc/sys/kernel/hostname"
        host_name = view.output(node, "cat", path, action="read its host name").strip()
        return _compare_names(node.name, host_name)

    return view.for_each([node for node in view.nodes if node.name in names], compare)


def _compare_names(name: str, host_name: str) -> Iterable[Finding]:
    if host_name != name:
        hint = (
            f"rename it to {host_name} in the inventory, or run `hostnamectl set-hostname {name}` "
            "on it"
        )
        yield Finding(name, f"has the host name {host_name}", hint=hint)


def _read_argument(text: str) -> list[tuple[str, dict[str, str]]]:
    """Return the name and the driver options of each server in a destination or inventory."""
    if Path(text).exists():
        servers = list(_from_inventory(text))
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


def _from_inventory(path: str) -> Iterable[tuple[str, dict[str, str]]]:
    inventory = load_inventory([path])
    for host in inventory.hosts.values():
        variables = inventory.variables(host)
        options = {
            option: str(variables[name])
            for name, option in _DRIVER_OPTIONS.items()
            if variables.get(name) is not None
        }
        name = str(host.name)  # a plain string, without its location in the file
        yield name, {"address": name, **options}


def _from_ssh(host: str, user: str | None, port: str | None) -> tuple[str, dict[str, str]]:
    """Log in to a host with OpenSSH, and return its host name and the driver options for it.

    OpenSSH checks the host key against the user's ``known_hosts``, and adds it if it is new. The
    option ``-G`` prints the configuration of a host: https://man.openbsd.org/ssh#G
    """
    arguments = [*(["-p", port] if port else []), "--", f"{user}@{host}" if user else host]
    options = _endpoint_options(_ssh(["-G"], arguments))
    name, *lines = _ssh(_SSH_OPTIONS, arguments, f"sh -c {shlex.quote(_DESCRIBE_SCRIPT)}").split(
        "\n"
    )
    if not _HOST_NAME.fullmatch(name):
        raise MachineError(
            f"the host name {clean(name[:80])!r} is not valid for a node",
            host=host,
            hint="run `hostnamectl set-hostname NAME` on the server, with lower-case letters, "
            "digits and hyphens",
        )
    if _NO_ROOT in lines:
        raise MachineError(
            f"{options['user']} cannot use sudo without a password",
            host=host,
            hint="log in as root, or run this as root on the server: "
            f"`echo '{options['user']} ALL=(ALL) NOPASSWD: ALL' > /etc/sudoers.d/provision`",
        )
    if _NO_PYTHON in lines:
        raise MachineError(
            "the server has no Python",
            host=host,
            hint="run `apt-get install python3` as root on the server",
        )
    if key := next(filter(None, map(_PUBLIC_KEY.fullmatch, lines)), None):
        options["host-key"] = key[1]
    return name, options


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
