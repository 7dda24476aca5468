"""On a terminal, tables and text fit without broken words. Other output is not wrapped."""

import shlex
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from provision import layout
from provision.access.view import Finding
from provision.cli.app import run
from provision.cluster.commands.status import CheckStatus, NodeStatus, Status
from tests.unit.cluster.static_cluster import static_cluster

CELLS = st.lists(st.text("ab-.", min_size=1, max_size=20), max_size=6).map(" ".join)


@given(st.lists(st.tuples(CELLS, CELLS, CELLS), min_size=1, max_size=3), st.integers(20, 100))
def test_a_table_fits_and_keeps_each_word(rows: list[tuple[str, str, str]], width: int) -> None:
    headers = ("X", "Y", "")
    _, *blocks = layout.table_blocks(headers, rows, width)
    for row, block in zip(rows, blocks, strict=True):
        assert all(len(line) <= width for line in block.splitlines())
        words = [word for word in block.split() if word not in headers]
        assert sorted(words) == sorted(" ".join(row).split())


def test_a_long_cell_continues_in_its_column() -> None:
    rows = [("n1", "create", "a manager with two CPUs")]
    assert layout.table_blocks(("NODE", "CHANGE", ""), rows, 30) == [
        "NODE  CHANGE",
        "n1    create  a manager with\n              two CPUs",
    ]


def test_a_command_in_a_sentence_stays_on_one_line() -> None:
    lines = layout.wrap("n1 is locked; run `provision swarm unlock`", 30, "  ")
    assert lines == ["n1 is locked; run", "  `provision swarm unlock`"]


def test_a_wrapped_command_means_the_same_to_a_shell() -> None:
    command = "provision up --nodes 4 --label 'rack=a b c d' --secure-consul"
    text = layout.wrap_command(command, 36, "  ")
    assert max(map(len, text.splitlines())) <= 36
    assert shlex.split(text.replace("\\\n", "")) == shlex.split(command)


@pytest.mark.parametrize("name", ["default-node-1", "a-cluster-with-a-long-name-node-1"])
def test_status_wraps_only_on_a_terminal(
    name: str, monkeypatch: pytest.MonkeyPatch, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    row = (name, "192.168.148.11", "running", "", "Debian 12", "20.10.24", "manager")
    finding = Finding(name, "has a clock that differs by 6.2 s from this machine's", "no NTP")
    checks = [CheckStatus("machine.clock", "the clock is right", [finding])]
    status = Status(static_cluster(tmp_path, {}), [NodeStatus(*row, "1.8.7 server")], checks, [])
    monkeypatch.setattr("provision.cluster.commands.status.status", lambda *_: status)
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    monkeypatch.setenv("COLUMNS", "80")
    monkeypatch.chdir(tmp_path)
    run(["status"])
    piped = capsys.readouterr().out
    assert f"{name}  192.168.148.11  running  Debian 12  20.10.24  manager  1.8.7 server\n" in piped
    assert f"FAIL  {finding}\n" in piped

    monkeypatch.setattr(layout, "terminal_width", lambda: 80)
    run(["status"])
    shown = capsys.readouterr().out
    assert max(map(len, shown.splitlines())) <= 80
    assert sorted(shown.split()) == sorted(piped.split())
