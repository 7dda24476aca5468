"""Use one real node through provision.api and the pytest plugin."""

import io
import json
import os
import signal
import subprocess
import sys
import threading
from collections.abc import Iterator
from pathlib import Path

import fabric
import pytest

from provision import api
from provision.cluster.commands.throwaway import throwaway
from provision.errors import Unreachable, UsageError
from provision.machines import ssh_files
from provision.machines.docker.driver import DockerDriver
from provision.machines.store import ClusterStore
from tests.software import SOFTWARE

pytestmark = [pytest.mark.cluster, pytest.mark.scenario]

PYTEST = [sys.executable, "-m", "pytest", "-v", "-W", "error"]

PLAYBOOK = """
- hosts: all
  gather_facts: false
  tasks:
    - copy: {content: "{{ greeting }}", dest: /tmp/greeting}
"""

TESTS = """
def test_root(host):
    assert host.check_output("id -un") == "root"
    assert host.check_output("hostname") == host.backend.get_hostname()

def test_nodes(cluster):
    assert cluster.run(cluster.nodes[0], "echo", "hello").stdout == "hello\\n"
"""


@pytest.fixture(scope="module")
def created(tmp_path_factory: pytest.TempPathFactory) -> Iterator[api.Cluster]:
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(tmp_path_factory.mktemp("project"))
        patch.setenv("PROVISION_DIR", str(tmp_path_factory.mktemp("state")))
        cluster = api.create_cluster(
            f"api-{os.getpid()}", nodes=1, driver="docker", variables=SOFTWARE
        )
        try:
            yield cluster
        finally:
            cluster.remove()


def containers(cluster: str) -> list[str]:
    command = ["docker", "ps", "--all", "--quiet", "--filter", f"name={cluster}-node"]
    return subprocess.run(command, capture_output=True, text=True, check=True).stdout.split()


def test_fabric_runs_commands_and_copies_files(created: api.Cluster) -> None:
    with api.open_cluster(created.name).connection(1) as connection:
        assert type(connection) is fabric.Connection
        connection.put(io.BytesIO(b"sent"), "/tmp/sent")
        assert connection.sudo("id -un", hide=True).stdout == "root\n"
        connection.close()
        assert connection.run("cat /tmp/sent", hide=True).stdout == "sent"
    assert not connection.is_connected
    with created.group() as group:
        results = group.run("hostname", hide=True)
    assert {c.host: r.stdout.strip() for c, r in results.items()} == {n: n for n in created.nodes}
    with pytest.raises(UsageError, match="has no node '2'"):
        created.connection(2)


@pytest.mark.parametrize("problem", ["HAS CHANGED", "is not known"])
def test_fabric_refuses_a_host_key_that_is_not_pinned(created: api.Cluster, problem: str) -> None:
    file = ClusterStore(created.workspace, created.name).known_hosts
    pinned = file.read_text()
    other = ssh_files.public_key_line(ssh_files.new_private_key(), "other")
    lines = [f"{line.split()[0]} {other}\n" for line in pinned.splitlines()]
    file.write_text("".join(lines) if problem == "HAS CHANGED" else "")
    try:
        with pytest.raises(Unreachable, match=problem):
            created.connection(1).run("true")
    finally:
        file.write_text(pinned)


def test_play_reports_changes_and_failures(created: api.Cluster) -> None:
    Path("site.yml").write_text(PLAYBOOK)
    variables = {"greeting": "grüß 🙂"}
    assert created.play("site.yml", variables=variables, check=True).changed
    assert created.play("site.yml", variables=variables).changed == {created.nodes[0]: 1}
    assert created.play("site.yml", variables=variables).changed == {}
    with pytest.raises(api.CommandFailed, match="'greeting' is undefined") as failure:
        created.play("site.yml")
    assert failure.value.exit_code == 2
    with pytest.raises(UsageError, match="limit is empty"):
        created.play("site.yml", limit="")


def test_a_file_passes_under_verify_and_under_pytest(created: api.Cluster) -> None:
    Path("test_own.py").write_text(TESTS)
    with pytest.raises(api.CommandFailed, match="checks failed"):
        created.verify(keyword="swarm")
    created.bootstrap()
    created.verify("test_own.py", keyword="test_own or swarm and not overlay")
    Path("test_api.py").write_text(
        "def test_fabric(provision_cluster):\n"
        "    with provision_cluster.connection(1) as node:\n"
        "        assert node.run('true').ok\n"
    )
    command = [*PYTEST, "--provision-cluster", created.name]
    process = subprocess.run(command, capture_output=True, text=True)
    assert process.returncode == 0, process.stdout + process.stderr
    assert f"test_root[{created.nodes[0]}] PASSED" in process.stdout
    assert "3 passed" in process.stdout
    assert "Warning" not in process.stdout + process.stderr
    assert containers(created.name)


