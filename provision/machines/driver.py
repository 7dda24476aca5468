"""The protocol that every machine driver implements, and the types it uses."""

import enum
import math
import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Protocol, Self, runtime_checkable

from provision import hostport
from provision.errors import MachineError, UsageError
from provision.machines.capacity import Capacity
from provision.machines.destination import Destination
from provision.transport.target import check_names, split_jump
lazy from provision.agent.cluster.survey.stored import Disk

SSH_PORT = 22
ENGINE_PORT = 2376
"""Docker's port for TLS connections: https://docs.docker.com/engine/security/protect-access/"""
CONSUL_PORT = 8501
"""Consul's port for HTTPS."""

LOGINS_PROGRAM = "/usr/lib/provision/logins.py"
"""Only the machines of a rehearsal have this program. It can print the ports of sshd."""

INCOMPLETE = "incomplete"
"""The ``detail`` of a machine that has never completed its first boot, and so holds no data."""

SERVER_DRIVER = "static"
"""The driver that a cluster's state records for an existing server."""

_HEADROOM = 1.1
"""A node needs some memory beyond what it uses, or the kernel kills one of its processes."""

_HOST_KEY = re.compile(r"[a-z0-9@.-]+ [A-Za-z0-9+/]+=*")


def adopts_servers(driver: str | None) -> bool:
    """Return whether a driver's name stands for existing servers, which are never destroyed."""
    return driver == SERVER_DRIVER


class Problem(str):
    """Why a driver cannot work, and the fix. It is text, because ``Driver.check`` returns that."""

    __slots__ = ("fix", "reason")
    reason: str
    fix: str

    def __new__(cls, reason: str, fix: str | None = None) -> Self:
        problem = super().__new__(cls, f"{reason}; {fix}" if fix else reason)
        problem.reason, problem.fix = reason, fix or ""
        return problem

    @classmethod
    def of(cls, text: str) -> Problem:
        """Return a result of ``Driver.check``. Drivers of other packages write "REASON; FIX"."""
        return text if isinstance(text, cls) else cls(*text.split("; ", 1))

    def error(self, summary: str) -> MachineError:
        return MachineError(f"{summary}: {self.reason}", hint=self.fix)


class DoesNotFit(UsageError):
    """The machines need more memory or CPUs than their host has."""

    capacity: Capacity | None = None
    """The host's size, if the driver knows it. Commands derive options that fit from it."""


class MachineState(enum.StrEnum):
    ABSENT = "absent"
    STOPPED = "stopped"
    RUNNING = "running"
    BROKEN = "broken"


@dataclass(frozen=True, slots=True)
class MachineSpec:
    """The specification of one machine. Raises UsageError if the name is not a valid host name.

    Parameters:
        name: such as ``swarm-node-1``; see ``ClusterSpec.instance_name``.
        index: 1-based number of the machine in the cluster; determines its address.
        cpus: number of CPUs; containers accept fractions.
        memory: MiB.
        disk: GiB; None for the driver's default.
        image: image or box, depending on the driver; None for the driver's default.
        options: driver options for this machine, such as a server's address.
        host_name: the host name of a new machine, if it differs from ``name``.
    """

    name: str
    index: int
    cpus: float = 2
    memory: int = 2048
    disk: int | None = None
    image: str | None = None
    options: Mapping[str, str] = field(default_factory=dict)
    host_name: str = ""

    def __post_init__(self) -> None:
        check_names(self.name)
        check_names(self.host_name or self.name)


