"""Backups reach the place that the user has named, with the real restic."""

import json
import os
import shutil
from pathlib import Path

import pytest

from provision.data import restic

pytestmark = pytest.mark.usefixtures("repository")


def backups_in(lab, place):
    return json.loads(lab.run(f"cluster backups --json -r '{place}'"))


def test_a_staging_folder_is_moved_away_every_night(shop, repository):
    shutil.copytree(repository.location, "stage")  # This saves the time of one `restic init`.
    for night in (1, 2):
        shop.run("cluster backup -r stage --init")
        Path("stage").rename(f"offsite-{night}")
    assert [row["services"] for row in backups_in(shop, "offsite-2")] == [["shop_db"]]


def test_a_backup_waits_for_a_repository_that_answers_late(shop, monkeypatch, tmp_path):
    slow = tmp_path / "slow" / "restic"
    slow.parent.mkdir()
    slow.write_text(f'#!/bin/sh\n[ "$1" != cat ] || sleep 1\nexec {shutil.which("restic")} "$@"\n')
    slow.chmod(0o755)
    monkeypatch.setenv("PATH", f"{slow.parent}:{os.environ['PATH']}")
    monkeypatch.setattr(restic, "OPEN_NOTE", 0)
    assert "note: waiting up to 300 s for an answer" in shop.run("cluster backup")


@pytest.fixture
def own_restic(shop, repository, monkeypatch):
    """Return the default repository with a backup, while a variable names the user's own."""
    default = Path(os.environ["XDG_DATA_HOME"], "provision/backups/lab")
    shutil.copytree(repository.location, default)
    monkeypatch.delenv("RESTIC_REPOSITORY")
    shop.run("cluster backup")
    Path("place").write_text(repository.location)
    monkeypatch.setenv("RESTIC_REPOSITORY_FILE", "place")
    return default


def test_an_unusable_repository_file_does_not_send_a_backup_elsewhere(shop, own_restic, repository):
    (key,) = Path(repository.location, "keys").iterdir()
    key.write_text(json.dumps(json.loads(key.read_text()) | {"r": 2}))  # another password
    shop.refuse("cluster backup", "password does not open")
    Path("place").unlink()
    shop.refuse("cluster backup", "cannot read the repository's name")
    assert len(backups_in(shop, own_restic)) == 1


def test_a_repository_file_selects_a_second_repository(shop, own_restic, repository):
    shop.refuse("cluster restore --service shop_db --yes", "has no backup")
    shop.run("cluster backup")
    assert len(backups_in(shop, repository.location)) == 1


def test_the_swarm_is_saved_to_a_new_folder_and_over_the_last_file(shop):
    for _ in range(2):
        shop.run("swarm backup nightly/swarm.tar.gz")
    assert Path("nightly/swarm.tar.gz").stat().st_size
    assert shop.starts == ["shop_db"]
