"""`provision explain` shows every place that sets a variable."""

from pathlib import Path

import pytest

from provision.cli.app import run


def test_all_places_of_a_variable_are_shown(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.chdir(tmp_path)
    Path("inv/group_vars").mkdir(parents=True)
    Path("inv/hosts").write_text("[web]\na port=1\n")
    Path("inv/group_vars/web.yml").write_text("---\nport: 2\n")
    Path("site.yml").write_text("- hosts: web\n  vars:\n    port: 3\n  tasks: []\n")
    arguments = ["explain", "a", "port", "-i", "inv/hosts", "-p", "site.yml", "-e", "port=4"]
    assert run(arguments) == 0
    lines = capsys.readouterr().out.splitlines()
    assert lines[-1] == "the command line (-e) has the highest precedence."
    places = [line.split("  ")[-1] for line in lines if line[:1].isdigit()]
    assert [place.split("/")[-1] for place in places[:3]] == [
        "web.yml:2:1",
        "hosts:2:1",
        "site.yml:3:5",
    ]
    assert run(["explain", "a", "prot", "-i", "inv/hosts"]) == 2
    assert "did you mean 'port'?" in capsys.readouterr().err


def test_a_role_of_several_plays_is_shown_once(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.chdir(tmp_path)
    Path("roles/web/defaults").mkdir(parents=True)
    Path("roles/web/defaults/main.yml").write_text("port: 1\n")
    Path("site.yml").write_text("- hosts: all\n  roles: [web]\n" * 2)
    assert run(["explain", "a", "port", "-i", "a,", "-p", "site.yml"]) == 0
    output = capsys.readouterr().out
    assert output.count("role web: defaults") == 1
    assert "precedence" not in output


def test_roles_are_found_as_in_play(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("ANSIBLE_ROLES_PATH", str(tmp_path / "shared"))
    Path("shared/web/defaults").mkdir(parents=True)
    Path("shared/web/defaults/main.yml").write_text("port: 1\n")
    Path("site.yml").write_text("- hosts: all\n  roles: ['{{ kind }}']\n")
    assert run(["explain", "a", "port", "-i", "a,", "-p", "site.yml", "-e", "kind=web"]) == 0
    assert "role web: defaults" in capsys.readouterr().out


@pytest.mark.parametrize(
    ("command", "expected"),
    [
        ("inventory --host a", '"http": 80'),
        ("inventory --graph", "@web_servers"),
        ("run a -m debug -a var=ports", '"http": 80'),
        ("explain a ports", 'merged value is {"http": 80, "https": 443}'),
    ],
)
def test_inventory_settings_apply_as_in_play(
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
    command: str,
    expected: str,
) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("ANSIBLE_HASH_BEHAVIOUR", "merge")
    monkeypatch.setenv("ANSIBLE_TRANSFORM_INVALID_GROUP_CHARS", "silently")
    Path("hosts.yml").write_text(
        "web-servers:\n"
        "  vars: {ports: {http: 80}, ansible_connection: local}\n"
        "  hosts: {a: {ports: {https: 443}}}\n"
    )
    assert run([*command.split(), "-i", "hosts.yml"]) == 0
    assert expected in capsys.readouterr().out


def test_dates_are_shown_as_text(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    inventory = tmp_path / "hosts.yml"
    inventory.write_text("all: {hosts: {a: {releases: [2020-01-02]}}}")
    assert run(["explain", "a", "releases", "-i", str(inventory)]) == 0
    assert '["2020-01-02"]' in capsys.readouterr().out


def test_a_setting_can_list_no_inventories(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("ANSIBLE_INVENTORY", ",")
    assert run(["inventory", "--graph", "-i", "a,"]) == 0


@pytest.mark.parametrize("command", ["inventory --host a", "explain a port"])
def test_variables_in_the_current_folder_apply_without_a_playbook(
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
    command: str,
) -> None:
    monkeypatch.chdir(tmp_path)
    Path("group_vars").mkdir()
    Path("group_vars/all.yml").write_text("port: 8080")
    assert run([*command.split(), "-i", "a,"]) == 0
    assert "8080" in capsys.readouterr().out
