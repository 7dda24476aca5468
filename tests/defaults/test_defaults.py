"""Run the three commands without options for sources, and deploy behind the routing mesh.

PROVISION_TEST_DRIVER  docker, libvirt or virtualbox
PROVISION_TEST_UP      further options of `provision up`, such as mirrors or fewer nodes
"""

import json
import os
import shlex
import subprocess
import sys
import uuid
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import pytest

from provision.machines.releases import DEFAULT_RELEASE, UBUNTU_RELEASES, system_name
from provision.machines.vagrant.provider import kvm_works
from provision.stacks.example_images import OFFICIAL_TRAEFIK
from tests.defaults.proofs import MESH_PORT, PAGE, Software, mesh_stack
from tests.waiting import eventually

pytestmark = pytest.mark.timeout(3600)

DRIVER = os.environ.get("PROVISION_TEST_DRIVER", "docker")
RELEASES = [DEFAULT_RELEASE, *UBUNTU_RELEASES]

# Since 24.04, Ubuntu's sshd gets its port from systemd, and 26.04 has another sudo.
INVENTORY = """
web1 ansible_host=192.0.2.10 ansible_port=2222 ansible_user=ubuntu ansible_become_password=sesame
"""
PLAYBOOK = """
- hosts: all
  become: true
  tasks:
    - assert:
        that: ansible_facts.distribution ~ ' ' ~ ansible_facts.distribution_version is match(system)
    - copy: {content: "MaxAuthTries 5", dest: /etc/ssh/sshd_config.d/10-site.conf, mode: "0644"}
      notify: Restart sshd
  handlers:
    - name: Restart sshd
      service: {name: ssh, state: restarted}
"""


@dataclass(frozen=True)
class Cluster:
    folder: Path
    name: str
    release: str

    def provision(self, *arguments, **options):
        """Run a command. Unlike in the other suites, it gets no sources, and may pull images."""
        return subprocess.run(
            [sys.executable, "-m", "provision", "--cluster", self.name, *arguments],
            cwd=self.folder,
            env={**os.environ, "PROVISION_PULL": "missing"},
            stdin=subprocess.DEVNULL,
            text=True,
            check=True,
            **options,
        )

    def on(self, node, command):
        return self.provision("ssh", node, command, stdout=subprocess.PIPE).stdout

    @property
    def nodes(self):
        return self.on("1", "docker node ls --format '{{.Hostname}}'").split()

    def fetch(self, node, port):
        address = "$(docker info -f '{{.Swarm.NodeAddr}}')"
        return self.on(node, f"curl -sS -m 10 --noproxy '*' http://{address}:{port}/ 2>&1 || true")


def machine_options():
    if DRIVER == "docker":
        options = ["--driver", "docker", "--driver-option", "image-source=registry"]
    else:
        assert DRIVER != "libvirt" or kvm_works(), "KVM does not work, so the VMs would be emulated"
        options = ["--driver", "vagrant", "--driver-option", f"provider={DRIVER}"]
    return options


def new_cluster(folder, release):
    (folder / ".provision").mkdir(mode=0o700)
    return Cluster(folder, f"{release}{uuid.uuid4().hex[:4]}", release)


@pytest.fixture(scope="module", params=RELEASES)
def cluster(request, tmp_path_factory):
    release = request.param
    cluster = new_cluster(tmp_path_factory.mktemp(release), release)
    options = [*machine_options(), *shlex.split(os.environ.get("PROVISION_TEST_UP", ""))]
    if release != DEFAULT_RELEASE:
        options += ["--release", release]
    try:
        cluster.provision("up", "--nodes", "3", "--cpus", "2", "--memory", "2048", *options)
        cluster.provision("bootstrap", "swarm")
        cluster.provision("verify")
        yield cluster
    finally:
        cluster.provision("down", "--yes")


@pytest.fixture(scope="module")
def traefik(cluster):
    """Deploy the examples, and return the image that provision has chosen for Traefik."""
    project = {"name": cluster.name, "consul": {"services": True}}
    (cluster.folder / "provision.yaml").write_text(json.dumps(project))
    cluster.provision("bootstrap", "consul")
    cluster.provision("deploy", "example", "web")
    cluster.provision("deploy", "example", "traefik")
    image = "{{.Spec.TaskTemplate.ContainerSpec.Image}}"
    return cluster.on("1", f"docker service inspect -f '{image}' traefik_traefik").strip()


def test_each_node_runs_dockers_packages_and_the_default_consul(cluster):
    problems = []
    for node in cluster.nodes:
        software = Software.read(partial(cluster.on, node))
        print(f"\n{node}: {software.system}, Docker {software.docker}, Consul {software.consul}")
        assert software.system == system_name(cluster.release).lower()
        problems += [f"{node}: {problem}" for problem in software.stand_ins()]
    assert not problems


def test_the_example_runs_traefiks_own_image(traefik):
    print(f"\nTraefik: {traefik}")
    assert traefik.partition("@")[0] == OFFICIAL_TRAEFIK


def test_traefik_finds_a_service_in_consul(cluster, traefik):
    eventually(partial(cluster.fetch, "1", 80), accept="hello\n".__eq__, interval=2)


def test_every_node_leads_to_one_traefik_behind_the_routing_mesh(cluster, traefik):
    def wait_for_page(node):
        eventually(partial(cluster.fetch, node, MESH_PORT), accept=f"{PAGE}\n".__eq__, interval=2)

    entrance, *others = cluster.nodes
    cluster.on("1", f"docker node update --label-add mesh=entrance {entrance}")
    (cluster.folder / "mesh.yaml").write_text(json.dumps(mesh_stack(traefik)))
    cluster.provision("deploy", "stack", "mesh", "-c", "mesh.yaml")
    wait_for_page(entrance)
    (service,) = json.loads(cluster.on("1", "docker service inspect mesh_proxy"))
    (port,) = service["Endpoint"]["Ports"]
    assert port["PublishMode"] == "ingress", "the port fell back to the mode host"
    for node in others:
        wait_for_page(node)


@pytest.mark.parametrize("release", RELEASES)
def test_a_rehearsal_has_the_system_and_the_login_of_its_inventory(release, tmp_path):
    (tmp_path / "hosts").write_text(f"{INVENTORY.strip()} machine_release={release}\n")
    (tmp_path / "site.yml").write_text(PLAYBOOK)
    system = system_name(release)
    options = ["--up", " ".join(machine_options()), "-e", json.dumps({"system": system})]
    rehearsal = new_cluster(tmp_path, release).provision(
        "rehearse", "site.yml", "-i", "hosts", *options, stdout=subprocess.PIPE
    )
    assert f"with {system}" in rehearsal.stdout.strip().splitlines()[0]
