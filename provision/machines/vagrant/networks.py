"""Choose the subnets of a new cluster of VMs."""

import contextlib
import hashlib
import ipaddress
import itertools
import json
from collections.abc import Iterator, Sequence
from pathlib import Path

from provision.errors import UsageError
from provision.machines import subnets
from provision.machines.driver import ClusterSpec, Problem
from provision.machines.filelock import file_lock
from provision.machines.places import cache_directory
from provision.machines.vagrant import virtualbox
from provision.paths import is_missing

Network = ipaddress.IPv4Network

# Swarm takes its first overlay networks from this range.
_OVERLAYS = Network("10.0.0.0/16")


@contextlib.contextmanager
def reservation(shape_file: Path) -> Iterator[None]:
    """Let one cluster at a time choose subnets, and make its choice visible in all workspaces."""
    folder = cache_directory() / "subnets"
    folder.mkdir(exist_ok=True)
    with file_lock(folder.with_suffix(".lock"), lambda _pid: None):
        for link in folder.iterdir():
            if is_missing(link):  # its cluster was removed
                link.unlink()
        link = folder / hashlib.sha256(bytes(shape_file.absolute())).hexdigest()[:16]
        link.unlink(missing_ok=True)
        link.symlink_to(shape_file.absolute())
        yield


def pick_subnets(cluster: ClusterSpec, provider: str) -> tuple[str, str]:
    """Return the subnets of the nodes' network and of the NAT network.

    Raises:
        UsageError: the requested subnet is in use, VirtualBox refuses it, or no subnet is free.
    """
    used_networks = {**subnets.host_routes(), **_subnets_of_other_clusters(cluster)}
    used_networks |= dict.fromkeys(map(Network, cluster.avoided_addresses), "a server's address")
    requested = subnets.parse(cluster.subnet) if cluster.subnet else None
    candidates = subnets.candidates(cluster.name)
    if provider == "virtualbox":
        ranges = virtualbox.allowed_ranges()
        _require_allowed(requested, ranges)
        candidates = _host_only_candidates(candidates, ranges)
        for network in virtualbox.host_only_networks():
            if network.subnet != requested:  # users may select an idle network on purpose
                used_networks.setdefault(network.subnet, f"VirtualBox's network {network.name}")
    if requested is not None and (other := subnets.collision(requested, used_networks)):
        raise UsageError(
            f"subnet {requested} overlaps with {other}",
            hint="use another --subnet, or omit it, which selects an unused one",
        )
    free_subnets = (net for net in candidates if subnets.collision(net, used_networks) is None)
    node_subnet = requested or next(free_subnets, None)
    if node_subnet is None:
        allow_more = f"add a line such as `* 172.30.0.0/16` to {virtualbox.NETWORKS_FILE}"
        raise UsageError(
            "no unused subnet was found",
            hint=f"{allow_more}, and `* {virtualbox.DEFAULT_RANGE}` if the file is new"
            if provider == "virtualbox"
            else "use --subnet",
        )
    nat_subnet = next((net for net in free_subnets if not net.overlaps(node_subnet)), node_subnet)
    return str(node_subnet), str(nat_subnet)


def host_only_problem(subnet: str | None = None) -> Problem | None:
    """Return why VirtualBox has no subnet for a new cluster, with the solution."""
    cluster = ClusterSpec("", cache_directory() / "new", "", Path(), subnet=subnet)
    try:
        pick_subnets(cluster, "virtualbox")
    except UsageError as error:
        scope = "" if subnet else " among those that VirtualBox allows"
        return Problem(f"{error.message}{scope}", error.hint)
    return None


def _require_allowed(subnet: Network | None, ranges: Sequence[Network]) -> None:
    if subnet is not None and not any(map(subnet.subnet_of, ranges)):
        allowed = ", ".join(map(str, ranges)) or "no IPv4 range"
        raise UsageError(
            f"VirtualBox allows host-only networks only in {allowed}, not {subnet}",
            hint=f"omit --subnet, or add the line `* {subnet}` to {virtualbox.NETWORKS_FILE}",
        )


def _host_only_candidates(usual: Iterator[Network], ranges: Sequence[Network]) -> Iterator[Network]:
    """Yield allowed subnets: those of VirtualBox's default range first, and any other one last."""
    preferred = itertools.chain(virtualbox.DEFAULT_RANGE.subnets(new_prefix=24), usual)
    yield from (net for net in preferred if any(map(net.subnet_of, ranges)))
    for allowed in ranges:
        if allowed.is_private and allowed.prefixlen <= 27:
            parts = allowed.subnets(new_prefix=max(24, allowed.prefixlen))
            yield from (net for net in parts if not net.overlaps(_OVERLAYS))


def _subnets_of_other_clusters(cluster: ClusterSpec) -> dict[Network, str]:
    """Return their subnets. The host has no route to them while their machines are stopped."""
    files = [
        *cluster.directory.parent.glob("*/vagrant/shape.json"),
        *(cache_directory() / "subnets").glob("*"),
    ]
    used_networks = {}
    for file in files:
        with contextlib.suppress(OSError, ValueError, KeyError):
            shape = json.loads(file.read_text(encoding="utf-8"))
            nat_subnet = shape.get("libvirt", {}).get("management_subnet")
            for subnet in filter(None, (shape["subnet"], nat_subnet)):
                used_networks[Network(subnet)] = f"cluster {shape['cluster']}"
    return used_networks
