"""Configure all tests."""

from __future__ import annotations

import os
import shutil
import tempfile
import urllib.request

import pytest
from xdist.remote import Producer
from xdist.scheduler import LoadFileScheduling

from tests.examples import register_profiles

register_profiles()

# Tests must not use the user's own clusters.
STATE = tempfile.mkdtemp(prefix="provision-tests-")
os.environ["XDG_STATE_HOME"] = STATE


def pytest_runtest_setup() -> None:
    # urlopen keeps the proxies of its first call, which may be those of an earlier test.
    urllib.request.install_opener(None)


def pytest_unconfigure() -> None:
    shutil.rmtree(STATE, ignore_errors=True)


class SharedNodesScheduling(LoadFileScheduling):  # type: ignore[misc]  # xdist has no types
    """Run each file on one worker. Keep the files in agent/docker together: they share nodes."""

    def _split_scope(self, nodeid: str) -> str:
        folder = "tests/integration/agent/docker/"
        return folder if nodeid.startswith(folder) else nodeid.partition("::")[0]


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_make_scheduler(config: pytest.Config, log: Producer) -> LoadFileScheduling | None:
    return SharedNodesScheduling(config, log) if config.getoption("dist") == "loadfile" else None


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--ansible",
        choices=("verify", "record"),
        help="run the compatibility cases with ansible-playbook too: 'verify' compares its results "
        "with the recorded ones, 'record' replaces them",
    )
