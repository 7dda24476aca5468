"""The catalog is compared with the agents, and a service is registered through each of them."""

from typing import Any

import pytest

from provision.access.consul_tokens import ConsulTokens
from provision.access.view import NO_CONSUL_LEADER, ClusterView
from provision.verify.checks import consul_catalog
from provision.verify.checks.consul_catalog import Catalog, mismatches, registration
from tests.unit.fake_nodes import path_of
from tests.unit.verify.test_checks import NODES, TOKENS, healthy

ENTRY = {"Node": "n1", "ID": "new", "Address": "10.0.0.1", "Meta": {"rack": "a"}}
ALIVE = {"n1": "passing"}


def repairs(listed: Catalog, role: str = "node", status: int = 1) -> list[tuple[str, Any]]:
    tags = {"id": "new", "role": role, "port": "8300"}
    members = [{"Name": "n1", "Addr": "10.0.0.1", "Status": status, "Tags": tags}]
    wrong = mismatches(listed, members, {"n1", "n2"})
    return [(path.rpartition("/")[2], body) for entry in wrong for path, body in entry.repair]


def test_a_correct_catalog_needs_no_repair() -> None:
    assert repairs(Catalog([ENTRY], (), ALIVE)) == []
    assert repairs(Catalog([ENTRY], ["n1"], ALIVE), "consul") == []


@pytest.mark.parametrize("listed_id", ["old", ""], ids=["restored", "interrupted repair"])
def test_an_id_is_replaced_without_removing_the_node(listed_id: str) -> None:
    requests = repairs(Catalog([ENTRY | {"ID": listed_id}], (), ALIVE))
    assert [(verb, body["ID"]) for verb, body in requests] == [
        ("register", ""),
        ("register", "new"),
    ]
    assert requests[-1][1]["NodeMeta"] == {"rack": "a"}


@pytest.mark.parametrize(
    "listed",
    [
        Catalog([], (), {}),
        Catalog([ENTRY], (), {"n1": "critical"}),
        Catalog([ENTRY | {"Address": "old", "TaggedAddresses": {"lan": "old"}}], (), ALIVE),
    ],
)
def test_a_missing_dead_or_moved_agent_is_registered(listed: Catalog) -> None:
    ((verb, body),) = repairs(listed)
    assert (verb, body["Address"], body["TaggedAddresses"]) == ("register", "10.0.0.1", None)


def test_roles_follow_the_running_agents() -> None:
    removal = ("deregister", {"Node": "n1", "ServiceID": "consul"})
    assert repairs(Catalog([ENTRY], ["n1"], ALIVE)) == [removal]
    ((_, body),) = repairs(Catalog([ENTRY], (), ALIVE), "consul")
    assert body["Service"] == {"ID": "consul", "Service": "consul", "Port": 8300}


def test_former_agents_are_removed_but_external_and_declared_nodes_stay() -> None:
    nodes = [ENTRY | {"Node": name} for name in ("n1", "n2", "former", "external")]
    health = dict.fromkeys(("n1", "n2", "former"), "passing")
    assert repairs(Catalog(nodes, ["external"], health)) == [("deregister", {"Node": "former"})]


def test_a_failed_agent_is_not_marked_as_alive() -> None:
    assert repairs(Catalog([ENTRY | {"ID": "old"}], (), {"n1": "critical"}), status=4) == []


def test_the_check_of_the_catalog_only_reads() -> None:
    api = healthy()
    api.bodies["/v1/catalog/nodes"][3]["ID"] = "old"
    (finding,) = consul_catalog.catalog.findings(ClusterView(NODES, api, TOKENS))
    assert (finding.node, finding.problem) == ("n4", consul_catalog.OTHER_ID)
    assert {request.method for _, request in api.requests} == {"GET"}


@pytest.mark.parametrize("tokens", [TOKENS, None])
def test_each_registration_has_its_own_name_and_is_removed_even_if_it_is_not_found(
    tokens: ConsulTokens | None, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(consul_catalog, "DNS_TIMEOUT", 0)
    api = healthy()  # Its DNS answers have only the servers' addresses.
    for _ in range(2):
        assert [f.node for f in registration.findings(ClusterView(NODES, api, tokens))] == ["n4"]
    writes = [request for _, request in api.requests if request.method == "PUT"]
    names = {request.body["Name"] for request in writes if request.body}
    assert len(names) == 8
    assert names == {path_of(request).rpartition("/")[2] for request in writes if not request.body}
    assert {write.headers.get("X-Consul-Token") for write in writes} == {tokens and tokens.services}


def test_nothing_is_registered_without_a_leader() -> None:
    api = healthy()
    api.bodies["/v1/status/leader"] = '""'
    assert registration.findings(ClusterView(NODES, api)) == [NO_CONSUL_LEADER]
    assert {request.method for _, request in api.requests} == {"GET"}
