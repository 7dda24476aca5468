"""Requests that system modules refuse before they run a program or replace a file."""

from pathlib import Path
from typing import Any

import pytest

from provision.agent.modules import timezone
from provision.agent.task import ModuleTask


@pytest.fixture(autouse=True)
def no_programs(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ModuleTask, "run", lambda _, command, **__: pytest.fail(f"ran {command}"))


def test_dnf_removes_nothing_with_download_only(call: Any) -> None:
    result = call("dnf", name="hello", state="absent", download_only=True)
    assert "cannot remove" in result["msg"]


def test_timezone_does_not_link_localtime_to_itself(
    call: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "localtime").write_bytes(b"TZif")
    monkeypatch.setattr(timezone, "_ZONES", str(tmp_path))
    assert "no time zone" in call("timezone", name="localtime", check=True)["msg"]


@pytest.mark.parametrize(
    ("args", "message"),
    [
        ({"password": "$6$a$b\nother:$6$c$d"}, "is not a hash"),
        ({"umask": "u=rwx"}, "not an octal number"),
        ({"expires": 1893456000000}, "in seconds"),
    ],
)
def test_user_checks_its_values_first(call: Any, args: dict[str, Any], message: str) -> None:
    result = call("user", name="provtest-missing", **args)
    assert message in result["msg"] and "$6$" not in result["msg"]
