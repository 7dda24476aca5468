"""Servers are adopted as their owners have set them up, or refused before anything changes."""

import json
import shlex
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

import pytest

from provision.cluster.commands.up.decide import decide
from provision.cluster.commands.up.declare import declare
from provision.cluster.commands.up.observe import observe_cluster
from provision.cluster.commands.up.request import UpRequest
from provision.cluster.model.request import ClusterRequest
from provision.cluster.servers import read_servers
from provision.cluster.survey import system
from provision.errors import UsageError
from provision.machines.store import ClusterStore
from provision.transport.pool import SessionPool
from tests import data_keepers
from tests.integration.backup_password import password_file
from tests.integration.cluster.conftest import CommandLine
from tests.integration.cluster.existing.servers import PACKAGES, command_line
from tests.integration.cluster.networks.lab import LabServer, network_lab
from tests.integration.command_line import changes
from tests.waiting import eventually

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.long,
    pytest.mark.scenario,
    pytest.mark.timeout(1200),
]

FQDN = "WEB_1.Corp.Example"
LONG_NAME = "a" * 63 + "B"

_OWN_FILES = "/etc/docker/daemon.json /etc/provision /var/lib/provision"

_HARDEN = """
set -e
apt-get install -y --no-install-recommends sudo {shell}
useradd --create-home --password '*' --shell /usr/bin/{shell} ann
cp -r /root/.ssh /home/ann/
mkdir -p /home/ann/.config/fish
echo 'printf Hello; umask 077; setenv LC_ALL tr_TR.ISO-8859-9; setenv PATH /usr/bin:/bin' |
    tee /home/ann/.cshrc > /home/ann/.config/fish/config.fish
chown -R ann /home/ann
printf 'ann ALL=(ALL) NOPASSWD: ALL\\nDefaults requiretty, !secure_path\\n' > /etc/sudoers.d/ann
for folder in /home /root; do
    mount --bind $folder $folder
    mount -o remount,bind,ro,noexec $folder
done
mount -o remount,noexec /tmp
mount -o remount,noexec /dev/shm
mount -t tmpfs -o noexec tmpfs /var/tmp
"""

_HIT_START_LIMIT = """
systemctl disable docker.service docker.socket
for unit in docker containerd; do
    mkdir -p /run/systemd/system/$unit.service.d
    printf '[Unit]\\nStartLimitIntervalSec=1h\\nStartLimitBurst=5\\n' \\
        > /run/systemd/system/$unit.service.d/limit.conf
done
systemctl daemon-reload
for unit in docker containerd; do
    while systemctl restart $unit; do :; done
done
systemd-run --wait --unit backup false
systemctl is-failed docker containerd backup
"""

_HOLD_APT_LOCK = (
    "import fcntl, time; file = open('/var/lib/dpkg/lock-frontend', 'w'); "
    "fcntl.lockf(file, fcntl.LOCK_EX); open('/run/locked', 'w'); time.sleep(1200)"
)


@dataclass(frozen=True)
class Site:
    cli: CommandLine
    first: LabServer
    second: LabServer

    @property
    def destinations(self) -> list[str]:
        return [f"root@{server.address}" for server in (self.first, self.second)]

    def inventory(self, text: str) -> str:
        (self.cli.folder / "hosts.ini").write_text(text)
        return "hosts.ini"

    def refusal(self, *servers: str) -> str:
        """Return the error of an `up` that must change nothing."""
        result = self.cli.run("up", *PACKAGES, *(servers or self.destinations), expect=None)
        assert result.returncode != 0, result.stdout
        assert not self.cli.state.exists()
        for server in (self.first, self.second):
            assert not server.run(f"ls -d {_OWN_FILES}", check=False)
        return " ".join(result.stderr.split())


def set_host_name(server: LabServer, name: str) -> None:
    """Set a host name. The program `hostname` refuses underscores, unlike the kernel."""
    program = "import socket, sys; socket.sethostname(sys.argv[1])"
    server.run(shlex.join(["python3", "-c", program, name]))


@contextmanager
def changed(server: LabServer, change: str, undo: str) -> Iterator[None]:
    server.run(f"set -e; {change}")
    try:
        yield
    finally:
        server.run(undo)


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    with network_lab(tmp_path_factory.mktemp("servers")) as lab:
        yield Site(command_line(tmp_path_factory.mktemp("project")), *lab.servers)


