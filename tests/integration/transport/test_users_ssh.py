"""Test that provision reaches a host whenever the user's ``ssh`` does."""

import base64
import dataclasses
import json
import os
import shlex
import signal
import socket
import subprocess
import sys
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import psutil
import pytest

from provision.errors import TaskFailed, Unreachable, UsageError
from provision.transport import openssh
from provision.transport.pool import SessionPool
from provision.transport.session import Request
from provision.transport.ssh_arguments import with_arguments
from provision.transport.target import Become, Target
from provision.waiting import attempts
from tests import forked
from tests.ssh_home import SshHome, ssh_home

pytestmark = pytest.mark.node
Shell = Callable[..., str]
WEB = Target("web")


def run(*argv: object) -> str:
    return subprocess.run(list(map(str, argv)), check=True, capture_output=True, text=True).stdout


def generate_key(path: Path, passphrase: str = "") -> Path:
    path.parent.mkdir(parents=True, exist_ok=True)
    run("ssh-keygen", "-q", "-t", "ed25519", "-a", "1", "-N", passphrase, "-f", path)
    return path


def write_security_key(path: Path) -> None:
    """Write the handle of a FIDO key. ssh-keygen can only create one with the device."""

    def strings(*values: bytes) -> bytes:
        return b"".join(len(value).to_bytes(4, "big") + value for value in values)

    public = strings(b"sk-ssh-ed25519@openssh.com", bytes(range(32)), b"ssh:")
    private = bytes(8) + public + b"\x01" + strings(b"handle", b"", b"comment")
    private += bytes(range(1, 1 + -len(private) % 8))
    data = b"openssh-key-v1\0" + strings(b"none", b"none", b"") + b"\0\0\0\1"
    text = base64.encodebytes(data + strings(public, private)).decode()
    label = "OPENSSH PRIVATE KEY"
    path.touch(mode=0o600)
    path.write_text(f"-----BEGIN {label}-----\n{text}-----END {label}-----\n")


@dataclass(frozen=True)
class Keys:
    """The user's keys. The account ``web`` accepts ``web`` and the certificate of ``signed``."""

    folder: Path
    agent: Path


@pytest.fixture(scope="module")
def keys(
    account: Callable[..., Target], shell: Shell, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Keys]:
    folder = tmp_path_factory.mktemp("keys")
    for name in ("work/web", "other", "signed", "authority"):
        generate_key(folder / name)
    write_security_key(folder / "id_ed25519_sk")
    run("ssh-keygen", "-s", folder / "authority", "-I", "test", "-n", "web", folder / "signed.pub")
    (folder / "signed-cert.pub").rename(folder / "certificate")
    (folder / "web.pub").write_text((folder / "work/web.pub").read_text())
    account("web", sudoers="ALL=(ALL) NOPASSWD: ALL")
    lines = (
        f"{(folder / 'web.pub').read_text()}cert-authority {(folder / 'authority.pub').read_text()}"
    )
    shell(f"printf %s {shlex.quote(lines)} > ~web/.ssh/authorized_keys")
    agent = folder / "agent"
    with subprocess.Popen(["ssh-agent", "-D", "-a", agent], stdout=subprocess.PIPE) as process:
        try:
            assert process.stdout is not None
            process.stdout.readline()
            run("env", f"SSH_AUTH_SOCK={agent}", "ssh-add", folder / "work/web")
            yield Keys(folder, agent)
        finally:
            process.terminate()


@pytest.fixture
def home(node: Any, keys: Keys, tmp_path: Path) -> Iterator[SshHome]:
    """Provide the aliases ``web``, without a key, and ``bastion``. Both are the same node."""
    with ssh_home(tmp_path / "home") as home:
        for key in node.endpoint.host_keys:
            home.trust(f"{node.address},127.0.0.1", key)
        home.configure(
            f"Host web\n  HostName {node.address}\n  User web\n"
            f"Host bastion\n  HostName {node.address}\n  User root\n  IdentityFile {node.key_file}"
        )
        yield home


@pytest.fixture
def web(home: SshHome, keys: Keys) -> SshHome:
    """Provide a configuration in which ``ssh web`` works."""
    home.configure(f"Host web\n  IdentityFile {keys.folder}/work/web")
    return home


def output(pool: SessionPool, command: str, target: Target = WEB, user: str = "") -> str:
    session = pool.get(target, Become(user) if user else None)
    result = session.call(Request("shell", {"_raw_params": command})).result
    assert not result.get("failed"), result
    return str(result["stdout"])


