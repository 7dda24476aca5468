"""The documentation names only commands, settings, messages, files and functions that exist."""

import ast
import os
import re
import shlex
from functools import cache
from pathlib import Path

import click
import pytest
import yaml

from provision.cli.app import cli, run
from provision.cluster.project.project_file import FILE, read_project_file, role_variables
from provision.invocation.known_settings import SETTINGS

ROOT = Path(__file__).parents[2]
ROLES = ROOT / "playbooks" / "roles"
ROLE_PAGES = sorted(ROLES.glob("*/README.md"))
REFERENCE = ROOT / "docs" / "reference"
PAGES = [
    ROOT / "README.md",
    ROOT / "inventory" / "README.md",
    *sorted((ROOT / "docs").glob("*.md")),
    # commands.md has usage lines, which are not commands.
    *sorted(set(REFERENCE.glob("*.md")) - {REFERENCE / "commands.md"}),
    *ROLE_PAGES,
]
CURRENT_PAGES = [
    ROOT / "CONTRIBUTING.md",
    *sorted((ROOT / "tests").glob("*/README.md")),
    *(page for page in PAGES if page.stem not in ("environment", "filters")),
]
"""The pages about today's source, without generated lists of other programs' names."""
SOURCE_FOLDERS = (
    ".ci", "benchmarks", "ci", "images", "inventory", "playbooks", "provision", "requirements",
    "scripts", "templates", "tests",
)  # fmt: skip
NOT_IN_SOURCE = (
    # Settings and results of other programs
    r"vm\.max_map_count|proxy_pass|(read|write)_timeout|connect_kwargs|(Dynamic|Remote)Forward"
    r"|ansible_parsed"
    # Prefixes, and names that are composed at run time or by the build
    r"|\w+_|container_(capabilities|cgroupns_mode|command|env|privileged|systemd|tmpfs|volumes)"
    r"|provision/_data/.*|provision/(debian|ubuntu)-RELEASE"
    # Examples and placeholders
    r"|hello_web|CLUSTER_(NAME|PLATFORM)"
)
"""Names that pages may use although the source does not have them."""

COMMAND = r"(?:^    |^(?:    )?\$ |\s# )(provision (?!\w+: )[^|<\n]*)$"
"""A command in a block of code, after a prompt, or in a comment of an example."""
YAML_BLOCK = r"(?s)^```yaml\n(.*?)^```"
SETTING = r"`((?:docker|consul|swarm|variables): \{[^`]*\})`"


def examples(pattern: str, pages: list[Path]) -> list[tuple[str, str]]:
    """Return the path of the page and the text for each match."""
    return [
        (str(page.relative_to(ROOT)), text)
        for page in pages
        for text in re.findall(pattern, page.read_text(encoding="utf-8"), re.M)
    ]


def test_docs_contain_examples() -> None:
    assert len(examples(COMMAND, PAGES)) > 20
    assert len(examples(SETTING, PAGES)) > 2
    assert all(examples(YAML_BLOCK, [page]) for page in ROLE_PAGES)


@pytest.mark.parametrize(("page", "line"), examples(COMMAND, PAGES))
def test_documented_command_parses(page: str, line: str) -> None:
    _parse(cli, "provision", shlex.split(line, comments=True)[1:], None)


def test_a_command_in_a_comment_fails_without_its_required_option() -> None:
    [line] = re.findall(COMMAND, "  folder: tls   # provision consul certificates tls\n", re.M)
    with pytest.raises(click.MissingParameter):
        test_documented_command_parses("README.md", line)


@pytest.mark.parametrize(("page", "text"), examples(SETTING, PAGES))
def test_documented_setting_is_valid(page: str, text: str, tmp_path: Path) -> None:
    (tmp_path / FILE).write_text(text)
    project = read_project_file(tmp_path)
    assert project.shape or project.variables
    assert project.variables.keys() <= _role_variables()


