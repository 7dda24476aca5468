"""A sample of the generated edits keeps the promises of a deployment on simulated machines."""

import pytest

from provision.compose.service import _DEPLOY_KEYS, _SUPPORTED_KEYS, IGNORED_KEYS
from provision.stacks.snapshot import StackSnapshot
from tests.edits.advice import STEPS
from tests.edits.plots import ACTIONS, HINTED, PITFALLS, Edit, Kind
from tests.edits.settings import OWN_EDITS, SETTINGS
from tests.edits.simulation import tell, tell_generated


def test_no_sequence_of_edits_loses_a_row_or_adds_a_writer(unformed):
    counts = tell_generated(unformed, 150)
    for plot in PITFALLS:
        counts += tell(unformed, *plot)
    left_out = [Edit(action, follows=1) for action in dict.fromkeys(ACTIONS) if not counts[action]]
    counts += tell(unformed, ([Kind()], False), left_out)
    assert {*ACTIONS, "killed", "refused", "moved", "followed"} <= counts.keys()


@pytest.mark.parametrize("step", HINTED)
def test_a_user_who_follows_a_hint_loses_no_row(unformed, step):
    assert tell(unformed, *HINTED[step])[f"hint {step}"]


def test_each_step_that_a_hint_can_name_has_a_plot():
    assert STEPS.keys() <= HINTED.keys()


def test_the_edits_cover_every_setting_of_a_service():
    keys = {*_SUPPORTED_KEYS, *IGNORED_KEYS, *(f"deploy.{key}" for key in _DEPLOY_KEYS)}
    assert keys <= {*OWN_EDITS, *SETTINGS, *(key.partition(".")[0] for key in SETTINGS)}


def test_each_setting_can_be_added_changed_and_removed(unformed):
    edits = []
    for key, values in SETTINGS.items():
        edits += [*(Edit("change", 0, n, key) for n in range(len(values))), Edit("unset")]
    assert tell(unformed, ([Kind("below")], False), edits)["refused"] == 1  # the mode


def _only_warn(plan, request):
    for problem in plan.losses:
        plan.warn(problem)


@pytest.mark.parametrize(
    ("safeguard", "replacement", "kind", "action", "verdict"),
    [
        ("rollout.refuse_losses", _only_warn, Kind(), "switch_data", "without consent"),
        ("placement.Placement._check_writing_replicas", lambda *_: None, Kind(), "scale", "two"),
        ("writers._may_both_write", lambda *_: True, Kind("shared"), "add_stack", "two"),
    ],
)
def test_the_oracle_notices_a_missing_refusal(
    unformed, monkeypatch, safeguard, replacement, kind, action, verdict
):
    monkeypatch.setattr(f"provision.stacks.planning.{safeguard}", replacement)
    with pytest.raises(AssertionError, match=f"^[^\n]*{verdict}"):
        tell(unformed, ([kind], False), [Edit(action)])


def test_a_new_volume_gets_the_files_that_were_set_aside_from_a_lasting_task(unformed, monkeypatch):
    containers_of = StackSnapshot.containers_of

    def second_node_first(snapshot, service):
        return sorted(containers_of(snapshot, service), key=lambda c: c.node != "lab-node-2")

    monkeypatch.setattr(StackSnapshot, "containers_of", second_node_first)
    # The constraint keeps the task on that node. The user then names the volume, as advised.
    kind = Kind("below", mode="global", closes_files=True)
    assert tell(unformed, ([kind], False), [Edit("scale", choice=1, follows=3)])["overcome"]
