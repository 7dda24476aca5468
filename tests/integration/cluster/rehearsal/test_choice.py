"""A rehearsal of some hosts reports what one of all hosts does, or names it as unmeasured.

``DIFFERENTIAL_SCALE=5`` generates five times as many repositories.
"""

import json
import os
import subprocess
import sys

import pytest

from provision.machines.docker.engine import Engine
from provision.rehearsal.changes import cache
from tests.integration.command_line import provision
from tests.unit.choice import fleets, projects
from tests.waiting import eventually

pytestmark = [pytest.mark.long, pytest.mark.cluster, pytest.mark.timeout(1800)]

SCALE = max(1, int(os.environ.get("DIFFERENTIAL_SCALE", "1")))
SINCE = ("rehearse", "site.yml", "--since", "HEAD")
TASKS = "roles/web/tasks/main.yml"


@pytest.fixture
def folder(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    yield tmp_path / "shop"
    cache.clear()


def report_of(folder):
    return json.loads((folder / "reports/changes.json").read_text())


def effects_of(report):
    """Return the host and the text of each effect, with a mark in place of the host's name."""
    return {
        (host, change["sign"], change["name"].replace(f"/{host}-", "/HOST-"))
        for group in report["effects"]
        for change in group["changes"]
        for host in group["hosts"]
    }


@pytest.mark.parametrize("seed", range(SCALE))
def test_all_hosts_have_no_effect_that_the_chosen_ones_leave_unsaid(folder, seed):
    features = [name for name in fleets.FEATURES if name != "failure" or seed % 4 == 3]
    fleets.generate(seed, folder, features=features[seed % 2 :: 2] if seed else features)
    chosen = provision(*SINCE, "--no-leftovers", folder=folder, expect=None)
    report = report_of(folder)
    provision(*SINCE, "--no-leftovers", "--all-hosts", folder=folder, expect=chosen.returncode)
    whole, reported = effects_of(report_of(folder)), effects_of(report)
    assert whole or chosen.returncode
    assert reported <= whole
    models = {host: model for model, hosts in report["stands_for"].items() for host in hosts}
    delegations = [line for line in report["differences"] if "have delegated their tasks" in line]
    for host, sign, name in whole - reported:
        is_of_other_host = "/HOST-" not in name and any(host in line for line in delegations)
        assert is_of_other_host or (models.get(host), sign, name) in reported
    print("CHOICE", report["choice"], len(whole), len(reported), chosen.returncode)


def test_an_edit_of_the_readme_runs_nothing(folder):
    projects.commit(folder, {})
    projects.write(folder, {"README.md": "new"})
    output = provision(*SINCE, "--exit-on-change", folder=folder).stdout
    assert "nothing ran, because the edit reaches no host" in output
    assert len(report_of(folder)["unreached_hosts"]) == 30


def test_hosts_that_a_run_turns_out_to_need_get_machines(folder):
    everybody = "{% for h in groups.all %}{{ hostvars[h].ansible_facts.hostname }} {% endfor %}"
    tasks = [
        {"command": "ssh-keyscan db9", "changed_when": False},
        {"copy": {"content": "a", "dest": "/etc/guest"}, "delegate_to": "db4", "when": "true"},
        {"copy": {"content": everybody, "dest": "/etc/everybody", "mode": "0644"}},
    ]
    projects.commit(folder, {"site.yml": [{"hosts": "all"}, *projects.PLAYS]})
    projects.write(folder, {TASKS: tasks})
    output = provision(*SINCE, folder=folder)
    assert "db9 (a task or a service connects to it)" in output.stdout + output.stderr
    report = report_of(folder)
    assert {("db4", "+", "/etc/guest"), ("web1", "+", "/etc/everybody")} <= effects_of(report)
    assert " ".join(projects.WEB + projects.DB) in json.dumps(report["effects"])


def test_a_kept_cluster_serves_for_one_measurement_after_another(folder):
    projects.commit(folder, {})
    try:
        projects.write(
            folder, {TASKS: [{"copy": {"content": "a", "dest": "/etc/a"}}, {"fail": {}}]}
        )
        failure = provision(*SINCE, "--on", "try", "--no-leftovers", folder=folder, expect=2)
        assert "`provision --cluster try ssh web1`" in " ".join(failure.stderr.split())
        provision("--cluster", "try", "ssh", "web1", "test -e /etc/a", folder=folder)
        projects.write(folder, {TASKS: projects.FILES[TASKS], "roles/web/templates/web.j2": "a8"})
        provision(*SINCE, "--on", "try", folder=folder)
        report = report_of(folder)
        assert effects_of(report) == {("web1", "~", "/etc/web")}
        assert not report["left_behind"]
    finally:
        provision("--cluster", "try", "down", "--yes", folder=folder, expect=None)


def test_the_chosen_hosts_may_have_no_task_and_no_test(folder):
    test = "testinfra_hosts = ['web']\n\ndef test_a(host):\n    assert host.exists('sh')\n"
    projects.commit(folder, {"tests/test_web.py": test, "host_vars/db2.yml": {"cache": 5}})
    projects.write(folder, {"site.yml": projects.PLAYS[:1]})
    provision(*SINCE, folder=folder)
    (group,) = (own for own in report_of(folder)["left_behind"] if "db1" in own["hosts"])
    assert [change["name"] for change in group["changes"]] == ["/etc/db"]


def test_a_signal_ends_both_builds_and_leaves_no_machine(folder, tmp_path):
    sleep = [{"command": "sleep 600"}]
    projects.commit(folder, {TASKS: sleep})
    projects.write(folder, {TASKS: sleep * 2})
    roots = (tmp_path / "state", tmp_path / "cache/provision/since")

    def machines():
        filters = ({"label": f"provision.workspace={root}"} for root in roots)
        return [
            m for own in filters for m in Engine().client.containers.list(all=True, filters=own)
        ]

    def are_playing():
        running = [machine for machine in machines() if machine.status == "running"]
        return sum("sleep 600" in str(machine.top()) for machine in running) == 2

    command = [sys.executable, "-m", "provision", *SINCE]
    environment = os.environ | {"PROVISION_DIR": str(roots[0])}
    with subprocess.Popen(command, cwd=folder, env=environment) as process:
        try:
            eventually(are_playing, timeout=300)
        finally:
            process.terminate()
    assert (process.returncode, machines()) == (99, [])


def test_a_new_host_needs_no_machine_of_the_revision(folder):
    projects.commit(folder, {})
    projects.write(folder, {"hosts": f"{projects.HOSTS}db16 ansible_host=198.51.100.200\n"})
    assert "Building the machines of" not in provision(*SINCE, folder=folder).stdout
    assert effects_of(report_of(folder)) == {("db16", "+", "/etc/db")}
