"""ansible-playbook gets the inventory unchanged, and reaches only the machines."""

import json
import os

import click
import pytest

from provision.cli.trial_options import read_play_options
from provision.errors import UsageError
from provision.invocation.invocation import Invocation
from provision.rehearsal.confined_ansible import ConfinedAnsible
from provision.testing import left_out
from provision.testing.verdict import PlaybookRun
from tests.compat import ansible_venv
from tests.unit.agent.guard import tasks
from tests.unit.agent.guard.lab import PROXY, SERVER


@pytest.fixture
def runner(lab, monkeypatch, request):
    program = ansible_venv.program("ansible-playbook", newest=getattr(request, "param", False))
    for name, value in {**lab.environment, "ANSIBLE_SSH_TRANSFER_METHOD": "piped"}.items():
        monkeypatch.setenv(name, value)
    monkeypatch.setenv("ANSIBLE_PYTHON_INTERPRETER", str(program.with_name("python")))
    for name in ("ANSIBLE_ASYNC_DIR", "ANSIBLE_REMOTE_TMP"):
        monkeypatch.setenv(name, str(lab.home / name))
    monkeypatch.setenv("PATH", str(program.parent), prepend=os.pathsep)
    with (invocation := Invocation(named="lab")).running():
        yield ConfinedAnsible(invocation, lab.home / "code-quality.json")


def request_of(arguments):
    program = click.Context(click.Command("provision"))
    return read_play_options(click.Context(click.Command("rehearse"), program), arguments)


def play(lab, runner, arguments):
    run = PlaybookRun()
    request = request_of(["-i", str(lab.project.open().store.inventory), *arguments])
    assert runner.play(request, run) == 0
    return run


@pytest.mark.long
@pytest.mark.parametrize("runner", [False, True], ids=["oldest", "newest"], indirect=True)
def test_each_task_reaches_the_machine_or_fails_with_the_reason(lab, runner):
    def run(steps):
        play(lab, runner, lab.playbook(steps))
        return lab.results()

    assert tasks.mismatches(lab, run) == ""


@pytest.mark.parametrize(
    "runner",
    [pytest.param(False, id="oldest"), pytest.param(True, id="newest", marks=pytest.mark.long)],
    indirect=True,
)
def test_connections_lead_to_machines_and_nowhere_else(lab, runner):
    settings = {
        "ansible_ssh_executable": "/usr/bin/ssh",
        "ansible_ssh_common_args": f"-J {SERVER}:{lab.ssh_port}",
    }
    lab.project.write("production/group_vars/all.yml", json.dumps(settings))
    who = {"raw": "echo $MACHINE_USER {{ ansible_host }} {{ cluster_is_created }}"}
    kept = lab.project.write("kept", "from the server")
    fetch = {"src": lab.project.write("new", "from the machine"), "flat": True}
    steps = {
        "login": {**who, "delegate_to": None},
        "paramiko": {**who, "delegate_to": None, "connection": "paramiko"},
        "absent": {**who, "delegate_to": "db1.test"},
        "unknown": {**who, "delegate_to": PROXY, "port": int(lab.proxy.split(":")[2])},
        "plugin": {**who, "delegate_to": None, "connection": "winrm"},
        "uri": tasks.get(SERVER),
        "fetch": {"fetch": {**fetch, "dest": "fetched"}, "delegate_to": None},
        "replace": {"fetch": {**fetch, "dest": kept}, "delegate_to": None},
    }
    run = play(lab, runner, lab.playbook(steps))
    results = lab.results()
    for name in ("login", "paramiko"):
        assert results[name]["stdout"].split() == ["deploy", SERVER, "True"]
    for name in ("absent", "unknown", "plugin"):
        assert "in a rehearsal: " in results[name]["msg"]
    assert results["uri"]["content"] == f"machine for {SERVER}"
    assert results["fetch"]["changed"]
    assert len(list((lab.project.workspace / "fetched").iterdir())) == 1
    assert "does not replace" in results["replace"]["msg"]
    assert "web: absent, web: unknown, web: plugin" in next(left_out.refusals(run))


@pytest.mark.root
def test_another_user_is_guarded(lab, runner, monkeypatch):
    def run(steps):
        play(lab, runner, lab.playbook(steps))
        return lab.results()

    monkeypatch.setenv("ANSIBLE_PIPELINING", "1")
    assert tasks.mismatches_of_another_user(run) == []


def test_the_passwords_of_real_hosts_are_neither_read_nor_written(lab, runner, monkeypatch):
    lab.project.write("store/db.gpg", "")
    lab.project.write("bin/pass", '#!/bin/sh\n[ "$1" != insert ] || touch "$0.changed"\necho old')
    (lab.project.folder / "bin/pass").chmod(0o755)
    monkeypatch.setenv("PATH", str(lab.project.folder / "bin"), prepend=os.pathsep)
    monkeypatch.setenv("PASSWORD_STORE_DIR", str(lab.project.folder / "store"))
    lookup = "{{ lookup('community.general.passwordstore', 'db', overwrite=%s) }}"
    steps = {name: {"debug": {"msg": lookup % (name == "write")}} for name in ("read", "write")}
    lab.project.write("db", "old")
    for name in ("db", "new"):
        steps[name] = {"debug": {"msg": f"{{{{ lookup('password', '{name}') }}}}"}}
    play(lab, runner, lab.playbook(steps))
    assert [len(lab.results()[name]["msg"]) for name in steps] == [16, 16, 20, 20]
    assert not (lab.project.folder / "new").exists()
    assert not (lab.project.folder / "bin/pass.changed").exists()


def test_only_a_play_that_names_the_controller_changes_it(lab, runner):
    hosts = lab.project.folder / "production/hosts.ini"
    hosts.write_text(f"localhost ansible_connection=local\n{hosts.read_text()}")
    plays = [
        {"hosts": h, "gather_facts": False, "tasks": [{"debug": {}}]} for h in ("all", "localhost")
    ]
    run = play(lab, runner, ["--limit=!others", lab.project.write("site.yml", json.dumps(plays))])
    names = [[outcome.host for outcome in task.outcomes] for task in run.plays[0].tasks.values()]
    assert names == [["web1.test"], ["localhost"]]


def test_a_strategy_with_connections_of_its_own_is_refused_by_the_check(lab, runner):
    playbook = lab.project.write("site.yml", "- {hosts: all, strategy: mitogen_linear}")
    with pytest.raises(UsageError, match="the strategy mitogen_linear"):
        runner.check(request_of(["-i", "a,", playbook]))
    assert (
        runner.check(request_of(["-i", "a,", lab.project.write("site.yml", "- hosts: all")])) == 0
    )


def test_an_ansible_that_does_not_load_the_guard_is_refused_by_the_check(lab, runner, monkeypatch):
    lab.project.write("bin/ansible-playbook", "#!/bin/sh\n")
    (lab.project.folder / "bin/ansible-playbook").chmod(0o755)
    monkeypatch.setenv("PATH", str(lab.project.folder / "bin"), prepend=os.pathsep)
    with pytest.raises(UsageError, match="cannot be kept away"):
        runner.check(request_of(["site.yml"]))
