"""Test sessions as other users, and where the agent's code is stored."""

import dataclasses
from collections.abc import Callable
from typing import Any

import pytest

from provision.errors import TaskFailed
from provision.transport.payload import payload
from provision.transport.pool import SessionPool
from provision.transport.session import Request
from provision.transport.target import Become, Target
from tests.integration.transport.conftest import PASSWORD

pytestmark = pytest.mark.node
Shell = Callable[..., str]
Account = Callable[..., Target]


def become_error(pool: SessionPool, target: Target, become: Become) -> str:
    with pytest.raises(TaskFailed) as caught:
        pool.get(target, become)
    text = caught.value.render()
    assert PASSWORD not in text
    return text


def test_files_of_an_unprivileged_agent_are_private(
    pool: SessionPool, node: Any, account: Account, shell: Shell
) -> None:
    account("plain")
    shell("rm -rf /home/plain/.cache")
    session = pool.get(node.target, Become("plain"))
    assert session.facts["user_id"] == "plain"
    assert session.facts["user_dir"] == "/home/plain"
    reply = session.call(Request("shell", {"_raw_params": "id -un; pwd; umask"}))
    assert reply.result["stdout"].split() == ["plain", "/home/plain", "0022"]
    cache = f"/home/plain/.cache/provision/agent-{payload().name}"
    assert shell(f"stat -c '%a %U' {cache}").split() == ["700", "plain"]
    assert shell("find /tmp /var/tmp -name 'tmp-agent-*'") == ""
    assert pool.get(node.target).facts["user_id"] == node.user


def test_the_agent_of_a_user_without_a_home_uses_a_temporary_folder(
    pool: SessionPool, node: Any, shell: Shell
) -> None:
    session = pool.get(node.target, Become("nobody"))
    assert session.facts["user_id"] == "nobody"
    folders = shell(
        "find /tmp /var/tmp /dev/shm -maxdepth 1 -name 'tmp-agent-*' -printf '%m %u\\n'"
    )
    assert set(folders.splitlines()) == {"700 nobody"}
    session.call(Request("ping", {}))
    pool.close()
    shell("for i in $(seq 300); do ls -d /tmp/tmp-agent-* || exit 0; sleep 0.1; done; exit 1")


def test_the_agent_runs_without_a_writable_home(
    pool: SessionPool, account: Account, shell: Shell
) -> None:
    target = account("readonly")
    shell("rm -rf /home/readonly/.cache; chown root:root /home/readonly; chmod 755 /home/readonly")
    assert pool.get(target).call(Request("ping", {})).result["ping"] == "pong"
    assert shell("ls -A /home/readonly | grep -c cache || true").strip() == "0"


def test_the_agent_is_cached_and_repaired(
    pool: SessionPool, account: Account, shell: Shell
) -> None:
    target = account("cached")
    pool.get(target)
    cache = f"/home/cached/.cache/provision/agent-{payload().name}"
    inode = shell(f"stat -c %i {cache}")
    pool.reset(target)
    pool.get(target)
    assert shell(f"stat -c %i {cache}") == inode
    assert int(shell(f"find {cache} -name '*.pyc' | wc -l")) > 5
    pool.reset(target)
    shell(f"for f in $(find {cache} -name '*.py*'); do : > $f; done")
    assert pool.get(target).call(Request("ping", {})).result["ping"] == "pong"
    assert shell("ls /home/cached/.cache/provision") == f"agent-{payload().name}\n"


def test_parallel_agents_share_an_empty_cache(account: Account, shell: Shell) -> None:
    from concurrent.futures import ThreadPoolExecutor

    target = account("crowd")
    shell("rm -rf /home/crowd/.cache")

    def ping(number: int) -> str:
        with SessionPool() as pool:
            session = pool.get(dataclasses.replace(target, name=f"crowd{number}"))
            return str(session.call(Request("ping", {})).result["ping"])

    with ThreadPoolExecutor(4) as threads:
        assert list(threads.map(ping, range(4))) == ["pong"] * 4
    assert shell("ls /home/crowd/.cache/provision") == f"agent-{payload().name}\n"