def login(pool: SessionPool, target: Target = WEB) -> str:
    """Return the addresses and ports of a session's TCP connection."""
    return output(pool, "echo $SSH_CONNECTION", target)


def login_error(pool: SessionPool, target: Target = WEB) -> str:
    with pytest.raises(Unreachable) as caught:
        pool.get(target)
    assert caught.value.host == target.name
    return caught.value.render()


KEY = "Host web\n  IdentityFile {keys}/work/web\n"
# The host 127.0.0.1 is the node only if the connection goes through the bastion.
BEHIND_BASTION = KEY + "  HostName 127.0.0.1\n"
CONFIGURATIONS = {
    "a key in a subfolder": KEY,
    "a comment with an apostrophe": "Host nas # Bob's NAS\n  User bob\n" + KEY,
    "Match final all": KEY + "Match final all\n  Compression no\n",
    "a public key that selects one in the agent": (
        "Host web\n  IdentityFile {keys}/web.pub\n  IdentitiesOnly yes\n  IdentityAgent {agent}\n"
    ),
    "IdentityAgent": "Host web\n  IdentityAgent {agent}\n",
    "CertificateFile": (
        "Host web\n  IdentityFile {keys}/signed\n  CertificateFile {keys}/certificate\n"
    ),
    "an unrelated security key": "Host *\n  IdentityFile {keys}/id_ed25519_sk\n" + KEY,
    "ProxyCommand": BEHIND_BASTION + "  ProxyCommand ssh -W %h:%p bastion\n",
    "a jump host that is an alias": BEHIND_BASTION + "  ProxyJump bastion\n",
}


@pytest.mark.parametrize("name", CONFIGURATIONS)
def test_a_configuration_that_works_for_ssh_works_for_provision(
    pool: SessionPool, home: SshHome, keys: Keys, name: str
) -> None:
    home.configure(CONFIGURATIONS[name].format(keys=keys.folder, agent=keys.agent))
    assert output(pool, "id -un") == "web"


@pytest.mark.parametrize("name", ["Match final all", "an unrelated security key", "ProxyCommand"])
def test_paramiko_gets_its_settings_from_ssh(
    pool: SessionPool, home: SshHome, keys: Keys, name: str
) -> None:
    home.configure(CONFIGURATIONS[name].format(keys=keys.folder))
    assert output(pool, "id -un", dataclasses.replace(WEB, password="unused")) == "web"


@pytest.mark.long
def test_a_jump_host_is_not_flooded_with_logins(pool: SessionPool, web: SshHome) -> None:
    web.configure("Host web\n  ProxyJump bastion")
    targets = [Target(f"web{number}", address="web") for number in range(30)]
    with ThreadPoolExecutor(len(targets)) as threads:
        assert set(threads.map(lambda target: pool.raw(target, "true")[0], targets)) == {0}


def test_the_agents_key_is_used_if_the_configured_one_is_refused(
    pool: SessionPool, home: SshHome, keys: Keys, monkeypatch: pytest.MonkeyPatch
) -> None:
    home.configure(f"Host *\n  IdentityFile {keys.folder}/other")
    monkeypatch.setenv("SSH_AUTH_SOCK", str(keys.agent))
    assert output(pool, "id -un") == "web"


@pytest.mark.parametrize("condition", ["tagged work", "localnetwork 203.0.113.0/24"])
def test_the_proxy_of_another_match_block_is_not_used(
    pool: SessionPool, web: SshHome, node: Any, condition: str
) -> None:
    web.configure(f"Match {condition}\n  ProxyCommand false")
    if subprocess.run(["ssh", "-G", "web"], capture_output=True, check=False).returncode == 0:
        assert output(pool, "id -un") == "web"
    else:  # OpenSSH before 9.4 rejects the line.
        with pytest.raises(UsageError, match="Unsupported Match attribute"):
            pool.get(WEB)
    created = dataclasses.replace(node.target, client="paramiko", ssh_config=os.devnull)
    assert output(pool, "id -un", created) == "root"


@pytest.mark.parametrize("client", ["openssh", "paramiko"])
def test_a_jump_host_from_the_inventory_can_be_an_alias(
    pool: SessionPool, web: SshHome, client: str
) -> None:
    web.configure("Host nas # Bob's NAS\n  User bob\nHost web\n  HostName 127.0.0.1")
    target = with_arguments(dataclasses.replace(WEB, client=client), ["-J", "bastion"])
    assert login(pool, target).split()[2] == "127.0.0.1"


