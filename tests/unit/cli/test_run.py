"""``provision run`` prints results in the format of ``ansible``."""

from pathlib import Path

import pytest

from provision.cli.app import run
from provision.inventory.vault import Vault


@pytest.fixture
def hosts(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> str:
    """Return an inventory of two names for this machine."""
    monkeypatch.chdir(tmp_path)
    Path("hosts.ini").write_text("[web]\na\nb\n[all:vars]\nansible_connection=local\n")
    return "hosts.ini"


def test_a_command_runs_on_all_hosts_of_a_group(
    hosts: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert run(["run", "web", "-i", hosts, "-a", "printf hello"]) == 0
    results = capsys.readouterr().out.split("hello\n")
    assert sorted(results) == ["", "a | CHANGED | rc=0 >>\n", "b | CHANGED | rc=0 >>\n"]


def test_parameters_are_pairs_or_json(hosts: str, capsys: pytest.CaptureFixture[str]) -> None:
    for arguments in ("msg='two words'", '{"msg": "two words"}'):
        assert run(["run", "a", "-i", hosts, "-o", "-m", "debug", "-a", arguments]) == 0
        assert '"msg": "two words"' in capsys.readouterr().out


def test_a_failed_command_shows_its_output_on_one_line(
    hosts: str, capsys: pytest.CaptureFixture[str]
) -> None:
    failing_command = "echo one; echo two; exit 3"
    assert run(["run", "a", "-i", hosts, "-o", "-m", "shell", "-a", failing_command]) == 2
    output = capsys.readouterr().out
    message = "The command exited with a non-zero return code."
    assert output == f"a | FAILED | rc=3 >> one\\ntwo\\n{message}\n"


@pytest.mark.parametrize(
    ("words", "message"),
    [
        (["a"], "the command to run is missing"),
        (["a", "uptime", "--", "-p"], "hint: write `-a 'uptime -p'`"),
        (["c", "-a", "id"], "no host matches 'c'"),
        (["a", "-a", "id", "-e", "team"], "'team' has no value"),
        (["a", "-m", "pnig"], "did you mean 'ping'?"),
    ],
)
def test_mistakes_are_refused_before_anything_runs(
    hosts: str, words: list[str], message: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert run(["run", "-i", hosts, *words]) != 0
    captured = capsys.readouterr()
    assert message in captured.err
    assert captured.out == ""


def test_check_mode_shows_a_change_without_making_it(hosts, capsys):
    Path("motd").write_text("old\n")
    task = ["-m", "copy", "-a", "dest=motd content={{team}}", "-e", "team=web"]
    assert run(["run", "a", "-i", hosts, "--check", "--diff", *task]) == 0
    lines = capsys.readouterr().out.splitlines()
    assert {"-old", "+web", "a | CHANGED => {"} <= set(lines)
    assert Path("motd").read_text() == "old\n"
    assert run(["run", "a", "-i", hosts, *task]) == 0
    assert "+web" not in capsys.readouterr().out
    assert Path("motd").read_text() == "web"


@pytest.mark.parametrize("module", ["command", "shell", "raw"])
def test_check_mode_skips_commands(hosts, module, capsys):
    assert run(["run", "a", "-i", hosts, "-C", "-m", module, "-a", "touch made"]) == 0
    assert capsys.readouterr().out == "a | SKIPPED\n"
    assert not Path("made").exists()


def test_extra_variables_can_be_encrypted(hosts, capsys):
    Path("password").write_text("open")
    Path("secrets.yml").write_text(Vault({"default": "open"}).encrypt("team: web\n"))
    command = ["run", "a", "-i", hosts, "-m", "debug", "-a", "var=team", "-e", "@secrets.yml"]
    assert run(command) != 0
    assert "secrets.yml" in capsys.readouterr().err
    assert run([*command, "--vault-password-file", "password"]) == 0
    assert '"team": "web"' in capsys.readouterr().out
