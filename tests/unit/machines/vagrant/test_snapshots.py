"""A snapshot of VMs is refused before a restore if it lacks a part."""

import json

import pytest

from provision.errors import MachineError
from provision.machines.vagrant import snapshots

COMMON = {
    "shape.json": json.dumps({"machines": [{"name": "db", "index": 1}]}),
    "db/keys": "ssh-ed25519 AAAA",
    "db/records/id": "1",
}
LIBVIRT = {**COMMON, "db/volumes/lab-db.img": "disk"}
VIRTUALBOX = {**COMMON, "db/saved/saved.vbox": "<xml/>", "db/saved/saved-disk1.vmdk": "disk"}


def write(folder, files):
    for name, content in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(content)


@pytest.mark.parametrize("files", [LIBVIRT, VIRTUALBOX], ids=["libvirt", "virtualbox"])
def test_each_file_is_needed(tmp_path, files):
    for name in files:
        write(tmp_path, files)
        snapshots.check(["db"], tmp_path)
        (tmp_path / name).unlink()
        with pytest.raises(MachineError, match="has no"):
            snapshots.check(["db"], tmp_path)


@pytest.mark.parametrize("name", ["shape.json", "db/volumes/lab-db.img"])
def test_an_emptied_file_is_refused(tmp_path, name):
    write(tmp_path, {**LIBVIRT, name: ""})
    with pytest.raises(MachineError, match="has no"):
        snapshots.check(["db"], tmp_path)