@pytest.mark.parametrize("client", ["openssh", "paramiko"])
def test_problems_of_a_jump_host_are_attributed_to_it(
    pool: SessionPool, web: SshHome, client: str
) -> None:
    def error(jump: str) -> str:
        return login_error(pool, dataclasses.replace(WEB, client=client, jump_hosts=(jump,)))

    assert "cannot reach its jump host 127.0.0.1 port 1: connection refused" in error("127.0.0.1:1")
    assert "its jump host refuses the login: web@" in error("web@bastion")
    web.configure("Host bastion\n  HostKeyAlias stranger")
    assert "the host key of its jump host is not known" in error("bastion")


def test_settings_for_interactive_logins_do_not_disturb_the_stream(
    pool: SessionPool, web: SshHome, shell: Shell, tmp_path: Path
) -> None:
    with socket.create_server(("127.0.0.1", 0)) as occupied:
        web.configure(
            "Host web\n  RequestTTY force\n  RemoteCommand tmux attach\n  EscapeChar ~\n"
            f"  LocalForward {occupied.getsockname()[1]} 127.0.0.1:1\n  ExitOnForwardFailure yes\n"
            f"  PermitLocalCommand yes\n  LocalCommand touch {tmp_path}/mark\n  LogLevel DEBUG3\n"
            "  StdinNull yes\n  SessionType none\n  ForkAfterAuthentication yes\n"
            "  VisualHostKey yes"
        )
        shell(
            "echo 'echo hello; (while echo noise >&2; do sleep 0.01; done >&2 &) ' > ~web/.bashrc"
        )
        try:
            session = pool.get(with_arguments(WEB, ["-tt", "-vvv", "-n"]))
        finally:
            shell(": > ~web/.bashrc")
    data = b"\r\n~.\n~?" + bytes(range(256)) * 4096
    session.call(Request("copy", {"content_follows": True, "dest": "data"}, blob=data))
    assert session.call(Request("slurp", {"src": "data", "as_blob": True})).blob == data
    assert pool.raw(WEB, "echo out") == (0, "out\n", "")
    assert not (tmp_path / "mark").exists()


