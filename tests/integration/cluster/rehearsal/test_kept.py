"""A kept rehearsal goes through a limit and a lockout."""

import uuid

import pytest

from tests.integration.cluster.conftest import CommandLine

pytestmark = [pytest.mark.long, pytest.mark.cluster, pytest.mark.scenario]

HOSTS = (
    "web ansible_host=198.51.100.11\ndb ansible_host=198.51.100.12\n[all:vars]\nansible_user=root"
)


@pytest.fixture(scope="module")
def kept(tmp_path_factory):
    cluster = CommandLine(tmp_path_factory.mktemp("project"), f"t{uuid.uuid4().hex[:6]}")
    (cluster.folder / "hosts.ini").write_text(HOSTS)
    yield cluster
    if cluster.state.exists():
        cluster.run("down", "--yes")


def rehearse(kept, hosts, command, *options, expect=0):
    (kept.folder / "site.yml").write_text(f"- hosts: {hosts}\n  tasks: [shell: {command}]")
    arguments = ("site.yml", "-i", "hosts.ini", "--on", kept.cluster, "--no-idempotence")
    return kept.run("rehearse", *arguments, *options, expect=expect).stdout


def test_the_limit_of_one_call_does_not_apply_to_the_next(kept):
    assert "changed: [db]" not in rehearse(kept, "all", "exit 0", "--limit", "web")
    assert "changed: [db]" in rehearse(kept, "all", "exit 0")


def test_the_hint_after_a_lockout_replaces_the_machine(kept):
    rehearse(kept, "db", "iptables -A INPUT -p tcp --syn -j REJECT", expect=2)
    assert "machine rm --force db" in kept.run("up", expect=1).stderr
    kept.run("machine", "rm", "--force", "db")
    assert "changed: [db]" in rehearse(kept, "all", "exit 0")
