"""`raw` and the agent's start, through a program that imitates sudo or su."""

import sys
from collections.abc import Callable, Iterator
from pathlib import Path
from unittest.mock import Mock

import pytest

from provision.errors import TaskFailed, Unreachable
from provision.transport import children, raw
from provision.transport.local import LocalConnection
from provision.transport.multiplexing import OpenSshConnection
from provision.transport.pool import SessionPool
from provision.transport.startup import StartUp
from provision.transport.target import Become, Target

LOCAL = Target("here", connection="local", python=sys.executable, connect_timeout=0.1)
RUN_AS_SUDO = 'while [ "$1" != -- ]; do shift; done; shift; exec "$@"'
RUN_AS_SU = 'while [ "$1" != -c ]; do shift; done; exec sh "$@"'


class ShellAsSsh(OpenSshConnection):
    """Starts commands on this machine in the way in which the system's ssh is started."""

    user, where = "login", "login@here"

    def __init__(self, target: Target) -> None:
        pass

    def spawn(self, command, stdin, stdout, stderr):
        return children.start(["sh", "-c", command], stdin=stdin, stdout=stdout, stderr=stderr)

    def has_broken(self, status: int) -> bool:
        return False


@pytest.fixture(params=[LocalConnection, ShellAsSsh])
def run(request: pytest.FixtureRequest) -> Callable[[str, Become], tuple[int, str, str]]:
    # The task's timeout turns a wait without a limit into a failure of the test.
    return lambda command, become: raw.run_raw(request.param(LOCAL), LOCAL, command, become, 20)


@pytest.fixture
def pool() -> Iterator[SessionPool]:
    with SessionPool() as pool:
        yield pool


@pytest.fixture
def imitate(tmp_path: Path) -> Callable[..., Become]:
    def write(script: str, method: str = "sudo", **settings) -> Become:
        program = tmp_path / "elevate"
        program.write_text(f"#!/bin/sh\n{script}\n")
        program.chmod(0o755)
        return Become("other", method, "secret", program=str(program), **settings)

    return write


def asking(prompt: str, then: str) -> str:
    return f'printf "{prompt}" >&2; read -r answer; [ "$answer" = secret ] || exit 1; {then}'


@pytest.mark.parametrize("prompt", ["Token:", "Enter the token"])
def test_an_unknown_prompt_ends_raw(run, imitate, prompt: str) -> None:
    with pytest.raises(Unreachable, match=f"privilege escalation: sudo asks '{prompt}'"):
        run("true", imitate(asking(prompt, RUN_AS_SUDO)))


def test_an_unknown_prompt_ends_the_start_of_the_agent(pool, imitate) -> None:
    with pytest.raises(Unreachable, match="privilege escalation: sudo asks 'Token:'"):
        pool.get(LOCAL, imitate(asking("Token: ", RUN_AS_SUDO)))


@pytest.mark.parametrize("password", ["secret", None])
def test_a_possible_prompt_shortens_the_wait_for_the_agent(password: str | None) -> None:
    channel = Mock(**{"recv.side_effect": [b"Token: ", TimeoutError]})
    with pytest.raises(Unreachable):
        StartUp(channel, LOCAL, "here", lambda: None, Become(password=password)).run()
    is_shortened = channel.recv.call_args.args[0] == LOCAL.connect_timeout
    assert is_shortened == (password is not None)


def test_a_silent_wait_for_input_ends_raw(run, imitate, monkeypatch) -> None:
    monkeypatch.setattr(raw, "START_TIMEOUT", 0.1)
    with pytest.raises(Unreachable, match="privilege escalation with sudo"):
        run("true", imitate("read -r answer"))


@pytest.mark.parametrize("noise", ["", "unable to resolve host\n", "\x1b[0m"])
def test_a_slow_sudo_may_take_longer_than_the_connection(run, imitate, noise: str) -> None:
    become = imitate(f"printf '{noise}' >&2; sleep 0.3; {RUN_AS_SUDO}")
    assert run("echo done", become) == (0, "done\n", noise)


def test_a_rule_of_sudo_for_the_exact_command_still_applies(run, imitate) -> None:
    become = imitate(
        'while [ "$1" != -- ]; do shift; done; shift\n'
        '[ "$*" = "/bin/sh -c echo done" ] && exec "$@"\n'
        "echo \"Sorry, user login is not allowed to execute '$*'\" >&2; exit 1"
    )
    assert run("echo done", become) == (0, "done\n", "")
    status, _, stderr = run("echo other", become)
    assert status == 1
    assert "not allowed to execute '/bin/sh -c echo other'" in stderr


def test_a_started_command_has_no_limit(run, imitate) -> None:
    command = "printf Password: >&2; sleep 0.3; echo Authentication failed >&2; echo out; exit 3"
    errors = "Password:Authentication failed\n"
    assert run(command, imitate(RUN_AS_SU, "su")) == (3, "out\n", errors)


def test_a_started_command_does_not_get_the_password(imitate) -> None:
    become = imitate(RUN_AS_SU, "su")
    result = raw.run_raw(ShellAsSsh(LOCAL), LOCAL, "printf Password: >&2; cat", become, 20)
    assert result == (0, "", "Password:")


def test_the_known_prompt_is_answered(run, imitate) -> None:
    assert run("echo done", imitate(asking("Password: ", RUN_AS_SU), "su"))[:2] == (0, "done\n")


def test_a_wrong_password_is_reported(run, imitate) -> None:
    become = imitate(asking("Password: ", "echo su: Authentication failure >&2; exit 1"), "su")
    with pytest.raises(TaskFailed, match="the password is wrong"):
        run("true", become)


def test_a_prompt_that_the_user_names_is_answered(run, pool, imitate) -> None:
    become = imitate(asking("Kennwort : ", RUN_AS_SU), "su", prompts=("kennwort",))
    assert run("echo done", become)[:2] == (0, "done\n")
    assert pool.get(LOCAL, become).facts["system"] == "Linux"


def test_sudo_starts_in_the_given_folder(run, pool, imitate, tmp_path: Path) -> None:
    folder = tmp_path / "it's here"
    become = imitate(f"pwd >{tmp_path}/folder; {RUN_AS_SUDO}", directory=str(folder))
    assert run("pwd", become)[0] != 0
    with pytest.raises(TaskFailed, match="cannot change to the folder in ansible_sudo_chdir"):
        pool.get(LOCAL, become)
    folder.mkdir()
    pool.get(LOCAL, become)
    assert (tmp_path / "folder").read_text() == f"{folder}\n"
    assert run("pwd", become) == (0, f"{folder}\n", "")
