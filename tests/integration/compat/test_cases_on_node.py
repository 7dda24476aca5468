"""Run the cases of tests/compat that need a whole system on a real node, over SSH."""

from pathlib import Path
from typing import Any

import pytest

from tests.compat.case import Case, all_cases
from tests.compat.node import Node
from tests.compat.verdict import judge

pytestmark = pytest.mark.node


@pytest.mark.parametrize(
    "case", [case for case in all_cases() if case.node], ids=lambda case: case.name
)
def test_outcome_on_a_node_matches_ansible(
    case: Case, node: Any, tmp_path: Path, pytestconfig: pytest.Config
) -> None:
    target = Node(node.address, node.port, node.user, node.key_file, node.known_hosts)
    judge(case, tmp_path, pytestconfig.getoption("--ansible"), target)
