"""The options that modules pass to apt-get, dnf and useradd."""

from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from provision.agent.filesystem import selinux
from provision.agent.modules import apt, apt_repository
from provision.agent.packages import apt_plan
from provision.agent.system import systemd
from provision.agent.task import Completed, ModuleTask


@pytest.fixture
def words(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """Record the arguments of programs instead of running them."""
    arguments: list[str] = []

    def run(task: ModuleTask, command: list[str], **options: Any) -> Any:
        arguments.extend(command)
        raise task.fail("not run")

    monkeypatch.setattr(ModuleTask, "run", run)
    return arguments


def test_apt_removes_unused_packages_with_state_latest() -> None:
    args = apt.SPEC.validate({"name": "missing", "state": "latest", "autoremove": True})
    task = ModuleTask(args, True, False, b"")
    assert apt_plan.installation(task, apt_plan.requests(task)) == [
        ["install", "--auto-remove", "missing"]
    ]


def test_apt_upgrades_within_a_pattern_of_versions(monkeypatch: pytest.MonkeyPatch) -> None:
    packages = SimpleNamespace(installed=lambda name: SimpleNamespace(version="3.1"))
    monkeypatch.setattr(apt_plan.dpkg, "packages", lambda: packages)
    task = ModuleTask(apt.SPEC.validate({"name": ["a=3.*", "b=3.1"], "state": "latest"}), True)
    assert apt_plan.installation(task, apt_plan.requests(task)) == [["install", "a=3.*"]]


def test_apt_looks_for_a_minimum_version_in_the_default_release(
    call: Any, words: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(apt_plan.aptget, "need_lists", lambda task: None)
    call("apt", name="missing>=2", default_release="backports", check=True)
    assert "APT::Default-Release=backports" in words


@pytest.mark.parametrize(
    ("name", "value", "best"), [("best", False, 0), ("best", True, 1), ("nobest", True, 0)]
)
def test_dnf_passes_best(
    call: Any, words: list[str], monkeypatch: pytest.MonkeyPatch, name: str, value: bool, best: int
) -> None:
    monkeypatch.setattr("shutil.which", lambda program: program)
    call("dnf", update_cache=True, **{name: value})
    assert f"--setopt=best={best}" in words


def test_a_new_user_gets_its_selinux_user(
    call: Any, words: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(selinux, "ENFORCE_FILE", __file__)
    call("user", name="missing", seuser="staff_u")
    assert "-Z staff_u" in " ".join(words)


def test_apt_upgrades_only_installed_packages_for_a_star(call: Any, words: list[str]) -> None:
    call("apt", name="*", state="latest", check=True)
    assert {"upgrade", "--with-new-pkgs"} <= set(words)
    assert "install" not in words


def test_apt_does_not_install_a_file_with_state_absent(call: Any, words: list[str]) -> None:
    assert call("apt", deb="/a.deb", state="absent")["msg"] == "deb only supports state=present"
    assert words == []


def test_a_repository_is_removed_again_if_the_update_fails(
    call: Any, words: list[str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(apt_repository, "_SOURCES_FOLDER", str(tmp_path))
    assert call("apt_repository", repo="deb http://x/ s main", update_cache_retries=1)["failed"]
    assert "update" in words
    assert not list(tmp_path.iterdir())


def test_apt_refuses_a_star_among_other_names(call: Any, words: list[str]) -> None:
    assert "together with" in call("apt", name=["*", "curl"], state="latest", check=True)["msg"]


@pytest.mark.parametrize(
    ("output", "is_enabled"),
    [
        ("indirect\n", False),
        ("indirect\n  /etc/systemd/system/sockets.target.wants/a.socket\n", True),
        ("enabled-runtime\n", False),
    ],
)
def test_a_unit_counts_as_enabled_if_a_link_starts_it_at_boot(
    call: Any, monkeypatch: pytest.MonkeyPatch, output: str, is_enabled: bool
) -> None:
    status = {"LoadState": "loaded", "UnitFileState": output.split(maxsplit=1)[0]}
    monkeypatch.setattr(systemd.Systemd, "describe", lambda *_: status)
    monkeypatch.setattr(systemd.Systemd, "control", lambda *_: Completed(0, output, ""))
    for enabled in (True, False):
        result = call("systemd", name="a", enabled=enabled, check=True)
        assert result["changed"] is (enabled != is_enabled)


def test_slurp_starts_its_message_as_ansible_does_if_the_file_is_missing(
    call: Any, tmp_path: Path
) -> None:
    assert call("slurp", src=str(tmp_path / "none"))["msg"].startswith("File not found: ")


def test_systemctl_finds_the_bus_of_a_user_after_sudo(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("XDG_RUNTIME_DIR", raising=False)
    assert systemd.Systemd(ModuleTask({}), "user").env["XDG_RUNTIME_DIR"].startswith("/run/user/")


def test_sysctl_reloads_a_value_that_only_the_file_has(call: Any, tmp_path: Path) -> None:
    file = tmp_path / "sysctl.conf"
    for value, differs in (("Linux", False), ("Other", True)):
        file.write_text(f"kernel.ostype={value}\n")
        args = {"name": "kernel.ostype", "value": value, "sysctl_file": str(file)}
        assert call("sysctl", check=True, **args)["changed"] is differs


def test_an_init_script_can_be_enabled(call: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    status = {"LoadState": "loaded", "UnitFileState": "generated"}
    monkeypatch.setattr(systemd.Systemd, "show", lambda *_: status)
    monkeypatch.setattr(systemd.Systemd, "control", lambda *_: Completed(1, "disabled\n", ""))
    assert call("systemd", name="a", enabled=True, check=True)["changed"]


def test_sysctl_predicts_no_change_of_an_ignored_read_only_value(call: Any, tmp_path: Path) -> None:
    file = tmp_path / "sysctl.conf"
    file.write_text("kernel.ostype=Other\n")
    args = {"name": "kernel.ostype", "value": "Other", "sysctl_file": str(file), "reload": False}
    assert not call("sysctl", check=True, sysctl_set=True, ignoreerrors=True, **args)["changed"]


def test_wait_for_without_a_condition_waits_for_the_delay_and_the_timeout(
    call: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    pauses: list[float] = []
    monkeypatch.setattr("time.sleep", pauses.append)
    monkeypatch.setattr("time.monotonic", lambda: sum(pauses))
    assert call("wait_for", delay=30, timeout=10)["elapsed"] == 40
