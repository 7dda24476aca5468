"""ci/python.sh finds a Python that is new enough, or gets one from uv."""

import shutil
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
RELEASE = (ROOT / ".python-version").read_text().strip()

# An older Python, whose environments contain a pip and a uv that only note their arguments.
OLD_PYTHON = """#!/bin/sh
[ "$1 $2" = "-m venv" ] || exit 1
mkdir -p "$3/bin" && cp "$HOME/tool" "$3/bin/pip" && cp "$HOME/tool" "$3/bin/uv"
"""
TOOL = """#!/bin/sh
echo "${0##*/} $*" >>"$HOME/calls"
[ "${0##*/}" != uv ] || [ -n "$UV_NO_CONFIG" ] || exit 2  # as in a project that pins another uv
for last; do :; done
case "$1 $2" in
  "install "*) cp "$last" "$HOME/requirements" ;;
  "python install") echo progress; [ ! -e "$HOME/offline" ] ;;
  "python find") echo /downloaded/python ;;
esac
"""


@pytest.fixture
def choose(tmp_path):
    for folder in ("bin", "tmp"):
        (tmp_path / folder).mkdir()
    for name in ("cp", "dirname", "mkdir", "mktemp", "rm", "sed"):
        (tmp_path / "bin" / name).symlink_to(shutil.which(name))
    for name, text in (("bin/python3", OLD_PYTHON), ("tool", TOOL)):
        (tmp_path / name).write_text(text)
        (tmp_path / name).chmod(0o755)

    def run(**variables):
        folders = {"PATH": f"{tmp_path}/bin", "HOME": str(tmp_path), "TMPDIR": f"{tmp_path}/tmp"}
        result = subprocess.run(
            [ROOT / "ci/python.sh"], env=folders | variables, capture_output=True, text=True
        )
        assert not list((tmp_path / "tmp").iterdir())
        return result

    return run


def test_the_package_requires_the_release_that_the_scripts_install():
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    assert project["requires-python"] == f">={RELEASE}"


def test_the_named_python_is_used(choose):
    assert choose(PYTHON3=sys.executable).stdout == f"{sys.executable}\n"


def test_an_installed_python_is_preferred_to_a_download(choose, tmp_path):
    python = tmp_path / "bin" / f"python{RELEASE}"
    python.write_text(f'#!/bin/sh\nexec {sys.executable} "$@"\n')
    python.chmod(0o755)
    assert choose(PYTHON3="python3").stdout == f"{sys.executable}\n"
    assert not (tmp_path / "calls").exists()


def test_the_locked_uv_downloads_a_missing_python(choose, tmp_path):
    result = choose()
    assert (result.returncode, result.stdout) == (0, "/downloaded/python\n")
    pip, install, _ = (tmp_path / "calls").read_text().splitlines()
    assert "--require-hashes" in pip
    assert install.endswith(f" {RELEASE}")
    requirement, *hashes = (tmp_path / "requirements").read_text().splitlines()
    assert requirement.startswith("uv==")
    assert hashes
    assert all("--hash=" in line for line in hashes)


def test_a_failed_download_names_the_fix(choose, tmp_path):
    (tmp_path / "offline").touch()
    result = choose()
    assert (result.returncode, result.stdout) == (1, "")
    assert f"hint: install Python {RELEASE} yourself" in result.stderr
