"""The generated documentation matches the current code."""

import ast
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from provision import errors
from provision.runner import run
from tests.reference import commands, environment, pages

ROOT = Path(__file__).parents[2]

NOT_THIS_MACHINES_SETTINGS = {
    "_PROVISION_RESULTS",
    "PROVISION_AUTHORIZED_KEY",  # provision sets these for programs that it starts.
    "PROVISION_NAMESERVERS",
    "PROVISION_LOCKS",
    "PROVISION_SHAPE",
    "PROVISION_ASKPASS_LOGIN",
    "PROVISION_ASKPASS_ANSWER",
}


@pytest.mark.parametrize(
    ("path", "text"), pages(ROOT).items(), ids=lambda v: v.name if isinstance(v, Path) else ""
)
def test_page_is_up_to_date(path: Path, text: str) -> None:
    assert path.read_text(encoding="utf-8") == text, "run `make docs`"


def variables_in(source: str) -> Iterator[str]:
    """Yield the environment variables that a module reads, and all names like PROVISION_NAME."""
    nodes = list(ast.walk(ast.parse(source)))
    values: dict[str, ast.expr] = {}
    for node in nodes:
        if isinstance(node, ast.Assign):
            values[ast.unparse(node.targets[0])] = node.value
        elif isinstance(node, ast.For | ast.comprehension):
            values[ast.unparse(node.target)] = node.iter

    def is_environment(expression: ast.expr) -> bool:
        return ast.unparse(expression) in ("os.environ", "environ", "environment")

    keys: list[ast.expr] = []
    for node in nodes:
        match node:
            case (
                ast.Call(ast.Attribute(mapping, "get" | "pop"), [key, *_])
                | ast.Subscript(mapping, key, ast.Load())
                | ast.Compare(key, [ast.In() | ast.NotIn()], [mapping])
            ) if is_environment(mapping):
                keys.append(key)
            case ast.Call(ast.Attribute(_, "getenv"), [key, *_]) | ast.keyword("envvar", key):
                keys.append(key)
            case ast.Constant(str(text)) if re.fullmatch("PROVISION_[A-Z_]+", text):
                yield text
    for key in keys:
        for part in ast.walk(values.get(ast.unparse(key), key)):
            if isinstance(part, ast.Constant) and str(part.value).isidentifier():
                yield str(part.value)


@pytest.mark.parametrize(
    "source",
    [
        "os.environ.get('NEW', 'default')",
        "os.getenv('NEW')",
        "os.environ['NEW']",
        "'NEW' not in environment",
        "NAME = 'NEW'; os.environ.get(NAME)",
        "[os.environ.get(name) for name in ('NEW',)]",
        "click.option('--new', envvar='NEW')",
    ],
)
def test_every_way_to_read_a_variable_is_recognized(source: str) -> None:
    assert list(variables_in(source)) == ["NEW"]


def test_every_variable_that_the_source_reads_is_in_the_reference() -> None:
    package = ROOT / "provision"
    # The agent reads the environment of a node.
    files = [file for file in package.rglob("*.py") if not file.is_relative_to(package / "agent")]
    sources = (file.read_text(encoding="utf-8") for file in files)
    read = {
        name
        for source in sources
        if re.search("environ|getenv|envvar|PROVISION_", source)
        for name in variables_in(source)
    }
    assert {"PROVISION_DIR", "XDG_STATE_HOME", "CI_PROJECT_DIR"} <= read
    missing = read - environment.names() - NOT_THIS_MACHINES_SETTINGS
    assert not missing, "add them to tests/reference/environment.py, and run `make docs`"


def test_every_exit_code_is_in_the_reference() -> None:
    names = {**vars(errors), **vars(run)}
    codes = {value for name, value in names.items() if name.startswith("EXIT_")}
    codes |= {value.exit_code for value in vars(errors).values() if hasattr(value, "exit_code")}
    assert codes == commands.EXIT_CODES.keys()
