"""The shell completes commands, clusters, and nodes."""

from pathlib import Path

import pytest

from provision.cli.app import run
from provision.machines.driver import Endpoint
from tests.unit.cluster.static_cluster import static_cluster


@pytest.fixture(autouse=True)
def clusters(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Create the clusters ``lab`` and ``shop`` with one node each."""
    monkeypatch.setenv("PROVISION_DIR", str(tmp_path))
    for name in ("lab", "shop"):
        static_cluster(tmp_path, {f"{name}-node-1": Endpoint("192.0.2.1", "root")}, name=name)


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("provision inv", ["inventory"]),
        ("provision verify --cluster ", ["lab", "shop"]),
        ("provision --cluster s", ["shop"]),
        ("provision ssh ", ["lab-node-1", "shop-node-1"]),
        ("provision --cluster lab node drain ", ["lab-node-1"]),
        ("provision --cluster nothing node drain ", []),
        ("provision consul ro", ["rotate"]),
    ],
)
def test_the_shell_completes_a_word(
    line: str,
    expected: list[str],
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    monkeypatch.setenv("_PROVISION_COMPLETE", "bash_complete")
    monkeypatch.setenv("COMP_WORDS", line)
    monkeypatch.setenv("COMP_CWORD", str(line.count(" ")))
    with pytest.raises(SystemExit):
        run([])
    assert capsys.readouterr().out.split() == [f"plain,{word}" for word in expected]


@pytest.mark.parametrize("shell", ["bash", "zsh", "fish"])
def test_the_code_for_a_shell_calls_provision(
    shell: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert run(["completion", shell]) == 0
    assert f"_PROVISION_COMPLETE={shell}_complete" in capsys.readouterr().out
