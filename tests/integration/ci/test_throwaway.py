"""Run `provision test` on real nodes."""

import os
import re
import signal
import subprocess
import sys
from pathlib import Path
from xml.etree import ElementTree as ET

import docker
import pytest

from provision.inventory.vault import Vault
from tests.compat import ansible_venv
from tests.software import SOFTWARE

pytestmark = [pytest.mark.cluster, pytest.mark.timeout(300)]

PROVISION = [sys.executable, "-m", "provision"]
PLAIN = ("--plain", "--nodes", "1")
MISTAKE = "- name: Write the page\n  shell: echo {{ text }} >> /etc/page\n"
FIX = '- name: Write the page\n  copy: {content: "{{ text }}\\n", dest: /etc/page}\n'
FOR_ANSIBLE = """\
- hosts: web
  gather_facts: false
  roles: [{role: web, become: true}]
  tasks:
    - {name: Always, debug: {}, changed_when: true}
    - {block: [fail: {}], rescue: [debug: {}]}
"""
TEST = 'def test_page(host):\n    assert host.file("/etc/page").content_string == "hello\\n"\n'


@pytest.fixture(autouse=True)
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PROVISION_DIR", str(tmp_path / "state"))
    write("provision.yaml", "servers: [inventory.yml]\nvariables: {text: hello}\n")
    write("web/tasks/main.yml", FIX)
    write("web/tests/test_web.py", TEST)


def write(name: str, text: str) -> None:
    Path(name).parent.mkdir(parents=True, exist_ok=True)
    Path(name).write_text(text)


def provision(*arguments: str, expect: int = 0) -> str:
    result = subprocess.run(
        [*PROVISION, *arguments], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
    )
    assert result.returncode == expect, result.stdout
    return result.stdout


def cluster_in(output: str) -> str:
    return re.findall(r"\btest-[0-9a-f]{10}\b", output)[0]


def leftovers(cluster: str) -> list[object]:
    client, label = docker.from_env(), f"provision.cluster={cluster}"
    return [
        *client.containers.list(all=True, filters={"label": label}),
        *client.networks.list(filters={"label": label}),
        *client.volumes.list(filters={"label": label}),
        *Path("state/clusters").glob(cluster),
    ]


def failures(report: str) -> list[str]:
    cases = ET.parse(f"reports/{report}.xml").iter("testcase")
    return [case.attrib["name"] for case in cases if case.find("failure") is not None]


def test_role_fails_with_its_mistake_and_passes_once_it_is_fixed(monkeypatch) -> None:
    write("web/tasks/main.yml", MISTAKE)
    output = provision("test", "web", *PLAIN, "--keep-on-failure", expect=2)
    kept = cluster_in(output)
    try:
        assert re.search(rf"Write the page \(web/tasks/main.yml:1.*\) on {kept}-node-1", output)
        assert [len(failures(name)) for name in ("play", "idempotence", "verify")] == [0, 1, 1]
        assert "is not idempotent" in Path("reports/test.html").read_text()

        assert f"--on {kept}" in output
        assert "--run-notest" not in output

        write("web/tasks/main.yml", FIX)
        output = provision("--cluster", kept, "test", "web", *PLAIN)
        assert "1 check passed" in output
        assert not leftovers(cluster_in(output.replace(kept, "")))
        assert provision("--cluster", kept, "ssh", "1", "cat /etc/page") == "hello\nhello\n"

        write("web/tasks/main.yml", f"{FIX}  tags: notest\n- ping:\n")
        once = ("test", "web", "--on", kept, "--plain", "--no-idempotence")
        assert "add --run-notest" in provision(*once, expect=2)
        assert "1 check passed" in provision(*once, "--run-notest")
        write("web/tasks/main.yml", FIX)
        provision("--cluster", kept, "ssh", "1", "rm /etc/page")

        programs = ansible_venv.program("ansible-playbook").parent
        monkeypatch.setenv("PATH", f"{programs}{os.pathsep}{os.environ['PATH']}")
        write("password", "swordfish")
        write("secret.yml", Vault({"default": "swordfish"}).encrypt("text: hello"))
        write("site.yml", FOR_ANSIBLE)
        write("tests/test_site.py", f'testinfra_hosts = ["web"]\n{TEST}')
        again = ("--on", kept, "--plain", "--runner", "ansible-playbook", "--group", "web")
        vault = ("-e", "@secret.yml", "--vault-password-file", "password")
        output = provision("test", "site.yml", *again, *vault, expect=3)
        assert "1 check passed" in output
        assert "testinfra_hosts" not in output  # No warning says that the group is unknown.
        assert f"Always (site.yml:5) on {kept}-node-1" in output
        assert [len(failures(name)) for name in ("play", "idempotence", "verify")] == [0, 1, 0]
    finally:
        provision("--cluster", kept, "down", "--yes")


@pytest.mark.parametrize(
    ("number", "moment"),
    [
        (signal.SIGTERM, "TASK [Wait]"),
        pytest.param(signal.SIGINT, "TASK [Wait]", marks=pytest.mark.long),
        pytest.param(signal.SIGINT, "1 node", marks=pytest.mark.long),
    ],
)
def test_signal_removes_the_cluster(number: int, moment: str) -> None:
    write("site.yml", "- hosts: web\n  tasks: [{name: Wait, command: sleep 600}]\n")
    with subprocess.Popen(
        [*PROVISION, "test", "site.yml", *PLAIN, "--group", "web", "--keep-on-failure"],
        stdout=subprocess.PIPE,
        text=True,
        start_new_session=True,
    ) as process:
        assert process.stdout is not None
        output = ""
        while moment not in output and (line := process.stdout.readline()):
            output += line
        # A terminal sends Ctrl-C to all processes of the job.
        (os.killpg if number == signal.SIGINT else os.kill)(process.pid, number)
        output += process.communicate()[0]
    assert process.returncode == 99, output
    assert not leftovers(cluster_in(output))


@pytest.mark.long
def test_each_release_gets_a_node() -> None:
    write(
        "tests/test_release.py",
        "def test_release(host):\n"
        "    number = int(host.backend.get_hostname()[-1])\n"
        "    assert host.system_info.codename == ['bookworm', 'trixie'][number - 1]\n",
    )
    output = provision("test", "--plain", "--release", "12", "--release", "trixie")
    assert "2 checks passed" in output


@pytest.mark.long
def test_playbook_runs_on_a_formed_cluster_with_the_projects_settings() -> None:
    settings = "name: production\nnodes: 1\nconsul: {datacenter: lab}\n"
    write("provision.yaml", f"{settings}variables: {SOFTWARE}\n")
    write("site.yml", "- hosts: swarm_managers\n  tasks: [{command: docker node ls}]\n")
    write(
        "tests/test_site.py",
        "def test_datacenter(host):\n"
        "    with host.sudo():\n"
        "        assert host.run('grep -rw lab /etc/consul.d').rc == 0\n",
    )
    output = provision("test", "site.yml", expect=3)
    assert "test_datacenter" in Path("reports/verify.xml").read_text()
    assert not failures("verify")
    assert not leftovers(cluster_in(output))
