"""Services with two replicas answer throughout each rolling command, on three nodes and on two."""

import json
import socket
import time
import uuid
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import suppress

import pytest

from tests.integration.cluster.nodes.test_node_upgrade import OFFER
from tests.integration.faults.patient import Patient
from tests.waiting import eventually

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.long,
    pytest.mark.scenario,
    pytest.mark.timeout(1800),
]

CONDITIONS = {"api": "any", "calm": "on-failure"}

# A replica starts slowly. Swarm takes a stopped `api` for failed, and `calm` for done.
CREATE = """
docker service create -q --name {name} --replicas 2 --restart-condition {condition} \
    --no-resolve-image --endpoint-mode dnsrr -p mode=host,target=80 --health-interval 2s \
    --health-cmd 'wget -qO- 127.0.0.1' --health-start-period 5m 127.0.0.1:9/box sh -c \
    'trap "exit {code}" TERM; sleep 3; echo {name} >/tmp/index.html; busybox httpd -h /tmp
    sleep 1d & wait'
"""

# `swarm upgrade` gets the installed runc with a higher version.
NEWER_RUNC = r"""
version=$(dpkg-query -W -f '${Version}' runc)+1
mkdir -p runc/usr/sbin; cp /usr/sbin/runc runc/usr/sbin/; offer runc $version
"""
ONLY_SOURCE = """
rm -f /etc/apt/sources.list.d/*
echo 'deb [trusted=yes] file:/srv/updates ./' >/etc/apt/sources.list
"""

FIRST_PORT, PORTS = 32768, 60
"""Docker publishes the replicas on the first ports of this range. The client tries all."""


class Served(Patient):
    def places(self, service):
        line = f"docker service ps {service} -f desired-state=running --format '{{{{.Node}}}}'"
        return set(self.sh(1, line).split())

    def keeps_answering(self, line, **options):
        hosts = json.loads(self.run("inventory", "--list").stdout)["_meta"]["hostvars"]
        client, gaps = Client([host["cluster_address"] for host in hosts.values()]), []
        with ThreadPoolExecutor(1) as thread:
            command = thread.submit(self, line, **options)
            while wait([command], timeout=0.2).not_done:
                gaps += [(name, time.ctime()) for name in CONDITIONS if not client.ask(name)]
        output = command.result()
        assert gaps == []
        assert "will be down" not in output
        return output


class Client:
    """Ask the replica that has answered last, and look for another one if it is silent."""

    def __init__(self, addresses):
        self.addresses, self.last = addresses, {}

    def ask(self, name):
        with suppress(KeyError, OSError):
            if self.fetch(*self.last[name]).endswith(f"{name}\n"):
                return True
        for address in self.addresses:
            with suppress(OSError):  # The machine is gone.
                for port in range(FIRST_PORT, FIRST_PORT + PORTS):
                    if self.fetch(address, port).endswith(f"{name}\n"):
                        self.last[name] = address, port
                        return True
        return False

    def fetch(self, address, port):
        with suppress(ConnectionError), socket.create_connection((address, port), 1) as connection:
            connection.settimeout(10)
            connection.sendall(b"GET / HTTP/1.0\r\n\r\n")
            with connection.makefile(errors="replace") as answer:
                return answer.read()
        return ""


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    cluster = Served(tmp_path_factory.mktemp("workspace"), f"a{uuid.uuid4().hex[:6]}")
    try:
        cluster("up --nodes 3 --managers 1 --no-consul --cpus 1 --memory 1024 --driver docker")
        cluster("bootstrap")
        cluster("verify -k containers")
        cluster.sh(1, "docker tag provision/probe:1 127.0.0.1:9/box")
        cluster.sh(1, "docker save -o /root/box.tar 127.0.0.1:9/box")
        cluster(f"scp {cluster.node(1)}:/root/box.tar box.tar")
        cluster("image push box.tar")
        for name, condition in CONDITIONS.items():
            cluster.sh(1, CREATE.format(name=name, condition=condition, code=int(name == "api")))
        yield cluster
    finally:
        if cluster.state.exists():
            cluster.run("down", "--yes", expect=None)


