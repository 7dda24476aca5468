"""Update an application behind the routing mesh, and reboot the node that has its data."""

import json
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor, wait

import pytest

from tests.waiting import eventually

from .conftest import IMAGE

pytestmark = [pytest.mark.vm, pytest.mark.scenario, pytest.mark.timeout(7200)]

PORT = 8091


def deploy(cluster, version):
    serve = f"echo {version} > /tmp/index.html; exec busybox httpd -f -p 80 -h /tmp"
    services = {
        "web": {
            "image": IMAGE,
            "command": ["sh", "-c", serve],
            "ports": [f"{PORT}:80"],
            "healthcheck": {"test": "busybox wget -qO- 127.0.0.1", "interval": "15s"},
            "deploy": {"update_config": {"order": "start-first"}},
        },
        "db": {
            "image": IMAGE,
            "command": ["sh", "-c", "echo started >> /data/log; exec sleep 99999"],
            "volumes": ["data:/data"],
            "stop_grace_period": "1s",
            "deploy": {"placement": {"constraints": ["node.role == worker"]}},
        },
    }
    file = cluster.folder / "shop.yaml"
    file.write_text(json.dumps({"services": services, "volumes": {"data": {}}}))
    cluster.provision("deploy", "stack", "shop", "-c", str(file), "--timeout", "900")


def answers(cluster):
    """Request the page from each node, and return the different texts and errors."""
    texts = set()
    for address in map(cluster.address, cluster.nodes):
        try:
            with urllib.request.urlopen(f"http://{address}:{PORT}/", timeout=60) as response:
                texts.add(response.read().decode().strip())
        except OSError as error:
            texts.add(f"{address}: {error}")
    return texts


def wait_for(cluster, version):
    eventually(lambda: answers(cluster), accept={version}.__eq__, timeout=600, interval=2)


@pytest.fixture(scope="module", autouse=True)
def shop(cluster):
    deploy(cluster, "one")
    yield
    cluster.ssh(cluster.nodes[0], "docker stack rm shop")


def test_every_node_answers_during_an_update_of_the_only_task(cluster):
    wait_for(cluster, "one")
    seen = set()
    with ThreadPoolExecutor(1) as thread:
        update = thread.submit(deploy, cluster, "two")
        while wait([update], timeout=1).not_done:
            seen |= answers(cluster)
    update.result()
    assert seen == {"one", "two"}
    assert answers(cluster) == {"two"}


def test_node_upgrade_reboots_a_node_and_brings_its_data_back(cluster):
    tasks = "docker service ps shop_db -f desired-state=running --format '{{.Node}}'"
    (home,) = cluster.ssh(cluster.nodes[0], tasks).split()
    log = "docker exec $(docker ps -qf name=shop_db) cat /data/log"
    read = f"cat /proc/sys/kernel/random/boot_id; {log}"
    boot, *starts = cluster.ssh(home, read).split()
    cluster.ssh(home, "touch /boot/vmlinuz-$(uname -r)")  # as an update of the kernel does
    cluster.provision("node", "upgrade", home, "-y")
    next_boot, *next_starts = cluster.ssh(home, read).split()
    assert next_boot != boot
    assert len(next_starts) > len(starts) > 0
    wait_for(cluster, "two")
    cluster.provision("node", "upgrade", home, "-y")
    assert cluster.ssh(home, read).split() == [next_boot, *next_starts]


def test_two_replicas_answer_behind_the_mesh_while_each_node_is_upgraded(cluster):
    cluster.ssh(cluster.nodes[0], "docker service scale shop_web=2")
    play = "[{hosts: all, gather_facts: false, tasks: [{command: systemctl restart docker}]}]"
    (cluster.folder / "restart.yml").write_text(play)
    rounds, retried, unanswered = 0, [], []
    with ThreadPoolExecutor(1) as thread:
        arguments = ("node", "upgrade", "--playbook", "restart.yml", "-y")
        upgrade = thread.submit(cluster.provision, *arguments)
        while wait([upgrade], timeout=1).not_done:
            rounds += 1
            # The node that restarts is no entrance meanwhile. A replica that is moved alone stays
            # in the mesh until it has ended, so the client asks again and gets the other one.
            for failures in (retried, unanswered):
                if answers(cluster) & {"one", "two"}:
                    break
                failures.append(time.strftime("%X"))
    upgrade.result()
    print(f"--- {rounds} rounds of requests; asked again at {retried}")
    assert not unanswered
