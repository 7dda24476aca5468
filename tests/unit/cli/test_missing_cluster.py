"""The error for a missing cluster says its name, why it was selected, and how to create it."""

from pathlib import Path

import pytest

from provision.cli.app import run
from provision.machines.driver import Endpoint
from tests.unit.cluster.static_cluster import static_cluster


@pytest.fixture(autouse=True)
def state(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Make the current folder an empty project, and return the empty folder for the state."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    return tmp_path / "state" / "provision"


@pytest.mark.parametrize(
    "words",
    [["status"], ["verify"], ["ssh", "1"], ["use"], ["run", "all", "-a", "id"], ["play", "a.yml"]],
    ids=" ".join,
)
def test_every_command_names_the_cluster_and_how_to_create_it(
    words: list[str], capsys: pytest.CaptureFixture[str]
) -> None:
    Path("a.yml").write_text("- hosts: all\n")
    run(words)
    errors = capsys.readouterr().err
    assert "there is no cluster 'swarm' in " in errors
    assert "hint: run `provision up` to create it" in errors
    Path("provision.yaml").write_text("name: shop")
    run(words)
    errors = capsys.readouterr().err
    assert "there is no cluster 'shop', which ./provision.yaml names" in errors
    assert "hint: run `provision up` to create it" in errors


def test_a_broken_declaration_does_not_hide_the_error_about_another_cluster(
    capsys: pytest.CaptureFixture[str],
) -> None:
    Path("provision.yaml").write_text("nodes: many")
    assert run(["--cluster", "lab", "status"]) == 2
    assert "there is no cluster 'lab'" in capsys.readouterr().err


def test_use_selects_and_prints_the_cluster_of_later_commands(
    state: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    for name in ("lab", "shop"):
        machines = {f"{name}-node-1": Endpoint("192.0.2.1", "root")}
        static_cluster(state, machines, name=name)
    assert run(["use", "lab"]) == 0
    assert capsys.readouterr() == ("commands now use cluster lab\n", "")
    assert run(["use"]) == 0
    assert capsys.readouterr().out == "lab\n"
    Path("provision.yaml").write_text("name: shop")
    assert run(["use", "lab"]) == 0
    assert (
        "./provision.yaml has priority, so commands still use shop here" in capsys.readouterr().err
    )