@pytest.mark.parametrize("nodes", [3, 2])
def test_services_answer_throughout_each_rolling_command(cluster, nodes):
    cluster.keeps_answering(f"up --nodes {nodes} --memory {1000 + nodes} --yes")
    packages = f"offer patched {nodes}.1; dpkg -i patched_{nodes}.1.deb; offer patched 9"
    for number in range(1, nodes + 1):
        cluster.sh(number, f"{OFFER}rm -f Packages{ONLY_SOURCE}{NEWER_RUNC}{packages}")
    for line in ("node upgrade", "swarm upgrade", "up"):
        if line == "up":
            project = {"name": cluster.cluster, "variables": {"docker_log_max_file": 4 + nodes}}
            (cluster.folder / "provision.yaml").write_text(json.dumps(project))
        output = cluster.keeps_answering(f"{line} --yes")
        assert output.count(": drained") == nodes
        assert (": runc; run `provision" in output) == (line == "node upgrade")
        assert [len(cluster.places(name)) for name in CONDITIONS] == [2, 2]
    cluster.wait_until_healthy()  # The manager may not have rejoined the overlay networks yet.
    worker = max(cluster.places("api"))
    output = cluster.keeps_answering(f"node replace {worker} --yes")
    assert len(cluster.places("api")) == 2
    assert ("all replicas of calm run on" in output) == (nodes == 2)
    if nodes == 2:
        cluster.keeps_answering("docker service update --force calm")


def test_a_restarted_manager_is_back_in_the_overlay_networks_before_the_command_goes_on(cluster):
    cluster.sh(1, "docker network create -d overlay --attachable inner")
    create = CREATE.format(name="inner", condition="any", code=0)
    cluster.sh(1, create.replace("-p mode=host,target=80", "--network inner"))
    play = "[{hosts: all, gather_facts: false, tasks: [{command: systemctl restart docker}]}]"
    (cluster.folder / "restart.yml").write_text(play)
    cluster.keeps_answering("node upgrade 1 --playbook restart.yml --yes")
    assert cluster.sh(1, "docker network inspect ingress -f '{{len .Peers}}'").strip() == "2"
    neighbor = cluster.sh(1, "docker ps --format '{{.Names}}' -f name=inner").strip()
    request = f"docker exec $(docker ps -qf name=inner) wget -qO- {neighbor}"
    assert cluster.sh(2, request).strip() == "inner"
    cluster.sh(1, "docker service rm inner")


def test_a_bad_update_reaches_one_node_and_status_waits_for_the_command(cluster):
    breakage = "cp /usr/sbin/runc /root/; ln -sf /bin/false /usr/sbin/runc"
    for number in (1, 2):
        packages = f"offer lib 1; dpkg -i lib_1.deb; offer lib 2 '{breakage}'"
        cluster.sh(number, f"{OFFER}{ONLY_SOURCE}{packages}")

    def status():
        return json.loads(cluster.run("status", "--json", expect=None).stdout)

    def names_the_command(row):  # Until it has locked the swarm, only its process is known.
        return not row["healthy"] and "node upgrade" in (row["at_work"] or "")

    with ThreadPoolExecutor(1) as thread:
        upgrade = thread.submit(cluster.keeps_answering, "node upgrade --yes", expect=1)
        report = eventually(status, accept=names_the_command, timeout=300, interval=3)
    assert report["repair"] is None
    assert "cannot start a container" in upgrade.result()
    assert cluster.sh(1, "dpkg-query -W lib").split() == ["lib", "1"]
    assert cluster.places("api") == {cluster.node(1)}
    assert status()["at_work"] is None
    assert "cannot start a container" in cluster("bootstrap", expect=1)
    assert cluster.sh(1, "docker node ls --format '{{.Availability}}'").split() == [
        "Active",
        "Drain",
    ]

    cluster.sh(2, f"{OFFER}offer lib 3 'mv /root/runc /usr/sbin/runc'")
    cluster("node upgrade 2 --yes")
    cluster.wait_until_healthy()
    assert len(cluster.places("api")) == 2


def test_a_failing_package_script_is_quoted_and_status_names_the_package(cluster):
    cluster.sh(2, f"{OFFER}offer lib 4 'echo the licence has expired; exit 1'")
    assert "the licence has expired" in cluster("node upgrade 2 --yes", expect=1)
    assert "half-configured packages: lib" in cluster("status", expect=None)
