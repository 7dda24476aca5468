"""Every command has help, and commands are imported only when they run."""

import re
import subprocess
import sys
from collections.abc import Iterator

import click
import pytest

from provision.cli.app import COMMANDS, HEADINGS, cli, run
from provision.cli.groups import DOCKER_GUESSES, CommandGroup
from provision.errors import UsageError
from tests import dry_runs


def _commands(group: click.Group, path: tuple[str, ...] = ()) -> Iterator[tuple[str, ...]]:
    context = click.Context(group)
    for name in group.list_commands(context):
        command = group.get_command(context, name)
        assert command is not None
        assert command.name == name
        yield (*path, name)
        if isinstance(command, click.Group):
            yield from _commands(command, (*path, name))


@pytest.mark.parametrize("path", list(_commands(cli)), ids=" ".join)
def test_every_command_has_help(path: tuple[str, ...], capsys: pytest.CaptureFixture[str]) -> None:
    assert run([*path, "--help"]) == 0
    assert "--cluster NAME" in capsys.readouterr().out


def test_help_fits_80_columns(capsys: pytest.CaptureFixture[str]) -> None:
    for path in [(), *_commands(cli)]:
        run([*path, "--help"])
        too_long = [line for line in capsys.readouterr().out.splitlines() if len(line) > 80]
        assert not too_long, f"provision {' '.join(path)}"


def test_help_lists_each_command_once_under_a_heading(capsys: pytest.CaptureFixture[str]) -> None:
    run(["--help"])
    sections = [text.splitlines() for text in capsys.readouterr().out.split("\n\n")]
    listed = {title: [line.split()[0] for line in lines] for title, *lines in sections}
    assert "down" in listed["Create a cluster:"]
    assert [name for heading in HEADINGS for name in listed[f"{heading}:"]] == list(COMMANDS)


def test_help_imports_no_command() -> None:
    script = (
        "import sys\n"
        "from provision.cli.app import run\n"
        "run(['--help'])\n"
        "print('provision.cli.play' in sys.modules)\n"
    )
    output = subprocess.run(
        [sys.executable, "-c", script], check=True, capture_output=True, text=True
    ).stdout
    assert "Run Ansible playbooks." in output
    assert output.endswith("False\n")


def test_a_play_on_an_inventory_imports_nothing_for_machines(tmp_path) -> None:
    (tmp_path / "site.yml").write_text("[{hosts: all, gather_facts: false, tasks: [debug: ]}]")
    script = (
        "import sys\n"
        "from provision.cli.app import run\n"
        "code = run(['play', '-i', 'a,', '-c', 'local', 'site.yml'])\n"
        "print(code, 'provision.machines.store' in sys.modules)\n"
    )
    output = subprocess.check_output([sys.executable, "-c", script], cwd=tmp_path, text=True)
    assert output.endswith("0 False\n")


def test_a_misspelled_command_gets_a_suggestion() -> None:
    group = CommandGroup("tools", commands=[click.Command("saw")])
    with pytest.raises(UsageError, match="there is no command 'tools sow'") as refused:
        group.resolve_command(click.Context(group, info_name="tools"), ["sow"])
    assert refused.value.hint == "did you mean 'saw'?"


@pytest.mark.parametrize("guess", DOCKER_GUESSES)
def test_a_guessed_command_names_the_docker_command(guess, capsys):
    assert run([*guess.split(), "shop_web"]) == UsageError.exit_code
    assert f"hint: run `provision docker {DOCKER_GUESSES[guess]}`" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("line", "replacement"),
    [
        ("service ls", "service ..."),
        ("service update --force shop_web", "service ..."),
        ("deploy ls", "stack ls"),
        ("deploy ps shop", "stack ps STACK"),
        ("deploy services shop", "stack services STACK"),
    ],
)
def test_commands_that_read_or_change_services_are_left_to_docker(line, replacement, capsys):
    assert run(line.split()) == UsageError.exit_code
    assert f"hint: run `provision docker {replacement}`" in capsys.readouterr().err


def test_a_guessed_rollback_leads_to_that_of_stacks(capsys):
    assert run(["rollback", "shop"]) == UsageError.exit_code
    assert "provision deploy rollback STACK" in capsys.readouterr().err


@pytest.mark.parametrize("line", dry_runs.COMMANDS)
def test_every_command_follows_the_conventions(line, capsys):
    parameters = dry_runs.COMMANDS[line].params
    options = {name: option for option in parameters for name in option.opts}
    assert len(options) == sum(len(option.opts) for option in parameters)
    assert options.get("-C") is options.get("--check")
    assert options.get("-y") is options.get("--yes")
    assert "--yes" in options or line not in dry_runs.CHANGING
    *group, name = line.split()
    for names in (("rm", "remove"), ("ls", "list")):
        for spelling in names if name in names else ():
            assert run([*group, spelling, "--help"]) == 0
            assert dry_runs.COMMANDS[line].help.splitlines()[0] in capsys.readouterr().out
    invalid = {"--port": ("-1", "65536"), "--ssh-port": ("65536",)}
    for option in invalid.keys() & options:
        for value in invalid[option]:
            assert run([*line.split(), option, value]) == UsageError.exit_code
            assert re.search(f"invalid value for .*'{option}'", capsys.readouterr().err)


@pytest.mark.parametrize("name", ["backup", "restore"])
def test_a_shortcut_runs_the_command_of_the_cluster(name, capsys):
    assert run([name, "--help"]) == 0
    assert f"Usage: provision cluster {name} " in capsys.readouterr().out


def test_logs_passes_its_arguments_to_docker():
    name, _, arguments = cli.resolve_command(click.Context(cli), ["logs", "-f", "web"])
    assert [name, *arguments] == ["docker", "service", "logs", "-f", "web"]
    assert cli.resolve_command(click.Context(cli), ["logs", "--help"])[2] == ["--help"]


@pytest.mark.parametrize(
    "line",
    [
        "deploy stack",
        "cluster backup",
        "image push",
        "machine create",
        "node ls",
        "monitoring install",
    ],
)
def test_a_group_lists_its_main_command_first(line, capsys):
    group, name = line.split()
    run([group, "--help"])
    assert f"Commands:\n  {name} " in capsys.readouterr().out


def test_a_negative_timeout_is_refused(tmp_path, capsys):
    (tmp_path / "site.yml").write_text("- hosts: localhost")
    line = ["play", "--syntax-check", str(tmp_path / "site.yml"), "--timeout"]
    assert run([*line, "-1"]) == UsageError.exit_code
    assert "use 0 or more seconds, not -1" in capsys.readouterr().err
    assert run([*line, "0"]) == 0
