"""Keep the data on a worker through `node replace` and `swarm restore`.

The tests share one cluster and depend on their order.
"""

import json
import os
import subprocess
import sys
from collections.abc import Iterator
from functools import partial

import pytest

from tests.data_keepers import IMAGE, create_writer, lines_written, run_writer, writer_node
from tests.integration.backup_password import password_file
from tests.integration.cluster.conftest import CommandLine
from tests.integration.cluster.existing.servers import created_cluster
from tests.waiting import eventually

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.long,
    pytest.mark.scenario,
    pytest.mark.timeout(1200),
]

FILL = """
set -e
docker volume create --label 'owner=ann b' files
docker volume create --opt type=tmpfs --opt device=tmpfs --opt o=size=1m scratch
cd /var/lib/docker/volumes/files/_data
mkdir 'a b'; echo secret > 'a b/-file'; ln 'a b/-file' hard; ln -s /nowhere soft; mkfifo pipe
truncate -s 64M sparse; echo end >> sparse
python3 -c 'import os; os.setxattr("hard", "user.note", b"kept")'
chown -h 4711:4712 . hard soft; chmod 2750 .; chmod 4710 hard
mkdir -p /srv/bound /srv/uploads /etc/shop; echo bound > /srv/bound/file; echo key > /etc/shop/key
docker volume create --opt type=none --opt o=bind --opt device=/srv/bound bound
"""

DESCRIBE = """
set -e
docker volume inspect --format '{{.Name}} {{json .Labels}} {{json .Options}}' files scratch bound
cat /srv/bound/file /etc/shop/key /srv/uploads/first /srv/provision-stacks/shop/state/first
stat -c '%n %a' /srv/provision-stacks /srv/provision-stacks/shop/state
cd /var/lib/docker/volumes/files/_data
find . -printf '%p %y %U:%G %m %n %T@ %l\\n' | sort
cksum hard sparse
test $(du -k sparse | cut -f1) -lt 1024
python3 -c 'import os; print(os.getxattr("hard", "user.note"))'
"""

SHOP = f"""
services:
  app:
    image: {IMAGE}
    command: [sh, -c, "trap exit TERM; for f in /a/first /b/first; do [ -e $$f ] || hostname > $$f;
      done; sleep 9999 & wait"]
    volumes: [/srv/uploads:/a, ./state:/b, /etc/shop/key:/key:ro, /etc/passwd:/users:ro]
    deploy: {{endpoint_mode: dnsrr, placement: {{constraints: [node.role==worker]}}}}
"""


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[CommandLine]:
    """Provide a manager and a worker. Service db runs on the worker, and could run on either."""
    with created_cluster(tmp_path_factory.mktemp("workspace"), "--nodes", "2") as lab:
        lab.on(1, f"docker node update --availability pause {lab.node(1)}")
        create_writer(partial(lab.on, 1), "db")
        eventually(lambda: lines_written(partial(lab.on, 2), "db"), "db writes")
        lab.on(1, f"docker node update --availability active {lab.node(1)}")
        run_writer(partial(lab.on, 2), "plain")
        lab.on(2, FILL)
        yield lab


def kill_replace(lab: CommandLine, moment: str) -> None:
    """Kill `node replace 2` as soon as it prints a text."""
    command = [sys.executable, "-m", "provision", "--cluster", lab.cluster]
    lines = []
    with subprocess.Popen(
        [*command, "node", "replace", "2", "--yes"],
        cwd=lab.folder,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        env=dict(os.environ, NO_COLOR="1", PYTHONUNBUFFERED="1"),
    ) as process:
        assert process.stdout is not None
        for line in process.stdout:
            lines.append(line)
            if moment in line:
                process.kill()
                return
    pytest.fail("".join(lines))


def assert_db_continues(lab: CommandLine, lines: int) -> None:
    """Check that db appends to its lines on the worker, is unpinned, and never ran elsewhere."""
    manager, worker = partial(lab.on, 1), partial(lab.on, 2)
    assert writer_node(manager, "db") == lab.node(2)
    now = lines_written(worker, "db")
    assert now >= lines
    eventually(lambda: lines_written(worker, "db") > now, "db appends more lines")
    assert lines_written(manager, "db") == 0
    (service,) = json.loads(manager("docker service inspect db"))
    for spec in (service["Spec"], service["PreviousSpec"]):
        assert not spec["Labels"]
        assert not spec["TaskTemplate"]["Placement"].get("Constraints")
    assert not list(lab.state.glob("replacing/*"))


