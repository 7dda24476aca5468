"""The options that modules pass to apt-get, dnf and useradd."""

from __future__ import annotations

from typing import Any

import pytest

from provision.agent import apt_plan, selinux
from provision.agent.modules import apt
from provision.agent.task import ModuleTask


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
