"""Help is written for a first reading, and its examples are valid command lines."""

import inspect
import re
import shlex
from collections.abc import Iterator
from pathlib import Path

import click
import pytest

from provision.cli.app import HEADINGS, cli, run
from provision.cli.help_sections import SectionedCommand
from tests.unit import test_docs

TUTORIAL = Path(__file__).parents[3] / "docs" / "tutorial.md"

COMMAND_LINE = r"(?:^ *(?:\$ )?|\$\()(provision [^\n]*?)(?=  |\)| \||$)"
"""A command at the start of a line or in $(), without the remark or the pipe that follows it."""

PRIVATE_WORDS = r"(?i)(?<!--)\bplain\b|stand-in|tolerances|final look|observed harm|\bswitches\b"


def _walk(command: click.Command, path: str) -> Iterator[tuple[str, click.Command]]:
    yield path, command
    if isinstance(command, click.Group):
        context = click.Context(command)
        for name in command.list_commands(context):
            yield from _walk(command.get_command(context, name), f"{path} {name}")


COMMANDS = dict(_walk(cli, "provision"))
SECTIONED = [path for path, command in COMMANDS.items() if isinstance(command, SectionedCommand)]


def _examples(path: str) -> list[str]:
    paragraphs = inspect.cleandoc(COMMANDS[path].help or "").split("\n\n")
    blocks = [paragraph for paragraph in paragraphs if paragraph.startswith("\b")]
    return re.findall(COMMAND_LINE, "\n".join(blocks), re.M)


def _command_of(line: str) -> str:
    return max((path for path in COMMANDS if f"{line} ".startswith(f"{path} ")), key=len)


def _tutorial_commands() -> list[str]:
    text = TUTORIAL.read_text(encoding="utf-8")
    code = [line for line in text.splitlines() if line.startswith("    ") or "$(" in line]
    return sorted(set(map(_command_of, re.findall(COMMAND_LINE, "\n".join(code), re.M))))


def _help(path: str, capsys: pytest.CaptureFixture[str]) -> str:
    assert run([*path.split()[1:], "--help"]) == 0
    return capsys.readouterr().out


def test_the_commands_of_the_tutorial_are_found():
    assert {"provision up", "provision deploy example"} <= set(_tutorial_commands())


@pytest.mark.parametrize("path", sorted({*_tutorial_commands(), *SECTIONED, "provision test"}))
def test_a_command_of_the_tutorial_has_an_example_of_its_own(path):
    assert path in map(_command_of, _examples(path))


@pytest.mark.parametrize("line", sorted({line for path in COMMANDS for line in _examples(path)}))
def test_an_example_in_the_help_parses(line):
    test_docs.test_documented_command_parses("help", line)


@pytest.mark.parametrize("path", ["provision test", "provision rehearse"])
def test_an_example_passes_only_options_of_play_on(path):
    options = [*COMMANDS[path].params, *COMMANDS["provision play"].params]
    known = {spelling for option in options for spelling in option.opts}
    for line in _examples(path):
        assert {word for word in shlex.split(line) if word.startswith("-")} <= known


def test_the_commands_come_before_the_options(capsys):
    headings = re.findall(r"^(\w.*):$", _help("provision", capsys), re.M)
    assert headings == [*HEADINGS, "Options", "Options for passwords"]


@pytest.mark.parametrize("name", ["up", "bootstrap", "deploy stack", "cluster backup"])
def test_examples_and_common_options_come_first(name, capsys):
    headings = re.findall(
        r"^ *(Examples|\w.*[Oo]ptions):$", _help(f"provision {name}", capsys), re.M
    )
    assert headings[:2] == ["Examples", "Common options"]


@pytest.mark.parametrize("path", SECTIONED)
def test_headings_name_existing_options_and_hide_none(path, capsys):
    command = COMMANDS[path]
    listed = re.findall(r"^  (?:-\w, )?(--[\w-]+)", _help(path, capsys), re.M)
    for spellings in command.headings.values():
        assert set(spellings) <= set(listed)

    context = None
    words = path.split()
    for count in range(1, len(words) + 1):
        context = click.Context(COMMANDS[" ".join(words[:count])], context)
    for option in command.params:
        if isinstance(option, click.Option) and option.get_help_record(context):
            assert set(option.opts) & set(listed)


def test_help_has_no_private_words(capsys):
    for path in COMMANDS:
        assert not re.findall(PRIVATE_WORDS, " ".join(_help(path, capsys).split())), path
