"""A dump fails alone, and never outlives its backup. Local processes stand for ssh and Docker."""

import io
import json
import os
import shutil
import signal
import subprocess
import sys
import time
from contextlib import suppress
from pathlib import Path

import pytest

from provision.cluster.connections import node_ssh
from provision.data import dumps
from provision.data.contents import Backup
from tests.simulator.lab import DB
from tests.waiting import eventually

pytestmark = pytest.mark.usefixtures("repository", "container")

STREAM = node_ssh.stream

# As with Docker, the command has its own session, and does not notice the end of its client.
DOCKER = """#!/bin/sh
[ "$1" = ps ] && exec echo id
mark=$4; shift 5
exec 3<&0
setsid sh -c 'mark=$1; shift; exec env "$mark" PATH="$CONTAINER" "$@"' sh "$mark" "$@" <&3 &
wait $!
"""

STUCK = """
echo header
sh -c 'echo $$ >> pids; exec sleep 600' | cat &
setsid sh -c 'echo $$ >> pids; exec env -i sleep 600' &
(setsid sh -c 'echo $$ >> pids; exec sleep 600' &)
(env -i sh -c 'echo $$ >> pids; exec sleep 600' &)
echo $$ >> pids
exec env -i sleep 600
"""
"""Has a pipeline, and children that leave the session, the parent, and the environment."""

BACKUP = """
import subprocess, sys
from provision.cluster.connections import node_ssh
from provision.data import dumps
node_ssh.as_root = lambda cluster, node, remote: (remote, b"")
# sshd ends no command without a terminal, but closes its input when the client is gone.
node_ssh.start = lambda cluster, node, remote, **streams: subprocess.Popen(
    ["sh", "-c", f"exec 3<&0; ({remote}) <&3 & wait $!"], **streams
)
dumps.HEARTBEAT, dumps.PATIENCE = 0.05, float(sys.argv[2])
dumps.Dump("db", "node", sys.argv[1]).write(None, print, sys.stdout.buffer)
"""


@pytest.fixture
def container(unformed, tmp_path, monkeypatch):
    """Run the node's real program for dumps, and return the folder of the container's programs."""
    node, programs = tmp_path / "node", tmp_path / "container"
    for folder in (node, programs):
        folder.mkdir()
    (node / "docker").write_text(DOCKER)
    (node / "docker").chmod(0o755)
    (node / "python3").symlink_to(os.path.realpath(sys.executable))
    for name in ("sh", "bash", "cat", "env", "head", "setsid", "sleep", "yes"):
        (programs / name).symlink_to(shutil.which(name))
    monkeypatch.setenv("PATH", f"{node}:{os.environ['PATH']}")
    monkeypatch.setenv("CONTAINER", str(programs))

    def stream(*arguments, **options):
        is_dump = isinstance(options.get("stdin"), dumps._Channel)
        return (STREAM if is_dump else unformed.agents.stream)(*arguments, **options)

    def start(cluster, node, remote, **streams):
        return subprocess.Popen(["sh", "-c", remote], **streams)

    monkeypatch.setattr(node_ssh, "stream", stream)
    monkeypatch.setattr(node_ssh, "start", start)
    monkeypatch.setattr(node_ssh, "as_root", lambda cluster, node, remote: (remote, b""))
    yield programs
    for pid in running():
        with suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)


def started():
    return list(map(int, Path("pids").read_text().split())) if Path("pids").exists() else []


def running():
    """Return the processes of the dumps that have not ended. A zombie has no command line."""
    pids = []
    for pid in started():
        with suppress(OSError):
            if b"sleep" in Path(f"/proc/{pid}/cmdline").read_bytes():
                pids.append(pid)
    return pids


def with_dump(command):
    return {"image": "x:1", "labels": {"provision.dump": command.replace("$", "$$")}}


