"""The state of a cluster is lost, while the machine that provision created keeps running."""

import shutil
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import docker
import pytest

from tests.data_keepers import create_writer, lines_written, writer_node
from tests.integration.cluster.conftest import CommandLine
from tests.integration.cluster.existing.other_users import OtherUser
from tests.integration.cluster.existing.servers import (
    PACKAGES,
    SMALL,
    created_cluster,
)
from tests.integration.command_line import changes
from tests.waiting import eventually

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.scenario, pytest.mark.timeout(900)]

UP = ("up", *SMALL, "--nodes", "1")


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[CommandLine]:
    with created_cluster(tmp_path_factory.mktemp("lost"), "--nodes", "1") as lab:
        try:
            lab.run("consul", "kv", "put", "app/k", "v")
            create_writer(partial(lab.on, 1), "db")
            eventually(lambda: writer_node(partial(lab.on, 1), "db"), "the database runs")
            yield lab
        finally:
            lab.run("down", "--yes", expect=None)  # The state may be missing.


def test_another_workspace_is_told_how_to_use_the_cluster(lab: CommandLine, tmp_path: Path) -> None:
    other = OtherUser(tmp_path, lab.cluster)
    for command in ("plan", "up"):
        error = other.run(command, *UP[1:], expect=2).stderr
        assert f"set PROVISION_DIR={lab.folder / '.provision'}" in error
        assert "cluster import FILE`" in error
        assert "`down` in that workspace destroys" in error
    assert not other.state.exists()


def test_down_names_the_volumes_and_services_of_its_machines(lab: CommandLine) -> None:
    output = lab.run("down", expect=2).stdout
    assert f"be deleted: volume db_data on {lab.node(1)} (used by service db)" in output
    assert "be deleted: service db" in output
    assert "cannot be forgotten" in lab.run("down", "--forget", "--yes", expect=2).stderr


def test_up_creates_no_new_secrets_and_an_export_restores_the_old_ones(
    lab: CommandLine, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PROVISION_PASSPHRASE", "correct horse battery")
    file = str(tmp_path / "a.cluster")
    lab.run("cluster", "export", file)
    shutil.rmtree(lab.state)
    for command in (("plan", *UP[1:]), UP, ("machine", "create", "--driver", "docker", "extra")):
        error = lab.run(*command, expect=2).stderr
        assert "its secrets" in error
        assert "cluster import --take-over FILE`" in error
    assert not lab.state.exists()
    lab.run("cluster", "import", "--take-over", file)
    assert lab.run("consul", "kv", "get", "app/k").stdout.strip() == "v"


def test_a_replaced_home_cannot_remove_the_machine(
    lab: CommandLine, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PROVISION_PASSPHRASE", "correct horse battery")
    file = str(tmp_path / "a.cluster")
    lab.run("cluster", "export", file)
    OtherUser(tmp_path, lab.cluster).run("cluster", "import", "--take-over", file)
    try:
        assert "was taken over by" in lab.run("down", "--yes", expect=2).stderr
        assert "was taken over by" in lab.run("machine", "stop", "1", expect=2).stderr
        lab.run("down", "--forget", "--yes")
        assert "was taken over by" in lab.run("down", "--yes", expect=2).stderr
    finally:
        lab.run("cluster", "import", "--take-over", file)


def test_reclaim_needs_no_export(lab: CommandLine) -> None:
    lab.run("swarm", "autolock", "on")
    lines = lines_written(partial(lab.on, 1), "db")
    shutil.rmtree(lab.state)
    lab.run("cluster", "reclaim", "--yes", *PACKAGES)
    assert lab.run("consul", "kv", "get", "app/k").stdout.strip() == "v"
    lab.wait_until_healthy()
    assert lines_written(partial(lab.on, 1), "db") > lines
    assert changes(lab.run(*UP).stdout) == 0


def test_down_removes_the_machine_although_the_state_is_lost(lab: CommandLine) -> None:
    shutil.rmtree(lab.state)
    lab.run("down", "--yes")
    filters = {"label": f"provision.cluster={lab.cluster}"}
    assert docker.from_env().containers.list(all=True, filters=filters) == []
