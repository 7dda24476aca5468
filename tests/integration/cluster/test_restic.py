"""Failures of a real restic repository are explained."""

import subprocess
import sys

import pytest

from provision.data.restic import NoRepository, Repository
from provision.errors import MachineError, UsageError

FILL = """
import os, sys
from provision.data.restic import Repository
repository = Repository(sys.argv[1], "right")
repository.run("init")
repository.store("large", "lab", ["tag"], lambda target: target.write(os.urandom(40 << 20)))
"""


@pytest.fixture(autouse=True)
def own_cache(tmp_path, monkeypatch):
    monkeypatch.setenv("RESTIC_CACHE_DIR", str(tmp_path / "cache"))


def test_a_missing_repository_a_wrong_password_and_a_broken_stream_differ(tmp_path):
    def break_off(target):
        target.write(b"half")
        raise MachineError("the node is gone")

    repository = Repository(str(tmp_path / "backups"), "right")
    with pytest.raises(NoRepository):
        repository.snapshots("tag")
    repository.run("init")
    with pytest.raises(UsageError, match="the password does not open"):
        Repository(repository.location, "wrong").snapshots("tag")
    with pytest.raises(MachineError, match="the node is gone"):
        repository.store("file", "lab", ["tag"], break_off)
    assert repository.snapshots("tag") == []


def test_a_full_disk_is_named(tmp_path):
    (folder := tmp_path / "small").mkdir()
    script = 'mount -t tmpfs -o size=2m small "$2" && exec "$0" -c "$1" "$2"'
    command = ["unshare", "--map-root-user", "--mount", "sh", "-c", script, sys.executable, FILL]
    result = subprocess.run([*command, folder], capture_output=True, text=True, timeout=120)
    assert "is full; earlier backups are unchanged" in result.stderr.splitlines()[-1]


def test_the_password_in_a_url_is_never_shown():
    repository = Repository("rest:http://ann:secret@127.0.0.1:1/lab", "secret")
    assert str(repository) == "rest:http://***@127.0.0.1:1/lab"
    assert "secret" not in repr(repository)
