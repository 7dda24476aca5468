"""Generated edits, most of them to the settings of services."""

import pytest

from tests.edits.simulation import EDITS, tell_generated

pytestmark = [pytest.mark.long, pytest.mark.timeout(600 + 3 * EDITS)]


def test_changed_settings_lose_no_row_and_add_no_writer(unformed):
    tell_generated(unformed, EDITS, "settings")
