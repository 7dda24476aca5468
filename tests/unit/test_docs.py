"""The documentation names only commands and tests that exist."""

from __future__ import annotations

import re
import shlex
from pathlib import Path

import click
import pytest

from provision.cli.app import cli

ROOT = Path(__file__).parents[2]
PAGES = [ROOT / "README.md", *sorted((ROOT / "docs").glob("*.md"))]


def command_lines(page: Path) -> list[str]:
    commands = []
    for line in page.read_text(encoding="utf-8").splitlines():
        if match := re.match(r"^(?:    |\$ )(provision (?!\w+: )[^|<]*)$", line):
            commands.append(match[1].split("  #")[0].split("     #")[0])
    return commands


CASES = [(page.name, line) for page in PAGES for line in command_lines(page)]


def test_docs_contain_commands() -> None:
    assert len(CASES) > 20


@pytest.mark.parametrize(("page", "line"), CASES)
def test_documented_command_parses(page: str, line: str) -> None:
    _parse(cli, "provision", shlex.split(line, comments=True)[1:], None)


@pytest.mark.parametrize("page", ["CONTRIBUTING.md", "docs/design.md"])
def test_files_that_developers_should_read_exist(page: str) -> None:
    text = (ROOT / page).read_text(encoding="utf-8")
    files = re.findall(r"`((?:provision|playbooks|tests)/[\w/.]+)`", text)
    assert files
    assert [file for file in files if "NAME" not in file and not (ROOT / file).exists()] == []


def test_each_claim_on_the_security_page_names_a_test_that_exists() -> None:
    tests = "".join(file.read_text(encoding="utf-8") for file in (ROOT / "tests").rglob("*.py"))
    rows = re.findall(r"^\| (.+) \| (.+) \|$", (ROOT / "docs" / "security.md").read_text(), re.M)
    claims = [row for row in rows if row[0] not in {"claim", "---"}]
    assert claims
    for claim, evidence in claims:
        names = re.findall(r"`(test_\w+)`", evidence)
        assert names, claim
        for name in names:
            assert re.search(rf"^def {name}\(", tests, re.M), f"{claim}: there is no {name}"


def _parse(
    command: click.Command, name: str, words: list[str], parent_context: click.Context | None
) -> None:
    try:
        context = command.make_context(name, words, parent=parent_context)
    except click.exceptions.Exit as exit_request:  # --help, --version
        assert exit_request.exit_code == 0
        return
    except click.BadParameter as error:  # examples name files that only the reader has
        assert "does not exist" in error.message
        return
    with context:
        if isinstance(command, click.Group):
            rest = [*context._protected_args, *context.args]
            subcommand_name, subcommand, subcommand_words = command.resolve_command(context, rest)
            assert subcommand_name is not None
            assert subcommand is not None
            _parse(subcommand, subcommand_name, subcommand_words, context)
