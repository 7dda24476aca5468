"""Test that ControlPersist keeps a login only as long as a new one would be the same."""

import json
import os
import shutil
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

import pytest

from provision.errors import Unreachable
from provision.transport.pool import SessionPool
from provision.transport.session import Request
from provision.transport.ssh_arguments import with_arguments
from provision.transport.target import Target
from tests.ssh_home import ssh_home
from tests.waiting import eventually

pytestmark = pytest.mark.node
PERSIST = "-o ControlMaster=auto -o ControlPersist=10m"
HOST = Target("kept")
KEPT = with_arguments(HOST, PERSIST.split())
AGENTS = "pgrep -u kept python3"


@pytest.fixture(scope="module", autouse=True)
def user(account):
    account("kept")


@pytest.fixture
def sockets(monkeypatch, shell):
    """Provide an empty folder for masters, and end these afterwards."""
    with tempfile.TemporaryDirectory(dir="/tmp") as folder:
        monkeypatch.setenv("TMPDIR", folder)
        monkeypatch.setattr("provision.processes.folder_for_sockets", lambda: folder)
        yield Path(folder)
        for path in masters(Path(folder)):
            subprocess.run(["ssh", "-S", path, "-O", "exit", "host"], check=False)


@pytest.fixture(autouse=True)
def home(node, tmp_path, sockets):
    with ssh_home(tmp_path / "home") as home:
        for key in node.endpoint.host_keys:
            home.trust(f"{node.address},127.0.0.1", key)
        key = shutil.copy(node.key_file, tmp_path / "key")
        home.configure(
            f"Host kept bastion\n  HostName {node.address}\n  User kept\n  IdentityFile {key}\n"
            "  UpdateHostKeys no"
        )
        yield home


def masters(folder):
    return [path for path in folder.rglob("*") if path.is_socket()]


def one_run(target=KEPT, command="echo $SSH_CONNECTION", keep_logins=True):
    with SessionPool(keep_logins=keep_logins) as pool:
        return pool.get(target).call(Request("shell", {"_raw_params": command})).result["stdout"]


def configure_sharing(home, sockets):
    home.configure(
        f"Host kept\n  ControlMaster auto\n  ControlPersist 10m\n  ControlPath {sockets}/users"
    )


def test_play_and_run_share_a_login_until_it_is_reset(tmp_path, shell, sockets):
    def provision(*arguments):
        argv = [sys.executable, "-m", "provision", *arguments, "-i", "kept,"]
        subprocess.run(argv, cwd=tmp_path, capture_output=True, check=True)

    def play(task):
        plays = [{"hosts": "all", "gather_facts": False, "tasks": [task]}]
        (tmp_path / "play.yml").write_text(json.dumps(plays))
        provision("play", "play.yml")

    (tmp_path / "ansible.cfg").write_text(f"[ssh_connection]\nssh_args = {PERSIST}\n")
    record = "echo $SSH_CONNECTION >> logins"
    play({"shell": record})
    provision("run", "all", "-m", "shell", "-a", record)
    eventually(lambda: not shell(AGENTS, check=False), "no agent is left", timeout=30)
    play({"meta": "reset_connection"})
    assert not masters(sockets)
    play({"shell": record})
    first, second, third = shell("cat ~kept/logins").splitlines()
    assert first == second != third


def test_a_killed_run_finishes_its_task_and_leaves_no_agent(shell, tmp_path):
    task = ["-m", "shell", "-a", "until [ -e killed ]; do sleep 1; done; sleep 3; touch finished"]
    argv = [sys.executable, "-m", "provision", "run", "all", "-i", "kept,", *task]
    with subprocess.Popen(
        argv, cwd=tmp_path, env={**os.environ, "ANSIBLE_SSH_ARGS": PERSIST}
    ) as run:
        eventually(lambda: shell("pgrep -u kept sleep", check=False), interval=0.1)
        run.kill()
    shell("touch ~kept/killed")
    eventually(lambda: not shell(f"{AGENTS}; pgrep -u kept sleep", check=False), timeout=30)
    assert shell("ls ~kept/finished")


