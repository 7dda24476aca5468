"""Create and verify a cluster as a user who is not root, but can access the Docker Engine."""

import os
import subprocess
import sys
import tempfile
import uuid
from pathlib import Path

import pytest

from provision.cli.docker_group import SOCKET
from tests.integration.conftest import image_with_docker
from tests.software import OPTIONS

pytestmark = [pytest.mark.cluster, pytest.mark.timeout(600)]

USER = os.getuid() or 65534
"""The ID of the user who runs the tests, or of ``nobody`` if root runs them."""


def run_as_user(home: str, *arguments: str) -> subprocess.CompletedProcess[str]:
    """Run ``provision`` as the ordinary user."""
    command = [sys.executable, "-m", "provision", *arguments]
    if os.getuid() == 0:
        ids = (f"--reuid={USER}", f"--regid={USER}", f"--groups={SOCKET.stat().st_gid}")
        # The checkout may be in root's home. This capability allows reading, but not writing.
        read_access = ("--inh-caps=+dac_read_search", "--ambient-caps=+dac_read_search")
        command = ["setpriv", *ids, *read_access, *command]
    variables = {"HOME": home, "XDG_STATE_HOME": home, "XDG_CACHE_HOME": home}
    return subprocess.run(
        command, cwd=home, env={**os.environ, **variables}, capture_output=True, text=True
    )


def test_an_ordinary_user_creates_a_cluster_and_owns_its_files() -> None:
    image_with_docker()
    cluster = ("--cluster", f"u{uuid.uuid4().hex[:6]}")
    up = ("up", "--nodes", "1", "--cpus", "1", "--memory", "1024", "--driver", "docker")
    with tempfile.TemporaryDirectory() as home:
        os.chown(home, USER, -1)
        try:
            for command in ((*up, *OPTIONS), ("bootstrap",), ("verify",)):
                result = run_as_user(home, *cluster, *command)
                assert result.returncode == 0, result.stdout + result.stderr
            assert {path.lstat().st_uid for path in Path(home).rglob("*")} == {USER}
        finally:
            removal = run_as_user(home, *cluster, "down", "--yes")
        assert removal.returncode == 0, removal.stderr
