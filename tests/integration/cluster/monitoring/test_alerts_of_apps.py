"""Old backups and failing services cause alerts."""

import pytest

from tests.integration.cluster.conftest import CommandLine
from tests.integration.cluster.monitoring.queries import query
from tests.integration.faults.scripts import CRASHING, IMAGE, SERVER, STOP_SERVER
from tests.waiting import eventually

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.long,
    pytest.mark.usefixtures("prometheus"),
    pytest.mark.timeout(1200),
]


def test_an_old_backup_causes_an_alert_until_the_next_one(lab: CommandLine) -> None:
    metric, alert = "provision_last_backup_seconds", 'ALERTS{alertname="BackupsStopped"}'
    assert query(lab, f"{metric} or {alert}") == []
    (password := lab.folder / "password").write_text("example")
    options = ("--repository", str(lab.folder / "repository"), "--password-file", str(password))
    lab.run("cluster", "backup", *options, timeout=600)
    eventually(lambda: len(query(lab, f"time() - {metric} < 3600")) == 3, "all times", interval=5)
    for number in (1, 2, 3):
        lab.on(number, "sed -i 's/ .*/ 1000000000/' /var/lib/provision/last-backup")
    eventually(lambda: query(lab, alert), "the alert begins", interval=5)
    lab.run("cluster", "backup", *options, timeout=600)
    eventually(lambda: not query(lab, alert), "the alert ends", interval=5)


def test_services_that_are_stopped_or_crash_cause_alerts(lab: CommandLine) -> None:
    lab.on(1, f"{IMAGE}; {SERVER}; {CRASHING}; {STOP_SERVER}")
    alerts = (
        'ALERTS{alertname="ServiceDown",service="server"} or ALERTS{alertname="ServiceCrashes"}'
    )
    eventually(lambda: len(query(lab, alerts)) == 2, "both alerts", timeout=240, interval=5)
    assert [row["value"][1] for row in query(lab, "provision_overlay_peers")] == ["3"] * 3
    lab.on(1, "docker service rm server crashing")
