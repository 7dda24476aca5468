"""`provision doctor` on different systems, and the start of the command on them."""

import grp
import os
import platform
import pwd
import subprocess
import sys

import pytest

from provision.cli import docker_group
from provision.cli.app import run
from provision.machines import host
from provision.machines.debian_sources import Mirror
from provision.machines.docker.engine import Engine
from provision.machines.driver import Problem
from provision.machines.installing import how_to_install
from provision.machines.vagrant import provider
from provision.machines.vagrant.driver import VagrantDriver
from tests.unit.machines.fake_vagrant import Fakes


@pytest.fixture
def doctor(tmp_path, monkeypatch, capsys):
    """Return a function that runs `doctor` without Docker, and with the given programs."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setenv("DOCKER_HOST", f"unix://{tmp_path}/docker.sock")

    def doctor(*programs, obstacles=(), **problems):
        fakes = Fakes(tmp_path)
        fakes.install(*programs)
        fakes.answer("")
        monkeypatch.setattr(
            provider,
            "problems",
            lambda name: [*map(Problem.of, problems.get(name, ["absent; add"]))],
        )
        # The real method also asks the server of the default box.
        monkeypatch.setattr(VagrantDriver, "obstacles", lambda self, *_: self.check() or obstacles)
        return run(["doctor"]), capsys.readouterr().out

    return doctor


def test_doctor_fails_with_fixes_if_no_driver_works(doctor):
    code, output = doctor()
    assert code == 1
    assert "FAIL  Docker Engine: there is no socket" in output
    assert "FAIL  driver: none can create machines here" in output
    assert f"fix: {how_to_install('vagrant')}" in output


@pytest.mark.parametrize(("name", "program"), [("virtualbox", "VBoxManage"), ("libvirt", "virsh")])
def test_doctor_succeeds_with_vms_alone_and_names_the_driver(doctor, name, program):
    code, output = doctor("vagrant", program, **{name: []})
    assert code == 0
    assert "FAIL" not in output
    assert "warn  Docker Engine: there is no socket" in output
    assert "ok    driver: auto chooses vagrant: " in output


def test_doctor_does_not_accept_a_virtualbox_that_vagrant_cannot_use(doctor):
    code, output = doctor("vagrant", "VBoxManage", virtualbox=["Vagrant is too old; replace it"])
    assert code == 1
    assert "warn  VirtualBox: Vagrant is too old\n      fix: replace it\n" in output


def test_doctor_fails_with_the_reason_if_virtualbox_cannot_finish(doctor):
    code, output = doctor("vagrant", "VBoxManage", virtualbox=[], obstacles=["KVM runs; unload it"])
    assert code == 1
    assert "VirtualBox: KVM runs; unload it" in output


def test_doctor_on_macos_says_nothing_about_linux(doctor, monkeypatch):
    monkeypatch.setattr(platform, "system", lambda: "Darwin")
    _, output = doctor()
    assert "brew install --cask virtualbox" in output
    for word in ("apt-get", "inotify", "kernel", "libvirt", "QEMU"):
        assert word not in output


@pytest.mark.parametrize(
    ("release", "text"),
    [
        ("6.6.87.2-microsoft-standard-WSL2", "VMs in Windows' VirtualBox are not supported"),
        ("4.4.0-19041-Microsoft", "WSL 1 is not supported"),
    ],
)
def test_doctor_says_what_is_supported_under_wsl(doctor, monkeypatch, release, text):
    monkeypatch.setattr(platform, "release", lambda: release)
    assert text in doctor()[1].splitlines()[0]


def test_the_image_needs_a_mirror_or_a_registry(monkeypatch):
    monkeypatch.setattr("shutil.which", lambda command: None)
    monkeypatch.setattr(host, "host_mirror", lambda release: Mirror((), None))
    assert host.image_source(lambda: True).status == "ok"
    check = host.image_source(lambda: False)
    assert (check.status, check.fix) == ("warn", how_to_install("mmdebstrap"))
    monkeypatch.setattr(host, "host_mirror", lambda release: None)
    assert "PROVISION_REGISTRY" in host.image_source(lambda: False).fix


def test_windows_gets_a_message_instead_of_a_traceback():
    code = (
        "import runpy, sys\n"
        "sys.modules.update(dict.fromkeys(['fcntl', 'grp', 'pwd', 'termios', 'resource']))\n"
        "sys.platform = 'win32'\n"
        "runpy.run_module('provision', run_name='__main__')"
    )
    result = subprocess.run([sys.executable, "-c", code, "doctor"], capture_output=True, text=True)
    assert result.returncode == 1
    error, hint = result.stderr.splitlines()
    assert error.startswith("error: provision does not run on Windows itself")
    assert "WSL 2" in hint


def test_without_sg_commands_run_and_the_engine_error_asks_for_a_new_login(tmp_path, monkeypatch):
    group = grp.struct_group(("docker", "x", 54321, [pwd.getpwuid(os.getuid()).pw_name]))

    def denied(*_):
        from docker.errors import DockerException

        raise DockerException("PermissionError(13, 'Permission denied')")

    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.delenv("DOCKER_HOST", raising=False)
    monkeypatch.setattr(docker_group, "missing_group", lambda: "docker")
    docker_group.join_docker_group()

    (tmp_path / "docker.sock").touch()
    monkeypatch.setattr(grp, "getgrgid", lambda gid: group)
    monkeypatch.setattr(Engine, "connect", denied)
    problem = Engine({"engine": f"unix://{tmp_path}/docker.sock"}).problem()
    assert problem.endswith("log in again, so that this session has the group docker")
