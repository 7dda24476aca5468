"""Run up, bootstrap and verify on three real nodes, then extend and remove them.

The tests share one cluster and depend on their order.
"""

import json
import os
import re
import shlex
import signal
import socket
import subprocess
import sys
import tempfile
import urllib.request
import uuid
import xml.etree.ElementTree as ET
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Any

import docker
import pytest
import yaml

from provision.access.consul_tokens import ConsulTokens
from provision.machines.places import cache_directory
from tests.contract.outputs import (
    OF_CLUSTER,
    VERIFY_JSON,
    VERIFY_JUNIT,
    assert_outputs_kept,
    printed,
)
from tests.integration.cluster.conftest import CommandLine
from tests.integration.cluster.networks.clients import is_listening
from tests.integration.cluster.secret_search import (
    ProcessLog,
    entries_changed_since,
    files_on_node,
    files_on_this_machine,
    secrets_of,
)
from tests.integration.command_line import changes, provision
from tests.waiting import eventually

pytestmark = [pytest.mark.cluster, pytest.mark.scenario, pytest.mark.timeout(900)]


THREE_COMMANDS = ("up --nodes 3 --cpus 2 --memory 2048", "bootstrap swarm", "verify")


@pytest.fixture(scope="module")
def results() -> dict[str, subprocess.CompletedProcess[str]]:
    """Collect the results of the commands that `cluster` runs."""
    return {}


@pytest.fixture(scope="module")
def cluster(
    tmp_path_factory: pytest.TempPathFactory,
    processes: ProcessLog,
    results: dict[str, subprocess.CompletedProcess[str]],
) -> Iterator[CommandLine]:
    """Create a cluster with exactly the three commands of the README."""
    cluster = CommandLine(tmp_path_factory.mktemp("workspace"), f"t{uuid.uuid4().hex[:6]}")
    project = cluster.folder / "provision.yaml"
    project.write_text(f"{{name: {cluster.cluster}, driver: docker}}")
    try:
        with processes:
            for command in THREE_COMMANDS:
                results[command] = provision(*command.split(), folder=cluster.folder)
                if command.startswith("up"):
                    for early in ("verify", "status"):
                        results[f"early {early}"] = provision(
                            early, folder=cluster.folder, expect=2
                        )
        project.unlink()
        yield cluster
    finally:
        if cluster.state.exists():
            cluster.run("down", "--yes", expect=None)


def test_three_commands_form_both_clusters_and_each_names_the_next(
    cluster: CommandLine, results: dict[str, subprocess.CompletedProcess[str]]
) -> None:
    up, bootstrap, verify = (results[command].stdout for command in THREE_COMMANDS)
    assert "next:\n  provision bootstrap swarm " in up
    assert "next:\n  provision verify " in bootstrap
    assert re.search(r"Consul +\d\d checks passed", verify)
    assert re.search(r"Swarm +\d+ checks passed", verify)
    assert "Consul" not in cluster.run("bootstrap", "swarm").stdout


@pytest.mark.parametrize("command", ["verify", "status"])
def test_each_unformed_part_is_reported_in_one_line(
    cluster: CommandLine, results: dict[str, subprocess.CompletedProcess[str]], command: str
) -> None:
    assert re.findall("FAIL +(.*)", results[f"early {command}"].stdout) == [
        f"{part} has not been formed yet; run `provision bootstrap swarm`"
        for part in ("the Consul cluster", "the swarm")
    ]


def test_every_check_passes_and_is_in_the_reports(cluster: CommandLine) -> None:
    junit = cluster.folder / "reports" / "verify.xml"
    page = junit.with_suffix(".html")
    checks = cluster.verify("--junit", str(junit), "--html", str(page))
    assert len(checks) > 20
    assert not any(checks.values())
    suite = ET.parse(junit).getroot().find("testsuite")
    assert suite is not None
    assert int(suite.get("tests", "0")) == len(checks)
    assert suite.get("failures") == "0"
    assert f"{len(checks)} of {len(checks)} checks passed" in page.read_text()
    assert "Swarm leader" in page.read_text()
    reports = {VERIFY_JUNIT: junit, VERIFY_JSON: cluster.folder / "verify.json"}
    assert_outputs_kept({line: file.read_text() for line, file in reports.items()}, cluster.cluster)


