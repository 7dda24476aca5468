from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.unit.agent.guard.lab import USERS_KEYS, Lab


@pytest.fixture
def lab(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Lab]:
    """Yield a rehearsal. The test fails if it reaches a server, or changes the user's keys."""
    monkeypatch.chdir(tmp_path)
    with ExitStack() as stack:
        lab = Lab(tmp_path, stack)
        yield lab
        assert lab.contacted() == []
        assert (lab.home / ".ssh/known_hosts").read_text() == USERS_KEYS
