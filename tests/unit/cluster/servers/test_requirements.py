"""The first login to a server finds its host name, or says why it cannot become a node."""

import shutil
import subprocess
from dataclasses import dataclass
from pathlib import Path

import pytest

from provision.cluster.servers.requirements import describe
from provision.errors import MachineError


@dataclass
class Login:
    """A shell whose PATH has only the programs that a test installs."""

    programs: Path
    script: str = ""

    def install(self, name: str, body: str) -> None:
        (self.programs / name).write_text(f"#!/bin/sh\n{body}\n")
        (self.programs / name).chmod(0o755)

    def describe(self) -> str:
        def run(command: str) -> subprocess.CompletedProcess[str]:
            assert not set(command) & set("\n\\!"), "csh and fish would interpret these"
            return subprocess.run(
                ["/bin/sh", "-c", f"{self.script}\n{command}"],
                env={"PATH": str(self.programs)},
                capture_output=True,
                text=True,
            )

        return describe(run, "web:2222", "ann")


@pytest.fixture
def login(tmp_path: Path) -> Login:
    login = Login(tmp_path)
    (tmp_path / "sh").symlink_to(str(shutil.which("sh")))
    for name, body in {"cat": "echo web", "id": "echo 0", "python3": ""}.items():
        login.install(name, body)
    return login


@pytest.mark.parametrize("name", ["WEB1", "web1.corp.lan", "db_2", "a" * 63, "1234"])
def test_a_server_keeps_its_host_name(login: Login, name: str) -> None:
    login.install("cat", f"echo {name}")
    assert login.describe() == name


def test_the_name_of_a_node_fits_into_dns(login: Login) -> None:
    login.install("cat", f"echo {'a' * 64}")
    assert login.describe() == "a" * 63


@pytest.mark.parametrize(
    "name", ["localhost", "LocalHost.localdomain", "(none)", "", "{{ 7 * 7 }}", "a\nb", "-x", "é"]
)
def test_an_unusable_host_name_is_refused(login: Login, name: str) -> None:
    login.install("cat", f"echo '{name}'")
    with pytest.raises(MachineError, match="host name") as caught:
        login.describe()
    assert "hostnamectl set-hostname NAME" in str(caught.value.hint)


@pytest.mark.parametrize("script", ["echo Welcome", "printf 'no newline'", "trap 'echo Bye' EXIT"])
def test_output_of_login_scripts_is_ignored(login: Login, script: str) -> None:
    login.script = script
    assert login.describe() == "web"


@pytest.mark.parametrize("status", [0, 142])
def test_a_login_that_names_another_user_proposes_that_user(login: Login, status: int) -> None:
    notice = 'Please login as the user "admin" rather than the user "ann".'
    login.script = f"echo '{notice}'; exit {status}"
    with pytest.raises(MachineError) as caught:
        login.describe()
    assert notice in caught.value.message
    assert caught.value.hint == "list the server as admin@web:2222"


def test_a_login_that_runs_no_commands_is_quoted(login: Login) -> None:
    login.script = "echo 'Your password has expired.' >&2; exit 1"
    with pytest.raises(MachineError, match="exits with 1 and prints: Your password has expired"):
        login.describe()


def test_a_server_needs_python(login: Login) -> None:
    (login.programs / "python3").unlink()
    with pytest.raises(MachineError, match="the server has no Python"):
        login.describe()


def test_a_user_other_than_root_needs_sudo(login: Login) -> None:
    login.install("id", "echo 1000")
    with pytest.raises(MachineError, match="the server has no sudo"):
        login.describe()
    login.install("sudo", "echo 'sudo: a password is required' >&2; exit 1")
    with pytest.raises(MachineError, match="ann cannot use sudo without a password"):
        login.describe()
    login.install("sudo", "echo 'sudo: sorry, you must have a tty to run sudo' >&2; exit 1")
    assert login.describe() == "web"
    login.install("sudo", "echo 'sudo: unable to resolve host web' >&2")
    assert login.describe() == "web"
