"""A sample of the generated edits keeps the promises of a deployment on simulated machines."""

from provision.compose.service import _DEPLOY_KEYS, _SUPPORTED_KEYS, IGNORED_KEYS
from tests.edits.plots import ACTIONS, Edit, Kind
from tests.edits.settings import OWN_EDITS, SETTINGS
from tests.edits.simulation import tell, tell_generated


def test_no_sequence_of_edits_loses_a_row_or_adds_a_writer(unformed):
    counts = tell_generated(unformed, 250)
    assert {*ACTIONS, "killed", "refused", "moved"} <= counts.keys()


def test_the_edits_cover_every_setting_of_a_service():
    keys = {*_SUPPORTED_KEYS, *IGNORED_KEYS, *(f"deploy.{key}" for key in _DEPLOY_KEYS)}
    assert keys <= {*OWN_EDITS, *SETTINGS, *(key.partition(".")[0] for key in SETTINGS)}


def test_each_setting_can_be_added_changed_and_removed(unformed):
    edits = []
    for key, values in SETTINGS.items():
        edits += [*(Edit("change", 0, n, key) for n in range(len(values))), Edit("unset")]
    assert tell(unformed, ([Kind("below")], False), edits)["refused"] == 1  # the mode
