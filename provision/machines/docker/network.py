"""The bridge network of a cluster."""

import ipaddress
import threading
from collections.abc import Iterable, Iterator

lazy from docker.models.networks import Network
lazy from docker.types import IPAMConfig, IPAMPool

from provision.errors import MachineError, UsageError
from provision.machines import subnets
from provision.machines.docker.engine import Engine, docker_errors
from provision.machines.docker.labels import owner_labels, require_owner
lazy from provision.machines.driver import ClusterSpec, Progress

_CREATING = threading.Lock()
"""Machines are created side by side, and only the first may create their network."""


def network_name(cluster: str) -> str:
    return f"provision-{cluster}"


def find(engine: Engine, cluster: ClusterSpec) -> Network | None:
    """Return the cluster's network, or None if it does not exist.

    Raises:
        UsageError: the network with this name belongs to somebody else.
    """
    name = network_name(cluster.name)
    with docker_errors(f"look for network {name}"):
        for network in engine.client.networks.list(names=[name]):
            if network.name == name:  # the Engine's filter also matches parts of names
                require_owner("network", name, network.attrs.get("Labels"), cluster)
                return network
    return None


def require(engine: Engine, cluster: ClusterSpec) -> Network:
    """Return the cluster's network. Raises MachineError if it does not exist."""
    network = find(engine, cluster)
    if network is None:
        raise MachineError(
            f"the network of cluster {cluster.name} no longer exists",
            hint="run `provision up` to create it",
        )
    return network


def subnet_of(network: Network) -> ipaddress.IPv4Network:
    """Return the IPv4 subnet of a cluster's network."""
    for config in network.attrs["IPAM"]["Config"] or ():
        subnet = ipaddress.ip_network(config["Subnet"])
        if isinstance(subnet, ipaddress.IPv4Network):
            return subnet
    raise MachineError(
        f"network {network.name} has no IPv4 subnet",
        hint=f"stop the machines, run `docker network rm {network.name}`, then `provision up`, "
        "which creates the network again",
    )


def check(engine: Engine, cluster: ClusterSpec, highest_index: int) -> None:
    """Check the requested subnet without changing anything.

    Raises:
        UsageError: the subnet is invalid, too small, or overlaps with another network.
    """
    requested = subnets.parse(cluster.subnet) if cluster.subnet else None
    network = find(engine, cluster)
    if network is not None:
        subnet = subnet_of(network)
        if requested is not None and requested != subnet:
            raise UsageError(
                f"the subnet of cluster {cluster.name} is {subnet} and cannot be changed",
                hint="omit --subnet, or create another cluster with --cluster NAME",
            )
        subnets.address(subnet, highest_index)
        return
    if requested is None:
        return
    subnets.address(requested, highest_index)
    if other := subnets.collision(requested, _used_networks(engine)):
        raise UsageError(
            f"subnet {requested} overlaps with {other}",
            hint="use another one, or omit --subnet, which selects an unused one",
        )


def ensure(engine: Engine, cluster: ClusterSpec, progress: Progress) -> Network:
    """Return the cluster's network, and create it if necessary.

    Raises:
        MachineError: no subnet is available, or the Engine cannot create the network.
    """
    with _CREATING:
        return find(engine, cluster) or _create_in_free_subnet(engine, cluster, progress)


def _create_in_free_subnet(engine: Engine, cluster: ClusterSpec, progress: Progress) -> Network:
    if cluster.subnet:
        return _create(engine, cluster, subnets.parse(cluster.subnet), progress)
    candidates = unused_subnets(engine, cluster.name, map(subnets.parse, cluster.avoided_addresses))
    while True:
        subnet = next(candidates)
        try:
            return _create(engine, cluster, subnet, progress)
        except MachineError as error:
            # Another process has taken this subnet in the meantime. Try the next one.
            if "overlap" not in error.message.lower():
                raise


def unused_subnets(
    engine: Engine, name: str, avoided: Iterable[ipaddress.IPv4Network] = ()
) -> Iterator[ipaddress.IPv4Network]:
    """Yield the subnets that a new cluster can have. Raises MachineError after the last one."""
    used_subnets = _used_networks(engine) | dict.fromkeys(avoided, "")
    for subnet in subnets.candidates(name):
        if subnets.collision(subnet, used_subnets) is None:
            yield subnet
    raise MachineError(
        "no unused subnet was found for the cluster",
        hint="use --subnet, or run `docker network prune` to remove unused networks",
    )


def remove(engine: Engine, cluster: ClusterSpec) -> None:
    """Remove the cluster's network, if it exists."""
    network = find(engine, cluster)
    if network is not None:
        with docker_errors(f"remove network {network.name}"):
            network.remove()


def make_internal(engine: Engine, cluster: ClusterSpec) -> None:
    """Replace the network of stopped machines with one from which Docker forwards nothing."""
    subnet = subnet_of(require(engine, cluster))
    remove(engine, cluster)
    _create(engine, cluster, subnet, lambda machine, line: None, internal=True)


def _create(
    engine: Engine,
    cluster: ClusterSpec,
    subnet: ipaddress.IPv4Network,
    progress: Progress,
    *,
    internal: bool = False,
) -> Network:
    name = network_name(cluster.name)
    with docker_errors(f"create network {name} ({subnet})"):
        network = engine.client.networks.create(
            name,
            driver="bridge",
            ipam=IPAMConfig(pool_configs=[IPAMPool(subnet=str(subnet), gateway=str(subnet[1]))]),
            labels=owner_labels(cluster),
            check_duplicate=True,
            internal=internal,
        )
        network.reload()
    progress("", f"network {name}: {subnet}")
    return network


def _used_networks(engine: Engine) -> dict[ipaddress.IPv4Network, str]:
    """Return the subnets of the Engine's networks and of the host's routes."""
    used_subnets: dict[ipaddress.IPv4Network, str] = {}
    with docker_errors("list networks"):
        networks = engine.client.networks.list()
    for network in networks:
        for config in network.attrs["IPAM"].get("Config") or ():
            subnet = ipaddress.ip_network(config["Subnet"], strict=False)
            if isinstance(subnet, ipaddress.IPv4Network):
                used_subnets[subnet] = f"Docker network {network.name}"
    for route, user in subnets.host_routes().items():
        used_subnets.setdefault(route, user)
    return used_subnets
