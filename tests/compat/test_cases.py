"""Test that `provision play` does the same as ansible-playbook.

The outcome of ansible-playbook is recorded next to each case, so these tests do not need Ansible.
`make compat` also runs Ansible, and fails if a recording is outdated. tests/integration/compat runs
the cases that need a real node.
"""

from dataclasses import replace
from pathlib import Path

import pytest

from tests.compat.case import Case, all_cases
from tests.compat.verdict import judge

CASES = all_cases()


def test_all_cases_are_found() -> None:
    assert len(CASES) >= 150


@pytest.mark.parametrize(
    "case", [case for case in CASES if not case.node], ids=lambda case: case.name
)
def test_outcome_matches_ansible(case: Case, tmp_path: Path, pytestconfig: pytest.Config) -> None:
    judge(case, tmp_path, pytestconfig.getoption("--ansible"))


@pytest.mark.parametrize("name", ["filters_general", "filters_utils", "filters_short_names"])
def test_filters_of_collections_give_the_same_results_without_ansible(
    name: str, tmp_path: Path
) -> None:
    [case] = [case for case in CASES if case.name == f"templates/{name}"]
    judge(replace(case, ansible=False), tmp_path, None)
