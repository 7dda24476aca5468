"""The API prints nothing, so a program gets warnings and notes as data."""

import pytest

from provision import api
from provision.cluster.steps.caller import progress
from provision.commands.verify import Verified
from provision.commands.worker import Finished
from provision.machines.driver import Endpoint
from provision.notices import announce
from tests.unit.cluster.static_cluster import static_cluster


@pytest.fixture
def cluster(tmp_path, monkeypatch):
    monkeypatch.setenv("PROVISION_DIR", str(tmp_path))
    monkeypatch.setenv("DOCKER_HOST", f"unix://{tmp_path}/no-engine")
    static_cluster(tmp_path, {"lab-node-1": Endpoint("127.0.0.1", "root", 1)})
    return api.open_cluster("lab")


def test_a_play_returns_its_warnings(cluster, tmp_path):
    playbook = tmp_path / "site.yml"
    playbook.write_text(
        "- hosts: all\n  gather_facts: false\n  tasks:\n    - ping: {wrong: 1}\n      when: false\n"
    )
    [notice] = cluster.play(playbook).notices
    assert notice.severity is api.Severity.WARNING
    assert notice.message.startswith(f"{playbook}:4")
    assert cluster.notices == [notice]


def test_a_play_that_never_starts_raises_its_own_error(cluster, tmp_path):
    with pytest.raises(api.CommandFailed):
        cluster.play(tmp_path / "missing.yml")


def test_the_notices_of_a_failed_bootstrap_are_kept(cluster, monkeypatch):
    def bootstrap(*arguments):
        progress("lab-node-1", api.Notice.warning("slow disk"))
        announce(api.Notice.note("other user"))
        raise TimeoutError

    monkeypatch.setattr("provision.api.cluster.bootstrap", bootstrap)
    with pytest.raises(TimeoutError):
        cluster.bootstrap()
    assert [notice.message for notice in cluster.notices] == ["lab-node-1: slow disk", "other user"]


def test_the_notices_of_the_creation_are_kept(cluster, monkeypatch):
    def up(*arguments, output, **options):
        output.progress("", api.Notice.note("emulated"))
        announce(api.Notice.warning("old name"))

    monkeypatch.setattr("provision.api.lifecycle.up", up)
    assert api.create_cluster("new").notices == ["note: emulated", "warning: old name"]


def test_the_notices_of_the_checks_are_kept(cluster, monkeypatch):
    verified = Finished(Verified(0, [api.Notice.note("left out")]))
    monkeypatch.setattr("provision.commands.worker.call", lambda *_, **__: verified)
    cluster.verify()
    assert cluster.notices == ["note: left out"]
