"""Load and remove port rules, with scripts in place of nft and systemctl."""

import pytest

from provision.agent.cluster import port_rules


@pytest.fixture
def node(tmp_path, monkeypatch):
    for name in ("nft", "systemctl"):
        (tmp_path / name).write_text(
            '#!/bin/sh\necho "$1" >> calls\necho table inet provision_ports\n'
            '[ ! -e "fail-$1" ] || { echo refused >&2; exit 1; }\n'
        )
        (tmp_path / name).chmod(0o755)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PATH", str(tmp_path))
    for name, path in {"NFT": "nft", "RULES": "etc/rules", "UNIT_FILE": "etc/unit"}.items():
        monkeypatch.setattr(port_rules, name, str(tmp_path / path))
    return tmp_path


def test_rules_are_loaded_and_enabled(node):
    port_rules.remove()
    port_rules.load("rules")
    assert (node / "etc/rules").read_text() == "rules"
    assert (node / "calls").read_text().split() == ["--file", "enable", "start"]


def test_interrupted_rules_do_not_count_but_can_be_removed(node):
    (node / "fail-enable").touch()
    with pytest.raises(OSError, match="refused"):
        port_rules.load("rules")
    assert not (node / "etc/rules").exists()
    port_rules.remove()
    assert not list((node / "etc").iterdir())
    assert {"disable", "delete"} <= set((node / "calls").read_text().split())
