"""The prerequisites of the example stacks."""

from __future__ import annotations

import json
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from provision.cluster.workloads.examples import EXAMPLES, require
from provision.errors import UsageError
from provision.inventory import load_inventory


def cluster(folder: Path, variables: dict[str, bool]) -> Any:
    inventory = folder / "hosts.yml"
    inventory.write_text(json.dumps({"all": {"hosts": {"n1": {}}, "vars": variables}}))
    return SimpleNamespace(
        store=SimpleNamespace(secrets=folder / "secrets"),
        inventory=lambda: load_inventory([str(inventory)]),
    )


@pytest.mark.parametrize("variables", [{"consul_services": True}, {"monitoring": True}])
def test_traefik_runs_if_services_are_registered_in_consul(
    tmp_path: Path, variables: dict[str, bool]
) -> None:
    require(cluster(tmp_path, variables), EXAMPLES["traefik"])


@pytest.mark.parametrize("variables", [{}, {"consul_services": False, "monitoring": True}])
def test_traefik_is_refused_if_services_are_not_registered_in_consul(
    tmp_path: Path, variables: dict[str, bool]
) -> None:
    with pytest.raises(UsageError, match="services on n1 are not registered in Consul"):
        require(cluster(tmp_path, variables), EXAMPLES["traefik"])