@dataclass(frozen=True, slots=True)
class Endpoint:
    """The connection details of a machine. OpenSSH reads them from configuration files.

    Raises UsageError for values that OpenSSH would interpret differently.

    Parameters:
        address: address to which the controller connects.
        port: SSH port at this address.
        cluster_address: address that other nodes use for this machine.
        host_keys: public keys as ``type base64``, read when the machine was created.
        connect_timeout: seconds to wait for each step of a login; emulated machines need more.
        published: maps a port of the machine to the port at ``address`` that forwards to it.
            Empty if the controller can reach the machine's own ports.
        destination: an existing server as the user wrote it, ``[user@]host[:port]``. The user's
            ssh resolves it for each connection; ``address``, ``user`` and ``port`` are the result
            at the last ``up``. Empty for a created machine, which ignores the user's configuration.
        ssh_arguments: the user's options of ssh for this server.
        ssh_settings: the other settings that ssh resolved at the last ``up``, as ``keyword value``.
            They go into the cluster's ``ssh_config``.
        listen_address: address on which the cluster's ports listen; empty for all addresses.
    """

    address: str
    user: str
    port: int = 22
    key_file: Path | None = None
    cluster_address: str = ""
    host_keys: Sequence[str] = ()
    jump_hosts: Sequence[str] = ()
    connect_timeout: float = 10
    published: Mapping[int, int] = field(default_factory=dict)
    destination: str = ""
    ssh_arguments: Sequence[str] = ()
    ssh_settings: Sequence[str] = ()
    listen_address: str = ""

    def __post_init__(self) -> None:
        check_names(self.address, self.user)
        check_names(self.cluster_address or self.address)
        check_names(self.listen_address or self.address)
        if self.destination:
            Destination.parse(self.destination)
        for text in (*self.ssh_arguments, *self.ssh_settings):
            if re.search(r"[\0\r\n]", text):
                raise UsageError(f"the SSH option {text!r} contains a line break")
        for jump in self.jump_hosts:
            split_jump(jump)
        if not isinstance(self.port, int) or not 0 < self.port < 65536:
            raise UsageError(f"{self.port!r} is not a port", hint="use a number from 1 to 65535")
        if re.search(r'["\r\n]', str(self.key_file)):
            raise UsageError(
                f"the name of the key file {str(self.key_file)!r} contains a quote or a newline"
            )
        for key in self.host_keys:
            if not _HOST_KEY.fullmatch(key):
                raise UsageError(f"{key!r} is not a host key", hint="write it as TYPE BASE64")

    @property
    def proxy(self) -> str:
        """The jump hosts or the ProxyCommand through which ssh reaches the machine, or ""."""
        settings = dict(line.partition(" ")[::2] for line in self.ssh_settings)
        return ",".join(self.jump_hosts) or settings.get(
            "proxyjump", settings.get("proxycommand", "")
        )

    @property
    def is_forwarded(self) -> bool:
        """Whether a created machine is reached at another address than its own."""
        return self.address != self.cluster_address

    def at(self, port: int) -> tuple[str, int]:
        """Return the address and port at which the controller reaches a port of the machine.

        An endpoint on the loopback interface without published ports is Vagrant's forwarded SSH
        port. The machine's other ports are then available at the cluster address.
        """
        if self.published:
            return self.address, self.published.get(port, port)
        forwarded = hostport.is_loopback(self.address)
        return (self.cluster_address if forwarded else self.address), port

    @property
    def engine_url(self) -> str:
        """The URL of the machine's Docker Engine, in the format of DOCKER_HOST."""
        return f"tcp://{hostport.join(*self.at(ENGINE_PORT))}"


@dataclass(frozen=True, slots=True)
class ClusterSpec:
    """The properties of a cluster that drivers need.

    Parameters:
        directory: state directory of the cluster (mode 0700); drivers can store files in it.
        subnet: network in CIDR notation; None lets the driver choose one.
        public_key: SSH key that every machine authorizes, in OpenSSH's one-line format.
        private_key: path of the matching private key.
        identity: random ID that distinguishes clusters with the same name in different
            workspaces. Clusters without an ID are not distinguished.
        shared_names: the machines whose names other clusters may have too, such as an inventory's.
        ssh_ports: the last known port of each machine whose sshd has left port 22.
        avoided_addresses: IPv4 addresses that a subnet of the driver's choice must not contain.
        plain_names: the machines without Docker and Consul.
    """

    name: str
    directory: Path
    public_key: str
    private_key: Path
    subnet: str | None = None
    options: Mapping[str, str] = field(default_factory=dict)
    identity: str = ""
    shared_names: frozenset[str] = frozenset()
    ssh_ports: Mapping[str, int] = field(default_factory=dict)
    avoided_addresses: tuple[str, ...] = ()
    plain_names: frozenset[str] = frozenset()

    def instance_name(self, machine: str) -> str:
        """Return the name of a machine's container or VM, which is unique on its host."""
        return f"{self.name}.{machine}" if machine in self.shared_names else machine

    @property
    def workspace(self) -> Path:
        """The workspace folder that contains the state directory."""
        return self.directory.parent.parent


