"""The cluster backups of the releases open whole. test_upgrade.py restores them on a node."""

import io
import tarfile

import pytest

from provision.cluster.swarm.backup import About
from provision.data import contents
from provision.data.restic import Repository
from provision.machines import state
from provision.machines.store import ClusterStore
from tests.stored.recordings import (
    CLUSTER,
    IMAGE,
    PASSPHRASE,
    UNUSED,
    VALUE,
    VERSIONS,
    WITH_BACKUP,
    unpack_backup,
)


@pytest.mark.parametrize("release", sorted({"0.5.0", *WITH_BACKUP}))
def test_every_part_of_a_backup_can_be_read(release, tmp_path, monkeypatch):
    def read(kind):
        content = b""
        for part in backup.parts(kind):
            backup.fetch(part, file := io.BytesIO())
            content += file.getvalue()
        return content

    monkeypatch.setenv("RESTIC_CACHE_DIR", str(tmp_path / "cache"))
    repository = Repository(str(unpack_backup(release, tmp_path)), PASSPHRASE)
    backup = contents.Backup.open(repository, ClusterStore(tmp_path, CLUSTER), None)
    machines = state.load(backup.index.read(f"{contents.STATE}state.json").decode()).machines
    assert list(machines) == [About(**backup.manifest["swarm"]).host]
    assert {contents.SWARM, contents.CONSUL} <= set(backup.index.namelist())
    log = "".join(f"{version}\n" for version in VERSIONS).encode()
    with tarfile.open(fileobj=io.BytesIO(read("data")), ignore_zeros=True) as data:
        files = {member.name: data.extractfile(member).read() for member in data if member.isfile()}
    logs = [content for name, content in files.items() if name.endswith("/log")]
    if release == "0.5.0":  # It saved only the volume and the folder of a single replica.
        assert logs == [log] * 2
    else:
        assert logs == [log] * 5
        (note,) = (text for name, text in files.items() if name.endswith(f"{UNUSED}/_data/note"))
        assert note == f"{VALUE}\n".encode()
    assert read("dump") == log
    assert IMAGE.encode() in read("images")
