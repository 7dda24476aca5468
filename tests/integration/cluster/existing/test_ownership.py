"""Servers know their cluster and its home, and `down` gives them back as they were."""

import json
import shlex
import socket
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from provision.agent.cluster.survey.owner import MARK
from provision.machines.driver import ENGINE_PORT
from tests.data_keepers import create_writer, lines_written, run_writer, writer_node
from tests.integration.cluster.conftest import CommandLine
from tests.integration.cluster.existing.other_users import OtherUser
from tests.integration.cluster.existing.servers import (
    PACKAGES,
    Server,
    command_line,
    existing_servers,
)
from tests.software import SOFTWARE
from tests.waiting import eventually

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.scenario, pytest.mark.timeout(900)]

FINGERPRINT = (
    "systemctl show --property=InvocationID docker consul; "
    "sha256sum /etc/docker/daemon.json /etc/docker/tls/* /etc/consul.d/consul.hcl"
)


@dataclass(frozen=True)
class Site:
    """Two servers, and the workspace that has formed a cluster with a database on them."""

    home: CommandLine
    manager: Server
    worker: Server
    inventories: tuple[str, str]

    def workspace(self, name: str) -> CommandLine:
        """Return a workspace with the project's files, but without its state."""
        folder = self.home.folder.with_name(name)
        folder.mkdir(exist_ok=True)
        (folder / "provision.yaml").write_text((self.home.folder / "provision.yaml").read_text())
        return OtherUser(folder, self.home.cluster)

    def on_both(self, command: str) -> list[str]:
        return [server.run(command) for server in (self.manager, self.worker)]

    def marks(self) -> list[dict[str, object]]:
        return [json.loads(text) for text in self.on_both(f"cat {MARK}")]


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    root = tmp_path_factory.mktemp("ownership")
    with existing_servers(root, 2) as (manager, worker):
        home = command_line(root / "home")
        home.folder.mkdir()
        inventories = manager.inventory(root / "s1.ini"), worker.inventory(root / "s2.ini")
        project = {"name": home.cluster, "servers": inventories, "variables": SOFTWARE}
        (home.folder / "provision.yaml").write_text(json.dumps(project))
        home.run("up")
        home.run("bootstrap")
        home.run("consul", "kv", "put", "app/k", "v")
        create_writer(manager.run, "db")
        eventually(lambda: writer_node(manager.run, "db"), "the database runs")
        yield Site(home, manager, worker, inventories)


def refusal(workspace: CommandLine, *arguments: str) -> str:
    return workspace.run(*arguments, expect=2).stderr


def is_open(server: Server) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex((server.address, ENGINE_PORT)) == 0


def test_a_workspace_without_the_state_changes_nothing(site: Site) -> None:
    before = site.on_both(f"{FINGERPRINT} {MARK}")
    ci = site.workspace("ci")
    key = str(site.worker.node.key_file)
    create = ("machine", "create", "--driver", "static", "--ip", site.worker.address)
    for command in (("plan",), ("up", "--yes"), (*create, "--ssh-key", key, "stolen")):
        error = refusal(ci, *command)
        assert f"@{socket.gethostname()}:{site.home.folder}" in error
        assert "cluster import FILE`" in error
        assert " down" not in error
    assert "there is no cluster" in refusal(ci, "bootstrap")
    assert "there is no cluster" in ci.run("down", "--yes").stderr
    assert not ci.state.exists()
    assert site.on_both(f"{FINGERPRINT} {MARK}") == before


def test_down_without_the_secrets_changes_nothing(site: Site, tmp_path: Path) -> None:
    before = site.on_both(f"{FINGERPRINT} {MARK}")
    secrets = site.home.state / "group_vars" / "all" / "secrets.yml"
    copy = secrets.rename(tmp_path / "secrets.yml")
    try:
        assert "are lost; nothing was changed" in refusal(site.home, "down", "--yes")
    finally:
        copy.rename(secrets)
    assert site.on_both(f"{FINGERPRINT} {MARK}") == before


def test_nodes_without_a_mark_are_recognized_and_marked_without_a_restart(site: Site) -> None:
    marks, before = site.marks(), site.on_both(FINGERPRINT)
    assert [mark["parts"] for mark in marks] == [{"consul": "own", "swarm": "own"}] * 2
    site.on_both(f"rm {MARK}")
    assert "an earlier release has set up" in refusal(site.workspace("ci"), "up", "--yes")
    site.home.run("node", "label", site.worker.name, "by=home")
    assert (site.marks(), site.on_both(FINGERPRINT)) == (marks, before)