def test_all_obstacles_are_named_with_their_fixes(site: Site) -> None:
    restrict = """
        systemctl mask --runtime docker.socket; systemctl mask consul
        mount --bind /usr /usr; mount -o remount,bind,ro /usr
        mount -t tmpfs -o size=8M tmpfs /var/lib/consul"""
    lift = """
        umount --lazy /usr /var/lib/consul
        systemctl unmask --runtime docker.socket; systemctl unmask consul"""
    # Programs recognize a running systemd by this folder.
    hide = "mv /run/systemd/system /run/moved; mount -t tmpfs -o noexec tmpfs /usr/local/sbin"
    show = "mv /run/moved /run/systemd/system; umount /usr/local/sbin"
    with changed(site.first, restrict, lift), changed(site.second, hide, show):
        error = site.refusal()
    for server, text in [
        (site.first, "docker.socket is masked. Run `systemctl unmask --runtime docker.socket`"),
        (site.first, "consul.service is masked. Run `systemctl unmask consul.service`"),
        (site.first, "/usr is read-only"),
        (site.first, "/var/lib/consul has only 8 MiB of free space"),
        (site.second, "systemd does not run"),
        (site.second, "/usr/local/sbin is mounted with noexec"),
    ]:
        assert f"{server.name}: {text}" in error


def test_a_root_login_that_names_another_user_proposes_that_user(site: Site) -> None:
    notice = 'Please login as the user "admin" rather than the user "root".'
    escaped = notice.replace('"', '\\"')
    keys, address = "/root/.ssh/authorized_keys", site.first.address
    for status, server in [(142, f"root@{address}"), (0, site.inventory(f"{address}\n"))]:
        option = shlex.quote(f"command=\"echo '{escaped}';echo;exit {status}\" ")
        change = f"mv {keys} /run/keys; {{ printf %s {option}; cat /run/keys; }} > {keys}"
        with changed(site.first, change, f"mv /run/keys {keys}"):
            error = site.refusal(server)
        assert notice in error
        assert f"admin@{address}" in error


def test_one_rule_refuses_host_names_in_destinations_and_inventories(site: Site) -> None:
    inventory = site.inventory(f"{site.first.address}\n{site.second.address}\n")
    for names, problem in [
        (("localhost", "db"), "has no host name of its own"),
        (("WEB", "web"), "have the same host name"),
    ]:
        set_host_name(site.first, names[0])
        set_host_name(site.second, names[1])
        for error in (site.refusal(), site.refusal(inventory)):
            assert problem in error
            assert "hostnamectl set-hostname NAME" in error


@pytest.fixture
def busy(site: Site) -> Iterator[None]:
    """Run the last stage of cloud-init on the first server, and hold apt's lock on the second."""
    set_host_name(site.first, "booting")
    set_host_name(site.second, "db")
    site.first.run("systemd-run --no-block --unit cloud-final -p Type=oneshot sleep 1200")
    site.second.run(shlex.join(["systemd-run", "--unit=upgrade", "python3", "-c", _HOLD_APT_LOCK]))
    eventually(lambda: site.second.run("ls /run/locked", check=False), "the lock is held")
    yield
    site.first.run("systemctl stop cloud-final", check=False)
    site.second.run("systemctl stop upgrade")


@pytest.mark.usefixtures("busy")
def test_the_survey_waits_for_cloud_init_and_apt(
    site: Site, monkeypatch: pytest.MonkeyPatch
) -> None:
    request = ClusterRequest(named=read_servers([f"web={site.destinations[0]}"]))
    both = ClusterRequest(named=read_servers(site.destinations))
    lines = []

    def finish_boot(machine: str, line: str) -> None:
        lines.append(line)
        if "waiting up to 600 s" in line:
            site.first.run("hostname booted; systemctl stop cloud-final")

    def host_names(request: ClusterRequest, **variables: str) -> list[str]:
        store = ClusterStore(site.cli.folder / "workspace", "lab")
        declared = declare(store, UpRequest(request, variables=variables))
        with SessionPool() as sessions:
            proposal = decide(observe_cluster(declared, sessions, finish_boot))
        return [node.host_name or node.name for node in proposal.cluster.declaration.nodes]

    with monkeypatch.context() as patch:
        patch.setattr(system, "BUSY_TIMEOUT", 0)
        with pytest.raises(UsageError, match=r"(?s)cloud-init is still.*holds /var/lib/dpkg/lock"):
            host_names(both)
    assert host_names(both, provision_wait_for_servers="false") == ["booting", "db"]
    assert host_names(request) == ["booted"]
    assert "note: waiting up to 600 s, because cloud-init is still running" in lines


