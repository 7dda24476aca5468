"""`cluster revoke` and `monitoring status` while a service of the cluster fails."""

import pytest

from provision.cluster.cluster import Cluster
from provision.cluster.credentials import consul_tls, docker_tls
from provision.cluster.credentials.grants import Grants
from provision.verify.checks import consul, monitoring


def test_a_person_is_locked_out_although_consul_cannot_rotate_its_secrets(unformed, monkeypatch):
    lab = unformed
    lab.form(consul=True)
    with Cluster.open_for_change(lab.store.root, "lab") as cluster:
        assert cluster.spec
        consul_tls.ensure(cluster)
        docker_tls.ensure(cluster)
    monkeypatch.setattr(
        "provision.cluster.commands.sharing.access._check_nodes", lambda *_, **__: []
    )
    lab.run("cluster grant ann")
    lab.failing_checks.append(consul.leader.name)
    lab.events.clear()

    assert "warning: ann loses SSH" in lab.run("cluster revoke ann --rotate --check")
    assert "still knows Consul's secrets" in lab.run("cluster revoke ann --rotate", 1)
    assert lab.seen("^play access")
    assert Grants(lab.store).find("ann").revoked


@pytest.mark.parametrize("alert", ["BackupsStopped", "NodeDown"])
def test_each_firing_alert_fails_the_status_of_the_monitoring(lab, monkeypatch, alert):
    def health(view, *_):
        return {node.name: dict.fromkeys(monitoring.JOBS, "") for node in view.nodes}

    first = Cluster.open(lab.store.root, "lab").nodes[0]
    firing = monitoring.Alert(alert, "firing", "critical", "", "a summary", "")
    monkeypatch.setattr("provision.cluster.commands.monitoring.prometheus_of", lambda _: first)
    monkeypatch.setattr(monitoring, "collected_health", health)
    monkeypatch.setattr(monitoring, "alerts", lambda *_: [firing])
    assert alert in lab.run("monitoring status", 2)
