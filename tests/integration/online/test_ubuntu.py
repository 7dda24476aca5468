"""Build and boot a node for Ubuntu 24.04. An adapted Debian image stands for its base image."""

import subprocess
import tempfile
import uuid
from collections.abc import Iterator

import pytest

from provision.errors import MachineError
from provision.machines.docker.engine import Engine
from provision.machines.docker.node_image import NodeImages
from tests.apt_site import AptSite, apt_site
from tests.integration.command_line import provision
from tests.integration.http_proxy import default_address
from tests.integration.online.test_debian_mirrors import CONTROL, publish

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.timeout(900)]

# The node image already has the packages, so the mirror needs none of them.
_AS_UBUNTU = """
userdel --remove provision
useradd --uid 1000 --create-home ubuntu
echo 'path-exclude=/usr/share/doc/*' > /etc/dpkg/dpkg.cfg.d/excludes
rm -f /usr/share/keyrings/debian-* /etc/apt/trusted.gpg.d/* /etc/apt/sources.list.d/*
curl -fsS --noproxy '*' "$1/key.gpg" > /usr/share/keyrings/ubuntu-archive-keyring.gpg
: > /etc/apt/sources.list
printf 'Types: deb\\nURIs: %s\\nSuites: noble\\nComponents: main\\n' "$1/down/ubuntu" \
    > /etc/apt/sources.list.d/ubuntu.sources
systemctl disable ssh.service
systemctl enable ssh.socket
systemctl add-requires ssh.service ssh.socket
"""

INVENTORY = (
    "web1 ansible_host=192.0.2.10 ansible_port=2222 ansible_user=ubuntu machine_release=24.04"
)
PLAYBOOK = """
- hosts: all
  gather_facts: false
  tasks:
    - shell: |
        set -ex
        test "$(id -un) $(id -u)" = "ubuntu 1000"
        test ! -e /etc/dpkg/dpkg.cfg.d/excludes
        grep 'ubuntu-archive-keyring.gpg.*/ubuntu noble main universe' /etc/apt/sources.list
        systemctl is-active ssh.socket
      changed_when: false
    - copy: {content: "MaxAuthTries 5", dest: /etc/ssh/sshd_config.d/10-site.conf, mode: "0644"}
      become: true
      notify: Restart sshd
  handlers:
    - name: Restart sshd
      service: {name: ssh, state: restarted}
      become: true
"""


@pytest.fixture
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[AptSite]:
    """Serve a signed mirror of Ubuntu 24.04."""
    folder = tmp_path_factory.mktemp("site")
    (folder / "consul/DEBIAN").mkdir(parents=True, mode=0o755)
    (folder / "consul/DEBIAN/control").write_text(CONTROL)
    subprocess.run(["dpkg-deb", "--build", folder / "consul"], check=True)
    with apt_site(folder, default_address()) as site, tempfile.TemporaryDirectory() as home:
        gpg = ["gpg", "--homedir", home, "--batch", "--passphrase", ""]
        subprocess.run([*gpg, "--quick-generate-key", "test", "ed25519"], check=True)
        subprocess.run([*gpg, "-o", folder / "key.gpg", "--export"], check=True)
        publish(site.add("ubuntu", "noble", origin="Ubuntu"), folder / "consul.deb", gpg)
        subprocess.run(["gpgconf", "--homedir", home, "--kill", "gpg-agent"], check=True)
        yield site


@pytest.fixture
def registry(site: AptSite) -> Iterator[str]:
    """Create the base image, and return the beginning of its name."""
    engine, prefix = Engine(), f"localhost/u{uuid.uuid4().hex[:6]}"
    container = engine.client.containers.run(
        NodeImages(engine).ensure(None, lambda *_: None),
        [_AS_UBUNTU, "sh", site.url],
        entrypoint=["sh", "-ec"],
        labels={prefix: ""},
        detach=True,
    )
    try:
        assert container.wait()["StatusCode"] == 0, container.logs()
        container.commit(f"{prefix}/ubuntu", "noble")
    finally:
        container.remove(force=True)
    yield prefix
    engine.client.images.remove(f"{prefix}/ubuntu:noble")
    for image in engine.client.images.list(filters={"label": prefix}):
        engine.client.images.remove(image.id)


def test_a_rehearsal_on_ubuntu_names_its_system_and_has_the_login(site, registry, tmp_path):
    (tmp_path / "hosts").write_text(INVENTORY)
    (tmp_path / "site.yml").write_text(PLAYBOOK)
    result = provision(
        *("rehearse", "site.yml", "-i", "hosts", "--up", "--driver docker --cpus 1 --memory 1024"),
        folder=tmp_path,
        env={"PROVISION_REGISTRY": registry, "PROVISION_UBUNTU_MIRROR": f"{site.url}/ubuntu"},
    )
    assert "on 1 machine with Ubuntu 24.04" in result.stdout.strip().splitlines()[0]


def test_without_a_registry_and_a_mirror_the_error_names_both(tmp_path, monkeypatch):
    monkeypatch.setattr("provision.machines.ubuntu_sources.read_sources", lambda _apt: [])
    monkeypatch.delenv("PROVISION_UBUNTU_MIRROR", raising=False)
    with apt_site(tmp_path) as empty_registry:
        monkeypatch.setenv("PROVISION_REGISTRY", empty_registry.url.removeprefix("http://"))
        with pytest.raises(MachineError, match="cannot build provision-node:noble-") as caught:
            NodeImages(Engine()).ensure("noble", print)
    assert "set PROVISION_UBUNTU_MIRROR to" in caught.value.hint
    assert "/ubuntu:noble` works" in caught.value.hint
