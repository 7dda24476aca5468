"""Follow the host names that a playbook has given to the machines of a rehearsal."""

import time
from collections.abc import Collection, Iterable, Mapping
from contextlib import suppress
from dataclasses import replace

from provision.access.swarm import answering_manager
from provision.access.swarm_reader import SwarmReader
from provision.access.view import ClusterView, Finding, NoAnswer, Node
from provision.cluster.cluster import Cluster
from provision.cluster.survey.host_names import problem_of
from provision.errors import UsageError
from provision.machines.store import ClusterStore
from provision.transport.session import Sessions

_SWARM_NOTICES = 30.0
"""Docker reports a node's host name to the managers every 20 seconds."""


def record(cluster: Cluster, sessions: Sessions) -> None:
    """Save the nodes' new host names, unless another command has the lock."""
    view = cluster.view(sessions)
    changed = _changed(replace(view, nodes=[node for node in view.nodes if node.swarm]))
    if not changed:
        return
    _rename(cluster, changed)
    store = ClusterStore(cluster.store.root, cluster.name)
    with suppress(UsageError, OSError), store.lock():
        if state := store.read():
            stored = Cluster.from_state(store, state)
            _rename(stored, changed)
            stored.save()


def followed(cluster: Cluster, view: ClusterView) -> ClusterView:
    """Return a view with the present host names, which the cluster gets too. This saves nothing."""
    changed = _changed(view)
    _rename(cluster, changed)
    nodes = [replace(node, host_name=changed.get(node.name, node.host_name)) for node in view.nodes]
    return replace(view, nodes=nodes)


def _changed(view: ClusterView) -> dict[str, str]:
    """Return the new host names by node, once the swarm knows them."""
    changed: dict[str, str] = {}

    def ask(node: Node) -> Iterable[Finding]:
        path = "/proc/sys/kernel/hostname"
        host_name = view.output(node, "cat", path, action="read its host name").strip()
        if host_name != (node.host_name or node.name) and not problem_of(host_name):
            changed[node.name] = host_name
        return ()

    view.for_each(view.nodes, ask)  # The checks report the nodes that do not answer.
    earlier = {node.host_name or node.name for node in view.nodes if node.name in changed}
    if earlier:
        _wait_for_swarm(view, earlier - set(changed.values()))
    return changed


def _rename(cluster: Cluster, host_names: Mapping[str, str]) -> None:
    cluster.declaration = cluster.declaration.with_nodes(
        replace(node, host_name=host_names.get(node.name, node.host_name))
        for node in cluster.declaration.nodes
    )


def _wait_for_swarm(view: ClusterView, earlier: Collection[str]) -> None:
    deadline = time.monotonic() + _SWARM_NOTICES
    with suppress(NoAnswer):  # There may be no swarm yet.
        swarm = SwarmReader(view.engine(answering_manager(view), "list the swarm's nodes"))
        while time.monotonic() < deadline:
            if not any(node.host_name in earlier for node in swarm.nodes()):
                return
            time.sleep(0.5)
