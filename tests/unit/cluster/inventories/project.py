"""Save clusters from inventories as `up` does, without connecting to a server."""

import textwrap
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from provision.cluster.cluster import Cluster
from provision.cluster.commands.up import inventory_declaration, inventory_plan, inventory_warnings
from provision.cluster.model.request import ClusterRequest
from provision.cluster.servers import read_servers
from provision.machines.driver import Endpoint
from provision.machines.store import ClusterStore


@dataclass
class Project:
    """A folder with inventories, and the cluster ``lab`` in a workspace below it."""

    folder: Path

    @property
    def workspace(self) -> Path:
        return self.folder / "workspace"

    def write(self, path: str, text: str) -> str:
        file = self.folder / path
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(textwrap.dedent(text))
        return str(file)

    def open(self) -> Cluster:
        return Cluster.open(self.workspace, "lab")

    def propose(self, *inventories: str, **options: Any) -> Cluster:
        """Return the cluster that `up` would save. Its nodes have addresses on loopback."""
        return self._propose(ClusterStore(self.workspace, "lab"), inventories, options)[0]

    def up(self, *inventories: str, **options: Any) -> Cluster:
        store = ClusterStore(self.workspace, "lab")
        with store.lock():
            self._propose(store, inventories, options)[0].save()
        return self.open()

    def warnings(self, *inventories: str, **options: Any) -> list[str]:
        store = ClusterStore(self.workspace, "lab")
        return list(inventory_warnings.warnings(*self._propose(store, inventories, options)))

    def questions(self, *inventories: str, **options: Any) -> dict[str, str]:
        """Return the changes that need approval, by node."""
        changes = inventory_plan.changes(self.open(), self.propose(*inventories, **options))
        return {change.node: change.details for change in changes}

    def _propose(
        self, store: ClusterStore, inventories: tuple[str, ...], options: dict[str, Any]
    ) -> tuple[Cluster, ClusterRequest]:
        named = [*read_servers([str(self.folder / path) for path in inventories])]
        request = ClusterRequest(named=named + options.pop("named", []), **options)
        state = store.read()
        declaration, request = inventory_declaration.declare(store, state, request)
        cluster = Cluster.declared(store, state, declaration, "static", {})
        for node in declaration.machines:
            address, user = f"127.0.0.{node.index}", node.options.get("user", "root")
            endpoints = cluster.plain_endpoints if node.is_plain else cluster.endpoints
            endpoints[node.name] = Endpoint(address, user, 1, cluster_address=address)
        return cluster, request
