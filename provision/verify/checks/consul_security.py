"""Checks that Consul refuses clients without a certificate or an ACL token."""

from collections.abc import Iterator

from provision.access import ports, repairs
from provision.access.repairs import BOOTSTRAP_CONSUL
from provision.access.view import ClusterView, Finding, NoAnswer, Node
from provision.agent import probe
from provision.machines.driver import CONSUL_PORT
from provision.verify.checks import consul_api as api
from provision.verify.checks.base import check
from provision.verify.checks.tls import WARN_DAYS, connect, expiry

RPC_PORT = ports.CONSUL_RPC

_RENEW = repairs.provision("consul rotate certs", to="renew Consul's certificates")


@check(
    "consul.plain_rpc",
    "servers refuse connections from other agents without TLS",
    repair=BOOTSTRAP_CONSUL,
)
def plain_rpc(view: ClusterView) -> Iterator[Finding]:
    def check(node: Node) -> Iterator[Finding]:
        action = f"connect to Consul's port {RPC_PORT}"
        if view.call(node, probe.answers_plain_rpc, node.address, RPC_PORT, action=action):
            problem = f"accepts connections without TLS on Consul's port {RPC_PORT}"
            yield Finding(node.name, problem)

    yield from view.for_each(view.servers, check)


@check(
    "consul.https",
    "servers answer HTTPS only to clients with a certificate, and their own certificate is "
    f"valid for {WARN_DAYS} more days",
    repair=BOOTSTRAP_CONSUL,
)
def https(view: ClusterView) -> Iterator[Finding]:
    def check(node: Node) -> Iterator[Finding]:
        port = connect(view, node, CONSUL_PORT, "/v1/status/leader")
        days = port.get("days")
        if port.get("open"):
            problem = f"accepts clients without a certificate on Consul's port {CONSUL_PORT}"
            yield Finding(node.name, problem)
        elif days is None:
            problem = f"does not serve Consul's API over HTTPS on port {CONSUL_PORT}"
            yield Finding(node.name, problem, str(port.get("error", "")))
        if days is not None and days < WARN_DAYS:
            problem = f"has a Consul certificate that {expiry(days)}"
            explains = () if days > 0 else ("consul",)
            yield Finding(node.name, problem, repair=_RENEW, is_final=True, explains=explains)

    yield from view.for_each(view.servers, check)


@check(
    "consul.authority",
    f"Consul's certificate authority is valid for {WARN_DAYS} more days",
    repair=BOOTSTRAP_CONSUL,
)
def authority(view: ClusterView) -> Iterator[Finding]:
    def check(node: Node) -> Iterator[Finding]:
        days, _ = view.call(
            node, probe.validity, "/etc/consul.d/tls/ca.pem", action="read Consul's CA"
        )
        if days < WARN_DAYS:
            rotate = repairs.provision("consul rotate certs --authority", to="replace Consul's CA")
            problem = f"trusts a Consul authority that {expiry(days)}"
            repair, explains = (rotate, ()) if days > 0 else (repairs.BOOTSTRAP, ("consul",))
            yield Finding(node.name, problem, repair=repair, is_final=True, explains=explains)

    yield from view.for_each(view.servers if view.consul else (), check)


@check(
    "consul.acl",
    "clients without a token can neither read nor write a key, on any node",
    repair=BOOTSTRAP_CONSUL,
)
def acl(view: ClusterView) -> Iterator[Finding]:
    def check(node: Node) -> Iterator[Finding]:
        for verb, method, body in (("read", "GET", None), ("write", "PUT", "x")):
            path = "/v1/kv/provision/probe/anonymous"
            response = api.request(view, node, path, method=method, body=body, token="")
            if not response.status or response.status >= 500:
                reason, unreachable = response.error or response.body, response.unreachable
                raise NoAnswer.for_action("ask Consul", node, reason, unreachable=unreachable)
            if response.status != 403:
                problem = f"lets everyone {verb} Consul's keys without a token"
                yield Finding(node.name, problem)

    yield from view.for_each(view.nodes, check)


@check(
    "consul.tokens",
    "every agent has its own token, which allows it to register its node",
    repair=BOOTSTRAP_CONSUL,
)
def tokens(view: ClusterView) -> Iterator[Finding]:
    """Check the agents' own tokens. An agent without a token cannot register its node's addresses.

    This check does not read the catalog, where a restarted node can lack addresses for a minute.
    Instead, it asks whether the token may write the node, as Consul's own UI has done since 1.7.
    """
    assert view.consul is not None
    cluster_tokens = view.consul

    def check(node: Node) -> Iterator[Finding]:
        token = cluster_tokens.agent(node.name)
        action = "use its Consul agent token"
        api.json(view, node, "/v1/acl/token/self", action=action, token=token)
        permissions = [{"Resource": "node", "Segment": node.name, "Access": "write"}]
        path = "/v1/internal/acl/authorize"
        results = api.json(
            view, node, path, action=action, method="POST", body=permissions, token=token
        )
        if not all(result.get("Allow") for result in results or [{}]):
            problem = "has a Consul agent token that cannot register the node"
            yield Finding(node.name, problem)

    yield from view.for_each(view.nodes, check)