@pytest.mark.parametrize("client", ["openssh", "paramiko"])
def test_sudo_accepts_a_password_without_showing_it(
    pool: SessionPool, account: Account, shell: Shell, client: str
) -> None:
    target = dataclasses.replace(account("sudoer", sudoers="ALL=(ALL) ALL"), client=client)
    session = pool.get(target, Become("root", password=PASSWORD))
    assert session.facts["user_uid"] == 0
    assert PASSWORD not in shell("cat /proc/[0-9]*/cmdline | tr '\\0' ' '")
    assert pool.raw(target, "id -un", Become("root", password=PASSWORD))[:2] == (0, "root\n")
    with pytest.raises(TaskFailed, match="the password is wrong"):
        pool.raw(target, "id -un", Become("root", password="wrong"))


def test_sudo_ignores_the_password_if_it_needs_none(pool: SessionPool, account: Account) -> None:
    target = account("trusted", sudoers="ALL=(ALL) NOPASSWD: ALL")
    for password in (None, "not needed"):
        session = pool.get(target, Become("root", password=password))
        assert session.call(Request("ping", {})).result["ping"] == "pong"


def test_sudo_refusals_explain_their_cause(pool: SessionPool, account: Account) -> None:
    sudoer = account("sudoer", sudoers="ALL=(ALL) ALL")
    without_sudo = account("stranger")
    wrong_password = Become("root", password="wrong")
    assert "the password is wrong" in become_error(pool, sudoer, wrong_password)
    assert "none was given" in become_error(pool, sudoer, Become("root"))
    assert "sudo does not allow it" in become_error(
        pool, without_sudo, Become("root", password=PASSWORD)
    )
    unknown_user = Become("nosuchuser", password=PASSWORD)
    assert "no such user" in become_error(pool, sudoer, unknown_user)


def test_su_becomes_another_user_with_a_password(
    pool: SessionPool, node: Any, account: Account
) -> None:
    plain = account("plain")
    other = account("other")
    assert pool.get(node.target, Become("plain", "su")).facts["user_id"] == "plain"
    assert pool.get(node.target, Become("nobody", "su")).facts["user_id"] == "nobody"
    session = pool.get(plain, Become("other", "su", PASSWORD))
    assert session.facts["user_id"] == other.user
    text = become_error(pool, plain, Become("other", "su", "wrong"))
    assert "cannot become other with su: the password is wrong" in text
    assert "none was given" in become_error(pool, plain, Become("other", "su"))


def test_becoming_the_login_user_reuses_its_session(pool: SessionPool, node: Any) -> None:
    assert pool.get(node.target, Become(node.user)) is pool.get(node.target)


@pytest.mark.parametrize("client", ["openssh", "paramiko"])
def test_requests_in_flight_run_once_and_in_order_when_roots_limits_change(
    pool: SessionPool, account: Account, client: str
) -> None:
    target = dataclasses.replace(account("sudoer", sudoers="ALL=(ALL) ALL"), client=client)
    session = pool.get(target, Become("root", password=PASSWORD))
    limits, log = "/etc/security/limits.d/root.conf", "/root/limits.log"
    commands = [
        f"echo root - nofile 700 > {limits}",
        f"ulimit -n >> {log}; echo root - nofile 600 > {limits}",
        f"ulimit -n >> {log}",
        f"cat {log}; rm {log} {limits}; false",
        "echo never",
    ]
    with session.together():
        replies = [session.submit(Request("shell", {"cmd": text}, chain=1)) for text in commands]
    assert replies[3].result().result["stdout"].split() == ["700", "600"]
    assert replies[4].result().dropped


@pytest.mark.parametrize(
    ("become", "command"),
    [
        (Become("root"), "userdel -r leaver"),
        (None, "sudo userdel -r leaver"),
    ],
)
def test_a_login_with_sudo_removes_a_user_that_has_an_agent(
    pool: SessionPool, account: Account, shell: Shell, become: Become | None, command: str
) -> None:
    target = account("trusted", sudoers="ALL=(ALL) NOPASSWD: ALL")
    shell("useradd -m leaver")
    leaver = pool.get(dataclasses.replace(target, name="alias"), Become("leaver"))
    result = pool.get(target, become).call(Request("command", {"cmd": command})).result
    assert result["rc"] == 0, result
    with pytest.raises(TaskFailed, match="no such user"):
        leaver.call(Request("ping", {}))
