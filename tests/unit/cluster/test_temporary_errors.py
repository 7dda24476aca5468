"""Requests are retried after temporary errors, such as elections and busy nodes."""

from types import SimpleNamespace
from typing import Any

import pytest

from provision.cluster.commands.drills.writers import KvWriter
from provision.cluster.consul import rotate
from provision.cluster.consul.upgrade import _version_error
from provision.cluster.swarm import credentials
from provision.cluster.swarm.drain import pending_moves
from provision.verify.checks.base import (
    ClusterView,
    HttpRequest,
    HttpResponse,
    NoAnswer,
    Node,
)
from tests.unit.fake_nodes import FakeNodes, response

NODE = Node("n1", "10.0.0.1", "manager", "server")
NO_LEADER = response("rpc error: code = Unknown desc = The swarm does not have a leader.", 500)


class Sequence(FakeNodes):
    """A node that gives these responses one after another, and repeats the last one."""

    def __init__(self, *responses: HttpResponse) -> None:
        super().__init__()
        self._remaining = list(responses)

    def request(self, node: str, request: HttpRequest) -> HttpResponse:
        super().request(node, request)
        return self._remaining.pop(0) if len(self._remaining) > 1 else self._remaining[0]


def view(*responses: HttpResponse) -> ClusterView:
    return ClusterView([NODE], Sequence(*responses))


def test_no_answer_does_not_count_as_drained() -> None:
    (reason,), _ = pending_moves(view(NO_LEADER), NODE, "id", [], True)
    assert "has no swarm leader" in reason
    assert pending_moves(view(response([])), NODE, "id", [], True) == ([], False)


def test_a_ca_rotation_survives_a_leader_election(monkeypatch: pytest.MonkeyPatch) -> None:
    tls_info = {"CertIssuerPublicKey": "k", "CertIssuerSubject": "s", "TrustRoot": "r"}
    node = {"Description": {"Hostname": "n1", "TLSInfo": tls_info}}
    responses = (NO_LEADER, response({"TLSInfo": tls_info}), response([node]))
    lines: list[str] = []
    operation: Any = SimpleNamespace(view=view(*responses), progress=lines.append)
    credentials._wait_for_certificates(operation, NODE)
    assert lines == ["1 of 1 nodes have a certificate of the new CA"]
    monkeypatch.setattr(credentials, "ROTATION_TIMEOUT", 0.0)
    with pytest.raises(NoAnswer, match="has no swarm leader"):
        operation = SimpleNamespace(view=view(NO_LEADER), progress=lines.append)
        credentials._wait_for_certificates(operation, NODE)


def test_keyring_requests_are_retried_if_a_node_is_busy() -> None:
    incomplete = response("List keys error: 3/4 nodes reported success", 500)
    complete = response([{"Keys": {"k": 4}, "NumNodes": 4}])
    operation: Any = SimpleNamespace(view=view(incomplete, complete))
    assert rotate._keys(operation, NODE, everywhere=True) == {"k"}


def test_refused_requests_are_not_retried() -> None:
    nodes = Sequence(response("Permission denied", 403))
    operation: Any = SimpleNamespace(view=ClusterView([NODE], nodes))
    with pytest.raises(NoAnswer, match="Permission denied"):
        rotate._keys(operation, NODE)
    assert len(nodes.requests) == 1


def test_an_agent_that_has_just_started_does_not_know_its_tokens_yet() -> None:
    assert "ACL not found" in _version_error(view(response("ACL not found", 403)), NODE)
    assert not _version_error(view(response({"Config": {"Version": "1.8.7"}})), NODE)


def test_a_consul_error_is_not_mistaken_for_a_list_of_keys() -> None:
    writer: Any = SimpleNamespace(node=NODE, _prefix="p/", _acknowledged={1, 2})
    with pytest.raises(NoAnswer, match="has no Consul leader"):
        KvWriter.lost(writer, view(response("No cluster leader", 500)), NODE)
    (lost,) = KvWriter.lost(writer, view(response(["p/1"])), NODE)
    assert lost.reason == "2"
    assert KvWriter.lost(writer, view(response(["p/1", "p/2"])), NODE) == []
