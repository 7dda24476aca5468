"""The survey after a playbook starts only the programs that have changed since it read them."""

import subprocess
from datetime import datetime, timedelta

import pytest

from provision.cluster.survey.software import SeenVersions, survey
from provision.runner.events import HostFinished, Status
from provision.verify.checks.base import Answer, ClusterView, Node
from tests.unit.fake_nodes import FakeNodes

NODE = Node("n1", "127.0.0.1", "manager", "server")


class Shell(FakeNodes):
    """A node with the Consul 1.9.0 and the Docker 28.0.0 of a folder."""

    def __init__(self, folder):
        super().__init__()
        self.path = f"{folder}/missing:{folder}/first:{folder}/bin:/usr/bin:/bin"
        (folder / "first").mkdir()
        (folder / "bin").mkdir()
        install(folder / "bin/consul", "Consul v1.9.0")
        install(folder / "bin/dockerd", "Docker version 28.0.0")

    def run(self, node, command, stdin=""):
        process = subprocess.run(
            ["/bin/sh", "-c", command], env={"PATH": self.path}, capture_output=True, text=True
        )
        return Answer(process.returncode, process.stdout, process.stderr)

    def versions(self, start, host="n1", rc=0):
        """Return the versions in a survey, after a playbook has seen older ones."""
        seen = SeenVersions()
        answers = {
            "consul version": "Consul v1.8.7\nRevision",
            "dockerd --version": "Docker version 20.10.24",
        }
        for command, output in answers.items():
            result = {"cmd": command.split(), "rc": rc, "stdout": output, "start": str(start)}
            seen(HostFinished(task_id=1, host=host, status=Status.OK, result=result))
        software = survey(ClusterView([NODE], self), [NODE], seen)[NODE]
        return software.consul.version, software.docker.version


def install(path, output):
    path.write_text(f"#!/bin/sh\necho {output}\n")
    path.chmod(0o755)


def last_change(folder):
    """Return a local time just after the last change in a folder."""
    seconds = max(path.stat().st_ctime for path in folder.rglob("*"))
    return datetime.fromtimestamp(seconds) + timedelta(microseconds=2)  # noqa: DTZ006


def repeat_until_noticed(change, folder, start):
    """Repeat a change until the clock of the file system has advanced."""
    while last_change(folder) <= start:
        change()


def test_an_unchanged_program_is_not_started_again(tmp_path):
    assert Shell(tmp_path).versions(last_change(tmp_path)) == ("1.8.7", "20.10.24")


def test_a_program_that_was_overwritten_is_asked(tmp_path):
    node, start = Shell(tmp_path), last_change(tmp_path)
    repeat_until_noticed(lambda: install(tmp_path / "bin/consul", "Consul v1.9.0"), tmp_path, start)
    assert node.versions(start) == ("1.9.0", "20.10.24")


def test_a_program_that_another_one_no_longer_hides_is_asked(tmp_path):
    node, start = Shell(tmp_path), last_change(tmp_path)

    def remove():
        install(tmp_path / "first/consul", "Consul v1.8.7")
        (tmp_path / "first/consul").unlink()

    repeat_until_noticed(remove, tmp_path, start)
    assert node.versions(start) == ("1.9.0", "28.0.0")


@pytest.mark.parametrize("result", [{"host": "n2"}, {"rc": 2}, {"start": "no time"}])
def test_a_doubtful_answer_is_not_used(tmp_path, result):
    versions = Shell(tmp_path).versions(**{"start": last_change(tmp_path), **result})
    assert versions == ("1.9.0", "28.0.0")
