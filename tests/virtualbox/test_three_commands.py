"""Run the README's three commands on a host that has VirtualBox, Vagrant and no boxes.

tests/integration/machines/virtualbox explains which parts of VirtualBox are real.
"""

import json
import re
import shutil

import pytest

from provision.resources import resource
from tests.integration.machines.virtualbox.installation import host
from tests.software import PATIENT_GOSSIP

pytestmark = [pytest.mark.vm, pytest.mark.scenario, pytest.mark.timeout(7200)]

# Members have 16 gossip intervals to report their keys, and these guests have only one CPU.
GOSSIP = PATIENT_GOSSIP.removesuffix("}") + 'gossip_interval = "1s"\n}'

# Three emulated managers on two cores miss Raft's heartbeats, and a login can take a minute.
SETTINGS = {
    "name": "swarm",
    "managers": 1,
    "driver_options": {"boot-timeout": "1800", "login-timeout": "120"},
    "consul": {"extra_config": GOSSIP},
}


@pytest.fixture(scope="module")
def virtualbox(tmp_path_factory):
    with host(tmp_path_factory.mktemp("virtualbox")) as virtualbox:
        virtualbox.publish_image()
        (virtualbox.folder / "provision.yaml").write_text(json.dumps(SETTINGS))
        yield virtualbox


def test_the_three_commands_end_with_a_verified_cluster(virtualbox):
    print(virtualbox.provision("up", "--nodes", "3", "--cpus", "2", "--memory", "2048"), flush=True)
    print(virtualbox.provision("bootstrap", "swarm"), flush=True)
    # An emulated node that starts a container misses heartbeats of five seconds.
    virtualbox.provision("ssh", "swarm-node-1", "docker swarm update --dispatcher-heartbeat 1m")
    # The guests reach no time server, and fall behind if their host is suspended.
    for index in (1, 2, 3):
        set_clock = "date -s @$(cat /sys/class/rtc/rtc0/since_epoch)"
        virtualbox.provision("ssh", f"swarm-node-{index}", set_clock)
    print(output := virtualbox.provision("verify"), flush=True)
    assert re.search(r"\d+ checks passed", output)
    assert sorted(virtualbox.machines()[1:]) == [f"swarm-node-{index}" for index in (1, 2, 3)]


def test_a_machine_keeps_its_identity_when_it_restarts(virtualbox):
    """cloud-init runs at every boot, and must not restore the box's name and keys."""
    script = "hostname; ip -4 -br address | grep 192.168; cat /home/*/.ssh/authorized_keys"
    before = virtualbox.provision("ssh", "swarm-node-3", script)
    virtualbox.provision("machine", "restart", "swarm-node-3")
    assert virtualbox.provision("ssh", "swarm-node-3", script) == before


def test_down_leaves_only_the_master_of_the_linked_clones(virtualbox):
    virtualbox.provision("down", "--yes")
    assert [name.split("_")[0] for name in virtualbox.machines()] == ["provision-debian-bookworm"]
    assert virtualbox.manage("list", "hostonlyifs") == ""


def test_the_plain_vagrantfile_boots_the_prepared_box(virtualbox, tmp_path):
    virtualbox.provision("image", "prepare")
    shutil.copy(resource("Vagrantfile"), tmp_path)
    variables = {"VAGRANT_CWD": str(tmp_path), "NODES": "1"}
    result = virtualbox.run("vagrant", "up", "--provider=virtualbox", **variables)
    assert result.returncode == 0, result.stdout + result.stderr
    assert "192.168.56.11" in virtualbox.run("vagrant", "ssh", "-c", "ip a", **variables).stdout
