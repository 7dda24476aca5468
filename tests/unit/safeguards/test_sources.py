"""All commands agree on what is data on a node. One table of sources tests each of them."""

from dataclasses import dataclass, field
from types import SimpleNamespace

import pytest

from provision.access import homes
from provision.agent.cluster import sources
from tests.simulator.lab import DB
from tests.unit.safeguards.test_inventory import table
from tests.unit.safeguards.test_missing_disks import findings

SURVEY = SimpleNamespace(
    module="probe", args={"function": "call", "arguments": ["survey", "survey", [{"engine": {}}]]}
)
EXT4 = {"type": "ext4", "device": "/dev/sdb1"}


@dataclass
class Source:
    """A volume's options and labels, or a folder with the type of its file system."""

    kind: str
    options: dict = field(default_factory=dict)
    labels: dict = field(default_factory=dict)
    folder_type: str = ""

    @property
    def name(self):
        return "/mnt/rows" if self.folder_type else "data"

    @property
    def mounted(self):
        return "data" if self.options else self.name

    @property
    def has_home(self):
        return self.kind in (sources.DISK, sources.DEVICE) and not self.labels


SOURCES = {
    "plain": Source(sources.DISK),
    "size": Source(sources.DISK, {"size": "1G"}),
    "folder": Source(sources.DISK, folder_type="xfs"),
    "bound": Source(sources.DISK, {"type": "none", "o": "bind", "device": "/mnt/rows"}, {}, "xfs"),
    "device": Source(sources.DEVICE, EXT4),
    "zfs": Source(sources.DEVICE, {"type": "zfs", "device": "tank/rows"}),
    "labeled as shared": Source(sources.DEVICE, EXT4, {"provision.data": "shared"}),
    "iscsi": Source(sources.NETWORK, {"type": "ext4", "device": "/dev/sdc"}),
    "rbd": Source(sources.NETWORK, {"type": "xfs", "device": "/dev/rbd/pool/rows"}),
    "gfs2": Source(sources.NETWORK, {"type": "gfs2", "device": "/dev/sdb1"}),
    "nfs": Source(sources.NETWORK, {"type": "nfs", "device": ":/rows", "o": "addr=nas"}),
    "folder on nfs": Source(sources.NETWORK, folder_type="nfs4"),
    "tmpfs": Source(sources.MEMORY, {"type": "tmpfs", "device": "tmpfs"}),
    "fuse": Source(sources.UNKNOWN, {"type": "fuse.sshfs", "device": "nas:/rows"}),
}


@pytest.fixture(params=SOURCES)
def source(request, lab, tmp_path, monkeypatch):
    """Return a source that the service shop_db has written to."""
    source = SOURCES[request.param]
    (lun := tmp_path / "sys/host3/session1/target3/sdc").mkdir(parents=True)
    (tmp_path / "sys/sdc").symlink_to(lun)
    monkeypatch.setattr(sources, "SYS_BLOCK", str(tmp_path / "sys"))
    for machine in lab.machines.values() if source.folder_type else ():
        machine.path("/mnt/rows").mkdir(parents=True)
        mount = f"disk {machine.path('/mnt/rows')} {source.folder_type}\n"
        machine.write("proc/mounts", machine.read("proc/mounts") + mount)
    volume = {"name": "data", "driver_opts": source.options, "labels": source.labels}
    on_worker = {"placement": {"constraints": ["node.role==worker"]}}
    service = DB | {"volumes": [f"{source.mounted}:/data"], "deploy": on_worker}
    source.deploy = lab.compose(top={"volumes": {"data": volume}}, db=service)
    lab.run(source.deploy)
    lab.write()
    source.node = lab.place("shop_db")
    source.other = 2 if source.node == 3 else 3
    return source


def test_a_deployment_gives_a_home_to_the_data_of_a_node_and_keeps_its_options(lab, source):
    spec = lab.swarm.find("services", "shop_db")["Spec"]
    assert homes.has_home(spec) == source.has_home
    assert lab[source.node].volume_options.get("data", {}) == source.options
    assert "provision.options" not in (lab[source.node].volume_labels.get("data") or {})
    assert "warning" not in lab.run(source.deploy)
    assert lab.starts == ["shop_db"]


def test_a_drain_starts_no_service_without_the_data_of_its_node(lab, source):
    lab.attempt(f"node drain {source.node}")
    lab.sleep(10)
    nodes = {task.machine.index for task in lab.running("shop_db")}
    may_be_on_the_node = source.has_home or source.kind == sources.UNKNOWN
    assert bool(nodes - {source.node}) != may_be_on_the_node


def test_a_removal_asks_for_all_that_may_be_on_the_node(lab, source):
    output = lab.attempt(f"node remove {source.node} --check")[1]
    assert (f" {source.mounted} " in output) == sources.may_be_on_node(source.kind), output


@pytest.mark.parametrize("source", ["device"], indirect=True)
def test_a_device_whose_files_are_out_of_sight_is_not_taken_for_empty(lab, source):
    for file in lab[source.node].path("data").iterdir():
        file.unlink()
    (volume,) = lab.agents.call(lab[source.node], SURVEY).result["answer"]["engine"]["volumes"]
    assert not volume["empty"]


def test_only_a_disk_is_moved(lab, source):
    move = f"cluster home shop_db --move --node {source.other}"
    if source.kind == sources.DISK:
        lab.run(move)
        assert lab.place("shop_db") == source.other
        assert lab[source.other].volume_options.get("data", {}) == source.options
    elif source.has_home:
        lab.refuse(move, "it is on a device")
        lab.refuse("cluster home shop_db --empty --yes", "it is on a device")
    else:
        lab.refuse(move, "with one replica and local data")


@pytest.mark.usefixtures("repository")
def test_a_backup_saves_a_disk_and_names_all_else(lab, source):
    result = table(lab)[source.name, str(source.node)]
    expected = {sources.DISK: "saved", sources.MEMORY: "skipped"}.get(source.kind, "not saved")
    assert result.partition(":")[0] == ("skipped" if source.labels else expected)


def test_status_accepts_each_source(lab, source):
    assert not findings(lab)


@pytest.mark.usefixtures("repository")
@pytest.mark.parametrize("source", ["size"], indirect=True)
def test_a_restore_creates_a_volume_with_its_size(lab, source):
    lab.run("cluster backup")
    lab.run(f"cluster restore --service shop_db --node {source.other} --yes")
    assert lab[source.other].volume_options["data"] == source.options
    assert lab.running("shop_db")[0].machine.index == source.other


@pytest.mark.parametrize("source", ["plain"], indirect=True)
def test_a_move_keeps_a_plain_volume_that_the_file_has_put_on_a_device_since(lab, source):
    lab.attempt(
        lab.compose(top={"volumes": {"data": {"name": "data", "driver_opts": EXT4}}}, db=DB)
    )
    lab.run(f"cluster home shop_db --move --node {source.other}")
    assert lab.place("shop_db") == source.other
    assert "data" not in lab[source.other].volume_options
