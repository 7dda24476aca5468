"""Generated edits, most of them to volumes and the names of their services."""

import pytest

from tests.edits.simulation import EDITS, tell_generated

pytestmark = [pytest.mark.long, pytest.mark.timeout(600 + 3 * EDITS)]


def test_changed_volumes_lose_no_row_and_add_no_writer(unformed):
    tell_generated(unformed, EDITS, "volumes")
