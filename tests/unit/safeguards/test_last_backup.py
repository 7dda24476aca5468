"""Nodes export the time of the last complete backup, and the workspace knows its repositories."""

import os
import runpy
import shutil
import sys
from datetime import datetime
from pathlib import Path

import pytest

from provision.agent.docker import service_state
from provision.cluster.nodes.data.last_backup import LastBackup, publish, record
from provision.cluster.steps.caller import Caller, calling
from provision.cluster.steps.operation import Operation
from provision.data.restic import Repository, RepositoryError, needs_creation
from provision.report.command_output import Lines
from provision.resources import resource
from provision.verify.checks import monitoring

FILE = "var/lib/provision/last-backup"


@pytest.fixture
def operation(lab):
    with (
        calling(Caller(output=Lines(print))),
        Operation.open(Path(os.environ["PROVISION_DIR"]), "lab") as operation,
    ):
        yield operation


@pytest.fixture
def exported(lab, monkeypatch):
    """Return a function that lists the values of the metric on all nodes."""
    monkeypatch.setitem(sys.modules, "service_state", service_state)
    monkeypatch.setattr(sys, "path", list(sys.path))
    program = resource("playbooks", "roles", "monitoring", "files", "swarm-metrics")
    samples = runpy.run_path(str(program))["of_backups"]
    folders = [(machine.root / FILE).parent for machine in lab.machines.values()]
    return lambda: [value for folder in folders for _, _, value in samples(folder)]


def test_only_a_complete_backup_advances_the_time_even_on_new_nodes(lab, operation, exported):
    lab[2].write(FILE, f"{lab.store.read_identity()} 1000\n")
    record(operation, "/backups", is_complete=False)
    assert exported() == [1000] * 3
    record(operation, "/backups", is_complete=True)
    assert exported() == [datetime.fromisoformat(LastBackup.read(lab.store).time).timestamp()] * 3


def test_backups_that_were_never_complete_are_watched(lab, operation, exported):
    record(operation, "/backups", is_complete=False)
    assert len(exported()) == 3
    assert LastBackup.read(lab.store) is None


def test_a_cluster_without_backups_exports_no_time_even_on_used_servers(lab, operation, exported):
    lab[1].write(FILE, "another-cluster 1000\n")
    lab[2].write(FILE, "")
    publish(operation)
    assert exported() == []


def test_new_monitoring_learns_of_an_earlier_backup(lab, exported):
    LastBackup("1970-01-01T01:00:00+00:00", "/backups").write(lab.store)
    lab.run("monitoring install")
    assert exported() == [3600] * 3


def test_new_monitoring_outwaits_the_false_alert_of_its_own_restarts(lab, monkeypatch):
    answers = [[], [monitoring.Alert("SwarmQuorumLost", "pending", "critical", "", "", "")]]
    monkeypatch.setattr(monitoring, "alerts", lambda *_: answers.pop())
    lab.run("monitoring install")
    assert not answers


def test_failures_to_record_a_backup_are_warnings(lab, operation, exported, capsys):
    lab[1].answers = False
    (lab.store.directory / "backup-repositories.json").mkdir()
    record(operation, "/backups", is_complete=True)
    assert len(exported()) == 2
    assert "warning: cannot record the backup" in capsys.readouterr().out
    lab[2].answers = lab[3].answers = False
    record(operation, "/backups", is_complete=False)
    assert "on any node" in capsys.readouterr().out


def test_only_a_repository_that_was_never_used_is_created_unasked(lab, operation, tmp_path):
    (tmp_path / "link").symlink_to(tmp_path / "odd")
    record(operation, f"{tmp_path}/odd", is_complete=False)
    record(operation, f"local:{tmp_path}/even/", is_complete=True)
    for name in ("odd", "even", "link"):
        repository = Repository(str(tmp_path / name), "password")
        with pytest.raises(RepositoryError, match="has vanished"):
            needs_creation(repository, lab.store)
        assert needs_creation(repository, lab.store, init=True)
    assert needs_creation(Repository(str(tmp_path / "new"), "password"), lab.store)


def test_a_backup_writes_nothing_where_its_repository_has_vanished(lab, repository, tmp_path):
    disk = tmp_path / "disk"
    shutil.copytree(repository.location, disk / "lab")
    lab.run(f"cluster backup -r '{disk}/lab'")
    shutil.rmtree(disk / "lab")
    lab.refuse(f"cluster backup -r '{disk}/lab'", "add --init", 1)
    assert not list(disk.iterdir())
