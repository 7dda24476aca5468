"""The containers and volumes of an Engine that does not run."""

import json
from pathlib import Path

import pytest

from provision.agent.cluster.survey import stored


class Folder(stored.Disk):
    """A node's disk in a folder."""

    def __init__(self, root: Path, files: dict[str, str]) -> None:
        self._root = root
        for name, text in files.items():
            (root / name).parent.mkdir(parents=True, exist_ok=True)
            (root / name).write_text(text)

    def read(self, path: str) -> bytes:
        return super().read(f"{self._root}{path}")

    def names(self, path: str) -> list[str]:
        return sorted(super().names(f"{self._root}{path}"))


def test_the_files_below_the_data_root_are_read(tmp_path: Path) -> None:
    mounts = {"/d": {"Type": "volume", "Name": "pgdata"}}
    files = {
        "etc/docker/daemon.json": '{"data-root": "/data"}',
        "data/containers/1/config.v2.json": json.dumps(
            {"Name": "/db", "Config": {}, "MountPoints": mounts}
        ),
        "data/volumes/metadata.db": "",
        "data/volumes/pgdata/_data/rows": "",
        "data/volumes/shared/opts.json": '{"MountType": "nfs"}',
    }
    answer = stored.read(Folder(tmp_path, files))
    assert [(c["name"], c["volumes"]) for c in answer["containers"]] == [("db", ["pgdata"])]
    assert {v["name"]: v["local"] for v in answer["volumes"]} == {"pgdata": True, "shared": False}


@pytest.mark.parametrize(
    "files",
    [
        {"etc/default/docker": 'DOCKER_OPTS="--data-root /data"'},
        {"etc/systemd/system/docker.service.d/own.conf": "ExecStart=/usr/bin/dockerd -g /data"},
        {"etc/docker/daemon.json": "{"},
        {"var/lib/docker/containers/1/config.v2.json": "[]"},
    ],
)
def test_files_that_do_not_tell_are_not_taken_for_an_empty_engine(
    files: dict[str, str], tmp_path: Path
) -> None:
    answer = stored.read(Folder(tmp_path, files))
    assert answer["error"].startswith("Docker is not running, and ")
    assert "volumes" not in answer
