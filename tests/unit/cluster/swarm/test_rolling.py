"""No plan of `node upgrade` loses a quorum, on generated snapshots."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from provision.cluster.model.quorum import Quorum
from provision.cluster.nodes.upgrade_plan import System, plan
from provision.cluster.steps.common import AwaitHealthy
from provision.cluster.survey.model import NodeSurvey, Survey
from provision.cluster.swarm.restart_steps import FinishRestarts, Maintain
from provision.cluster.swarm.rolling import RollingSnapshot
from provision.errors import MachineError

NAMES = st.sampled_from("abcdef")
SURVEY = Survey({name: NodeSurvey(name) for name in "abcdef"})
GROUPS = st.dictionaries(NAMES, st.sampled_from([True, True, True, False]))
OUTDATED = System(reboot="a new kernel")


@pytest.mark.scaled
@given(GROUPS, GROUPS, st.sets(NAMES, max_size=2), st.sets(NAMES, min_size=1))
def test_no_plan_loses_a_quorum(managers, servers, interrupted, selected):
    groups = {"managers": managers, "servers": servers}
    snapshot = RollingSnapshot(SURVEY, interrupted, [Quorum(*item) for item in groups.items()])
    try:
        steps = plan(snapshot, dict.fromkeys(sorted(selected), OUTDATED))
    except MachineError:
        assert any(
            selected & group.keys() and 2 * (sum(group.values()) - 1) <= len(group) != 1
            for group in groups.values()
        )
        return
    out_of_service, proven = set(interrupted), set()
    for step in steps:
        if isinstance(step, FinishRestarts):
            out_of_service -= set(step.names)
            continue
        if isinstance(step, Maintain):
            out_of_service.discard(step.node)
            assert AwaitHealthy() in step.afterward
            for name, group in groups.items():
                running = {node for node in group if group[node] or node in proven} - {step.node}
                if step.node in group and 2 * len(running) <= len(group):
                    assert len(group) == 1
                    assert f"the quorum of {name}" in [effect.name for effect in step.effects()]
        assert not out_of_service
        proven = interrupted
    assert sorted(step.node for step in steps if isinstance(step, Maintain)) == sorted(selected)


def test_a_node_that_does_not_answer_is_refused():
    with pytest.raises(MachineError, match="does not answer: it is off"):
        plan(RollingSnapshot(Survey(silent={"a": "it is off"})), {"a": OUTDATED})
