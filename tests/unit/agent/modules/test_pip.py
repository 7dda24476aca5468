"""The module pip, with a script instead of the real program."""

import os
from pathlib import Path
from typing import Any

import pytest

from provision.agent.modules import pip


@pytest.fixture
def program(tmp_path: Path) -> str:
    """Return a script that creates a file for each installed package and records its arguments."""
    path = tmp_path / "pip"
    path.write_text(
        f"""#!/bin/sh
cd {tmp_path}
echo "$*" >> asked
case "$1" in
list) for i in *.dist; do [ -f "$i" ] && echo "${{i%.dist}}==1.0"; done;;
install) shift; for i; do case $i in -*) ;; *) [ -f "${{i%%[=<>]*}}.dist" ] ||
  {{ touch "${{i%%[=<>]*}}.dist"; echo "Successfully installed $i"; }};; esac; done;;
uninstall) shift 2; for i; do [ -f "$i.dist" ] && rm "$i.dist" &&
  echo "Successfully uninstalled $i"; done; exit 0;;
esac
"""
    )
    path.chmod(0o755)
    return str(path)


def test_pip_installs_and_removes_packages(call: Any, program: str, tmp_path: Path) -> None:
    args = {"executable": program, "name": "One,two>=1,<2"}
    assert call("pip", check=True, **args)["changed"]
    result = call("pip", extra_args="--no-deps -q", **args)
    assert result["changed"] and result["name"] == ["One", "two>=1,<2"]
    assert result["cmd"] == [program, "install", "--no-deps", "-q", "One", "two>=1,<2"]
    assert not call("pip", **args)["changed"]
    installed_args = {"executable": program, "name": "one", "version": "1.0", "check": True}
    assert not call("pip", **installed_args)["changed"]
    assert call("pip", **{**installed_args, "version": "2.0"})["changed"]
    absent_args = {"executable": program, "name": ["two"], "state": "absent"}
    assert call("pip", check=True, **absent_args)["changed"]
    assert call("pip", **absent_args)["changed"] and not call("pip", **absent_args)["changed"]
    assert not call("pip", check=True, **absent_args)["changed"]


def test_pip_creates_a_virtual_environment(call: Any, program: str, tmp_path: Path) -> None:
    maker = tmp_path / "maker"
    maker.write_text(
        f'#!/bin/sh\necho "$*" > {tmp_path}/made\nfor last; do :; done\n'
        f'mkdir -p "$last/bin" && touch "$last/bin/activate" && cp {program} "$last/bin/pip"\n'
    )
    maker.chmod(0o755)
    env = tmp_path / "env"
    args = {"virtualenv": str(env), "virtualenv_command": str(maker), "name": "one"}
    assert call("pip", check=True, **args)["changed"] and not env.exists()
    result = call("pip", virtualenv_site_packages=True, virtualenv_python="python3", **args)
    assert result["changed"] and result["cmd"][0] == f"{env}/bin/pip"
    assert (tmp_path / "made").read_text() == f"-p python3 --system-site-packages {env}\n"
    assert not call("pip", **args)["changed"]
    os.unlink(env / "bin" / "pip")  # noqa: PTH108


@pytest.mark.parametrize(
    ("args", "error"),
    [
        ({"name": "a", "version": "1", "state": "latest"}, "incompatible"),
        ({"name": "a,b", "version": "1"}, "exactly one"),
        ({"name": "a==1", "version": "1"}, "not in both"),
        ({"name": "a", "chdir": "/nonexistent"}, "does not exist"),
        ({"name": "a", "umask": "9"}, "octal"),
    ],
)
def test_invalid_arguments_are_refused(call: Any, args: dict[str, Any], error: str) -> None:
    assert error in call("pip", **args)["msg"]


def test_specifiers_that_were_split_at_commas_are_rejoined() -> None:
    assert pip.join_specifiers(["a>=1", "<2", "b", "c[x]", "!=3"]) == ["a>=1,<2", "b", "c[x],!=3"]


def test_pip_accepts_an_empty_list(call: Any) -> None:
    assert not call("pip", executable="/bin/false", name=[])["changed"]
