"""The effects that `node replace` announces. tests/unit/safeguards tests the copy itself."""

from provision.cluster.commands.replace import SaveData
from provision.cluster.nodes.data.selection import Selection
from provision.cluster.nodes.planning import plan_replacement
from provision.cluster.nodes.snapshot import NodesSnapshot
from tests.declarations import declared
from tests.unit.cluster.survey.test_removal_effects import container, service, survey


def plan(nodes, name, carried, *, force):
    snapshot = NodesSnapshot(declared(2, 1), nodes)
    steps = plan_replacement(
        snapshot, name, carried, SaveData(name, Selection()), force=force, wait=1
    )
    return [effect for step in steps for effect in step.effects()]


def test_a_carried_volume_is_no_loss_and_its_service_does_not_move() -> None:
    effects = plan(survey([service()], [container()]), "n2", {"data"}, force=False)
    assert [(effect.verb, effect.kind, effect.name) for effect in effects] == [
        ("restart", "service", "db"),
        ("keep", "volume", "data"),
        ("delete", "container", "c"),
        ("replace", "machine", "n2"),
    ]
    assert not any(effect.loses_data for effect in effects)


def test_the_used_volume_of_a_dead_node_is_a_loss_even_with_force() -> None:
    effects = plan(survey([service()], is_silent=True), "n2", (), force=True)
    (loss,) = [effect for effect in effects if effect.loses_data]
    assert loss.subject.startswith("volume data on n2 (used by service db; it is copied only if")
