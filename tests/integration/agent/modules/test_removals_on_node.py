"""Test on a real node that system modules remove only what a task asks them to remove."""

from collections.abc import Iterator
from typing import Any

import pytest

pytestmark = pytest.mark.node

FOLDER = "/srv/provtest-removals"
PACKAGES = {
    "provtest-db": "Provides: provtest-server",
    "provtest-rival": "Conflicts: provtest-db",
    "provtest-breaker": "Breaks: provtest-db",
    "provtest-next": "Conflicts: provtest-server\nReplaces: other (<< 1),\n provtest-server",
}


def shell(call: Any, script: str) -> str:
    result = call("command", argv=["sh", "-ec", script])
    assert result["rc"] == 0, result
    return str(result["stdout"])


@pytest.fixture
def folder(call: Any) -> Iterator[str]:
    shell(call, f"mkdir {FOLDER}")
    yield FOLDER
    shell(call, f"rm -r {FOLDER}")


@pytest.fixture
def debs(call: Any, folder: str) -> Iterator[str]:
    """Build the packages, and install provtest-db."""
    for name, relations in PACKAGES.items():
        control = f"Package: {name}\nVersion: 1\nArchitecture: all\n{relations}\n"
        control += "Maintainer: none\nDescription: for a test\n"
        write = f"mkdir -p {name}/DEBIAN; printf '{control}' >{name}/DEBIAN/control"
        shell(call, f"cd {folder}; {write}; dpkg-deb -b {name}")
    shell(call, f"dpkg -i {folder}/provtest-db.deb")
    yield folder
    shell(call, f"dpkg --purge {' '.join(PACKAGES)}")


def test_apt_installs_nothing_at_the_cost_of_another_package(call: Any, debs: str) -> None:
    def installed() -> list[str]:
        return shell(call, "dpkg -l | awk '/^ii +provtest-/ {print $2}'").split()

    for name in ("provtest-db-", "provtest-db=1-"):
        assert "ends with a hyphen" in call("apt", name=name)["msg"]
    for name in ("provtest-rival", "provtest-breaker"):
        assert "installed packages provtest-db;" in call("apt", deb=f"{debs}/{name}.deb")["msg"]
    assert installed() == ["provtest-db"]
    assert call("apt", deb=f"{debs}/provtest-next.deb")["changed"]
    assert installed() == ["provtest-next"]


def test_apt_repository_adds_to_a_file_in_another_folder(call: Any, folder: str) -> None:
    shell(call, rf"printf '# caf\351\n' >{folder}/own.list")
    args = {"repo": "deb file:/none a b", "filename": f"{folder}/own", "update_cache": False}
    assert call("apt_repository", **args)["changed"]
    assert not call("apt_repository", **args)["changed"]
    assert shell(call, f"cat -v {folder}/own.list") == "# cafM-i\ndeb file:/none a b"


def test_units_are_stopped_by_a_pattern_only_if_it_has_a_prefix(call: Any) -> None:
    shell(call, "systemd-run --quiet --unit provtest-sleeper sleep 600")
    try:
        for module in ("systemd", "service"):
            for args in ({"state": "stopped"}, {"state": "restarted"}, {"enabled": False}):
                assert "is a pattern" in call(module, name="*test-sleeper", **args)["msg"]
        assert shell(call, "systemctl is-active provtest-sleeper") == "active"
        result = call("systemd", name="provtest-sl*", state="stopped")
        assert "is a pattern" in result["warnings"][0]
        assert shell(call, "systemctl is-active provtest-sleeper || true") == "inactive"
    finally:
        shell(call, "systemctl stop provtest-sleeper || true")


def test_cron_keeps_the_variables_of_the_systems_table(call: Any) -> None:
    shell(call, "! [ -e /etc/crontab ] || mv /etc/crontab /etc/crontab.saved")
    try:
        shell(call, "echo PATH=/bin >/etc/crontab")
        args = {"cron_file": "/etc/crontab", "env": True}
        assert "depend on PATH" in call("cron", name="PATH", state="absent", **args)["msg"]
        assert "depend on PATH" in call("cron", name="PATH", job="/opt", **args)["msg"]
        assert call("cron", name="MAILTO", job="ann", **args)["changed"]
        assert shell(call, "cat /etc/crontab") == 'MAILTO="ann"\nPATH=/bin'
    finally:
        shell(call, "cd /etc; rm crontab; ! [ -e crontab.saved ] || mv crontab.saved crontab")
