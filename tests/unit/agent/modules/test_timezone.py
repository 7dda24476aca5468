"""The module timezone works without distribution-specific tools and files."""

from pathlib import Path
from typing import Any

import pytest

from provision.agent.modules import timezone


@pytest.fixture
def etc(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return a folder that stands in for /etc and contains the zones Asia/Tokyo and UTC."""
    for name in ("Asia/Tokyo", "UTC"):
        zone = tmp_path / "zoneinfo" / name
        zone.parent.mkdir(parents=True, exist_ok=True)
        zone.write_bytes(b"TZif2")
    (tmp_path / "zoneinfo" / "zone.tab").write_text("JP\tAsia/Tokyo\n")
    monkeypatch.setattr(timezone, "_ZONES", str(tmp_path / "zoneinfo"))
    monkeypatch.setattr(timezone, "_LINK", str(tmp_path / "localtime"))
    monkeypatch.setattr(timezone, "_NAME_FILE", str(tmp_path / "timezone"))
    return tmp_path


def test_a_node_without_settings_is_in_utc(call: Any, etc: Path) -> None:
    assert not call("timezone", name="UTC")["changed"]
    assert call("timezone", name="Asia/Tokyo")["diff"]["before"] == {"name": "UTC"}
    assert (etc / "localtime").readlink() == etc / "zoneinfo" / "Asia" / "Tokyo"
    assert not (etc / "timezone").exists()
    assert not call("timezone", name="Asia/Tokyo")["changed"]


def test_a_copied_zone_is_replaced_by_a_link(call: Any, etc: Path) -> None:
    (etc / "localtime").write_bytes(b"TZif2")
    (etc / "timezone").write_text("UTC\n")
    assert call("timezone", name="Asia/Tokyo")["diff"]["before"] == {"name": "UTC"}
    assert (etc / "localtime").is_symlink()
    assert (etc / "timezone").read_text() == "Asia/Tokyo\n"


@pytest.mark.parametrize("name", ["Asia/Atlantis", "Asia", "zone.tab"])
def test_an_unknown_zone_is_refused_also_in_check_mode(call: Any, etc: Path, name: str) -> None:
    result = call("timezone", check=True, name=name)
    assert result["failed"] and f"no time zone '{name}'" in result["msg"]


def test_a_link_that_cannot_be_replaced_is_left_alone(call: Any, etc: Path) -> None:
    (etc / "localtime").mkdir()
    result = call("timezone", name="Asia/Tokyo")
    assert result["failed"] and "cannot link" in result["msg"]
    assert sorted(path.name for path in etc.iterdir()) == ["localtime", "zoneinfo"]
