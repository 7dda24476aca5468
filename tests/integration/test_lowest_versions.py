"""provision works with its oldest allowed dependencies. `make test-lowest` runs more tests."""

import subprocess
import sys
import tomllib
from pathlib import Path

import pytest
from packaging.requirements import Requirement
from packaging.version import Version

pytestmark = pytest.mark.long

ROOT = Path(__file__).parents[2]

# Short tests that use the libraries directly.
TESTS = (
    "tests/unit/cli/test_app.py",
    "tests/unit/cli/test_completion.py",
    "tests/unit/inventory/test_vault.py",
    "tests/unit/machines/test_registry_and_host.py",
    "tests/unit/templating/test_rendering.py",
    "tests/unit/test_located.py",
    "tests/unit/transport/test_lazy_invoke.py",
    "tests/unit/verify/test_run.py",
)


def test_the_lowest_versions_can_be_installed_and_pass_a_selection_of_tests():
    result = subprocess.run(
        [ROOT / "scripts/lowest-versions", "-q", "--hypothesis-profile=fast", *TESTS],
        capture_output=True,
        text=True,
    )
    assert result.returncode == 0, result.stdout + result.stderr

    # On a newer Python, the oldest release may have no wheel.
    if sys.version_info[:2] == (3, 15):
        lines = [line[3:] for line in result.stderr.splitlines() if line.startswith(" + ")]
        installed = dict(line.split("==") for line in lines if "==" in line)
        project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
        for requirement in map(Requirement, project["dependencies"]):
            (bound,) = (item.version for item in requirement.specifier if item.operator == ">=")
            assert Version(installed[requirement.name]) == Version(bound), requirement
