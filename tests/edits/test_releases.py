"""Generated edits, most of them new builds and rollbacks."""

import pytest

from tests.edits.simulation import EDITS, tell_generated

pytestmark = [pytest.mark.long, pytest.mark.timeout(600 + 3 * EDITS)]


def test_builds_and_rollbacks_lose_no_row_and_add_no_writer(unformed):
    tell_generated(unformed, EDITS, "releases")