OWN_CHECKS = """
import subprocess

def test_binary(host):
    assert host.file("/bin/true").content[:4] == b"\\x7fELF"

def test_ssh(plan, cluster):
    node = plan.nodes[0]
    name = subprocess.check_output(["ssh", "-F", plan.ssh_config, node.name, "hostname"], text=True)
    assert cluster.output(node, "hostname", action="read the host name") == name
"""


def test_users_own_checks_read_binary_files_and_use_ssh(cluster: CommandLine) -> None:
    file = cluster.folder / "test_own.py"
    file.write_text(OWN_CHECKS)
    checks = cluster.verify(str(file), "-k", "test_own.py")
    assert len(checks) == 4 and not any(checks.values())


FAILING_CHECK = """
testinfra_hosts = ["ansible://swarm_managers[0]"]

def test_mode(host):
    print("I am", host.ansible.get_variables()["inventory_hostname"])
    assert host.file("/etc/passwd").mode == 0o600
"""


def test_a_users_failing_test_is_shown_and_annotated(
    cluster: CommandLine, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("GITHUB_ACTIONS", "true")
    monkeypatch.setenv("GITHUB_WORKSPACE", str(cluster.folder))
    file = cluster.folder / "test_failing.py"
    file.write_text(FAILING_CHECK)
    result = cluster.run("verify", "--no-builtin", str(file), expect=2)
    assert re.search(rf"FAIL  {cluster.node(1)}: \S*test_failing.py::test_mode\n", result.stdout)
    assert "(assert 420 == 384)" in result.stdout and f"I am {cluster.node(1)}" in result.stdout
    assert "1 of 1 checks failed" in result.stdout
    assert f"::error file=test_failing.py,line=6::{cluster.node(1)}: " in result.stderr


def test_every_node_is_reachable_by_name_with_plain_ssh(cluster: CommandLine) -> None:
    for number in (1, 2, 3):
        assert cluster.on(number, "hostname").strip() == cluster.node(number)


def test_swarm_has_three_ready_managers(cluster: CommandLine) -> None:
    rows = cluster.on(1, "docker node ls --format '{{.Status}} {{.ManagerStatus}}'").splitlines()
    assert sorted(rows) == ["Ready Leader", "Ready Reachable", "Ready Reachable"]


def test_consul_has_three_voters_and_replicates_keys(cluster: CommandLine) -> None:
    rows = cluster.run("consul", "operator", "raft", "list-peers").stdout.splitlines()[1:]
    assert len(rows) == 3
    assert sum(" leader " in row for row in rows) == 1
    assert all(" true " in row for row in rows)
    value = uuid.uuid4().hex
    cluster.run("consul", "kv", "put", "test/key", value)
    for number in ("2", "3"):
        result = cluster.run("consul", "--node", number, "kv", "get", "test/key")
        assert result.stdout.strip() == value


def test_consul_ui_is_reachable_only_through_a_tunnel(cluster: CommandLine) -> None:
    address = json.loads(cluster.run("inventory", "--host", cluster.node(1)).stdout)["ansible_host"]
    with pytest.raises(OSError), socket.create_connection((address, 8500), timeout=3):
        pass
    with (
        _tunnel(cluster, 8500) as port,
        urllib.request.urlopen(f"http://127.0.0.1:{port}/ui/", timeout=10) as page,
    ):
        assert page.status == 200
        assert b"Consul" in page.read()


@contextmanager
def _tunnel(cluster: CommandLine, remote: int) -> Iterator[int]:
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        port = probe.getsockname()[1]
    config = str(cluster.state / "ssh_config")
    forward = f"127.0.0.1:{port}:127.0.0.1:{remote}"
    client = subprocess.Popen(["ssh", "-F", config, "-N", "-L", forward, cluster.node(1)])
    try:
        eventually(lambda: is_listening(f"http://127.0.0.1:{port}"), "ssh has opened the tunnel")
        yield port
    finally:
        # OpenSSH 9.2 can miss a SIGTERM that arrives just before it waits, and then wait forever.
        client.kill()
        client.wait()


def test_a_second_bootstrap_and_up_change_nothing(cluster: CommandLine) -> None:
    assert changes(cluster.run("bootstrap").stdout) == 0
    assert changes(cluster.run("up").stdout) == 0


def test_output_of_parallel_phases_is_not_mixed(
    cluster: CommandLine,
) -> None:
    output = cluster.run("bootstrap", "-v").stdout
    roles = re.findall(r"^TASK \[(consul|swarm) : ", output, re.MULTILINE)
    assert set(roles) == {"consul", "swarm"}
    assert roles == sorted(roles)


def test_status_fits_on_one_screen(cluster: CommandLine) -> None:
    cluster.wait_until_healthy()
    lines = cluster.run("status").stdout.splitlines()
    assert len(lines) < 24
    assert any("checks passed" in line for line in lines)


def test_json_has_the_keys_of_the_last_release(cluster: CommandLine) -> None:
    run = partial(cluster.run, expect=None)  # `status` fails if a server is slow for a moment.
    assert_outputs_kept(printed(run, cluster.cluster, OF_CLUSTER), cluster.cluster)


def test_secrets_are_private_and_not_printed(cluster: CommandLine) -> None:
    secrets = cluster.state / "group_vars" / "all" / "secrets.yml"
    assert secrets.stat().st_mode & 0o077 == 0
    assert cluster.state.stat().st_mode & 0o077 == 0
    variables = yaml.safe_load(secrets.read_text())
    key, seed = variables["consul_gossip_key"], variables["consul_acl_seed"]
    tokens = ConsulTokens(seed)
    token = cluster.on(1, "docker swarm join-token -q manager").strip()
    output = cluster.run("bootstrap", "-vvv")
    known_secrets = (key, seed, tokens.management, tokens.operator, tokens.agent(cluster.node(1)))
    for secret in (*known_secrets, token):
        assert secret not in output.stdout + output.stderr


SECRET_FOLDERS_ON_NODES = (
    "/etc/consul.d/",
    "/var/lib/consul/",
    "/etc/docker/tls/",
    "/run/provision-consul/",
)
"""Folders in which nodes store secrets for root and for Consul's user."""


def test_secrets_are_in_no_process_and_in_no_unexpected_file(
    cluster: CommandLine, processes: ProcessLog
) -> None:
    """Search everything that `up` and `bootstrap` wrote, and the processes that ran meanwhile."""
    secrets = secrets_of(cluster)
    assert any(b"consul\0agent\0" in text for text in processes.texts), (
        "the nodes' processes were not recorded"
    )
    leaked = {
        (name, text.replace(b"\0", b" ").decode(errors="replace")[:200])
        for name, value in secrets.items()
        for text in processes.texts
        if value.encode() in text
    }
    assert not leaked, "secrets appear in the command line or environment of a process"

    folders = [cluster.folder, cache_directory(), Path.home() / ".docker", Path.home() / ".ssh"]
    folders += entries_changed_since(Path(tempfile.gettempdir()), processes.started)
    written = files_on_this_machine(folders, processes.started, secrets)
    assert {name for name, _ in written} >= {"gossip key", "ACL seed"}
    for name, path in written:
        assert Path(path).is_relative_to(cluster.state), f"{name} in {path}"
        assert Path(path).stat().st_mode & 0o077 == 0, f"others can read {path}"

    for number in (1, 2, 3):
        secrets_on_node = files_on_node(cluster, number, processes.started, secrets)
        assert {
            path for _, path in secrets_on_node if not path.startswith(SECRET_FOLDERS_ON_NODES)
        } == set()
        keys = {name for name, _ in secrets_on_node if name.startswith("private key")}
        server_key = f"servers/{cluster.node(number)}-key.pem"
        assert keys == {f"private key consul/{server_key}", f"private key tls/{server_key}"}
        # Every user can read the host name. Finding it proves that the search works.
        searched = {**secrets, "host name": cluster.node(number)}
        readable = files_on_node(cluster, number, processes.started, searched, user="nobody")
        assert {name for name, _ in readable} == {"host name"}


def test_status_reports_a_healthy_cluster(cluster: CommandLine) -> None:
    status = cluster.wait_until_healthy()
    assert [node["swarm"] for node in status["nodes"]] == ["manager"] * 3


@pytest.mark.long
def test_consul_is_switched_off_only_when_stopped_and_returns_with_its_data(
    cluster: CommandLine,
) -> None:
    cluster.run("consul", "kv", "put", "test/precious", "kept")
    refused = cluster.run("up", "--no-consul", expect=2).stderr
    assert "Consul runs or starts at boot" in refused
    (hint,) = re.findall(r"`provision --cluster \S+ (run .*)`", refused)
    cluster.run(*shlex.split(hint))
    cluster.run("up", "--no-consul")
    assert "Consul" not in cluster.run("bootstrap").stdout
    assert not [name for name in cluster.verify("-k", "not overlay") if "consul" in name]
    assert cluster.on(1, "systemctl is-active consul", check=False).strip() == "inactive"

    assert "bootstrap consul" in cluster.run("up", "--consul").stdout
    cluster.run("bootstrap", "consul")
    assert cluster.run("consul", "kv", "get", "test/precious").stdout.strip() == "kept"


@pytest.mark.long
def test_up_completes_a_killed_up_that_adds_nodes(cluster: CommandLine) -> None:
    process = subprocess.Popen(
        [sys.executable, "-m", "provision", "--cluster", cluster.cluster, "up", "--nodes", "5"],
        cwd=cluster.folder,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
    )
    engine = docker.from_env()
    filters: dict[str, Any] = {"name": cluster.node(4)}
    eventually(
        lambda: engine.containers.list(all=True, filters=filters, ignore_removed=True),
        "up has created the fourth machine",
        interval=0.1,
    )
    os.kill(process.pid, signal.SIGKILL)
    process.wait()
    assert "join new nodes" in cluster.run("up", "--nodes", "5").stdout
    agent = "pidof consul; cksum /etc/consul.d/consul.hcl"
    running = [cluster.on(number, agent) for number in (1, 2, 3)]
    # With this setting, `bootstrap consul` would restart all agents.
    cluster.run("bootstrap", "swarm", "-e", "consul_log_level=WARN")
    assert [cluster.on(number, agent) for number in (1, 2, 3)] == running
    assert not any(cluster.verify().values())
    assert "bootstrap" not in cluster.run("up").stdout
    roles = cluster.on(1, "docker node ls --format '{{.ManagerStatus}}'").split("\n")
    assert sum(bool(role) for role in roles) == 3
    assert len([role for role in roles if not role]) >= 2
    assert len(cluster.nodes) == 5


def test_down_removes_everything(cluster: CommandLine) -> None:
    engine = docker.from_env()
    label: dict[str, Any] = {"label": f"provision.cluster={cluster.cluster}"}
    assert engine.containers.list(all=True, filters=label)
    cluster.run("down", "--yes")
    assert not engine.containers.list(all=True, filters=label)
    assert not engine.networks.list(filters=label)
    assert not engine.volumes.list(filters=label)
    assert not cluster.state.exists()
    refused = cluster.run("status", expect=2)
    assert "there is no cluster" in refused.stderr


@pytest.mark.long
def test_consul_is_added_to_a_cluster_without_it_and_a_killed_bootstrap_continues(
    tmp_path: Path,
) -> None:
    cluster = CommandLine(tmp_path, f"t{uuid.uuid4().hex[:6]}")
    try:
        cluster.run("up", "--nodes", "1", "--memory", "1G", "--driver", "docker", "--no-consul")
        assert not cluster.on(1, "command -v consul", check=False)
        assert "Consul" not in cluster.run("bootstrap", "swarm").stdout
        assert cluster.wait_until_healthy()["nodes"][0]["consul"] == "-"

        cluster.run("up", "--consul")
        status = json.loads(cluster.run("status", "--json", expect=2).stdout)
        assert status["repair"] == "provision bootstrap consul"

        cluster.on(1, "docker swarm leave --force")
        command = ["provision", "--cluster", cluster.cluster, "bootstrap", "swarm"]
        with subprocess.Popen([sys.executable, "-m", *command], cwd=tmp_path) as process:
            try:
                cluster.on(1, "until [ -e /var/lib/consul/raft ]; do sleep 0.05; done")
            finally:
                process.kill()
        cluster.run("bootstrap", "swarm")
        cluster.wait_until_healthy()

        cluster.on(1, "systemctl stop consul")
        assert "warning: Consul does not answer" in cluster.run("bootstrap", "swarm").stdout
        assert not cluster.on(1, "pidof consul", check=False)
    finally:
        cluster.run("down", "--yes", expect=None)


def test_commands_without_a_cluster_suggest_up(tmp_path: Path) -> None:
    cluster = CommandLine(tmp_path, "nothing")
    for command in ("bootstrap", "verify", "status"):
        refused = cluster.run(command, expect=2)
        assert "`provision --cluster nothing up`" in refused.stderr
    assert "there is no cluster 'nothing'" in cluster.run("down").stderr
