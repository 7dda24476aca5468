"""Put servers into the networks that users have: behind a bastion, NAT, a firewall, and others.

All rules and routes are inside the nodes. The servers share a private network on ``eth0``.
"Public" addresses come from 198.18.0.0/15, which RFC 2544 reserves for test networks.
"""

import functools
import secrets
import subprocess
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from pathlib import Path

from provision.machines.ssh_greeting import ssh_problem
from tests.integration.cluster.existing.servers import (
    Server,
    server_image,
    set_up_servers,
)
from tests.integration.conftest import Lab, new_lab
from tests.ssh_home import SshHome, ssh_home
from tests.waiting import eventually

_INSTALL_NFT = (
    "command -v nft || { apt-get update && apt-get install -y --no-install-recommends nftables; }"
)


def _docker(*arguments: str, stdin: str = "", timeout: float = 300) -> tuple[int, str, str]:
    result = subprocess.run(
        ["docker", *arguments], input=stdin, capture_output=True, text=True, timeout=timeout
    )
    return result.returncode, result.stdout, result.stderr


def _check_docker(*arguments: str, stdin: str = "") -> str:
    code, output, errors = _docker(*arguments, stdin=stdin)
    assert code == 0, f"docker {' '.join(arguments)}: {errors}"
    return output.strip()


@dataclass(frozen=True)
class LabServer(Server):
    """A server that tests control through its console, whatever its network allows."""

    def run(self, command: str, *, check: bool = True, timeout: float = 300) -> str:
        code, output, errors = _docker("exec", self.name, "sh", "-c", command, timeout=timeout)
        if check:
            assert code == 0, f"{command}: {output}{errors}"
        return output

    def nft(self, rules: str) -> None:
        _check_docker("exec", "--interactive", self.name, "nft", "--file", "-", stdin=rules)