Progress = Callable[[str, str], None]
"""Report progress, given a machine's name ("" for the whole cluster) and one short line.

Any thread may call this function. A ``provision.api.Notice`` stays visible and reaches the reports,
as does a line that starts with ``warning: `` or ``note: ``. Other lines appear only as progress.
"""


@dataclass(frozen=True, slots=True)
class Machine:
    """The current state of a machine."""

    name: str
    index: int
    state: MachineState
    driver: str
    cpus: float | None = None
    memory: int | None = None
    detail: str = ""

    @property
    def is_server(self) -> bool:
        return adopts_servers(self.driver)


@dataclass(frozen=True, slots=True, kw_only=True)
class Capabilities:
    """What commands may assume about a driver's machines. The defaults are safe for any driver.

    Parameters:
        shares_kernel: the machines are containers, without a kernel or a disk cache of their own.
        uses_subnet: a machine's address in the cluster's subnet follows from its index.
        logins: the users who have the cluster's key and may become root, the preferred one first.
        uses_node_images: the driver runs provision's node images on a Docker Engine, takes the
            options of the Docker driver, and keeps a machine's Docker data in volumes.
    """

    shares_kernel: bool = False
    uses_subnet: bool = False
    logins: tuple[str, ...] = ()
    uses_node_images: bool = False

    @classmethod
    def of(cls, driver: Driver) -> Capabilities:
        """Return a driver's capabilities. An older driver may use the attribute for other data."""
        declared = getattr(driver, "capabilities", None)
        return declared if isinstance(declared, cls) else cls()


class Driver(Protocol):
    """Create, start, stop and destroy machines. Every method is idempotent.

    A driver can also have the attribute ``capabilities``, and the methods of the protocols below.
    """

    name: str

    def check(self) -> list[str]:
        """Return the problems that prevent the driver from working, each with its solution."""
        ...

    def prepare(
        self, cluster: ClusterSpec, specs: Sequence[MachineSpec], progress: Progress
    ) -> None:
        """Create the resources that machines share, such as the image and the network.

        Raises:
            UsageError: not enough memory, an overlapping subnet, or a name that is in use.
            MachineError: the image or the network cannot be created.
        """
        ...

    def create(self, cluster: ClusterSpec, spec: MachineSpec, progress: Progress) -> Endpoint:
        """Create a machine, or complete a partly created one, and wait until it answers SSH.

        This method is thread-safe.

        Raises:
            MachineError: the machine does not start; the hint contains its last log lines.
        """
        ...

    def machines(self, cluster: ClusterSpec) -> list[Machine]:
        """Return all existing machines of the cluster, ordered by index.

        Raises:
            UsageError: the machines belong to a cluster of another workspace.
        """
        ...

    def subnet(self, cluster: ClusterSpec) -> str | None:
        """Return the machines' network in CIDR notation, or None if there is none."""
        ...

    def endpoint(self, cluster: ClusterSpec, name: str) -> Endpoint: ...

    def start(self, cluster: ClusterSpec, name: str) -> Endpoint: ...

    def stop(self, cluster: ClusterSpec, name: str, *, kill: bool = False) -> None: ...

    def destroy(self, cluster: ClusterSpec, name: str) -> None:
        """Destroy a machine and its volumes, if they exist."""
        ...

    def cleanup(self, cluster: ClusterSpec) -> None:
        """Remove leftover volumes, and the network if no machine is left. Keep the image."""
        ...

    def logs(self, cluster: ClusterSpec, name: str, lines: int = 20) -> str: ...


