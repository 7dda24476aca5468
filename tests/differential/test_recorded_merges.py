"""Files are chosen and merged as in the answers that test_docker_compose.py has recorded."""

import json

import pytest

from tests.differential import merges


@pytest.mark.parametrize("name", merges.CASES)
def test_a_project_means_what_docker_compose_answered(name):
    merges.compare(*merges.CASES[name], json.loads(merges.ANSWERS.read_text())[name])
