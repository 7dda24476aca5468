"""Check the Docker Engine's TLS server certificate and its swarm node certificate."""

from collections.abc import Iterator
from typing import Any

from provision import hostport
from provision.access import ports, repairs
from provision.access.swarm import info_of
from provision.access.view import ClusterView, Finding, Node
from provision.agent import probe
from provision.resources import resource
from provision.verify.checks.base import check

ENGINE_PORT = ports.ENGINE

_PORT_SETTING = "/etc/systemd/system/docker.socket.d/tls.conf"

WARN_DAYS = 14
"""Certificates that expire within this many days fail the check. `up` renews them earlier."""


@check(
    "docker.tls",
    "the Engine's network port requires a client certificate, and its own certificate is "
    f"valid for {WARN_DAYS} more days",
    repair=repairs.READ_LOGS,
)
def tls(view: ClusterView) -> Iterator[Finding]:
    yield from view.for_each(view.nodes, lambda node: _findings(view, node))


def _findings(view: ClusterView, node: Node) -> Iterator[Finding]:
    port = connect(view, node, ENGINE_PORT, "/_ping")
    renew = repairs.provision(
        "machine regenerate-certs --force", node.name, to="renew its certificate"
    )
    if port.get("closed"):  # That is correct with another port, or with `docker_tls: false`.
        script = resource("playbooks", "roles", "docker", "files", "closed-ports").read_text()
        for number in view.output(node, "sh", "-c", script, action="list its ports").split():
            problem = f"does not listen on Docker's port {number}"
            yield Finding(
                node.name,
                problem,
                hint="run `provision up`, which restarts its Docker",
                repair=repairs.UP,
            )
        if view.run(node, "grep", "-qs", "=", _PORT_SETTING).rc == 1:  # 2: there is no such file
            yield Finding(node.name, "has lost the setting of Docker's port", repair=repairs.UP)
        return
    if error := port.get("error"):
        yield Finding(
            node.name, f"does not use TLS on port {ENGINE_PORT}", str(error), repair=renew
        )
        return
    if port.get("open"):
        problem = f"gives root access to everyone who can connect to Docker's port {ENGINE_PORT}"
        reason = "it accepts clients without a certificate"
        yield Finding(node.name, problem, reason, repair=repairs.UP)
    days = port.get("days")
    if days is not None and days < WARN_DAYS:
        yield Finding(node.name, f"has a Docker certificate that {expiry(days)}", repair=renew)
    # OpenSSL writes out the zeros of IPv6.
    certified = [hostport.canonical(str(name)) for name in port.get("names", ())]
    if days is not None and hostport.canonical(node.address) not in certified:
        names = ", ".join(certified) or "no name"
        problem = f"has a Docker certificate for {names} instead of {node.address}"
        yield Finding(node.name, problem, repair=renew)


def expiry(days: float) -> str:
    """Return when a certificate expires, such as "expires in 3 days"."""
    number = abs(round(days))
    period = f"{number} day{'s' * (number != 1)}"
    return f"expires in {period}" if days > 0 else f"expired {period} ago"


def connect(view: ClusterView, node: Node, port: int, path: str) -> dict[str, Any]:
    """Send an HTTP request to a port of a node without a client certificate, from the node itself.

    Returns:
        The result of ``provision.agent.probe.open_port``.

    Raises:
        NoAnswer: the node cannot be reached.
    """
    return view.call(
        node, probe.open_port, node.address, port, path, action=f"connect to port {port}"
    )


@check(
    "docker.renewal",
    "the swarm's certificate of each node is renewed in time",
    repair=repairs.READ_LOGS,
)
def renewal(view: ClusterView) -> Iterator[Finding]:
    """Check that nodes renew their certificates. A node drops out when its certificate expires.

    An Engine requests a new certificate after 50 to 80% of the validity period. If that fails, the
    Engine only logs the error.
    """
    yield from view.for_each(view.nodes, lambda node: _renewal(view, node))


def _renewal(view: ClusterView, node: Node) -> Iterator[Finding]:
    info = info_of(view, node)
    if not (info.get("Swarm") or {}).get("NodeID"):
        return
    file = f"{info['DockerRootDir']}/swarm/certificates/swarm-node.crt"
    days, validity = view.call(node, probe.validity, file, action="read its swarm certificate")
    if days < LATE_RENEWAL * validity:
        problem = f"has a swarm certificate that {expiry(days)} and was not renewed"
        hint = "read `journalctl -u docker` on the node, and check its clock and port 2377"
        yield Finding(node.name, problem, hint=hint)


LATE_RENEWAL = 0.1
"""Renewal is overdue if less than this fraction of the validity period remains."""
