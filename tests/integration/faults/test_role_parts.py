"""Break each part of a node. A real service decides whether `verify` has to fail."""

import json
import uuid

import pytest
import yaml

from tests.integration.faults.patient import Patient
from tests.integration.faults.role_parts import FAULTS
from tests.waiting import eventually

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.timeout(1800)]

VARIABLES = {
    "consul_dns": True,
    "consul_containers": True,
    "cluster_restrict_ports": True,
    "docker_environment": {"TZ": "UTC"},
    "docker_daemon_options": {"bip": "192.168.207.1/24"},
}

# The first node stands in for the name servers of the internet.
UPSTREAM = """
systemd-run -u upstream dnsmasq -k -C /dev/null -R -x /run/upstream.pid --bind-interfaces \
    -a {address} --address=/outside.test/192.0.2.1
"""

# It serves its name only if it has done everything else.
SERVICE = """
ask() { nslookup -timeout=2 -type=a $1 | grep -q ^Name:; }
until ask consul.service.consul. && ask outside.test. && nc -w 2 $FIRST 7946 -e true &&
    wget -qO- 192.168.207.1:8500/v1/status/leader
do sleep 1; done
echo $NAME >/data/index.html && exec busybox httpd -f -p 80 -h /data
"""

# A new tag has to come from the registry. The client finds the service through Consul.
DEPLOYMENT = """
image={registry}/box:{name}
docker tag provision/probe:1 $image; docker push -q $image >/dev/null
docker service create -qd --name {name} --no-resolve-image --endpoint-mode dnsrr --network services \
    --constraint node.role==worker --mount dst=/data --stop-grace-period 0s --stop-signal KILL \
    -p mode=host,published={port},target=80 -e NAME={name} -e FIRST={address} $image sh -c "$(cat)" >&2
timeout {seconds} sh -c 'until curl -sfm2 --noproxy "*" {name}.service.consul.:{port}; do sleep 1; done' || true
docker service rm {name} >&2
"""  # noqa: E501


class Subject(Patient):
    @property
    def registry(self):
        return yaml.safe_load((self.state / "group_vars/all/registry.yml").read_text())

    def runs_a_service(self, seconds):
        token, address = uuid.uuid4(), self.registry["registry_host"]
        name, port = f"s{token.hex[:8]}", 20000 + token.int % 9000
        registry = f"{address}:{self.registry['registry_port']}"
        script = DEPLOYMENT.format(
            name=name, port=port, address=address, registry=registry, seconds=seconds
        )
        return self.sh(1, script, SERVICE).strip() == name

    def failures(self):
        """Return the findings of `verify`, and the command that it names in the end."""
        output = self("verify --json verify.json", expect=None)
        findings = json.loads((self.folder / "verify.json").read_text())["findings"]
        return findings, output.partition("next:\n")[2].strip().partition("  ")[0].split()

    def declare(self, variables):
        project = {"name": self.cluster, "variables": variables}
        (self.folder / "provision.yaml").write_text(json.dumps(project))


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    cluster = Subject(tmp_path_factory.mktemp("workspace"), f"p{uuid.uuid4().hex[:6]}")
    cluster.declare(VARIABLES)
    try:
        cluster("up --nodes 2 --cpus 1 --memory 1024 --driver docker")
        cluster("bootstrap")
        cluster("monitoring install 2")
        cluster("image registry")
        address = cluster.registry["registry_host"]
        cluster.sh(1, UPSTREAM.format(address=address))
        cluster.sh(2, f"echo nameserver {address} >/etc/dnsmasq.upstream")
        cluster.sh(2, "iptables -t mangle -P FORWARD ACCEPT; systemctl restart dnsmasq")
        assert cluster.runs_a_service(120)
        yield cluster
    finally:
        if cluster.state.exists():
            cluster.run("down", "--yes", expect=None)


def test_the_name_server_follows_the_bridge_and_nothing_is_left_over(cluster):
    assert json.loads(cluster.sh(2, "cat /etc/docker/daemon.json"))["dns"] == ["192.168.207.1"]
    cluster("verify")
    assert cluster.sh(2, "docker ps -aqf label=provision.trial") == ""
    cluster("plan --exit-on-change")


def test_the_name_server_survives_a_crash(cluster):
    cluster.sh(2, "systemctl kill -s KILL dnsmasq")
    assert cluster.runs_a_service(120)


@pytest.mark.parametrize("name", FAULTS)
def test_verify_fails_if_a_service_does_and_its_repair_works(cluster, name):
    fault, is_repaired = FAULTS[name], False
    cluster.sh(2, fault.cause)
    try:
        if cluster.runs_a_service(20):
            return
        findings, command = cluster.failures()
        if not findings:
            assert cluster.runs_a_service(90), "verify passes, although no service works"
            return
        assert all(finding["repair"] or finding["choices"] for finding in findings)
        if "bootstrap" in command:
            assert "nothing would change" not in cluster("plan", expect=None)
        if command:
            cluster.execute(command)
            assert cluster.runs_a_service(120), f"{command} has not repaired the node"
            is_repaired = True
    finally:
        if not is_repaired:
            cluster.sh(2, fault.undo)


@pytest.mark.parametrize(
    "change",
    [
        "iptables -I DOCKER-USER -m conntrack --ctstate NEW -j REJECT",
        (
            "iptables -A INPUT -i eth0 -p tcp --syn -m multiport ! --dports 22,7946,8301 -j DROP;"
            "iptables -P FORWARD DROP"
        ),
        "ip route del default",
    ],
    ids=["limits for containers", "a firewall", "no route to the outside"],
)
def test_the_owners_choice_raises_no_alarm(cluster, change):
    route = cluster.sh(2, "iptables-save >/root/rules; ip route show default")
    cluster.sh(2, change)
    try:
        cluster("verify -k 'docker or containers'")
    finally:
        cluster.sh(2, f"iptables-restore </root/rules; ip route replace {route}")


def test_a_drained_node_and_a_docker_without_iptables_raise_no_alarm(cluster):
    cluster("node drain 2 --yes")
    cluster("verify")
    options = VARIABLES["docker_daemon_options"] | {"iptables": False}
    cluster.declare(VARIABLES | {"docker_daemon_options": options})
    cluster("up --yes")
    cluster.sh(2, "iptables -t nat -F; iptables -t nat -X; iptables -F; iptables -X")
    cluster("node activate 2")
    eventually(lambda: not cluster.failures()[0], "verify passes", timeout=120)