def test_replace_names_what_it_cannot_carry_and_needs_an_option_to_lose_it(
    lab: CommandLine,
) -> None:
    lab.on(2, f"docker create --name site -v /srv/bound:/s -v /root:/r {IMAGE}")
    refused = lab.run("node", "replace", "2", "--yes", expect=2)
    assert f"be kept: volume db_data on {lab.node(2)} (used by service db;" in refused.stdout
    assert "will restart: service db" in refused.stdout
    assert "will be deleted: container plain" in refused.stdout
    assert "be kept: folder /srv/bound" in refused.stdout
    assert "folder /root" in refused.stderr
    assert "--delete-volumes" in refused.stderr
    lab.on(2, "docker rm site")
    assert "volume db_data" in lab.run("node", "replace", "2", "-y", "--no-copy", expect=2).stderr
    assert lab.on(
        2, "docker ps -q | wc -l; wc -l < /var/lib/docker/volumes/db_data/_data/starts"
    ).split() == ["2", "1"]


def test_bootstrap_cancels_a_replacement_that_was_killed_during_the_copy(lab: CommandLine) -> None:
    kill_replace(lab, "saving volume")
    lines = lines_written(partial(lab.on, 2), "db")
    assert "canceled the replacement" in lab.run("bootstrap", "swarm").stdout
    assert "plain" in lab.on(2, "docker ps --format '{{.Names}}'").split()
    assert_db_continues(lab, lines)


def test_a_killed_replace_ends_with_the_same_volumes_on_the_new_machine(lab: CommandLine) -> None:
    (lab.folder / "compose.yaml").write_text(SHOP)
    lab.run("deploy", "stack", "shop")
    description = lab.on(2, DESCRIBE)
    lines = {name: lines_written(partial(lab.on, 2), name) for name in ("db", "plain")}
    lab.on(1, f"docker rmi {IMAGE}")  # Only the old machine has the service's image now.
    lab.on(2, "touch /root/old")
    kill_replace(lab, f"{lab.node(2)}: destroyed")
    assert "volume db_data" in lab.run("node", "remove", "2", "--yes", expect=2).stderr
    assert "volume db_data" in lab.run("down", expect=2).stdout

    lab.run("node", "replace", "2", "--yes")
    lab.on(2, "test ! -e /root/old")
    eventually(lambda: writer_node(partial(lab.on, 1), "shop_app"), "shop_app runs at its home")
    assert lab.on(2, DESCRIBE) == description
    assert not lab.on(2, "find /etc /srv /var/lib/docker/volumes -name '*.provision-*'").strip()
    assert lines_written(partial(lab.on, 2), "plain") >= lines["plain"] > 0
    assert_db_continues(lab, lines["db"])


def test_restore_recognizes_a_consul_snapshot(lab: CommandLine) -> None:
    lab.run("consul", "backup", "a.snap", "--password-file", password_file(lab.folder))
    password = ("--vault-password-file", password_file(lab.folder))
    refused = lab.run("swarm", "restore", "a.snap", "--yes", *password, expect=2).stderr
    assert "this is a Consul snapshot" in refused
    assert "compromised" not in refused


def test_restore_starts_a_task_on_the_node_with_its_data(lab: CommandLine) -> None:
    engine = lab.on(1, "pidof dockerd")
    password = ("--vault-password-file", password_file(lab.folder))
    lab.run("swarm", "backup", "s.tar.gz", *password)
    assert lab.on(1, "pidof dockerd") == engine
    for number in (2, 1):
        lab.on(number, "docker swarm leave --force")
    lines = lines_written(partial(lab.on, 2), "db")
    output = lab.run("swarm", "restore", "s.tar.gz", "--yes", *password).stdout
    assert f"service db runs with its data on {lab.node(2)}" in output
    assert_db_continues(lab, lines)
    rows = json.loads(lab.run("node", "ls", "--json").stdout)
    assert [row["availability"] for row in rows] == ["active"] * 2
    assert [row["labels"] for row in rows] == [{}, {"provision.home.shop_app": "true"}]
