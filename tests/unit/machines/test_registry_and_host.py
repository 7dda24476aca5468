"""Choose a machine driver, and check this machine's prerequisites."""

import gzip
import os
import socket
from importlib.metadata import EntryPoint
from pathlib import Path
from typing import Any

import docker
import pytest
from docker.errors import APIError

from provision.agent.system import kernel
from provision.errors import MachineError, UsageError
from provision.machines import host, registry
from provision.machines.docker.engine import Engine, docker_errors, start_hint, unsupported_reason
from provision.machines.driver import Capabilities, Problem
from provision.machines.installing import how_to_install


class FakeDriver:
    name = "fake"
    problems: list[str] = []

    def __init__(self, options: object) -> None:
        self.options = options

    def check(self) -> list[str]:
        return self.problems


@pytest.fixture
def third_party(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    entry_point = EntryPoint("fake", f"{__name__}:FakeDriver", registry.GROUP)
    monkeypatch.setattr(EntryPoint, "load", lambda self: FakeDriver)
    monkeypatch.setattr("importlib.metadata.entry_points", lambda group: [entry_point])
    monkeypatch.setenv("PATH", str(tmp_path))  # no Vagrant, whatever this host has


def test_an_unknown_driver_gets_a_suggestion() -> None:
    with pytest.raises(UsageError, match="unknown driver 'dokcer'") as caught:
        registry.get_driver("dokcer", {})
    assert "'docker'" in (caught.value.hint or "")


def test_docker_is_built_in() -> None:
    assert registry.driver_names()[0] == "docker"
    assert registry.get_driver("docker", {}).name == "docker"


@pytest.mark.usefixtures("third_party")
def test_a_driver_without_capabilities_gets_the_defaults(monkeypatch: pytest.MonkeyPatch) -> None:
    assert registry.driver_capabilities("fake", {}) == Capabilities()
    monkeypatch.setattr(FakeDriver, "capabilities", ["NET_ADMIN"], raising=False)
    assert registry.driver_capabilities("fake", {}) == Capabilities()


@pytest.mark.usefixtures("third_party")
def test_other_packages_can_provide_drivers(monkeypatch: pytest.MonkeyPatch) -> None:
    assert "fake" in registry.driver_names()
    driver = registry.get_driver("fake", {"a": "b"})
    assert isinstance(driver, FakeDriver)
    assert driver.options == {"a": "b"}
    monkeypatch.setenv("DOCKER_HOST", "unix:///nowhere/docker.sock")
    name, reason = registry.choose_driver()
    assert name == "fake"
    assert "docker: there is no socket /nowhere/docker.sock" in reason
    monkeypatch.setattr(FakeDriver, "problems", ["it is a fake"])
    with pytest.raises(UsageError, match=r"no driver works on this machine.*it is a fake"):
        registry.choose_driver()


def test_a_missing_engine_has_a_fix(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setenv("DOCKER_HOST", f"unix://{tmp_path}/docker.sock")
    check = host.docker_engine(Engine())
    expected_finding = f"there is no socket {tmp_path}/docker.sock; only needed for container nodes"
    assert (check.status, check.finding) == ("fail", expected_finding)
    assert check.fix.endswith("unset DOCKER_HOST")
    monkeypatch.setattr("shutil.which", lambda command, path: None)
    assert start_hint("/var/run/docker.sock") == how_to_install("docker")


def test_a_socket_without_permission_has_a_fix(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    path = tmp_path / "docker.sock"
    monkeypatch.setenv("DOCKER_HOST", f"unix://{path}")
    Engine().problem()  # import the SDK now, because another user may not be able to read it
    with socket.socket(socket.AF_UNIX) as server:
        server.bind(str(path))
        path.chmod(0)
        server.listen()
        user = os.geteuid()
        if user == 0:
            os.seteuid(65534)
        try:
            problem = Engine().problem() or ""
        finally:
            os.seteuid(user)
    assert "usermod -aG docker" in problem


def test_a_remote_engine_that_does_not_answer_has_a_fix(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("DOCKER_HOST", "tcp://127.0.0.1:9")
    reason, _, fix = (Engine().problem() or "").partition("; ")
    assert reason == "tcp://127.0.0.1:9 does not answer (Connection refused)"
    assert fix == "check DOCKER_HOST, or unset it"


@pytest.mark.parametrize(
    ("info", "reason"),
    [
        ({"ServerVersion": "4.3.1", "BuildahVersion": "1.28.2"}, "it is Podman"),
        ({"SecurityOptions": ["name=rootless"], "CgroupDriver": "none"}, "it is rootless"),
        ({"SecurityOptions": ["name=rootless"], "CgroupDriver": "systemd"}, ""),
        ({"ServerVersion": "20.10.24+dfsg1", "CgroupDriver": "cgroupfs"}, ""),
    ],
)
def test_podman_and_engines_without_cgroups_are_refused(info: dict[str, Any], reason: str) -> None:
    problem = unsupported_reason(info)
    assert (problem or "").startswith(reason)
    assert bool(problem) is bool(reason)


def test_a_full_disk_of_the_engine_has_a_hint() -> None:
    disk_full_error = APIError(
        "500 Server Error", explanation="write /var/lib/x: no space left on device"
    )
    with (
        pytest.raises(MachineError, match="cannot create n1: write") as caught,
        docker_errors("create n1"),
    ):
        raise disk_full_error
    assert "docker system prune" in (caught.value.hint or "")


def test_a_low_inotify_limit_needs_a_fix_unless_the_user_is_root(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    file = tmp_path / "limit"
    file.write_text("128\n")
    monkeypatch.setattr("os.geteuid", lambda: 1000)
    assert "sysctl -w fs.inotify.max_user_instances=1024" in host.inotify(file).fix
    monkeypatch.setattr("os.geteuid", lambda: 0)
    assert host.inotify(file).status == "ok"


IPVS = next(feature for feature in kernel.FEATURES if feature.name == "IPVS")


def write(root: Path, name: str, content: str) -> None:
    path = root / name
    path.parent.mkdir(parents=True, exist_ok=True)
    data = content.encode()
    path.write_bytes(gzip.compress(data) if name.endswith(".gz") else data)


@pytest.mark.parametrize(
    ("file", "content", "expected"),
    [
        ("proc/modules", "ip_vs 1 0 - Live 0x0\n", True),
        ("proc/modules", "ip_vs_rr 1 0 - Live 0x0\n", False),
        ("sys/module/ip_vs/version", "1\n", True),
        ("lib/modules/6.1/modules.builtin", "kernel/net/netfilter/ipvs/ip_vs.ko\n", True),
        (
            "lib/modules/6.1/modules.dep",
            "kernel/net/ipvs/ip-vs.ko.xz: kernel/nf.ko\n",
            True,
        ),
        ("lib/modules/6.1/modules.dep", "kernel/x.ko: kernel/ip_vs.ko\n", False),
        ("proc/config.gz", "CONFIG_IP_VS=y\n", True),
        ("boot/config-6.1", "CONFIG_IP_VS=m\n# CONFIG_IP_VS=y\n", False),
    ],
)
def test_kernel_features_are_detected_from_modules_and_the_configuration(
    tmp_path: Path, file: str, content: str, expected: bool
) -> None:
    write(tmp_path, file, content)
    assert kernel.has_feature(IPVS, str(tmp_path), "6.1") == expected


def test_the_error_for_a_stopped_engine_suggests_doctor(tmp_path: Path) -> None:
    client = docker.DockerClient(base_url=f"unix://{tmp_path}/docker.sock", version="1.41")
    with (
        pytest.raises(MachineError, match="no longer answers") as caught,
        docker_errors("list images"),
    ):
        client.images.list()
    assert "provision doctor" in (caught.value.hint or "")


def test_only_the_plain_text_of_other_drivers_is_split() -> None:
    own, other = Problem.of(Problem("a; b", "c")), Problem.of("a; b; c")
    assert own == other
    assert (own.reason, own.fix, other.reason, other.fix) == ("a; b", "c", "a", "b; c")
