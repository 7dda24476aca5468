"""Logic of the swarm role that can be tested without nodes."""

from __future__ import annotations

from pathlib import Path

import pytest
import yaml

from provision.resources import resource
from tests.unit.runner.harness import Project


@pytest.mark.parametrize(
    ("addresses", "declared_pool", "pool"),
    [
        (["192.168.0.2"], [], []),
        (["10.0.0.2"], [], ["10.255.0.0/16"]),
        (["10.255.0.2", "10.254.0.2", "172.253.0.2"], [], ["10.253.0.0/16"]),
        (["10.0.0.2"], ["172.30.0.0/16"], ["172.30.0.0/16"]),
    ],
)
def test_the_address_pool_contains_no_node(
    tmp_path: Path, addresses: list[str], declared_pool: list[str], pool: list[str]
) -> None:
    file = resource("playbooks", "roles", "swarm", "tasks", "create.yml")
    choose_pool = yaml.safe_load(file.read_text())[0]
    variables = {
        "swarm_statuses": [{"address": address} for address in addresses],
        "swarm_default_addr_pool": declared_pool,
    }
    run = Project(tmp_path).tasks(yaml.safe_dump([choose_pool]), "a", extra_vars=variables)
    (result,) = run.results("a")
    assert result["ansible_facts"] == {"swarm_address_pool": pool}