def test_create_never_takes_over_a_cluster(
    created: api.Cluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    before = containers(created.name)
    with pytest.raises(UsageError, match="already exists"):
        api.create_cluster(created.name, nodes=1)
    directory = ClusterStore(created.workspace, created.name).directory
    directory.rename(tmp_path / "lost")
    try:
        with pytest.raises(UsageError, match="belong to a cluster of that name"):
            api.create_cluster(created.name, nodes=1)
    finally:
        (tmp_path / "lost").rename(directory)
    monkeypatch.setenv("PROVISION_DIR", str(tmp_path / "other"))
    with pytest.raises(UsageError):
        api.create_cluster(created.name, nodes=1, driver="docker", variables=SOFTWARE)
    assert containers(created.name) == before


def test_remove_refuses_the_cluster_of_another_project(
    created: api.Cluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / ".provision").mkdir()
    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv("PROVISION_DIR")
    with pytest.raises(UsageError, match="belongs to the project in"):
        created.remove()
    assert containers(created.name)


def test_remove_refuses_a_later_cluster_of_the_same_name(created: api.Cluster) -> None:
    file = ClusterStore(created.workspace, created.name).identity_file
    identity = file.read_text()
    file.write_text("0" * 32)
    try:
        with pytest.raises(UsageError, match="its ID has changed"):
            created.remove()
    finally:
        file.write_text(identity)


def test_remove_deletes_the_machines_and_the_state(created: api.Cluster) -> None:
    created.remove()
    assert containers(created.name) == []
    with pytest.raises(UsageError, match="there is no cluster"):
        api.open_cluster(created.name)


def test_ctrl_c_during_the_creation_leaves_no_machine(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setenv("PROVISION_DIR", str(tmp_path))
    create, names = DockerDriver.create, []

    def interrupt_and_create(driver, cluster, *arguments):
        names.append(cluster.name)
        signal.pthread_kill(threading.main_thread().ident, signal.SIGINT)
        try:
            return create(driver, cluster, *arguments)
        finally:
            names.append("created")

    monkeypatch.setattr(DockerDriver, "create", interrupt_and_create)
    with (
        pytest.raises(KeyboardInterrupt),
        api.throwaway_cluster(nodes=1, driver="docker", variables=SOFTWARE),
    ):
        pass
    assert names[1:] == ["created"]
    assert containers(names[0]) == []
    assert ClusterStore.names(tmp_path) == []


KILLED_THREADS = f"""
import os, threading
from provision import api

both = threading.Barrier(2, lambda: os.kill(os.getpid(), 9), timeout=240)

def work():
    with api.throwaway_cluster(nodes="1", memory="1G", driver="docker", variables={SOFTWARE}):
        both.wait()

threads = [threading.Thread(target=work) for _ in range(2)]
[thread.start() for thread in threads]
[thread.join() for thread in threads]
"""


def test_the_next_throwaway_removes_the_clusters_of_killed_threads(tmp_path, monkeypatch) -> None:
    monkeypatch.setenv("PROVISION_DIR", str(tmp_path))
    command = [sys.executable, "-W", "error", "-c", KILLED_THREADS]
    process = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True)
    names = [name for name in ClusterStore.names(tmp_path) if containers(name)]
    with throwaway(tmp_path):
        assert not any(map(containers, names))
    assert (process.returncode, process.stderr, len(names)) == (-signal.SIGKILL, "", 2)


@pytest.mark.long
@pytest.mark.parametrize(
    ("ending", "options", "exit_code"),
    [(f"os.kill(os.getpid(), {signal.SIGTERM.value})", [], 2), ("assert False", ["-n1"], 1)],
    ids=["terminated", "failed-with-xdist"],
)
def test_the_throwaway_cluster_is_always_removed(
    tmp_path: Path, ending: str, options: list[str], exit_code: int
) -> None:
    (tmp_path / "provision.yaml").write_text(json.dumps({"variables": SOFTWARE}))
    (tmp_path / "test_own.py").write_text(
        "import os, pathlib\n"
        "def test_swarm(host, provision_cluster):\n"
        "    assert 'Leader' in host.check_output('docker node ls')\n"
        "    pathlib.Path('name').write_text(provision_cluster.name)\n"
        f"    {ending}\n"
    )
    process = subprocess.run(
        [*PYTEST, "--provision-throwaway", "--provision-nodes=1", *options],
        cwd=tmp_path,
        env={**os.environ, "PROVISION_DIR": str(tmp_path / "state")},
        capture_output=True,
        text=True,
    )
    assert process.returncode == exit_code, process.stdout + process.stderr
    assert "Warning" not in process.stdout + process.stderr
    name = (tmp_path / "name").read_text()
    assert f"provision: cluster {name}" in process.stdout
    assert containers(name) == []
    assert ClusterStore.names(tmp_path / "state") == []
