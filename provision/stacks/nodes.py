"""The connections through which a stack is observed and changed."""

from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import cached_property

from provision.access.swarm import name_of_host
from provision.access.swarm_reader import SwarmReader
from provision.access.view import ClusterView
from provision.agent.docker.engine_api import Engine
from provision.agent.docker.registries import accepted_login_header
from provision.agent.task import ModuleFailed
from provision.cluster.cluster import Cluster
from provision.cluster.connections.engines import engine_errors, engine_of
from provision.cluster.images.source import ImageSource
from provision.errors import TaskFailed, Unreachable
from provision.threads import ThreadPool
from provision.transport.pool import SessionPool


@dataclass
class Nodes:
    """A cluster's nodes, for one command on one stack.

    Parameters:
        builds: the Engines that have new builds, by the builds' own tags.
    """

    cluster: Cluster
    manager: Engine
    sessions: SessionPool
    stack: str
    progress: Callable[[str], None]
    builds: Mapping[str, ImageSource] = field(default_factory=dict)
    sends_logins: bool = False

    @cached_property
    def view(self) -> ClusterView:
        return ready_view(self.cluster, self.manager, self.sessions)

    @cached_property
    def engines(self) -> dict[str, Engine]:
        """Return the Engines that answer, those of managers first."""
        nodes = sorted(self.view.nodes, key=lambda node: node.swarm != "manager")
        return _in_parallel([n.name for n in nodes], lambda node: engine_of(self.cluster, node))

    def ask_engines[T](self, ask: Callable[[Engine], T]) -> dict[str, T]:
        """Return a function's result for each Engine that answers."""
        return _in_parallel(list(self.engines), lambda node: ask(self.engines[node]))

    def login(self, image: str) -> dict[str, str]:
        """Return the header with the login for an image's registry, if the user has allowed it."""
        if not self.sends_logins:
            return {}
        return accepted_login_header(self.manager, image)


def _in_parallel[T](nodes: list[str], ask: Callable[[str], T]) -> dict[str, T]:
    def attempt(node: str) -> list[tuple[str, T]]:
        with suppress(Unreachable, TaskFailed, ModuleFailed):
            return [(node, ask(node))]
        return []

    with ThreadPool(max(1, min(len(nodes), 16))) as pool:
        return dict(pair for pairs in pool.map(attempt, nodes) for pair in pairs)


def down_nodes(cluster: Cluster, manager: Engine) -> set[str]:
    """Return the nodes that the swarm lists as down. Connecting to them may take a long timeout."""
    with engine_errors():
        entries = SwarmReader(manager).nodes()
    up = {
        name_of_host(cluster.nodes, entry.host_name) for entry in entries if entry.state != "down"
    }
    return {name_of_host(cluster.nodes, entry.host_name) for entry in entries} - up


def ready_view(cluster: Cluster, manager: Engine, sessions: SessionPool) -> ClusterView:
    """Return a view of the cluster without the nodes that are down."""
    view, down = cluster.view(sessions), down_nodes(cluster, manager)
    return replace(view, nodes=[node for node in view.nodes if node.name not in down])
