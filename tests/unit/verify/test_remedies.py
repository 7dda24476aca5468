"""Every finding has a repair or choices, and causes are repaired first."""

from provision.access import repairs
from provision.access.view import Finding
from provision.verify import remedies

SYMPTOM = remedies.completed("swarm.nodes", Finding("n1", "is down"))


def test_no_command_is_suggested_while_a_cause_needs_a_person():
    cause = Finding("n1", "is full", choices=(repairs.by_hand("enlarge it"),), is_cause=True)
    assert remedies.first([SYMPTOM]) == repairs.BOOTSTRAP
    assert remedies.first([SYMPTOM, cause]) is None
    assert str(cause) == "n1 is full; you have to decide: enlarge it"


def test_commands_in_json_name_their_cluster():
    repair = remedies.document("shop", "swarm.nodes", SYMPTOM)["repair"]
    assert repair["command"] == ["provision", "--cluster", "shop", "bootstrap"]


def test_a_path_from_a_node_never_becomes_a_template():
    assert not repairs.on_node("n1", "chmod", "o=", "/{{ 7 * 7 }}", to="hide it").command
