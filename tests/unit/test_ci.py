"""The files in ci/ and the documentation's examples follow the schemas of GitHub and GitLab."""

from __future__ import annotations

import re
import subprocess
import sys
from pathlib import Path

import pytest

from provision import __version__

ROOT = Path(__file__).parents[2]


def examples(first_line: str) -> list[str]:
    """Return the documentation's YAML examples that begin with this line."""
    pages = [ROOT / "docs" / page for page in ("tutorial.md", "ci.md", "recipes.md")]
    blocks = [
        block
        for page in pages
        for block in re.findall(r"^```yaml\n(.*?)^```", page.read_text(), re.M | re.S)
    ]
    return [block for block in blocks if block.startswith(first_line)]


@pytest.mark.parametrize(
    ("schema", "texts"),
    [
        ("github-actions", [(ROOT / "ci" / "action.yml").read_text()]),
        ("github-workflows", [*examples("on:"), *examples("# .github/")]),
        ("github-workflows", [(ROOT / ".github" / "workflows" / "test.yml").read_text()]),
        ("gitlab-ci", [(ROOT / "ci" / "gitlab.yml").read_text(), *examples("include:")]),
    ],
)
def test_ci_files_follow_their_schema(tmp_path: Path, schema: str, texts: list[str]) -> None:
    files = [tmp_path / f"{number}.yml" for number in range(len(texts))]
    for file, text in zip(files, texts, strict=True):
        file.write_text(text)
    process = subprocess.run(
        [sys.executable, "-m", "check_jsonschema", "--builtin-schema", f"vendor.{schema}", *files],
        capture_output=True,
        text=True,
    )
    assert process.returncode == 0, process.stdout + process.stderr


def test_examples_pin_this_version() -> None:
    root = Path(__file__).parents[2]
    pages = [root / page for page in ("docs/tutorial.md", "docs/ci.md", "docs/recipes.md")]
    pin = r"(?:provision(?:/ci)?@|ref: |PROVISION_VERSION: |git tag |git push origin )([^\s`]+)"
    for file in [*pages, *root.glob("templates/project/git*.yml")]:
        pins = re.findall(pin, file.read_text())
        assert set(pins) == {f"v{__version__}"}, file


@pytest.mark.parametrize("command", ["test", "drift"])
def test_a_job_hides_diffs_with_values_from_a_vault(tmp_path: Path, command: str) -> None:
    (tmp_path / "provision").write_text('#!/bin/sh\necho "hides: $PROVISION_HIDE_VAULT_DIFFS"\n')
    (tmp_path / "provision").chmod(0o755)
    process = subprocess.run(
        [ROOT / "ci" / "provision.sh", command, "site.yml"],
        cwd=tmp_path,
        env={"PATH": f"{tmp_path}:/usr/bin:/bin"},
        capture_output=True,
        text=True,
    )
    assert process.stdout == "hides: 1\n", process.stderr
