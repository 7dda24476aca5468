"""What runs on the controller of a rehearsal reaches a machine or fails, and no server sees it."""

import json
import os
import socket
import subprocess
import sys

import pytest

from provision.agent.guard.refusal import Refused
from provision.cluster.rehearsal.controller import guarded
from tests.unit.agent.guard import tasks
from tests.unit.agent.guard.lab import MACHINE, PROXY, SERVER


def test_each_task_reaches_the_machine_or_fails_with_the_reason(lab):
    assert tasks.mismatches(lab, lab.play) == ""


def test_synchronize_reaches_the_machine_at_the_inventorys_port_and_no_daemon(lab):
    source = lab.project.write("files/page", "copied")
    copy = {"src": source, "dest": "{{ playbook_dir }}/copy", "rsync_opts": ["-s"]}
    daemon = {"src": source, "dest": f"rsync://{SERVER}:{lab.port}/files", "rsync_timeout": 3}
    results = lab.play(
        {
            "port": {"synchronize": {**copy, "dest_port": lab.ssh_port}, "delegate_to": None},
            "delegated": {"synchronize": copy},
            "daemon": {"synchronize": daemon, "delegate_to": None},
        }
    )
    assert (results["port"]["failed"], results["delegated"]["failed"]) == (False, False)
    assert (lab.project.folder / "copy").read_text() == "copied"
    assert "without ssh" in results["daemon"]["msg"]


def test_only_ssh_is_reached_if_the_machine_has_no_address_of_its_own(lab):
    lab.forward_only_ssh()
    results = lab.play({"web": tasks.get(SERVER), "ssh": {"command": f"ssh {tasks.SSH} true"}})
    assert "as with Docker Desktop" in results["web"]["msg"]
    assert results["ssh"]["rc"] == 0


def test_the_users_proxy_and_variables_lead_nowhere_and_stop_nothing(lab):
    lookup = {"debug": {"msg": f"{{{{ lookup('url', 'http://web1.test:{lab.port}') }}}}"}}
    steps = {"uri": tasks.get(SERVER), "lookup": lookup, "other": {"command": "curl --version"}}
    results = lab.play(steps, http_proxy=lab.proxy, MY_SERVER=SERVER)
    assert not any(result["failed"] for result in results.values())


def test_the_user_can_declare_that_a_program_does_not_connect(lab):
    steps = {"help": {"command": "curl --version web1.test"}}
    assert lab.play(steps, PROVISION_OFFLINE_PROGRAMS="helm,curl")["help"]["rc"] == 0


def test_the_variables_beside_an_imported_playbook_can_have_a_servers_address(lab):
    lab.project.write("plays/host_vars/web1.test.yml", f"internal_ip: {PROXY}")
    task = {**tasks.get("{{ internal_ip }}"), "delegate_to": "localhost"}
    play = {"hosts": "web", "gather_facts": False, "vars": {"web_port": lab.port}, "tasks": [task]}
    lab.project.write("plays/web.yml", json.dumps([play]))
    result = lab.run("play", lab.project.write("site.yml", "- import_playbook: plays/web.yml"))
    assert result.returncode == 0, result.stdout


def test_run_is_guarded(lab):
    result = lab.run("run", "localhost", "-a", f"curl -m 3 {SERVER}:{lab.port}")
    assert (result.returncode, "in a rehearsal" in result.stdout) == (2, True)


def test_the_projects_tests_are_guarded(lab):
    text = f"""
        import subprocess, pytest, requests

        def test_page():
            assert requests.get("http://web1.test:{lab.port}", timeout=5).text.startswith("machine")

        def test_program():
            with pytest.raises(Exception, match="in a rehearsal"):
                subprocess.run(["curl", "-m3", "{SERVER}:{lab.port}"])
    """
    result = lab.run("verify", "--no-builtin", lab.project.write("tests/test_web.py", text))
    assert (result.returncode, "2 checks passed" in result.stdout) == (0, True), result.stdout


@pytest.mark.root
def test_another_user_is_guarded(lab):
    assert tasks.mismatches_of_another_user(lab.play) == []


SLIPS = {
    "a socket of the C module": "import _socket; _socket.socket().connect((server, port))",
    "os.system": "os.system(f'curl -m 3 {server}:{port}')",
    "os.execvp": "os.execvp('curl', ['curl', '-m3', f'{server}:{port}'])",
    "a pipe": "subprocess.run(['curl', '-m3', '-K-'], input=f'url {server}:{port}'.encode())",
    "a proxy in the code": "import requests; requests.get(f'http://{server}', proxies=proxies, timeout=3)",  # noqa: E501
    "a tunnel in the code": "import requests; requests.get(f'https://{server}', proxies=proxies, timeout=3)",  # noqa: E501
    "a library in C": "import psycopg2; psycopg2.connect(host=server, port=port)",
    "the user's keys": "open(os.path.expanduser('~/.ssh') + '/known_hosts', 'a')",
}


def _python(lab, monkeypatch, code, *arguments):
    """Run Python in a rehearsal. It finds the server in a file, so nothing is given to it."""
    lab.project.write("lib/psycopg2.py", "def connect(**options): print('connected')")
    lab.project.write("lib/place.py", f"server, port = {SERVER!r}, {lab.port}")
    monkeypatch.setenv("PYTHONPATH", str(lab.project.folder / "lib"))
    monkeypatch.setenv("HOME", str(lab.home))
    start = f"import os, subprocess; from place import *; proxies = {{'all': {lab.proxy!r}}}; "
    with guarded(lab.project.open()):
        command = [sys.executable, "-c", start + code, *arguments]
        return subprocess.run(command, capture_output=True, text=True, timeout=60)


@pytest.mark.parametrize("code", SLIPS.values(), ids=SLIPS)
def test_what_cannot_be_led_to_a_machine_is_refused(lab, monkeypatch, code):
    assert "in a rehearsal: " in _python(lab, monkeypatch, code).stderr


def test_a_program_that_is_given_a_server_cannot_import_a_library_in_c(lab, monkeypatch):
    assert _python(lab, monkeypatch, "import psycopg2 as p; p.connect()").stdout == "connected\n"
    assert "library psycopg2" in _python(lab, monkeypatch, "import psycopg2", SERVER).stderr


def test_the_projects_own_sitecustomize_still_runs(lab, monkeypatch):
    lab.project.write("lib/sitecustomize.py", "print('own')")
    code = "import socket; print(socket.create_connection((server, port)).getpeername()[0])"
    assert _python(lab, monkeypatch, code).stdout.split() == ["own", MACHINE]


def test_names_resolve_as_for_the_servers_and_the_guard_ends_with_the_run(lab):
    environment = dict(os.environ)
    with guarded(lab.project.open()):
        assert socket.gethostbyname("WEB1.test.") == SERVER
        assert dict(os.environ) == environment
        with pytest.raises(Refused):
            socket.create_connection(("db1.test", lab.port), 3)
    socket.create_connection((SERVER, lab.port), 3).close()
    assert lab.contacted() == [SERVER]
    assert "_PROVISION_GUARD" not in subprocess.check_output(["env"], text=True)


def test_a_job_that_outlives_the_run_stays_on_the_machine(lab):
    command = f"read go; ssh -p {lab.ssh_port} late@{SERVER} printenv MACHINE_USER"
    with guarded(lab.project.open()):
        job = subprocess.Popen(command, shell=True, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    assert job.communicate(b"\n", 60)[0] == b"late\n"
