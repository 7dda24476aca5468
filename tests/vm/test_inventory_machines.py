"""Create two VMs of different sizes from an inventory with libvirt, and resize one by an edit."""

import json

import pytest

from .conftest import Cluster, virsh

pytestmark = [pytest.mark.vm, pytest.mark.scenario, pytest.mark.timeout(7200)]

INVENTORY = """
[swarm_managers]
db1 machine_cpus=2 machine_memory=1024

[swarm_workers]
web1.example.com machine_cpus=1 machine_memory={web_memory}

[front]
web1.example.com
"""
PLAY = [
    {
        "hosts": "front",
        "gather_facts": False,
        "tasks": [{"copy": {"content": "{{ greeting }}", "dest": "/tmp/greeting"}}],
    }
]


def up(cluster: Cluster, box, web_memory: int) -> None:
    (cluster.folder / "staging" / "hosts").write_text(INVENTORY.format(web_memory=web_memory))
    cluster.provision(
        *("up", "staging/", "--create", "--no-install", "--yes", "--image", str(box)),
        *("--driver-option", "provider=libvirt", "--driver-option", "boot-timeout=1800"),
    )


def assert_size(cluster: Cluster, node: str, cpus: int, memory: int) -> None:
    output = cluster.ssh(node, "hostname; nproc; head -n1 /proc/meminfo")
    host_name, found_cpus, _, kib, _ = output.split()
    assert host_name.startswith(node.partition(".")[0])
    assert int(found_cpus) == cpus
    assert memory - 200 < int(kib) >> 10 <= memory


@pytest.fixture(scope="module")
def staging(box, tmp_path_factory):
    cluster = Cluster(tmp_path_factory.mktemp("inventory"), "vmstaging")
    (cluster.folder / "staging" / "group_vars").mkdir(parents=True)
    (cluster.folder / "staging" / "group_vars" / "front.yml").write_text("greeting: hello\n")
    try:
        up(cluster, box, web_memory=768)
        yield cluster
    finally:
        if cluster.directory.exists():
            cluster.provision("down", "--yes")


def test_each_host_is_a_vm_of_its_size(staging):
    assert_size(staging, "db1", cpus=2, memory=1024)
    assert_size(staging, "web1.example.com", cpus=1, memory=768)


def test_a_playbook_has_the_inventorys_groups_and_variables(staging):
    (staging.folder / "greet.yml").write_text(json.dumps(PLAY))
    staging.provision("play", "greet.yml")
    assert staging.ssh("web1.example.com", "cat /tmp/greeting") == "hello"
    assert staging.ssh("db1", "test -e /tmp/greeting || echo absent").strip() == "absent"


def test_an_edit_resizes_only_that_vm(staging, box):
    boot = staging.ssh("db1", "cat /proc/sys/kernel/random/boot_id")
    up(staging, box, web_memory=1280)
    assert_size(staging, "web1.example.com", cpus=1, memory=1280)
    assert staging.ssh("db1", "cat /proc/sys/kernel/random/boot_id") == boot


def test_down_removes_the_vms_and_their_disks(staging):
    listings = (["list", "--all", "--name"], ["vol-list", "default"])
    assert all(staging.name in virsh(*listing) for listing in listings)
    staging.provision("down", "--yes")
    assert not any(staging.name in virsh(*listing) for listing in listings)
