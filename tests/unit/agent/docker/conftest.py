from __future__ import annotations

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
