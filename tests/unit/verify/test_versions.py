"""Nodes with different versions are reported."""

from typing import Any

from provision.verify.checks import versions
from provision.verify.checks.base import Check, ClusterView, Node
from tests.unit.fake_nodes import FakeNodes

NODES = [Node(f"n{n}", f"10.0.0.{n}", "manager", "server") for n in (1, 2, 3)]


def findings(check: Check, path: str, *bodies: Any) -> list[str]:
    """Return the findings if the first nodes answer with these bodies, and the others do not."""
    responses = {f"n{number}{path}": body for number, body in enumerate(bodies, 1)}
    return [str(finding) for finding in check.findings(ClusterView(NODES, FakeNodes(responses)))]


def test_mixed_versions_of_consul_are_reported_with_the_newest() -> None:
    old, new = ({"Config": {"Version": version}} for version in ("1.9.17", "1.10.12"))
    assert findings(versions.consul, "/v1/agent/self", new, new) == []
    (finding,) = findings(versions.consul, "/v1/agent/self", old, new, old)
    assert finding == (
        "the cluster runs several versions of Consul: 1.9.17 on n1, n3 and 1.10.12 on n2; "
        "run `provision consul upgrade --version 1.10.12`"
    )


def test_engines_are_compared_only_on_the_same_system() -> None:
    def info(system: str, version: str) -> dict[str, str]:
        return {"OperatingSystem": system, "ServerVersion": version}

    engines = info("Debian 12", "20.10.24+dfsg1"), info("Debian 13", "26.1.5")
    assert findings(versions.docker, "/info", *engines, info("Debian 13", "26.1.6")) == []
    (finding,) = findings(versions.docker, "/info", *engines, info("Debian 12", "29.0.1"))
    assert "20.10.24 on n1 and 29.0.1 on n3" in finding
