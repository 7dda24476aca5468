"""Cut a cluster of containers off from everything but its own nodes.

There are two layers. Docker's internal network is out of the nodes' reach, but it leaves the ports
of the Engine's host open, and it cannot publish ports. A firewall in each node covers both cases.
"""

import shlex
import socket
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from provision.errors import MachineError
from provision.machines.docker import network as docker_network
from provision.machines.docker.boot import execute
from provision.machines.docker.driver import DockerDriver
from provision.machines.docker.engine import Engine, docker_errors
from provision.machines.docker.publishing import PORTS, is_routable
from provision.machines.driver import ClusterSpec, Endpoint
from provision.threads import ThreadPool

_NAME = "provision-isolation"
_CHAIN = _NAME.upper()

_UNIT = f"""[Unit]
Description=Keep this node from reaching anything outside its cluster
Before=docker.service consul.service ssh.service

[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/bin/sh -e /etc/{_NAME}

[Install]
RequiredBy=docker.service consul.service
"""

_INSTALL = f"""
printf %s "$1" > /etc/{_NAME}
printf %s "$2" > /etc/systemd/system/{_NAME}.service
systemctl enable --quiet {_NAME}
"""

_LIST = f"""for tool in iptables ip6tables; do
    $tool -w -t mangle -S POSTROUTING 1; $tool -w -t mangle -S {_CHAIN}
done"""

_CONNECT = """import socket, sys
client = socket.socket()
client.settimeout(2)
print("blocked" if client.connect_ex((sys.argv[1], int(sys.argv[2]))) else "open")
"""


def boot_script(addresses: Sequence[str], gateway: str) -> str:
    """Return the firewall of a node that reaches only these addresses.

    Every packet of the node and its containers passes POSTROUTING in the table ``mangle``, where
    Docker adds no rules. The same rules in ``filter`` only spare programs their timeouts.
    """
    lines = []

    def chain(tool: str, hooks: Sequence[str], rules: Sequence[str]) -> None:
        lines.append(f"{tool} -N {_CHAIN}")
        lines.extend(f"{tool} -A {_CHAIN} {rule}" for rule in rules)
        lines.extend(f"{tool} -I {hook} -j {_CHAIN}" for hook in hooks)

    def rules(verdict: str) -> list[str]:
        return [
            f"-d 127.0.0.11 -j {verdict}",  # The Engine answers there, and asks from its host.
            *(f"-d {address} -j RETURN" for address in addresses),
            *(f"-p tcp --sport {port} -m conntrack --ctdir REPLY -j RETURN" for port in PORTS),
            f"-o eth+ -j {verdict}",
        ]

    chain("iptables -w -t mangle", ["POSTROUTING"], rules("DROP"))
    lines.append("iptables -w -N DOCKER-USER")
    chain("iptables -w", ["OUTPUT", "DOCKER-USER"], rules("REJECT"))
    lines.append("if [ -e /proc/sys/net/ipv6 ]; then")
    chain("ip6tables -w -t mangle", ["POSTROUTING"], ["-o eth+ -j DROP"])
    lines.append("fi")
    # An internal network has no default route, by which programs find their own address.
    lines.append(f"ip route replace default via {gateway} dev eth0")
    lines.append(f"sh -c {shlex.quote(_LIST)} > /run/{_NAME} || true")
    return "\n".join(lines) + "\n"


class Isolation:
    """The isolation of running nodes. It lasts until they are removed."""

    def __init__(self, cluster: ClusterSpec, endpoints: Mapping[str, Endpoint]) -> None:
        self._cluster, self._endpoints = cluster, endpoints
        self._engine = Engine(cluster.options)

    @property
    def has_internal_network(self) -> bool:
        """Return whether Docker isolates the nodes too, and not only their own firewalls."""
        return not any(endpoint.published for endpoint in self._endpoints.values())

    def apply(self) -> None:
        """Isolate the nodes. They restart, which ends all connections. Raises MachineError."""
        engine, cluster, driver = self._engine, self._cluster, DockerDriver(self._cluster.options)
        subnet = docker_network.subnet_of(docker_network.require(engine, cluster))
        addresses = [endpoint.cluster_address for endpoint in self._endpoints.values()]
        script = boot_script(addresses, str(subnet[1]))
        never: Any = {"Name": "no"}

        def stop(name: str) -> None:
            execute(engine, name, ["sh", "-ec", _INSTALL, "sh", script, _UNIT])
            with docker_errors(f"keep {name} from starting after a reboot", name):
                engine.client.api.update_container(name, restart_policy=never)
            driver.stop(cluster, name)

        with ThreadPool(8) as pool:
            list(pool.map(stop, self._endpoints))
            if self.has_internal_network:
                docker_network.make_internal(engine, cluster)
            list(pool.map(lambda name: driver.start(cluster, name), self._endpoints))

    def leaks(self) -> Iterator[str]:
        """Yield each reason to doubt the isolation. A node that cannot be examined is one."""
        engine = self._engine
        network = docker_network.require(engine, self._cluster)
        if self.has_internal_network and not network.attrs.get("Internal"):
            yield f"network {network.name} is not internal"
        for name in self._endpoints:
            try:
                with docker_errors(f"inspect {name}", name):
                    attached = engine.client.api.inspect_container(name)["NetworkSettings"]
                for other in sorted(attached["Networks"].keys() - {network.name}):
                    yield f"{name} is connected to network {other}"
                at_boot = execute(engine, name, ["cat", f"/run/{_NAME}"])
                present = execute(engine, name, ["sh", "-c", f"{_LIST}; true"])
                if present != at_boot or "-j DROP" not in present:
                    yield f"the firewall of {name} has changed"
                gateway = str(docker_network.subnet_of(network)[1])
                if is_routable(network) and self._reaches(name, gateway):
                    yield f"{name} reaches this machine"
            except (MachineError, OSError) as error:
                yield f"the firewall of {name} cannot be verified: {error}"

    def _reaches(self, name: str, own_address: str) -> bool:
        with socket.create_server((own_address, 0)) as listener:
            command = ["python3", "-ISc", _CONNECT, own_address, str(listener.getsockname()[1])]
            return execute(self._engine, name, command).strip() != "blocked"