def saved_dumps(lab, repository):
    backup, contents = Backup.open(repository, lab.store, None), {}
    for part in backup.parts("dump"):
        backup.fetch(part, file := io.BytesIO())
        contents[part.name] = file.getvalue()
    return contents


def test_a_failed_dump_fails_only_itself(lab, repository):
    commands = {"good": "cat\necho tables", "empty": "true", "piped": "false | echo header"}
    commands["own_limit"] = "echo header; exit 124"
    lab.deploy(db=DB, twin=DB, **{name: with_dump(text) for name, text in commands.items()})
    lacks = lab.run("cluster backup", 1).partition("lacks:")[2]
    assert "shop_own_limit: exit code 124" in lacks
    assert saved_dumps(lab, repository) == {"shop_good.dump": b"tables\n"}
    backup = Backup.open(repository, lab.store, None)
    assert [list(part.services) for part in backup.parts("data")] == [["shop_db", "shop_twin"]]
    items = json.loads(lab.run(f"cluster backups --backup {backup.entry.id} --json"))
    missing = [item["name"] for item in items if item["result"] == "missing"]
    assert missing == ["shop_empty", "shop_own_limit", "shop_piped"]


def test_a_timeout_ends_a_dump_with_its_children_and_the_rest_is_saved(lab, repository):
    lab.deploy(db=DB, a_stuck=with_dump(STUCK), good=with_dump("echo tables"))
    lab.refuse("cluster backup --dump-timeout 0", "--dump-timeout")
    lacks = lab.run("cluster backup --dump-timeout 3", 1).partition("lacks:")[2]
    assert "the dump of shop_a_stuck: it was ended after 3 s" in lacks
    assert (len(started()), running()) == (5, [])
    assert saved_dumps(lab, repository) == {"shop_good.dump": b"tables\n"}
    assert Backup.open(repository, lab.store, None).parts("data")
    assert not [name for name in lab.swarm.names("configs") if "lock" in name]


def test_a_silent_dump_is_reported_and_goes_on(unformed, monkeypatch):
    monkeypatch.setattr(dumps, "HEARTBEAT", 0.02)
    monkeypatch.setattr(dumps, "SILENCE", 0.1)
    lines, output = [], io.BytesIO()

    def progress(line):
        lines.append(line)
        Path("noted").touch()

    command = "echo header; until [ -e noted ]; do sleep 0.05; done; echo rows"
    dumps.Dump("shop_db", "node", command).write(None, progress, output)
    assert output.getvalue() == b"header\nrows\n"
    assert "the dump of shop_db has been silent for" in lines[0]
    assert "--dump-timeout" in lines[0]


@pytest.mark.parametrize("name", ["SIGINT", "SIGTERM", "SIGKILL", "SIGSTOP"])
def test_a_dump_ends_when_its_backup_is_interrupted_or_falls_silent(name, monkeypatch):
    monkeypatch.setattr("provision.waiting.time", time)
    patience = "3" if name == "SIGSTOP" else "600"
    program = f"import signal; signal.signal(signal.SIGINT, signal.default_int_handler)\n{BACKUP}"
    quiet = {"stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}
    with subprocess.Popen([sys.executable, "-c", program, STUCK, patience], **quiet) as backup:
        try:
            eventually(lambda: len(running()) == 5, "the dump", timeout=60, interval=0.1)
            backup.send_signal(signal.Signals[name])
            eventually(lambda: not running(), "the end of the dump", timeout=60, interval=0.1)
        finally:
            backup.kill()


def test_a_dump_can_clean_up_and_is_killed_if_it_does_not_end(lab):
    command = "trap 'echo > canceled' TERM; echo $$ >> pids; while :; do sleep 1 || :; done"
    Path("sleeper").write_text(command)
    lab.deploy(db=with_dump("sh sleeper"))
    lab.run("cluster backup --dump-timeout 2", 1)
    assert Path("canceled").exists()
    assert (len(started()), running()) == (1, [])
