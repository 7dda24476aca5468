"""A CI job with `provision play` does not pass silently if it does nothing."""

from pathlib import Path

import pytest

from provision.cli.app import run

PLAYBOOKS = {
    "valid": "tasks: [debug: ]",
    "parameter": "tasks: [{file: {path: x, stat: absent}, when: false}]",
    "filter": "tasks: [{debug: {msg: '{{ 1 | nosuch }}'}, when: false}]",
    "duplicate": "tasks: [debug: {msg: a, msg: b}]",
    "vars": "vars_files: [absent.yml], tasks: [debug: ]",
}


@pytest.fixture(autouse=True)
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("HOME", str(tmp_path))
    for name, text in PLAYBOOKS.items():
        Path(f"{name}.yml").write_text(f"- {{hosts: all, gather_facts: false, {text}}}\n")


@pytest.mark.parametrize("inventory", ["missing.yml", "empty.ini"])
def test_a_run_without_any_host_exits_with_5(inventory: str) -> None:
    Path("empty.ini").touch()
    assert run(["play", "valid.yml", "-i", inventory]) == 5


@pytest.mark.parametrize(("hosts", "inventory"), [("web", "hosts.ini"), ("localhost", "missing")])
def test_an_empty_group_and_a_play_on_localhost_succeed(hosts: str, inventory: str) -> None:
    Path("hosts.ini").write_text("db1\n[web]\n")
    Path("site.yml").write_text(f"- {{hosts: {hosts}, gather_facts: false, tasks: [debug: ]}}\n")
    assert run(["play", "site.yml", "-i", inventory]) == 0


@pytest.mark.parametrize(
    ("arguments", "strict_code"),
    [
        *((f"{name}.yml --syntax-check", 4) for name in PLAYBOOKS if name != "valid"),
        *((f"{name}.yml", 4) for name in PLAYBOOKS if name != "valid"),
        ("parameter.yml --list-tasks", 4),
        ("valid.yml -i missing", 4),
        ("valid.yml -i missing --list-hosts", 4),
        ("valid.yml -i missing --syntax-check", 4),
        ("valid.yml -t nosuch", 2),
        ("valid.yml --skip-tags nosuch", 2),
    ],
)
def test_a_mistake_that_ansible_accepts_names_strict_which_refuses_it(
    arguments: str, strict_code: int, capfd: pytest.CaptureFixture[str]
) -> None:
    command = ["play", "-i", "localhost,", "-c", "local", *arguments.split()]
    assert run(command) == 0
    warnings = capfd.readouterr().err
    assert "[WARNING]" in warnings and "--strict" in warnings
    assert run([*command, "--strict"]) == strict_code
    assert "TASK [" not in capfd.readouterr().out


def test_strict_accepts_a_valid_playbook(capfd: pytest.CaptureFixture[str]) -> None:
    command = ["play", "valid.yml", "-i", "localhost,", "-c", "local", "-t", "untagged", "--strict"]
    assert run(command) == 0
    assert "WARNING" not in capfd.readouterr().err
