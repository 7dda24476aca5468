"""Generated edits, most of them constraints, moves and nodes that are down."""

import pytest

from tests.edits.simulation import EDITS, tell_generated

pytestmark = [pytest.mark.long, pytest.mark.timeout(600 + 3 * EDITS)]


def test_constraints_moves_and_outages_lose_no_row_and_add_no_writer(unformed):
    tell_generated(unformed, EDITS, "nodes")
