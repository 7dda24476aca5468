"""`bootstrap swarm` joins only nodes that have never had an agent, and only to a working Consul."""

import pytest

from provision.access.view import Node
from provision.cluster.consul.newcomers import Agent, Joining, decide

FIRST, SECOND = (Node(f"n{n}", f"10.0.0.{n}", "manager", "server") for n in (1, 2))
LEADER = Agent(FIRST, "server", has_leader=True)
NEW = Agent(Node("n3", "10.0.0.3", "worker", "client"), is_unused=True)


def test_a_complete_cluster_needs_nothing() -> None:
    assert decide([LEADER]) == Joining([], ["n1"], [])


def test_consul_is_formed_if_no_node_has_had_an_agent() -> None:
    assert decide([Agent(FIRST, is_unused=True), NEW]) == Joining(["n1", "n3"], [], [])


@pytest.mark.parametrize(("role", "problem"), [("", "does not answer"), ("client", "a restart")])
def test_a_stopped_or_promoted_agent_is_left_alone(role: str, problem: str) -> None:
    joining = decide([LEADER, Agent(SECOND, role), NEW])
    assert (joining.new, joining.members) == (["n3"], ["n1"])
    assert problem in joining.problems[0]


@pytest.mark.parametrize(
    "other", [Agent(SECOND), Agent(SECOND, "server"), Agent(NEW.node, "client")]
)
def test_a_new_server_does_not_start_next_to_a_cluster_without_a_leader(other: Agent) -> None:
    joining = decide([Agent(FIRST, is_unused=True), other])
    assert joining.new == []
    assert joining.problems[-1] == "Consul has no leader, so n1 cannot join it"


def test_an_interrupted_join_continues() -> None:
    assert decide([LEADER, Agent(SECOND)], ["n2", "removed"]) == Joining(["n2"], ["n1"], [])