def test_the_ssh_configuration_keeps_a_login_behind_a_jump_host(home, sockets):
    configure_sharing(home, sockets)
    home.configure("Host kept\n  HostName 127.0.0.1\n  ProxyJump bastion")
    assert one_run(HOST) == one_run(HOST)


def test_a_reset_replaces_the_kept_login():
    first = one_run()
    with SessionPool(keep_logins=True) as pool:
        pool.get(KEPT)
        pool.reset(KEPT)
        second = pool.raw(KEPT, "echo $SSH_CONNECTION")[1].strip()
    assert first != second == one_run()


@pytest.mark.parametrize(
    "arguments",
    [
        "-o ControlMaster=auto",
        "-o ControlPersist=60",
        f"{PERSIST} -o ControlPath=none",
        f"{PERSIST} -A",
        f"{PERSIST} -R 127.0.0.1:7792:127.0.0.1:1",
    ],
)
def test_other_logins_end_with_the_run(arguments, sockets):
    assert one_run(with_arguments(HOST, arguments.split()))
    assert not masters(sockets)


def test_cluster_commands_log_in_by_themselves():
    assert one_run() != one_run(keep_logins=False)


def test_a_folder_that_others_can_reach_is_not_used(sockets):
    first = one_run()
    masters(sockets)[0].parent.chmod(0o755)
    assert one_run() != first


def test_an_idle_login_ends_after_the_users_time(sockets):
    one_run(with_arguments(HOST, ["-o", "ControlPersist=1", *PERSIST.split()]))
    eventually(lambda: not masters(sockets), timeout=60)


@pytest.mark.parametrize("owner", ["provision", "user"])
def test_a_run_has_the_users_current_groups(owner, home, sockets, shell):
    configure_sharing(home, sockets)
    if owner == "user":
        subprocess.run(["ssh", "-n", "kept", "true"], check=True)
    assert "games" not in one_run(HOST, "id")
    shell("gpasswd -a kept games")
    assert "games" in one_run(HOST, "id")
    shell("gpasswd -d kept games")
    assert "games" not in one_run(HOST, "id")


def test_a_run_has_the_current_environment(shell):
    one_run()
    shell("echo KEPT=new >> /etc/environment")
    try:
        assert one_run(command="echo $KEPT") == "new"
    finally:
        shell("sed -i /^KEPT=/d /etc/environment")


@pytest.mark.parametrize("file", ["key", "home/.ssh/known_hosts"])
def test_a_login_is_not_used_without_its_keys(file, tmp_path):
    one_run()
    (tmp_path / file).write_text("")
    with pytest.raises(Unreachable):
        one_run(replace(KEPT, client="openssh"))


@pytest.mark.parametrize("signal", ["KILL", "STOP"])
def test_a_login_that_has_broken_is_replaced(signal, shell):
    target = replace(KEPT, connect_timeout=3)
    with SessionPool(keep_logins=True) as pool:
        server, first = pool.raw(target, "echo $PPID $SSH_CONNECTION")[1].strip().split(" ", 1)
    shell(f"kill -{signal} {server}")
    try:
        assert one_run(target) != first
    finally:
        shell(f"kill -KILL {server}", check=False)


def test_runs_at_the_same_time_do_not_disturb_each_other():
    with ThreadPoolExecutor(4) as threads:
        assert all(threads.map(one_run, [KEPT] * 4))
    with SessionPool(keep_logins=True) as pool, SessionPool(keep_logins=True) as other:
        session = pool.get(KEPT)
        other.reset(KEPT)
        assert session.call(Request("ping", {})).result["ping"] == "pong"
        assert pool.raw(KEPT, "echo yes")[1] == "yes\n"