@dataclass
class NetworkLab:
    """Servers, and a user whose ``ssh root@ADDRESS`` reaches them.

    Each method that changes the way to the servers returns their new destinations for `up`.
    """

    nodes: Lab
    home: SshHome
    servers: list[LabServer]
    _cleanup: ExitStack = field(default_factory=ExitStack)

    @property
    def destinations(self) -> list[str]:
        """Return the destinations in the private network."""
        return [f"root@{server.address}" for server in self.servers]

    def on_each(self, action: Callable[[LabServer], object]) -> None:
        with ThreadPoolExecutor(len(self.servers)) as pool:
            list(pool.map(action, self.servers))

    @functools.cached_property
    def router(self) -> LabServer:
        """Return one more node in the private network, which is the bastion and does the NAT."""
        router = LabServer(self.nodes.grow(1, image=server_image())[0])
        self._trust(router, router.address)
        return router

    def behind_bastion(self) -> list[str]:
        """Make the servers reachable only as ``web1``, ``web2``, ... through ``bastion``."""
        self.home.configure(f"Host bastion\n  HostName {self.router.address}\n  User root")
        aliases = [f"web{number}" for number, _ in enumerate(self.servers, 1)]
        for alias, server in zip(aliases, self.servers, strict=True):
            self.home.configure(
                f"Host {alias}\n  HostName {server.address}\n  User root\n  ProxyJump bastion"
            )
        self._hide_private_network()
        return aliases

    def with_public_interface(self) -> list[str]:
        """Give each server a second interface with a public address."""
        network, prefix = self._public_network()
        addresses = [f"{prefix}.{number}" for number, _ in enumerate(self.servers, 11)]
        for address, server in zip(addresses, self.servers, strict=True):
            self._connect(server, network, "--ip", address)
            self._trust(server, address)
        return [f"root@{address}" for address in addresses]

    def behind_nat(self) -> list[str]:
        """Make each server reachable only at a public address that none of its interfaces has."""
        network, prefix = self._public_network()
        self._connect(self.router, network, "--ip", f"{prefix}.2")
        addresses = [f"{prefix}.{number}" for number, _ in enumerate(self.servers, 11)]
        rules = []
        for address, server in zip(addresses, self.servers, strict=True):
            self.router.run(f"ip address add {address}/24 dev eth1")
            rules.append(f"ip daddr {address} dnat to {server.address};")
            server.run(f"ip route add {prefix}.0/24 via {self.router.address}")
            self._trust(server, address)
        self.router.run("echo 1 > /proc/sys/net/ipv4/ip_forward")
        self.router.run(_INSTALL_NFT)
        self.router.nft(f"""table ip lab_nat {{
            chain inbound {{ type nat hook prerouting priority dstnat; {" ".join(rules)} }}
            chain outbound {{ type nat hook postrouting priority 100; ct status dnat masquerade; }}
        }}""")
        self._hide_private_network()
        return [f"root@{address}" for address in addresses]

    def ipv6_only(self) -> list[str]:
        """Replace the servers' IPv4 addresses with IPv6 addresses, which ends their downloads."""
        prefix = f"fd{secrets.token_hex(1)}:{secrets.randbelow(0xF000) + 0x1000:x}"
        network, _ = self._public_network("--ipv6", "--subnet", f"{prefix}::/64")
        addresses = [f"{prefix}::{number}" for number, _ in enumerate(self.servers, 11)]
        for address, server in zip(addresses, self.servers, strict=True):
            self._connect(server, network, "--ip6", address)
            server.run("ip -4 address flush dev eth0; ip -4 address flush dev eth1")
            self._trust(server, address)
        # This machine can use its new address only after duplicate address detection.
        eventually(lambda: ssh_problem(addresses[0], 22) is None, "the first server answers")
        return [f"root@{address}" for address in addresses]

    def deny_by_default(self, servers: Sequence[LabServer] = ()) -> None:
        """Drop new connections except SSH, in the chain ``input`` of the table ``inet filter``."""
        for server in servers or self.servers:
            server.nft("""table inet filter { chain input {
                type filter hook input priority filter; policy drop;
                iifname "lo" accept; ct state established,related accept; tcp dport 22 accept;
                icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert } accept;
            }; }""")

    def narrow_path(self, mtu: int = 1400) -> None:
        """Drop larger UDP packets between the servers without ICMP, in the table ``lab_mtu``.

        TCP is left alone, as by a router that clamps the segment size.
        """
        rules = f"""table inet lab_mtu {{ chain inbound {{
            type filter hook prerouting priority -450;
            iifname "eth*" meta l4proto udp meta length > {mtu} drop;
        }}; }}"""
        self.on_each(lambda server: server.nft(rules))
        # A veth passes several segments as one packet, which the rule would take for a large one.
        self.on_each(lambda server: server.run("ip link set dev eth0 gso_max_segs 1"))

    def _hide_private_network(self) -> None:
        """Drop connections from this machine, which is the gateway of the private network."""
        gateway = self.servers[0].run("ip -4 route show default").split()[2]
        rules = f"""table inet lab_hidden {{ chain inbound {{
            type filter hook input priority -10; ip saddr {gateway} ct state new drop;
        }}; }}"""
        self.on_each(lambda server: server.nft(rules))

    def _public_network(self, *options: str) -> tuple[str, str]:
        """Create a network. Return its name, and the first three numbers of its addresses."""
        name = f"{self.nodes.store.name}-public-{secrets.token_hex(2)}"
        for _ in range(10):  # Other tests may use the same addresses.
            prefix = f"198.18.{secrets.randbelow(256)}"
            subnet = ("--subnet", f"{prefix}.0/24")
            code, _, errors = _docker("network", "create", "--internal", *subnet, *options, name)
            if code == 0:
                self._cleanup.callback(_check_docker, "network", "rm", name)
                return name, prefix
        raise AssertionError(f"cannot create a network: {errors}")

    def _connect(self, server: LabServer, network: str, *options: str) -> None:
        _check_docker("network", "connect", *options, network, server.name)

    def _trust(self, server: LabServer, address: str) -> None:
        for key in server.node.endpoint.host_keys:
            self.home.trust(address, key)


@contextmanager
def network_lab(folder: Path, count: int = 2, *, image: str = "") -> Iterator[NetworkLab]:
    """Create servers and the user's ``~/.ssh``, and remove the servers afterward."""
    image = image or server_image()
    nodes = new_lab(folder)
    with ssh_home(folder / "home") as home, ExitStack() as cleanup:
        try:
            servers = [LabServer(node) for node in nodes.grow(count, image=image)]
            set_up_servers(servers)
            home.configure(f'Host *\n  IdentityFile "{nodes.store.private_key}"')
            lab = NetworkLab(nodes, home, servers, cleanup)
            lab.on_each(lambda server: server.run(_INSTALL_NFT))
            for server in servers:
                lab._trust(server, server.address)
            yield lab
        finally:
            nodes.destroy()