def test_hardened_servers_become_a_cluster_under_their_own_names(site: Site) -> None:
    """One server is named after its host name, and the other after its address."""
    set_host_name(site.first, FQDN)
    set_host_name(site.second, LONG_NAME)
    site.first.run(_HARDEN.format(shell="tcsh"))
    site.second.run(_HIT_START_LIMIT)
    inventory = site.inventory(f"{site.second.address}\n")
    site.cli.run("up", *PACKAGES, f"ann@{site.first.address}", inventory)
    site.cli.run("bootstrap")
    site.cli.verify()
    assert site.cli.nodes == [site.second.address, FQDN]
    swarm = site.first.run("docker node ls --format '{{.Hostname}}'")
    assert sorted(swarm.split()) == [FQDN, LONG_NAME]
    assert site.second.run("systemctl is-enabled docker").strip() == "enabled"


def test_consul_is_found_outside_the_path_of_the_login(site: Site) -> None:
    """HashiCorp's program is installed in /usr/local/bin."""
    path = site.first.run("command -v consul").strip()
    move = "mv {} /usr/consul; mv /usr/consul {}".format
    target = "/usr/local/bin/consul"
    with changed(site.first, move(path, target), move(target, path)):
        assert FQDN in site.cli.run("consul", "members").stdout
        password = password_file(site.cli.folder)
        site.cli.run("consul", "backup", "consul.snap", "--password-file", password)
        site.cli.run("status")
    # The program's file is now newer than its process, so the agent restarts.
    assert changes(site.cli.run("bootstrap", "consul").stdout) == 1


def test_node_commands_take_the_name_in_the_cluster(site: Site) -> None:
    name = site.second.address
    site.cli.run("node", "label", name, "disk=ssd")
    assert "ssd" in site.first.run(f"docker node inspect {LONG_NAME}")
    rows = json.loads(site.cli.run("node", "ls", "--json").stdout)
    assert {row["name"]: row["state"] for row in rows} == {FQDN: "ready", name: "ready"}


def test_a_new_host_name_is_recorded_without_renaming_the_node(site: Site) -> None:
    set_host_name(site.second, "db-2")
    messages = site.cli.verify("-k", "right_machine", expect=2).values()
    assert any("has the host name db-2" in text and "to record it" in text for text in messages)
    site.cli.run("up", *PACKAGES)
    eventually(lambda: "db-2" in site.first.run("docker node ls"), "the swarm knows the name")
    assert changes(site.cli.run("bootstrap").stdout) == 0
    site.cli.wait_until_healthy()


def test_the_registry_runs_on_a_node_with_another_host_name(site: Site) -> None:
    site.cli.run("image", "registry", "--node", site.second.address)
    assert data_keepers.writer_node(site.first.run, "registry") == "db-2"
    site.first.run("docker service rm registry")


def test_removal_finds_the_services_and_the_policy_of_such_a_node(site: Site) -> None:
    name = site.second.address
    data_keepers.create_writer(site.first.run, "shop", "--constraint", "node.hostname==db-2")
    eventually(lambda: data_keepers.writer_node(site.first.run, "shop"), "the service runs")
    result = site.cli.run("node", "remove", name, expect=None)
    assert result.returncode != 0
    assert "shop" in result.stdout + result.stderr
    site.first.run("docker service rm shop")
    site.cli.run("node", "remove", name, "--yes")
    site.cli.run("bootstrap")
    assert site.first.run("docker node ls --format '{{.Hostname}}'").split() == [FQDN]
    policies = site.cli.run("consul", "--management", "acl", "policy", "list").stdout
    assert f"agent {FQDN}" in policies
    assert f"agent {name}" not in policies


def test_packages_are_installed_despite_noexec_and_an_interrupted_dpkg(site: Site) -> None:
    server = site.second
    server.run(
        "systemctl stop docker.socket docker containerd; rm -r /run/systemd/system/*.service.d; "
        "apt-get purge -y '?installed?name(^docker)' '?installed?name(^containerd)' "
        "'?installed?name(^consul)' busybox-static; rm -f /usr/local/bin/consul"
    )
    server.run(_HARDEN.format(shell="fish"))
    with changed(server, "dpkg --remove --force-depends libnftables1", "apt-get -y -f install"):
        error = site.cli.run("up", *PACKAGES, f"db=ann@{server.address}", expect=None).stderr
        assert "apt cannot install packages: Unmet dependencies" in error
    server.run("touch /var/lib/dpkg/updates/0000")
    output = site.cli.run("up", *PACKAGES, f"db=ann@{server.address}").stdout
    assert "dpkg --configure -a" in output
    site.cli.run("bootstrap")
    site.cli.verify()
    assert site.cli.nodes == [FQDN, "db"]
