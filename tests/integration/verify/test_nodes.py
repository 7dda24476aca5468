"""Test how checks run commands and requests on real nodes through agent sessions."""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest

from provision.access.agent_nodes import AgentNodes, UnreachableNodes
from provision.transport.pool import SessionPool
from provision.verify.checks.base import CONNECTION_REFUSED, HttpRequest

pytestmark = pytest.mark.node

SHOW_CONNECTION = 'sleep 0.2; echo "$SSH_CONNECTION"'


@pytest.fixture
def agent_nodes(node: Any) -> Iterator[AgentNodes]:
    with SessionPool() as sessions:
        yield AgentNodes({node.name: node.target}, sessions, UnreachableNodes(retry=0))


def test_threads_share_a_connection_that_is_replaced_when_it_breaks(
    node: Any, agent_nodes: AgentNodes
) -> None:
    with ThreadPoolExecutor(6) as pool:
        results = list(pool.map(lambda _: agent_nodes.run(node.name, SHOW_CONNECTION), range(6)))
    assert {result.rc for result in results} == {0}
    (connection,) = {result.stdout for result in results}
    assert agent_nodes.run(node.name, "pkill -9 -f '[s]shd: root'; sleep 60").rc != 0
    new_result = agent_nodes.run(node.name, SHOW_CONNECTION)
    assert new_result.rc == 0
    assert new_result.stdout != connection


def test_a_command_gets_its_standard_input(node: Any, agent_nodes: AgentNodes) -> None:
    assert agent_nodes.run(node.name, "cat", "text\n").stdout == "text\n"
    assert agent_nodes.run(node.name, "cat; exit 3") == (3, "", "")


def test_a_command_that_never_ends_does_not_block_a_check(
    node: Any, agent_nodes: AgentNodes, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("provision.access.agent_nodes.COMMAND_TIMEOUT", 1.0)
    for command in ("sleep 30", "yes"):
        assert agent_nodes.run(node.name, command).rc != 0
    assert agent_nodes.run(node.name, "cat", "text\n").stdout == "text\n"


def test_a_request_to_a_stopped_service_is_refused(node: Any, agent_nodes: AgentNodes) -> None:
    for socket in (None, "/run/nothing.sock"):
        response = agent_nodes.request(node.name, HttpRequest("http://127.0.0.1:1/", socket=socket))
        assert (response.status, response.error, response.unreachable) == (
            0,
            CONNECTION_REFUSED,
            False,
        )
