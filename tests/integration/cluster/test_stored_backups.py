"""The cluster backups of the releases open whole. test_upgrade.py restores them on a node."""

import io
import tarfile

import pytest

from provision.cluster.swarm.backup import About
from provision.data import contents
from provision.data.restic import Repository
from provision.machines import state
from provision.machines.store import ClusterStore
from tests.stored.recordings import CLUSTER, IMAGE, PASSPHRASE, VERSIONS, WITH_BACKUP, unpack_backup


@pytest.mark.parametrize("release", sorted({"0.5.0", *WITH_BACKUP}))
def test_every_part_of_a_backup_can_be_read(release, tmp_path, monkeypatch):
    def read(kind):
        (part,) = backup.parts(kind)
        backup.fetch(part, content := io.BytesIO())
        return content.getvalue()

    monkeypatch.setenv("RESTIC_CACHE_DIR", str(tmp_path / "cache"))
    repository = Repository(str(unpack_backup(release, tmp_path)), PASSPHRASE)
    backup = contents.Backup.open(repository, ClusterStore(tmp_path, CLUSTER), None)
    machines = state.load(backup.index.read(f"{contents.STATE}state.json").decode()).machines
    assert list(machines) == [About(**backup.manifest["swarm"]).host]
    assert {contents.SWARM, contents.CONSUL} <= set(backup.index.namelist())
    log = "".join(f"{version}\n" for version in VERSIONS).encode()
    with tarfile.open(fileobj=io.BytesIO(read("data")), ignore_zeros=True) as data:
        logs = {m.name: data.extractfile(m).read() for m in data if m.name.endswith("/log")}
    assert list(logs.values()) == [log, log]
    assert read("dump") == log
    assert IMAGE.encode() in read("images")
