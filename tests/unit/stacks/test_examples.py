"""The prerequisites of the example stacks."""

import re
from pathlib import Path
from typing import Any

import pytest

from provision.cli.app import run
from provision.cluster.project.project_file import FILE, ProjectFile, read_project_file
from provision.errors import UsageError
from provision.machines.driver import Endpoint
from provision.stacks.examples import EXAMPLES, require
from tests.unit.cluster.static_cluster import static_cluster


def cluster(folder: Path, variables: dict[str, bool]) -> Any:
    lab = static_cluster(folder, {"lab-node-1": Endpoint("127.0.0.1", "root", 1)})
    ProjectFile(variables=variables).store_variables(lab.store)
    return lab


@pytest.mark.parametrize("variables", [{"consul_services": True}, {"monitoring": True}])
def test_traefik_runs_if_services_are_registered_in_consul(
    tmp_path: Path, variables: dict[str, bool]
) -> None:
    require(cluster(tmp_path, variables), EXAMPLES["traefik"])


@pytest.mark.parametrize("variables", [{}, {"consul_services": False, "monitoring": True}])
def test_traefik_is_refused_if_services_are_not_registered_in_consul(
    tmp_path: Path, variables: dict[str, bool]
) -> None:
    with pytest.raises(UsageError, match="services on lab-node-1 are not registered in Consul"):
        require(cluster(tmp_path, variables), EXAMPLES["traefik"])


def test_the_hint_works_for_a_cluster_without_a_project_file(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PROVISION_DIR", str(tmp_path / "state"))
    lab = static_cluster(tmp_path / "state", {"lab-node-1": Endpoint("192.0.2.1", "root")})
    with pytest.raises(UsageError) as refusal:
        require(lab, EXAMPLES["traefik"])
    setting, _, init = re.findall("`([^`]+)`", refusal.value.hint or "")
    assert run(init.split()[1:]) == 0
    with Path(FILE).open("a") as file:
        file.write(f"{setting}\n")
    project = read_project_file(tmp_path)
    assert project.name == lab.name
    project.store_variables(lab.store)  # as `bootstrap` does
    require(lab, EXAMPLES["traefik"])
