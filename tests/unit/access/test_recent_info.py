"""Checks share a recent answer of ``/info``, but no old one, no failure and nothing else."""

from provision.access.nodes import HttpRequest
from provision.access.recent_info import MAX_AGE, RecentInfo
from tests.unit.fake_nodes import FakeNodes

INFO = HttpRequest("http://localhost/info", socket="/var/run/docker.sock")


def test_each_node_is_asked_again_only_when_its_answer_is_old():
    nodes, now = FakeNodes({"n1/info": "one", "n2/info": "two"}), 0.0
    recent = RecentInfo(nodes, lambda: now)
    assert [recent.request(name, INFO).body for name in ("n1", "n2") * 2] == ["one", "two"] * 2
    assert len(nodes.requests) == 2
    now = MAX_AGE
    recent.request("n1", INFO)
    assert len(nodes.requests) == 3


def test_failures_and_other_requests_are_not_shared():
    nodes = FakeNodes({"/nodes": []})
    recent = RecentInfo(nodes)
    for request in (INFO, INFO._replace(url="http://localhost/nodes")) * 2:
        recent.request("n1", request)
    assert len(nodes.requests) == 4