@runtime_checkable
class CheckingDriver(Protocol):
    """An optional method, with which plans and dry runs refuse what ``prepare`` would refuse."""

    def check_prepare(
        self, cluster: ClusterSpec, specs: Sequence[MachineSpec], replaced: Sequence[str] = ()
    ) -> None:
        """Raise the UsageError of ``prepare``, if there would be one. Change nothing.

        Parameters:
            cluster: has no public key, and its directory may not exist yet.
            replaced: the machines that will be destroyed first, and then need their image again.
        """
        ...


@runtime_checkable
class WarningDriver(Protocol):
    """An optional method, with which plans and dry runs name settings that have no effect."""

    def ignored_settings(self, specs: Sequence[MachineSpec]) -> list[str]:
        """Return a message for each setting that ``prepare`` would report as ignored."""
        ...


@runtime_checkable
class DiskReadingDriver(Protocol):
    """An optional method, with which commands read a machine's files without SSH."""

    def disk(self, cluster: ClusterSpec, name: str) -> Disk:
        """Return the files of a machine, which need not run."""
        ...


@runtime_checkable
class DiscardingDriver(Protocol):
    """An optional method, with which `up` cleans up before it tries another driver or options."""

    def discard_failed_attempt(self, cluster: ClusterSpec, names: Sequence[str]) -> None:
        """Remove what is left of machines of which ``machines`` lists none as complete."""
        ...


@dataclass(frozen=True, slots=True)
class SavedDisks:
    """The place of a snapshot's disks.

    Parameters:
        identity: random; names the copies that a driver keeps outside of ``folder``.
        folder: belongs to the driver, and only the user can read it.
    """

    identity: str
    folder: Path


@runtime_checkable
class SavingDriver(Protocol):
    """Optional methods of a driver that can copy disks. A copy outlives its machine."""

    def save_disks(self, cluster: ClusterSpec, names: Sequence[str], saved: SavedDisks) -> None:
        """Copy the disks of machines as they are at one moment. Running machines pause for it."""
        ...

    def check_disks(self, cluster: ClusterSpec, names: Sequence[str], saved: SavedDisks) -> None:
        """Raise an error if ``restore_disk`` would lack something. Change nothing."""
        ...

    def restore_disk(self, cluster: ClusterSpec, spec: MachineSpec, saved: SavedDisks) -> Endpoint:
        """Create a destroyed machine from its copy, and wait until it answers SSH.

        This method is thread-safe.
        """
        ...

    def remove_disks(self, cluster: ClusterSpec, saved: SavedDisks) -> None:
        """Remove the copies outside of the folder, including incomplete ones."""
        ...


@runtime_checkable
class ResizingDriver(Protocol):
    """Optional methods of a driver that can change the CPUs and the memory of existing machines.

    If the driver has the attribute ``resize_needs_restart = True``, it gets only stopped machines
    to resize.
    """

    def check_resize(self, cluster: ClusterSpec, specs: Sequence[MachineSpec]) -> None:
        """Check that machines can have these sizes. Some may not exist yet. Change nothing.

        Raises:
            UsageError: the machines would not fit on their host, or one uses too much memory.
        """
        ...

    def resize(self, cluster: ClusterSpec, spec: MachineSpec) -> None:
        """Give a machine the CPUs and the memory of ``spec``. Keep its data."""
        ...


def require_memory(spec: MachineSpec, used: int) -> None:
    """Raise UsageError unless a node's memory has room for the MiB that it uses or reserves."""
    if spec.memory < (needed := math.ceil(used * _HEADROOM)):
        raise UsageError(
            f"{spec.name} needs {used} MiB of memory, so a limit of {spec.memory} MiB could kill "
            "its processes",
            hint=f"set memory to at least {needed}, or scale services down first",
        )
