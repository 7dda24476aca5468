"""Test service and systemd with real units."""

from collections.abc import Iterator
from typing import Any

import pytest

pytestmark = pytest.mark.node

UNIT = "provision-test"
PATH = f"/etc/systemd/system/{UNIT}.service"
WORKING_UNIT = """[Service]
ExecStart=/bin/sleep 1000
ExecReload=/bin/true
[Install]
WantedBy=multi-user.target
"""
FAILING_UNIT = "[Service]\nType=oneshot\nExecStart=/bin/sh -c 'echo the reason why; exit 3'\n"


@pytest.fixture
def unit(call: Any) -> Iterator[str]:
    call("copy", dest=PATH, content=WORKING_UNIT)
    call("systemd", daemon_reload=True)
    yield UNIT
    call("systemd", name=UNIT, state="stopped", enabled=False, masked=False)
    call("file", path=PATH, state="absent")
    call("systemd", daemon_reload=True)


def test_a_service_is_started_reloaded_restarted_and_stopped(call: Any, unit: str) -> None:
    dry_run = call("service", name=unit, state="started", enabled=True, check=True)
    assert dry_run["changed"] and dry_run["status"]["ActiveState"] == "inactive"
    started = call("service", name=unit, state="started", enabled=True)
    assert started["changed"] and started["state"] == "started" and started["enabled"] is True
    second = call("systemd", name=f"{unit}.service", state="started", enabled=True)
    assert not second["changed"] and second["status"]["ActiveState"] == "active"
    pid = second["status"]["MainPID"]
    assert call("systemd", name=unit, state="reloaded")["changed"]
    assert call("systemd", name=unit, state="started")["status"]["MainPID"] == pid
    assert call("systemd", name=unit, state="restarted", daemon_reload=True)["changed"]
    assert call("systemd", name=unit, state="started")["status"]["MainPID"] != pid
    facts = call("service_facts")["ansible_facts"]["services"]
    assert facts[f"{unit}.service"] == {
        "name": f"{unit}.service",
        "state": "running",
        "status": "enabled",
        "source": "systemd",
    }
    stopped = call("service", name=unit, state="stopped", enabled=False)
    assert stopped["changed"] and stopped["state"] == "stopped"
    assert not call("service", name=unit, state="stopped", enabled=False)["changed"]


def test_units_are_masked_and_unmasked(call: Any) -> None:
    name = "provision-test-masked"
    assert call("systemd", name=name, masked=True)["changed"]
    assert not call("systemd", name=name, masked=True)["changed"]
    assert call("systemd", name=name, masked=False)["changed"]


def test_a_unit_that_does_not_start_reports_its_log(call: Any, unit: str) -> None:
    call("copy", dest=PATH, content=FAILING_UNIT)
    result = call("systemd", name=unit, state="started", daemon_reload=True)
    assert result["failed"] and "the reason why" in result["msg"]
    assert result["status"]["ActiveState"] == "failed"


def test_an_unknown_unit_fails_except_in_check_mode(call: Any) -> None:
    result = call("service", name="no-such-unit", state="started")
    assert result["failed"] and "no-such-unit" in result["msg"]
    assert call("service", name="no-such-unit", state="started", check=True)["changed"]


def test_a_name_without_a_state_returns_the_status(call: Any, unit: str) -> None:
    for module in ("service", "systemd"):
        result = call(module, name=unit)
        assert not result["changed"] and result["status"]["FragmentPath"] == PATH
    assert call("systemd", name="no-such-unit")["status"]["LoadState"] == "not-found"
