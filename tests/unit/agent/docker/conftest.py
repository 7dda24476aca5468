import tempfile
from pathlib import Path

import pytest

from .fake_engine import FakeEngine


@pytest.fixture
def fake():
    # tmp_path can be too long: the path of a socket has at most 107 bytes
    with tempfile.TemporaryDirectory() as folder:
        server = FakeEngine(Path(folder) / "engine.sock")
        yield server
        server.close()


@pytest.fixture(autouse=True)
def docker_config(tmp_path, monkeypatch):
    """Return the path of a temporary config.json, so that tests never read real credentials."""
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path / "docker-config"))
    return tmp_path / "docker-config" / "config.json"
