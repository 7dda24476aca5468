"""Ask one node for the leader that it follows. The result is None without a leader or an answer."""

from contextlib import suppress

from provision import hostport
from provision.access.ports import CONSUL_RPC
from provision.access.swarm import members
from provision.access.view import ClusterView, NoAnswer, Node
from provision.verify.checks import consul_api


def consul_leader(view: ClusterView, source: Node) -> Node | None:
    servers = {hostport.join(server.address, CONSUL_RPC): server for server in view.servers}
    with suppress(NoAnswer):
        return servers.get(consul_api.leader(view, source))
    return None


def swarm_leader(view: ClusterView, source: Node) -> Node | None:
    with suppress(NoAnswer):  # A manager without a leader answers with an error.
        names = {entry.name for entry in members(view, source) if entry.leader}
        return next((manager for manager in view.managers if {manager.name} == names), None)
    return None