@pytest.mark.parametrize(("page", "text"), examples(YAML_BLOCK, ROLE_PAGES))
def test_example_of_a_role_is_valid(
    page: str, text: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    example = yaml.safe_load(text)
    if isinstance(example, dict):  # a file of variables; `monitoring` is a switch of playbooks
        assert example.keys() <= {"monitoring", *_role_variables()}
        return
    for entry in (entry for play in example for entry in play["roles"]):
        variables = role_variables(entry["role"].removeprefix("provision.cluster."))
        required = {name for name, spec in variables.items() if spec.get("required")}
        assert required <= entry.keys() - {"role"} <= variables.keys()
    monkeypatch.chdir(tmp_path)
    Path("site.yml").write_text(text)
    assert run(["play", "site.yml", "-i", "node,", "--syntax-check", "--strict"]) == 0


def test_each_message_on_the_page_of_errors_is_in_the_source() -> None:
    packages = "access agent/packages cli cluster machines stacks transport verify"
    texts = "\n".join(
        node.value
        for package in packages.split()
        for file in (ROOT / "provision" / package).rglob("*.py")
        for node in ast.walk(ast.parse(file.read_text(encoding="utf-8")))
        if isinstance(node, ast.Constant) and isinstance(node.value, str)
    )
    rows = examples(r"^\| (`.+?) \|", [REFERENCE / "errors.md"])
    messages = [message for _, row in rows for message in re.findall("`([^`]+)`", row)]
    assert messages
    parts = [part.strip() for message in messages for part in message.split("...")]
    assert [part for part in parts if part not in texts] == []


@pytest.mark.parametrize("page", CURRENT_PAGES, ids=lambda page: str(page.relative_to(ROOT)))
def test_files_and_functions_that_a_page_names_exist(page: Path) -> None:
    assert _unknown_names(page.read_text(encoding="utf-8")) == []


@pytest.mark.parametrize(
    "name",
    [
        "provision/cli/vanished.py",
        "playbooks/vanished/*.yml",
        "vanished.py",
        "_is_repairable",
        "test_that_has_vanished",
        "Engine.vanished_method",
        "VanishedClass",
        "vanished_function(view, node)",
        "make vanished",
    ],
)
def test_a_name_that_does_not_exist_is_found(name: str) -> None:
    assert _unknown_names(f"See `provision/cli/up.py`, `NodePlan` and `{name}`.") == [name]


def test_each_claim_about_security_names_a_test_that_exists() -> None:
    files = [file for file in _source_files() if file.is_relative_to(ROOT / "tests")]
    tests = "".join(file.read_text(encoding="utf-8") for file in files if file.suffix == ".py")
    text = (REFERENCE / "security.md").read_text(encoding="utf-8")
    rows = re.findall(r"^\| (.+) \| (.+) \|$", text, re.M)
    claims = [row for row in rows if row[0] not in {"claim", "---"}]
    assert claims
    for claim, evidence in claims:
        names = re.findall(r"`(test_\w+)`", evidence)
        assert names, claim
        for name in names:
            assert re.search(rf"^def {name}\(", tests, re.M), f"{claim}: there is no {name}"


def _unknown_names(text: str) -> list[str]:
    """Return the files, identifiers and make targets in backticks that the source lacks."""
    prose = re.sub(r"(?s)```.*?```|<!-- \w+: begin -->.*?<!-- \w+: end -->", "", text)
    spans = re.findall(r"`([^`]+)`", prose)
    return [span for span in spans if not re.fullmatch(NOT_IN_SOURCE, span) and _is_unknown(span)]


def _is_unknown(span: str) -> bool:
    if re.fullmatch(rf"(?:docs|{'|'.join(SOURCE_FOLDERS)})/[\w/.*-]+", span):
        return not any(ROOT.glob(span.replace("NAME", "*")))
    if re.fullmatch(r"[\w/]+\.py", span):
        return not any(file.match(span) for file in _source_files())
    if target := re.match(r"make ([a-z-]+)", span):
        makefile = (ROOT / "Makefile").read_text(encoding="utf-8")
        return target[1] not in " ".join(re.findall(r"^([a-z -]+):", makefile, re.M)).split()
    if identifier := re.fullmatch(r"@?([A-Za-z_][\w.]*)(?:\(.*\))?", span):
        words = set(re.findall(r"\w+", identifier[1]))
        return not words <= _source_words() and not (ROOT / span).exists()
    return False


@cache
def _source_files() -> list[Path]:
    files = [ROOT / name for name in ("Makefile", "Vagrantfile", "pyproject.toml")]
    for top in SOURCE_FOLDERS:
        for folder, inner, names in os.walk(ROOT / top):
            # The environments of other tools have almost every name.
            inner[:] = [name for name in inner if not name.startswith(".venv")]
            files += [Path(folder, name) for name in names]
    return [file for file in files if file.is_file() and file.suffix not in (".md", ".pyc")]


@cache
def _source_words() -> set[str]:
    """Return the words of today's source, without the record of the last release."""
    excluded = (ROOT / "tests" / "contract", Path(__file__))
    return {setting.variable for setting in SETTINGS} | {
        word
        for file in _source_files()
        if not any(file.is_relative_to(path) for path in excluded)
        for word in re.findall(r"\w+", f"{file.name} {file.read_text('utf-8', 'ignore')}")
    }


def _role_variables() -> set[str]:
    return {name for page in ROLE_PAGES for name in role_variables(page.parent.name)}


def _parse(
    command: click.Command, name: str, words: list[str], parent_context: click.Context | None
) -> None:
    try:
        context = command.make_context(name, words, parent=parent_context)
    except click.exceptions.Exit as exit_request:  # --help, --version
        assert exit_request.exit_code == 0
        return
    except click.MissingParameter:
        raise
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
