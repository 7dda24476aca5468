"""Generated edits, most of them further services, files and stacks on the same data."""

import pytest

from tests.edits.simulation import EDITS, tell_generated

pytestmark = [pytest.mark.long, pytest.mark.timeout(600 + 3 * EDITS)]


def test_services_that_share_data_lose_no_row_and_add_no_writer(unformed):
    tell_generated(unformed, EDITS, "sharing")
