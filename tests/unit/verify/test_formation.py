"""A part that was never formed is reported once; a part that may exist is checked as usual."""

from collections.abc import Mapping

import pytest

from provision.cluster.commands.status import Explanations, NodeStatus, ask_nodes, repair
from provision.verify.checks.base import Answer, ClusterView, Node
from provision.verify.run import verify
from tests.unit.fake_nodes import FakeNodes, snapshot

NODES = [Node(name, "", "manager", "server") for name in ("n1", "n2")]


class SilentAgents(FakeNodes):
    """Nodes whose Consul agents do not answer. Those in ``with_data`` once ran an agent."""

    def __init__(self, swarm_states: Mapping[str, str], with_data: set[str]) -> None:
        super().__init__(
            {f"{n}/info": {"Swarm": {"LocalNodeState": s}} for n, s in swarm_states.items()}
        )
        self._with_data = with_data

    def probe(self, node: str, function: str, arguments: list) -> Answer:
        return snapshot(self, node, *arguments[2], is_unused=node not in self._with_data)


@pytest.mark.parametrize(
    ("swarm_states", "with_data", "unformed", "command"),
    [
        ({"n1": "inactive", "n2": "inactive"}, set(), ("consul", "swarm"), "bootstrap swarm"),
        ({"n1": "active", "n2": "active"}, set(), ("consul",), "bootstrap consul"),
        ({"n1": "inactive", "n2": "inactive"}, {"n2"}, ("swarm",), "bootstrap swarm"),
        ({"n1": "inactive"}, {"n1"}, (), "bootstrap"),  # the Engine of n2 does not answer
        ({"n1": "inactive", "n2": "locked"}, {"n1"}, (), "swarm unlock"),
    ],
)
def test_a_part_is_unformed_only_if_all_managers_say_so(
    swarm_states: dict[str, str], with_data: set[str], unformed: tuple[str, ...], command: str
) -> None:
    view = ClusterView(NODES, SilentAgents(swarm_states, with_data))
    rows = ask_nodes(view, [NodeStatus(node.name, "", "running", node.roles) for node in NODES])
    assert rows[0].unformed == unformed
    step = repair(rows, ["swarm.active"])
    assert step is not None
    assert step[0] == f"provision {command}"
    assert bool(Explanations(rows).lines()) == bool(with_data)


def test_a_stopped_manager_may_hold_both_parts() -> None:
    view = ClusterView(NODES, SilentAgents({"n1": "inactive"}, set()))
    rows = [NodeStatus("n1", "", "running", "manager"), NodeStatus("n2", "", "stopped", "manager")]
    assert ask_nodes(view, rows)[0].unformed == ()


@pytest.mark.parametrize("keyword", [None, "leader", "formed"])
def test_one_result_replaces_the_selected_checks_of_an_unformed_part(keyword: str | None) -> None:
    nodes = FakeNodes()
    view = ClusterView(NODES, nodes, unformed=("consul",))
    verdict = verify("c", view, areas=["consul"], keyword=keyword)
    assert [result.message for result in verdict.results] == [
        "the Consul cluster has not been formed yet; run `provision bootstrap consul`"
    ]
    assert verdict.exit_code == 2
    assert not nodes.requests
