"""Playbooks on a cluster do not wait for the import of its driver."""

from pathlib import Path

from provision.cluster import cluster as module
from provision.cluster.cluster import Cluster
from tests.unit.cluster.static_cluster import static_cluster


def test_the_driver_is_created_once_and_only_when_it_is_used(tmp_path: Path, monkeypatch) -> None:
    saved, created = static_cluster(tmp_path, {}), []
    monkeypatch.setattr(module, "get_driver", lambda name, _: created.append(name) or saved.driver)
    cluster = Cluster.open_for_playbooks(tmp_path, "lab")
    cluster.inventory()
    assert created == []
    assert (cluster.driver.name, cluster.driver.check()) == ("static", saved.driver.check())
    assert created == ["static"]
