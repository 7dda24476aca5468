"""The reason why a program does not start is found in the journal."""

import pytest

from provision.agent.cluster import health

EARLIER_RUN = """\
Starting docker.service - Docker Application Container Engine...
time="2026-01-01T00:00:00Z" level=info msg="Daemon shutdown complete"
Stopped docker.service - Docker Application Container Engine.
"""


@pytest.mark.parametrize(
    "line",
    [
        "docker.service: Failed to load environment files: No such file or directory",
        "docker.service: Failed to locate executable /usr/sbin/dockerd: No such file or directory",
    ],
)
def test_a_failure_before_the_program_runs_has_a_reason(monkeypatch, line):
    answers = {"systemctl": "ActiveState=failed\nNRestarts=0", "journalctl": EARLIER_RUN + line}
    monkeypatch.setattr(health, "_run", lambda program, *arguments: answers[program])
    monkeypatch.setattr(health, "_files", lambda *arguments: ("/var/lib/docker/swarm", []))
    assert health.examine("docker")["reason"] == line