def test_a_take_over_replaces_the_previous_home_until_that_takes_it_back(
    site: Site, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PROVISION_PASSPHRASE", "correct horse battery")
    bob, file = site.workspace("bob"), str(tmp_path / "a.cluster")
    take_over = ("cluster", "import", "--take-over", "--ssh-key", str(site.manager.node.key_file))
    site.home.run("cluster", "export", file)
    bob.run(*take_over, file)
    label = ("node", "label", site.worker.name)
    for command in (
        ("bootstrap", "swarm"),
        ("up",),
        (*label, "by=home"),
        ("cluster", "grant", "ann"),
        ("machine", "regenerate-certs", "-f", site.worker.name),
        ("machine", "rm", "-f", site.worker.name),
        ("down", "--yes"),
    ):
        error = refusal(site.home, *command)
        assert "was taken over by" in error
        assert str(bob.folder) in error
    bob.run(*label, "by=bob")
    site.home.run(*take_over, file)
    assert "was taken over by" in refusal(bob, *label, "by=bob")
    site.home.run(*label, "by=home")


def test_a_forgotten_cluster_is_reclaimed_with_its_keys_and_services(site: Site) -> None:
    before = site.on_both(f"{FINGERPRINT} {MARK}")
    servers = {server.name: server for server in (site.manager, site.worker)}
    database = servers[writer_node(site.manager.run, "db")]
    lines = lines_written(database.run, "db")
    site.home.run("down", "--forget", "--yes")
    assert not site.home.state.exists()
    assert site.on_both(f"{FINGERPRINT} {MARK}") == before

    error = refusal(site.home, "cluster", "reclaim", "--yes", site.inventories[0])
    assert f"also has the nodes {site.worker.name}" in error
    assert not site.home.state.exists()
    site.home.run("cluster", "reclaim", "--yes")
    assert site.home.run("consul", "kv", "get", "app/k").stdout.strip() == "v"
    site.home.wait_until_healthy()
    assert eventually(lambda: writer_node(site.manager.run, "db"), "it runs") == database.name
    assert lines_written(database.run, "db") > lines
    options = shlex.split(site.home.run("machine", "config", site.worker.name).stdout)
    subprocess.run(["docker", *options, "version"], check=True, capture_output=True)
    for authorities in site.on_both("cat /etc/consul.d/tls/ca.pem"):
        assert authorities == (site.home.state / "consul" / "ca.pem").read_text()
        assert authorities.count("BEGIN CERTIFICATE") == 1
    assert "was taken over by" in refusal(site.workspace("bob"), "bootstrap")


def test_down_names_what_it_deletes_from_servers(site: Site) -> None:
    output = site.home.run("down", expect=2).stdout
    names = f"{site.manager.name}, {site.worker.name}"
    assert f"be deleted: the swarm on {names} (with its services, secrets and configs)" in output
    assert f"be deleted: Consul's data on {names}" in output
    assert "be deleted: service db" in output
    assert "be kept: volume db_data" in output
    assert site.home.run("consul", "kv", "get", "app/k").stdout.strip() == "v"


def test_down_gives_the_servers_back_without_stopping_a_container(site: Site) -> None:
    run_writer(site.worker.run, "plain")
    started = site.worker.run("docker inspect --format '{{.State.StartedAt}}' plain")
    site.home.run("cluster", "grant", "ann")
    assert all(" ann\n" in keys for keys in site.on_both("cat /root/.ssh/authorized_keys"))
    site.home.run("down", "--yes")
    assert site.on_both("grep -E ' ann$|granted' /root/.ssh/authorized_keys || true") == ["", ""]
    states = site.on_both("docker info --format '{{.Swarm.LocalNodeState}}'")
    assert states == ["inactive\n"] * 2
    assert site.on_both(f"ls -A /var/lib/consul; cat {MARK} || true") == ["", ""]
    assert site.on_both("grep -s tls /etc/docker/daemon.json || true") == ["", ""]
    assert not is_open(site.manager)
    assert not is_open(site.worker)
    assert site.worker.run("docker inspect --format '{{.State.StartedAt}}' plain") == started
    site.worker.run("systemctl restart docker.socket docker")
    assert not is_open(site.worker)
    rules = "iptables -S INPUT; ip6tables -S INPUT"
    eventually(lambda: str(ENGINE_PORT) not in site.worker.run(rules), "the rules are removed")
    assert "db_data" in "".join(site.on_both("docker volume ls"))


def test_down_keeps_a_swarm_and_settings_that_were_there_before(site: Site) -> None:
    server, original = site.manager, '{"ip": "127.0.0.1"}\n'
    server.write("/etc/docker/daemon.json", original)
    server.run(f"systemctl restart docker; docker swarm init --advertise-addr {server.address}")
    server.run("echo precious | docker secret create password -")
    create_writer(server.run, "shop")
    other = command_line(site.home.folder.with_name("other"))
    other.folder.mkdir()
    other.run("up", "--yes", "--no-consul", *PACKAGES, site.inventories[0])
    other.run("bootstrap")
    assert f"be kept: the swarm on {server.name}" in other.run("down", "--yes").stdout
    assert eventually(lambda: writer_node(server.run, "shop"), "the service runs") == server.name
    assert "password" in server.run("docker secret ls")
    assert server.run(f"cat /etc/docker/daemon.json; cat {MARK} || true") == original
