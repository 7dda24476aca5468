"""Find the services and checks that an agent has, but may not write to the catalog.

Consul reports this only in the agent's log. A difference from the catalog alone proves nothing,
because an agent needs up to two minutes to correct the catalog after a restore.
"""

import re
from collections.abc import Iterator
from contextlib import suppress
from typing import Any, NamedTuple
from urllib.parse import quote

from provision.access import repairs
from provision.access.view import ClusterView, Finding, NoAnswer, Node
from provision.verify.checks import consul_api as api

PROBE_PREFIX = "provision-probe-"

GIVE_TOKEN = repairs.by_hand(
    'let your playbook write "token": "{{ cluster_consul_registration_token }}" into its '
    "definition in /etc/consul.d, and reload Consul; if a module or program has registered it, "
    "remove it and register it again; `provision bootstrap consul` creates that token"
)

# An agent tries again, and logs again, every few minutes.
_READ_REFUSALS = (
    "journalctl --unit consul.service --since -15min --output cat"
    " | grep 'registration blocked by ACLs' | tail -n 1000"
)


class _Definition(NamedTuple):
    kind: str
    id: str

    def is_named_in(self, log: str) -> bool:
        """Return whether a log, as text or as JSON, has a field with this ID."""
        field = rf'\b{self.kind}(=|":)"?{re.escape(self.id)}("|\s|$)'
        return re.search(field, log) is not None


def blocked(view: ClusterView, node: Node) -> Iterator[Finding]:
    """Yield a finding for each service and check of a node that ACLs keep out of the catalog."""
    with suppress(NoAnswer):  # Other checks report an agent that does not answer.
        definitions = list(_out_of_sync(view, node))
        if definitions and _logs_warnings(view, node):
            log = view.output(node, "sh", "-c", _READ_REFUSALS, action="read Consul's log")
            definitions = [definition for definition in definitions if definition.is_named_in(log)]
        for kind, name in definitions:
            problem = f"has no ACL token that can write its {kind} '{name}' to Consul's catalog"
            yield Finding(node.name, problem, choices=(GIVE_TOKEN,))


def _out_of_sync(view: ClusterView, node: Node) -> Iterator[_Definition]:
    services = _read(view, node, "/v1/agent/services")
    checks = _read(view, node, "/v1/agent/checks")
    if not services and not checks:
        return
    listed = _read(view, node, f"/v1/catalog/node/{quote(node.name)}").get("Services") or {}
    health = _read(view, node, f"/v1/health/node/{quote(node.name)}")
    statuses = {check["CheckID"]: check["Status"] for check in health}
    left_out = {name for name in services if name.startswith(PROBE_PREFIX)}
    for name in sorted(services.keys() - left_out):
        if name not in listed or _essentials(services[name]) != _essentials(listed[name]):
            left_out.add(name)  # One finding covers the service and its checks.
            yield _Definition("service", name)
    for name, check in checks.items():
        if check["ServiceID"] not in left_out and check["Status"] != statuses.get(name):
            yield _Definition("check", name)


def _essentials(service: dict[str, Any]) -> list[Any]:
    tags = () if service.get("EnableTagOverride") else ("Tags",)
    return [service.get(key) or None for key in ("Service", "Address", "Port", *tags)]


def _logs_warnings(view: ClusterView, node: Node) -> bool:
    config = _read(view, node, "/v1/agent/self").get("DebugConfig", {})
    level = config.get("Logging", config).get("LogLevel", "")
    return not level.upper().startswith("ERR")


def _read(view: ClusterView, node: Node, path: str) -> Any:
    return api.json(view, node, path, action="read its services in Consul") or {}
