"""The date and the origin of Consul's snapshots."""

import io
import tarfile
from pathlib import Path

import pytest

from provision.cluster.consul.snapshot import origin_of
from provision.errors import MachineError
from tests.stored.recordings import DATA, FORMAT_1_EARLY, RELEASES, backup_content, version_of


@pytest.mark.parametrize("release", RELEASES, ids=version_of)
def test_a_snapshot_of_each_release_tells_its_origin(release: str) -> None:
    origin = origin_of(Path("consul.snap"), backup_content(release, "consul.snap"))
    assert origin.taken.year >= 2026
    assert list(origin.servers.values()) == ["10.213.77.11"]
    assert [name.endswith("-node-1") for name in origin.nodes] == [True]
    assert "this cluster, lab" in origin.lines("lab", list(origin.servers))[1]
    assert "ANOTHER CLUSTER" in origin.lines("lab", ["another-id"])[1]


def test_a_backup_of_a_swarm_is_named_as_such() -> None:
    with pytest.raises(MachineError, match="is a backup of a swarm"):
        origin_of(Path("file"), (DATA / FORMAT_1_EARLY / "swarm.tar.gz").read_bytes())


@pytest.mark.parametrize("length", [0, 5, 200, 1000])
def test_a_truncated_snapshot_is_refused(tmp_path: Path, length: int) -> None:
    file = tmp_path / "short.snap"
    file.write_bytes((DATA / FORMAT_1_EARLY / "consul.snap").read_bytes()[:length])
    with pytest.raises(MachineError, match="is damaged, or is not a snapshot"):
        origin_of(file, file.read_bytes())


def test_a_snapshot_of_a_later_format_is_refused() -> None:
    content, meta = io.BytesIO(), b'{"Version": 2}'
    with tarfile.open(fileobj=content, mode="w:gz") as archive:
        entry = tarfile.TarInfo("meta.json")
        entry.size = len(meta)
        archive.addfile(entry, io.BytesIO(meta))
    with pytest.raises(MachineError, match="later version: format 2"):
        origin_of(Path("file"), content.getvalue())
