"""Give a Consul module a token of the cluster, if its request goes to the agent of a node.

The modules for ACLs get none, because the operator's token does not allow what they do.
tests/compat/test_newest_consul.py compares this file with the newest community.general.
"""

import os
from collections.abc import Mapping
from typing import Any

from provision.agent.consul.address import ADDRESS_VARIABLE, DEFAULT_PORT, choose_address
from provision.agent.conversion import to_int
from provision.agent.spec import Spec
from provision.agent.task import ModuleFailed
from provision.errors import TaskFailed
from provision.playbook.foreign import ForeignSpec
from provision.runner.context import TaskContext
from provision.transport.target import Target
lazy from provision.inventory.consul import ClusterConsul, ConsulNode

_REGISTERING_MODULES = frozenset({"consul", "consul_agent_check", "consul_agent_service"})
"""An agent stores the token of a registration on its disk, so these do not get the operator's."""

_FOREIGN_MODULES = {"community.general.consul_kv_info": "consul_kv"}
"""Modules that provision lacks, each with one of its own that has all their options."""

MODULES = _REGISTERING_MODULES | {"consul_kv", "consul_session", *_FOREIGN_MODULES}
"""The modules that get a token, by their names in ``Task.action``."""

ACL_MODULES = frozenset(
    f"consul_{name}"
    for name in ("acl_bootstrap", "auth_method", "binding_rule", "policy", "role", "token")
)

_AGENT_HOST = "127.0.0.1"
_SSH_PORT = 22
_TOKEN_VARIABLE = "CONSUL_HTTP_TOKEN"
_OWN_SETTINGS = frozenset({ADDRESS_VARIABLE, _TOKEN_VARIABLE, "CONSUL_HTTP_TOKEN_FILE"})


def add_token(context: TaskContext, module: str) -> None:
    """Complete the arguments of one of ``MODULES``, unless the task has its own token or Consul.

    Raises:
        TaskFailed, Unreachable: The node cannot be asked for its environment.
    """
    consul = context.run.consul
    is_refused = isinstance(context.spec, ForeignSpec) and context.spec.refusal
    if consul is None or is_refused or _has_own_settings(context):
        return
    node = _node_at(context.connection.target, consul)
    if node is None:
        return
    token = node.registration_token if module in _REGISTERING_MODULES else consul.operator_token
    is_retry = context.args.get("token") == token  # It has the arguments of the first attempt.
    if not is_retry and not _stays_in_cluster(context, module, token):
        return
    # Any user of the node could listen on ::1, which is the first address of localhost.
    context.args.update(token=token, host=_AGENT_HOST, port=DEFAULT_PORT)
    # Ansible's module of the same name would send the request to a proxy.
    context.env = {**context.env, "no_proxy": _AGENT_HOST}


def withhold_exported_token(context: TaskContext, module: str) -> None:
    """Keep the token of `provision consul env` from a task on this machine for another address."""
    consul = context.run.consul
    if consul is None or _TOKEN_VARIABLE in context.env or not os.environ.get(ADDRESS_VARIABLE):
        return
    is_clusters = os.environ.get(_TOKEN_VARIABLE) in (*consul.tokens, consul.management_token)
    if not is_clusters or context.connection.target.connection != "local":
        return
    env = {} if module == "consul" else {**os.environ, **context.env}
    if _destination(context.given_args, env) != _destination({}, os.environ):
        context.env = {**context.env, _TOKEN_VARIABLE: ""}


def _has_own_settings(context: TaskContext) -> bool:
    return context.given_args.get("token") is not None or not _OWN_SETTINGS.isdisjoint(context.env)


def _stays_in_cluster(context: TaskContext, module: str, token: str) -> bool:
    spec = context.run.catalog.own(_FOREIGN_MODULES.get(module, module))
    assert spec is not None
    # A later community.general may select an address with an option that is unknown here.
    if not _option_names(spec).issuperset(context.given_args):
        return False
    if not _asks_local_agent(context, spec):
        return False
    # An agent forwards a request for another datacenter together with its token.
    datacenter = context.given_args.get("datacenter")
    return not datacenter or str(datacenter) == _agents_datacenter(context, token)


def _option_names(spec: Spec) -> set[str]:
    names = {name for param in spec.params for name in (param.name, *param.aliases)}
    return names | dict(spec.refused).keys()


def _asks_local_agent(context: TaskContext, spec: Spec) -> bool:
    args = context.given_args
    if not _is_local(args, {}):
        return False
    if args.get("url"):
        # A `host` in module_defaults must not turn a task for another Consul against this one.
        return _is_local({"url": args["url"]}, {})
    reads_variable = "url" in _option_names(spec)
    return not reads_variable or _is_local(args, {ADDRESS_VARIABLE: _inherited_url(context)})


def _is_local(args: Mapping[str, Any], env: Mapping[str, str]) -> bool:
    return _destination(args, env) in (("localhost", DEFAULT_PORT), (_AGENT_HOST, DEFAULT_PORT))


def _destination(args: Mapping[str, Any], env: Mapping[str, str]) -> tuple[str, int] | None:
    """Return the host and port that arguments and variables select, or None if they are invalid."""
    given: dict[str, Any] = {
        name: str(args[name]) for name in ("url", "host", "scheme") if args.get(name) is not None
    }
    try:
        if args.get("port") is not None:
            given["port"] = to_int(args["port"])
        address = choose_address(given, env)
    except ValueError, ModuleFailed:  # The module reports it.
        return None
    return address.host, address.port


def _inherited_url(context: TaskContext) -> str:
    """Return the variable as the task's user has it on the node, as from /etc/environment."""
    result = _call_on_node(context, "consul.address", "inherited_url")
    if "answer" not in result:
        message = f"cannot read {ADDRESS_VARIABLE} on the node: {result.get('msg')}"
        raise TaskFailed(message, at=context.task.at, hint="set `url` or `token`")
    return str(result["answer"])


def _agents_datacenter(context: TaskContext, token: str) -> str | None:
    """Ask the agent, because a playbook can set consul_datacenter to anything.

    Return None if it does not answer. The module then reports that, and `until` can retry.
    """
    return _call_on_node(context, "consul.agent", "datacenter", _AGENT_HOST, token).get("answer")


def _call_on_node(context: TaskContext, module: str, function: str, *args: str) -> dict[str, Any]:
    return context.call("probe", {"function": "call", "arguments": [module, function, list(args)]})


def _node_at(target: Target, consul: ClusterConsul) -> ConsulNode | None:
    """Return the node that a connection leads to. A playbook can point a node's name elsewhere."""
    node = consul.nodes.get(target.name)
    if node is None or target.connection != "ssh":
        return None
    return node if (target.address, target.port or _SSH_PORT) in node.ssh_addresses else None
