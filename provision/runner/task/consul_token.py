"""Give a Consul module a token of the cluster, if its request goes to the agent of a node.

The modules for ACLs get none, because the operator's token does not allow what they do.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from provision.runner.context import TaskContext
from provision.transport.target import Target

if TYPE_CHECKING:
    from provision.inventory.consul import ClusterConsul, ConsulNode

_REGISTERING_MODULES = frozenset({"consul", "consul_agent_check", "consul_agent_service"})
"""An agent stores the token of a registration on its disk, so these do not get the operator's."""

MODULES = _REGISTERING_MODULES | {"consul_kv", "consul_session"}

_AGENT_HOST, _AGENT_PORT = "127.0.0.1", "8500"
_SSH_PORT = 22
_OWN_SETTINGS = frozenset({"CONSUL_HTTP_ADDR", "CONSUL_HTTP_TOKEN", "CONSUL_HTTP_TOKEN_FILE"})


def add_token(context: TaskContext, module: str) -> None:
    """Complete the arguments of one of ``MODULES``, unless the task has its own token or Consul."""
    consul = context.run.consul
    if consul is None or not _asks_local_agent(context):
        return
    node = _node_at(context.connection.target, consul)
    if node is None:
        return
    token = node.registration_token if module in _REGISTERING_MODULES else consul.operator_token
    # Any user of the node could listen on ::1, which is the first address of localhost.
    context.args.update(token=token, host=_AGENT_HOST)
    # Ansible's module of the same name would send the request to a proxy.
    context.env = {**context.env, "no_proxy": _AGENT_HOST}


def _asks_local_agent(context: TaskContext) -> bool:
    args = context.given_args
    has_own_settings = args.get("token") is not None or not _OWN_SETTINGS.isdisjoint(context.env)
    is_local = args.get("host") in (None, "localhost", _AGENT_HOST)
    has_agents_port = str(args.get("port") or _AGENT_PORT) == _AGENT_PORT
    # An agent forwards a request for another datacenter together with its token.
    datacenter = args.get("datacenter")
    is_forwarded = bool(datacenter) and datacenter != _own_datacenter(context)
    return is_local and has_agents_port and not is_forwarded and not has_own_settings


def _own_datacenter(context: TaskContext) -> str:
    scope = context.run.host_scope(context.delegate or context.host)
    return str(scope.get("consul_datacenter", "dc1"))


def _node_at(target: Target, consul: ClusterConsul) -> ConsulNode | None:
    """Return the node that a connection leads to. A playbook can point a node's name elsewhere."""
    node = consul.nodes.get(target.name)
    if node is None or target.connection != "ssh":
        return None
    return node if (target.address, target.port or _SSH_PORT) in node.ssh_addresses else None
