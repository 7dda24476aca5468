"""Create container nodes for a benchmark, and remove them afterwards."""

import json
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from provision.cluster.cluster import Cluster
from provision.cluster.commands.down import down
from provision.cluster.up import up
from provision.machines.driver import Endpoint


@dataclass(frozen=True)
class Nodes:
    """Nodes without Docker and Consul, and the files with which each tool connects to them."""

    directory: Path
    endpoints: dict[str, Endpoint]
    ssh_config: Path
    known_hosts: Path

    @property
    def names(self) -> list[str]:
        return list(self.endpoints)

    def inventory(self, name: str = "hosts.yml", ports: dict[str, int] | None = None) -> Path:
        """Write an inventory for Ansible and provision.

        Parameters:
            ports: the local port of each node's proxy, if connections go through proxies.
        """
        hosts = {}
        for node, endpoint in self.endpoints.items():
            address = "127.0.0.1" if ports else endpoint.address
            hosts[node] = {
                "ansible_host": address,
                "ansible_port": ports[node] if ports else endpoint.port,
                "ansible_user": endpoint.user,
                "ansible_ssh_private_key_file": str(endpoint.key_file),
                "ansible_ssh_common_args": f"-o UserKnownHostsFile={self._known_hosts_file(ports)}",
            }
        path = self.directory / name
        path.write_text(json.dumps({"all": {"hosts": hosts}}, indent=2))
        return path

    def pyinfra_inventory(self) -> Path:
        hosts = [
            (
                endpoint.address,
                {
                    "ssh_user": endpoint.user,
                    "ssh_port": endpoint.port,
                    "ssh_key": str(endpoint.key_file),
                    "ssh_known_hosts_file": str(self.known_hosts),
                },
            )
            for endpoint in self.endpoints.values()
        ]
        path = self.directory / "pyinfra_hosts.py"
        path.write_text(f"nodes = {hosts!r}\n")
        return path

    def _known_hosts_file(self, ports: dict[str, int] | None) -> Path:
        if not ports:
            return self.known_hosts
        path = self.directory / "known_hosts_proxies"
        path.write_text(
            "".join(
                f"[127.0.0.1]:{ports[node]} {key}\n"
                for node, endpoint in self.endpoints.items()
                for key in endpoint.host_keys
            )
        )
        return path


@contextmanager
def nodes(count: int) -> Iterator[Nodes]:
    """Create nodes with the default driver, without Docker and Consul."""
    with tempfile.TemporaryDirectory() as folder:
        workspace = Path(folder)
        try:
            result = up(
                workspace,
                "bench",
                {"nodes": count},
                driver=None,
                install=False,
            )
            store = Cluster.open(workspace, "bench").store
            yield Nodes(
                workspace, dict(result.cluster.endpoints), store.ssh_config, store.known_hosts
            )
        finally:
            down(workspace, "bench")
