"""The option --html of several commands."""

from pathlib import Path

import pytest

from provision.cli.app import run
from provision.report.record import NodeRecord


@pytest.mark.parametrize(
    ("arguments", "code", "error"),
    [
        (["bootstrap"], 2, "there is no cluster"),
        (["verify"], 2, "there is no cluster"),
        (["drill", "swarm-leader"], 2, "there is no cluster"),
        (["up", "--nodes", "0"], 2, "nodes"),
        (["play", "missing.yml", "-i", "localhost,"], 4, "missing.yml"),
    ],
)
def test_a_command_that_fails_writes_a_report(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, arguments: list[str], code: int, error: str
) -> None:
    monkeypatch.chdir(tmp_path)
    assert run([*arguments, "--html", "reports/page.html"]) == code
    page = (tmp_path / "reports/page.html").read_text()
    assert f"provision {arguments[0]}</title>" in page
    assert f"exit code {code}" in page
    assert error in page


def test_a_report_shows_the_tasks_of_a_playbook(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    Path("site.yml").write_text(
        "- hosts: localhost\n  connection: local\n  gather_facts: false\n"
        "  tasks: [{name: Say hello, debug: {msg: hello}}]\n"
    )
    assert run(["play", "site.yml", "-i", "localhost,", "--html", "page.html"]) == 0
    page = Path("page.html").read_text()
    assert "Succeeded: provision play site.yml" in page
    assert "Say hello" in page


@pytest.mark.parametrize(
    ("state", "headline"), [("ready", "Succeeded"), ("down", "Finished, but 1 node is not ready")]
)
def test_a_report_waits_for_an_election_and_its_headline_matches_the_nodes(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, state: str, headline: str
) -> None:
    states = iter(["unknown", state])
    monkeypatch.setattr(
        "provision.cluster.nodes.listing.overview",
        lambda *_: [NodeRecord("n1", "127.0.0.1", {"Swarm": "leader"}, next(states))],
    )
    monkeypatch.chdir(tmp_path)
    Path("site.yml").write_text("- {hosts: localhost, gather_facts: false, tasks: []}\n")
    assert run(["play", "site.yml", "-i", "localhost,", "--html", "page.html"]) == 0
    page = Path("page.html").read_text()
    assert f"<h1>{headline}</h1>" in page
    assert f"127.0.0.1 · {state}" in page
