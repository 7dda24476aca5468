"""Save and restore a swarm of container nodes, also with interruptions."""

import json
import os
import signal
import subprocess
import sys
import time

import pytest

from provision.machines.docker.engine import Engine
from provision.machines.docker.labels import COPYING, IDENTITY

pytestmark = [pytest.mark.long, pytest.mark.cluster, pytest.mark.scenario, pytest.mark.timeout(900)]

VOLUME = "/var/lib/docker/volumes/rows/_data"


def kill_when(cluster, has_begun, *arguments):
    environment = {**os.environ, "PROVISION_DIR": str(cluster.folder / ".provision")}
    command = [sys.executable, "-m", "provision", "--cluster", cluster.cluster, *arguments]
    with subprocess.Popen(command, env=environment, cwd=cluster.folder) as process:
        while not has_begun() and process.poll() is None:
            time.sleep(0.02)
        process.kill()
    assert process.returncode == -signal.SIGKILL


def containers(cluster, **filters):
    filters["label"] = f"provision.cluster={cluster.cluster}"
    return Engine().client.api.containers(all=True, filters=filters)


def saved_parts(identity):
    filters = {"label": f"provision.snapshot.owner={identity}"}
    client = Engine().client
    return [*client.api.images(all=True, filters=filters), *client.volumes.list(filters=filters)]


def test_an_interrupted_save_leaves_no_snapshot_and_the_next_one_resumes_the_nodes(cluster):
    cluster.run("consul", "kv", "put", "saved", "yes")
    cluster.on(3, f"docker volume create rows && echo old > {VOLUME}/row && echo old > /etc/case")
    cluster.on(3, "echo 198.51.100.7 own.test >> /etc/hosts")
    kill_when(cluster, lambda: containers(cluster, status="paused"), "snapshot", "save", "formed")
    assert json.loads(cluster.run("snapshot", "ls", "--json").stdout) == []

    cluster.run("snapshot", "save", "formed")
    assert not containers(cluster, status="paused")
    assert [path.name for path in (cluster.state / "snapshots").iterdir()] == ["formed"]


def test_an_interrupted_restore_is_repeated_and_brings_a_removed_node_back(cluster):
    cluster.wait_until_healthy()
    cluster.run("consul", "kv", "put", "later", "yes")
    cluster.run("node", "remove", "--yes", "--force", "--delete-volumes", cluster.node(3))
    kill_when(cluster, lambda: len(containers(cluster)) < 2, "snapshot", "restore", "formed", "-y")
    assert "snapshot restore formed" in cluster.run("up", expect=2).stderr

    cluster.run("snapshot", "restore", "formed", "--yes")
    assert cluster.on(3, f"cat {VOLUME}/row /etc/case") == "old\nold\n"
    assert "own.test" in cluster.on(3, "cat /etc/hosts")
    assert cluster.run("consul", "kv", "get", "saved").stdout == "yes\n"
    cluster.run("consul", "kv", "get", "later", expect=1)
    cluster.run("plan", "--exit-on-change")
    cluster.verify()


def test_a_restore_does_not_bring_back_a_revoked_person(cluster):
    def secrets():
        return (cluster.state / "group_vars/all/secrets.yml").read_text()

    keys = "cat /root/.ssh/authorized_keys /home/*/.ssh/authorized_keys 2>/dev/null; true"
    cluster.run("cluster", "grant", "ann")
    cluster.run("snapshot", "save", "shared")
    known = secrets()
    assert " ann\n" in cluster.on(3, keys)
    cluster.run("cluster", "revoke", "ann", "--yes", "--no-rotate")
    cluster.run("snapshot", "restore", "shared", "--yes")
    assert " ann\n" not in cluster.on(3, keys)
    assert secrets() != known
    cluster.run("snapshot", "rm", "shared")
    cluster.verify()


def kill_while_copying(cluster):
    def copiers():
        labels = [COPYING, f"{IDENTITY}={(cluster.state / 'id').read_text().strip()}"]
        return Engine().client.api.containers(all=True, filters={"label": labels})

    kill_when(cluster, copiers, "snapshot", "save", "killed")
    assert copiers()


def test_a_restore_works_after_a_save_was_killed_while_it_copied(cluster):
    kill_while_copying(cluster)
    cluster.run("snapshot", "restore", "formed", "--yes")
    assert cluster.on(3, f"cat {VOLUME}/row") == "old\n"


def test_down_removes_the_snapshots_of_restored_machines_too(cluster):
    identity = (cluster.state / "id").read_text().strip()
    cluster.run("snapshot", "save", "again")
    cluster.run("snapshot", "rm", "formed")
    assert saved_parts(identity)
    kill_while_copying(cluster)
    result = cluster.run("down", "--yes")
    assert "removed snapshot again" in result.stdout + result.stderr
    assert not saved_parts(identity)
