import importlib.metadata
import json
import shlex
import sys
from pathlib import Path
from types import SimpleNamespace

import pytest

from provision import extras
from provision.extras import install_command

CHECKOUT = {"url": "file:///src/my%20provision", "dir_info": {"editable": True}}
GIT = {"url": "https://example.com/p.git", "vcs_info": {"vcs": "git", "commit_id": "c0ffee"}}


@pytest.mark.parametrize(
    ("marker", "origin", "command"),
    [
        ("uv-receipt.toml", None, "uv tool install 'provision-cluster[dask]'"),
        ("pipx_metadata.json", None, "pipx install --force 'provision-cluster[dask]'"),
        (
            "pipx_metadata.json",
            GIT,
            "pipx install --force 'provision-cluster[dask] @ git+https://example.com/p.git'",
        ),
        ("pyvenv.cfg", None, "pip install 'provision-cluster[dask]'"),
        ("pyvenv.cfg", CHECKOUT, "pip install --editable '/src/my provision[dask]'"),
    ],
)
def test_the_command_matches_how_provision_was_installed(
    monkeypatch: pytest.MonkeyPatch,
    tmp_path: Path,
    marker: str,
    origin: dict[str, object] | None,
    command: str,
) -> None:
    (tmp_path / marker).touch()
    monkeypatch.setattr(sys, "prefix", str(tmp_path))
    monkeypatch.setenv("VIRTUAL_ENV", str(tmp_path))
    direct_url = json.dumps(origin) if origin else None
    distribution = SimpleNamespace(read_text=lambda name: direct_url)
    monkeypatch.setattr(importlib.metadata, "distribution", lambda name: distribution)
    monkeypatch.setattr(extras, "_MODULES", {"filters": "no_such_module"})
    assert install_command("dask") == command


def test_uv_keeps_the_extras_that_are_installed(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    (tmp_path / "uv-receipt.toml").touch()
    monkeypatch.setattr(sys, "prefix", str(tmp_path))
    assert "[ansible,dask,filters]" in install_command("ansible")


def test_the_command_names_the_python_of_an_inactive_environment(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.delenv("VIRTUAL_ENV", raising=False)
    assert shlex.split(install_command("dask"))[:4] == [sys.executable, "-m", "pip", "install"]