def test_only_options_of_the_run_forward_the_agent(
    pool: SessionPool, web: SshHome, keys: Keys, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("SSH_AUTH_SOCK", str(keys.agent))
    web.configure("Host *\n  ForwardAgent yes")
    assert output(pool, "echo $SSH_AUTH_SOCK") == ""
    assert "ED25519" in output(pool, "ssh-add -l", with_arguments(WEB, ["-A"]))


def test_play_passes_the_inventorys_arguments_to_its_ssh_program(
    web: SshHome, keys: Keys, tmp_path: Path
) -> None:
    program = tmp_path / "my ssh"
    program.write_text('#!/bin/sh\nexec ssh -o SetEnv=LC_PROGRAM=mine "$@"\n')
    program.chmod(0o755)
    variables = {
        "ansible_ssh_executable": str(program),
        "ansible_ssh_args": "-C -o ControlMaster=auto -o ControlPersist=60s",
        "ansible_ssh_extra_args": "-R 127.0.0.1:7791:127.0.0.1:1",
    }
    (tmp_path / "hosts.yml").write_text(json.dumps({"all": {"hosts": {"web": variables}}}))
    check = 'test "$LC_PROGRAM" = mine && grep -i 0100007F:1E6F /proc/net/tcp'
    tasks = [{"shell": check}, {"raw": check}]
    (tmp_path / "play.yml").write_text(json.dumps([{"hosts": "web", "tasks": tasks}]))
    result = subprocess.run(
        [
            sys.executable,
            "-X",
            "importtime",
            "-m",
            "provision",
            "play",
            "-i",
            "hosts.yml",
            "play.yml",
        ],
        cwd=tmp_path,
        capture_output=True,
        text=True,
        check=False,
    )
    assert result.returncode == 0, result.stdout
    assert "no effect" not in result.stdout + result.stderr
    assert "provision.transport.multiplexing" in result.stderr
    assert "paramiko" not in result.stderr


def test_synchronize_shares_the_login_behind_a_jump_host(web: SshHome, tmp_path: Path) -> None:
    web.configure("Host web\n  HostName 127.0.0.1\n  RequestTTY force")
    # rsync is not on the node, so a program in its place reports the login.
    report = "echo login $SSH_CONNECTION >&2; false"
    unshared = {"src": "/etc/hostname", "dest": "/tmp/", "rsync_path": report, "dest_port": 22}
    tasks = [
        {"shell": "echo login $SSH_CONNECTION", "register": "own"},
        {"synchronize": {**unshared, "dest_port": None}, "register": "a", "ignore_errors": True},
        {"synchronize": unshared, "register": "b", "ignore_errors": True},
        {"assert": {"that": ["own.stdout in a.msg", "own.stdout not in b.msg"]}},
        {"assert": {"that": "'login 127.0.0.1' in b.msg"}},
    ]
    (tmp_path / "play.yml").write_text(json.dumps([{"hosts": "web", "tasks": tasks}]))
    arguments = ["play", "-i", "web,", "--ssh-common-args=-J bastion", "play.yml"]
    result = forked.run(arguments, cwd=tmp_path, env=dict(os.environ), timeout=120)
    assert result.returncode == 0, result.stdout + result.stderr


def test_all_sessions_on_a_host_share_one_login_until_a_reset(
    pool: SessionPool, web: SshHome
) -> None:
    first = login(pool)
    assert pool.raw(WEB, "echo $SSH_CONNECTION")[1].strip() == first
    as_root = pool.get(WEB, Become("root", flags="-E"))
    reply = as_root.call(Request("shell", {"_raw_params": "echo $SSH_CONNECTION"}))
    assert reply.result["stdout"] == first
    pool.reset(WEB)
    assert login(pool) != first


def test_the_users_own_master_is_shared_and_left_running(
    pool: SessionPool, home: SshHome, keys: Keys, tmp_path: Path
) -> None:
    home.configure(f"Host web\n  ControlMaster auto\n  ControlPath {tmp_path}/m")
    # Only this login has a key, as if it had needed a second factor.
    with subprocess.Popen(
        ["ssh", "-i", keys.folder / "work/web", "web", "echo $SSH_CONNECTION; cat"],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
    ) as master:
        try:
            assert master.stdout is not None
            users_login = master.stdout.readline().strip()
            assert login(pool) == users_login
            pool.reset(WEB)
            assert login(pool) == users_login
            pinned = dataclasses.replace(WEB, known_hosts=str(tmp_path / "pinned"))
            assert "the host key is not known" in login_error(pool, pinned)
            pool.close()
            run("ssh", "-O", "check", "web")
        finally:
            master.terminate()


def test_pinned_host_keys_are_checked_whatever_the_user_configures(
    pool: SessionPool, web: SshHome, keys: Keys, node: Any, tmp_path: Path
) -> None:
    web.configure(f"Host *\n  StrictHostKeyChecking no\n  GlobalKnownHostsFile {web.known_hosts}")
    pinned = tmp_path / "pinned 100%"
    pinned.write_text(f"{node.address} {(keys.folder / 'other.pub').read_text()}")
    arguments = ["-o", "StrictHostKeyChecking=no", "-o", "UserKnownHostsFile=/dev/null"]
    target = with_arguments(dataclasses.replace(WEB, known_hosts=str(pinned)), arguments)
    assert f"THE HOST KEY HAS CHANGED. {pinned}:1" in login_error(pool, target)


def test_an_unchecked_host_key_is_not_stored(pool: SessionPool, web: SshHome) -> None:
    web.known_hosts.write_text("")
    assert f"is not in {web.known_hosts}" in login_error(pool)
    assert pool.get(dataclasses.replace(WEB, host_key_checking=False)).alive
    assert web.known_hosts.read_text() == ""
    assert pool.get(with_arguments(WEB, ["-o", "StrictHostKeyChecking=accept-new"])).alive
    assert web.known_hosts.read_text()


def test_a_key_with_a_passphrase_is_reported_with_the_command_that_unlocks_it(
    pool: SessionPool, home: SshHome, keys: Keys, tmp_path: Path
) -> None:
    locked = tmp_path / "locked"
    locked.touch(mode=0o600)
    locked.write_text((keys.folder / "work/web").read_text())
    run("ssh-keygen", "-p", "-a", "1", "-N", "open sesame", "-f", locked)
    home.configure(f"Host web\n  IdentityFile {locked}")
    text = login_error(pool)
    assert f"{locked} (needs a passphrase)" in text
    assert f"ssh-add {locked}" in text


def test_a_named_key_works_although_the_agent_has_too_many(
    pool: SessionPool, home: SshHome, keys: Keys, tmp_path: Path
) -> None:
    home.configure(f"Host web\n  IdentityAgent {tmp_path}/a")
    with subprocess.Popen(
        ["ssh-agent", "-D", "-a", tmp_path / "a"], stdout=subprocess.PIPE
    ) as agent:
        try:
            assert agent.stdout is not None
            agent.stdout.readline()
            others = [generate_key(tmp_path / f"key{number}") for number in range(7)]
            run("env", f"SSH_AUTH_SOCK={tmp_path}/a", "ssh-add", *others)
            assert "IdentitiesOnly" in login_error(pool)
            target = dataclasses.replace(WEB, key_files=(str(keys.folder / "work/web"),))
            assert output(pool, "id -un", target) == "web"
        finally:
            agent.terminate()


def test_a_key_that_others_can_read_still_works(
    pool: SessionPool, home: SshHome, keys: Keys, tmp_path: Path
) -> None:
    key = tmp_path / "from git"
    key.write_text((keys.folder / "work/web").read_text())
    key.chmod(0o644)
    target = dataclasses.replace(WEB, key_files=(str(key),))
    assert "chmod 600" in login_error(pool, dataclasses.replace(target, client="openssh"))
    assert output(pool, "id -un", target) == "web"


def test_raw_tells_a_failed_command_from_a_broken_connection(
    pool: SessionPool, web: SshHome
) -> None:
    assert pool.raw(WEB, "exit 255")[0] == 255
    with pytest.raises(TaskFailed, match=r"Timed out after 0\.2"):
        pool.raw(WEB, "sleep 5", timeout=0.2)
    with pytest.raises(TaskFailed, match="more than 8 MiB"):
        pool.raw(WEB, "yes")
    session = pool.get(WEB)
    with pytest.raises(Unreachable, match="the connection broke"):
        pool.raw(WEB, "kill -KILL $PPID")
    with pytest.raises(Unreachable):
        session.call(Request("ping", {}))
    assert output(pool, "id -un") == "web"


def test_a_host_that_stops_answering_is_noticed(
    pool: SessionPool, web: SshHome, shell: Shell, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(openssh, "KEEPALIVE", 1)
    monkeypatch.setattr(openssh, "DEAD_AFTER", 4)
    try:
        with pytest.raises(Unreachable, match="the connection broke"):
            pool.raw(WEB, "echo $PPID > server; kill -STOP $PPID")
    finally:
        shell("kill -KILL $(cat ~web/server)")


CONTROLLER = """
import os, sys, threading
from provision.transport.pool import SessionPool
from provision.transport.target import Target
pool = SessionPool()
pool.get(Target("web"))
mark = f"started-{os.getpid()}"
command = f"touch {mark}; sleep 20"
threading.Thread(target=pool.raw, args=(Target("web"), command), daemon=True).start()
pool.raw(Target("web"), f"until rm {mark}; do sleep 0.05; done")  # The watchdog knows it by now.
print(flush=True)
sys.stdin.read()
"""


@pytest.mark.parametrize("ending", [None, signal.SIGINT, signal.SIGKILL])
def test_no_process_or_socket_outlives_the_controller(web: SshHome, ending: int | None) -> None:
    web.configure("Host web\n  ProxyJump bastion")
    with subprocess.Popen(
        [sys.executable, "-c", CONTROLLER], stdin=subprocess.PIPE, stdout=subprocess.PIPE
    ) as controller:
        assert controller.stdout is not None
        assert controller.stdout.readline()
        processes = psutil.Process(controller.pid).children(recursive=True)
        words = [word for process in processes for word in process.cmdline()]
        (path,) = {word.split('"')[1] for word in words if word.startswith("ControlPath=")}
        assert Path(path).parent.stat().st_mode & 0o777 == 0o700
        if ending:
            controller.send_signal(ending)

    def is_running(process: psutil.Process) -> bool:
        try:
            return bool(process.status() != psutil.STATUS_ZOMBIE)
        except psutil.NoSuchProcess:
            return False

    for _ in attempts(15, 0.05):
        leftovers = [*filter(is_running, processes), *filter(Path.exists, [Path(path).parent])]
        if not leftovers:
            break
    assert not leftovers
