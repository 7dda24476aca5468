"""The agent only uses functions of Python 3.7. Its syntax is checked in test_payload."""

import ast
import subprocess
import sys
from pathlib import Path

import pytest

import provision.agent

AGENT = Path(provision.agent.__file__).parent

# Methods and keywords that vermin does not find, because it does not know types.
NEWER_NAMES = {
    "bit_count",
    "dirs_exist_ok",
    "hardlink_to",
    "is_relative_to",
    "missing_ok",
    "randbytes",
    "removeprefix",
    "removesuffix",
    "with_stem",
}


def test_only_functions_of_python_3_7_are_used() -> None:
    check = subprocess.run(
        [
            sys.executable,
            "-c",
            "import vermin; vermin.main()",
            "-t=3.7-",
            "--no-tips",
            "--violations",
            str(AGENT),
        ],
        capture_output=True,
        text=True,
        check=False,
    )
    assert check.returncode == 0, check.stdout + check.stderr


def test_only_methods_and_keywords_of_python_3_7_are_used() -> None:
    errors = [
        f"{path.relative_to(AGENT)}:{line}: {name}"
        for path in AGENT.rglob("*.py")
        for name, line in _find_newer_names(path.read_text(encoding="utf-8"))
    ]
    assert not errors


@pytest.mark.parametrize("text", ["x.removeprefix('a')", "p.unlink(missing_ok=True)"])
def test_newer_features_are_detected(text: str) -> None:
    assert _find_newer_names(text)


def _find_newer_names(text: str) -> list[tuple[str, int]]:
    uses: list[tuple[str, int]] = []
    for node in ast.walk(ast.parse(text)):
        name = node.attr if isinstance(node, ast.Attribute) else getattr(node, "arg", None)
        if isinstance(node, ast.Attribute | ast.keyword) and name in NEWER_NAMES:
            uses.append((str(name), node.lineno if hasattr(node, "lineno") else 0))
    return uses
