"""`up` after an attempt in which no VM started, with fake Vagrant and hypervisor commands."""

import json

import pytest

from provision.cluster.up import up
from provision.errors import MachineError, UsageError
from provision.machines.store import ClusterStore
from tests.unit.machines.fake_vagrant import Fakes, box_list, status

BOX = "provision/debian-bookworm"
EMULATION = {"provider": "libvirt", "virtualization": "qemu"}


@pytest.fixture
def fakes(tmp_path, monkeypatch):
    fakes = Fakes(tmp_path)
    fakes.install("vagrant", "VBoxManage", "virsh", "dnsmasq", "qemu-system-x86_64")
    fakes.answer("VBoxManage --version", "7.1.8r1\n")
    fakes.answer("VBoxManage list")
    fakes.answer("virsh -c")
    fakes.answer("vagrant plugin list", "vagrant-libvirt")
    fakes.answer("vagrant box list", box_list("virtualbox", BOX) + box_list("libvirt", BOX))
    fakes.answer("vagrant status", status(lab_node_1="not_created"))
    fakes.answer("vagrant destroy")
    fakes.answer("vagrant up", err="VERR_VMX_MSR_ALL_VMX_DISABLED", code=1)
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setattr("provision.machines.subnets.host_routes", dict)
    monkeypatch.setattr("provision.machines.docker.driver.DockerDriver.check", lambda _self: [])
    monkeypatch.setattr("provision.machines.docker.driver.DockerDriver.prepare", stop_docker)
    return fakes


def stop_docker(_driver, cluster, *_arguments):
    raise UsageError(f"Docker was asked for the subnet {cluster.subnet}")


@pytest.fixture
def store(fakes, tmp_path):
    """Return the store of a cluster whose VM was imported, but did not boot."""
    store = ClusterStore(tmp_path / "workspace", "lab")
    with pytest.raises(MachineError, match="VERR_VMX"):
        run_up(store, "vagrant", provider="virtualbox")
    fakes.answer("vagrant status", status(lab_node_1="poweroff"))
    return store


def run_up(store, driver, **options):
    size = {"nodes": 1, "cpus": 1, "memory": 1024}
    workspace = store.directory.parent.parent
    up(workspace, "lab", size, driver=driver, driver_options=options, install=False)


def shape_of(store):
    return json.loads((store.directory / "vagrant" / "shape.json").read_text())


def test_another_driver_removes_the_incomplete_machines_and_their_subnet(store, fakes):
    with pytest.raises(UsageError, match="Docker was asked for the subnet None"):
        run_up(store, "docker")
    assert [call[0] for call in fakes.calls("vagrant")].count("destroy") == 1
    assert not (store.directory / "vagrant" / "shape.json").exists()


def test_the_hint_to_emulate_changes_the_provider(store, fakes):
    with pytest.raises(MachineError):
        run_up(store, None, **EMULATION)
    assert shape_of(store)["libvirt"]["driver"] == "qemu"
    assert "--provider=libvirt" in [call for call in fakes.calls("vagrant") if call[0] == "up"][-1]


def test_auto_keeps_the_driver_of_incomplete_machines(store, monkeypatch):
    monkeypatch.setattr("provision.machines.vagrant.virtualbox.cpu_problem", lambda: "no CPU; fix")
    with pytest.raises(MachineError, match="VERR_VMX"):
        run_up(store, "auto")


@pytest.mark.parametrize(
    ("driver", "options", "message"),
    [("docker", {}, "created the cluster's machines"), (None, EMULATION, "cannot change to")],
)
def test_a_machine_that_has_booted_before_is_kept(
    store, fakes, monkeypatch, driver, options, message
):
    monkeypatch.setattr("provision.machines.vagrant.shape.ShapeFolder.host_keys", lambda *_: ["k"])
    with pytest.raises(UsageError, match=message):
        run_up(store, driver, **options)
    assert "destroy" not in [call[0] for call in fakes.calls("vagrant")]
    assert store.read().driver_options == {"provider": "virtualbox"}
    assert shape_of(store)["provider"] == "virtualbox"
