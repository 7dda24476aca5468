"""Test a collection's role that turns off root's login, with and without its scenario."""

import shutil
from pathlib import Path

import pytest

from tests.compat import ansible_venv
from tests.differential.scenarios import WITH_INVENTORY, Case, play, steps, write_inventory
from tests.integration.ci.test_throwaway import cluster_in, failures, leftovers, provision, write

TEST = ("test", "--limit=!rocky")
pytestmark = [pytest.mark.cluster, pytest.mark.timeout(600)]

TESTINFRA = """
import os
from testinfra.utils.ansible_runner import AnsibleRunner

testinfra_hosts = AnsibleRunner(os.environ["MOLECULE_INVENTORY_FILE"]).get_hosts("all")

def test_steps(host):
    assert host.file("/etc/steps").content_string.split() == ["prepare", "converge", "side_effect"]
    assert "permitrootlogin no" in host.check_output("/usr/sbin/sshd -T")
    assert not host.file("/proc/net/if_inet6").exists or "::1" in host.check_output("ip a s lo")

def test_only_web(host):
    assert host.ansible.get_variables()["ssh_port"] == 2222
"""


@pytest.fixture(autouse=True)
def checkout(tmp_path, monkeypatch):
    shutil.copytree(Path(__file__).with_name("checkout"), tmp_path / "my checkout")
    monkeypatch.chdir(tmp_path / "my checkout/roles/harden")
    monkeypatch.setenv("PROVISION_DIR", str(tmp_path / "state"))


@pytest.mark.parametrize(
    "runner", ["provision", pytest.param("ansible-playbook", marks=pytest.mark.long)]
)
def test_a_scenario_fails_with_its_verify_playbook(runner, monkeypatch):
    monkeypatch.setenv("PATH", str(ansible_venv.program("ansible").parent), prepend=":")
    write("molecule/default/cleanup.yml", "- {hosts: web, gather_facts: false, tasks: [ping: ]}")
    assert "cannot be tested on rocky" in provision("test", expect=2)
    output = provision(*TEST, "--runner", runner, expect=2)
    assert "Debian 12 (bookworm) stands for platform web1" in output
    assert "platform rocky is not tested" in output
    assert "Find a mistake (molecule/default/verify.yml:5" in output
    assert [len(failures(name)) for name in ("idempotence", "verify", "step-cleanup")] == [0, 1, 0]
    assert not leftovers(cluster_in(output))


def test_a_scenario_runs_its_testinfra_tests_after_all_steps(monkeypatch):
    monkeypatch.setenv("VERIFIER", "testinfra")
    write("molecule/default/tests/test_default.py", TESTINFRA)
    assert "1 failed, 3 passed" in provision(*TEST, "molecule/default", expect=2)
    assert failures("verify") == ["test_only_web[ansible://db1]"]


def test_a_node_stays_manageable_without_the_login_of_root(tmp_path, monkeypatch):
    name = f"login-{abs(hash(tmp_path)) % 10**6}"
    monkeypatch.setenv("PROVISION_CLUSTER", name)

    def allow_only(user):
        settings = f"PermitRootLogin yes\\\\nAllowUsers {user}"
        script = f'printf "{settings}" >/etc/ssh/sshd_config.d/a.conf; systemctl reset-failed'
        provision("ssh", "1", f"sudo sh -c '{script}; systemctl restart ssh'")

    def user():
        return provision("ssh", "1", "id -un").split()[-1]

    try:
        output = provision("test", "tests/test.yml", "--on", name, "--plain", "--nodes=1")
        assert "the user is now provision" in output
        assert "cannot change to root" in provision(
            "up", "--no-install", "-e", "ansible_user=root", expect=2
        )
        allow_only("root")
        assert user() == "root"
        allow_only("provision")
        assert "the user is now provision" in provision("status", expect=2)
        allow_only("root")
        assert "the user is now root" in provision("up", "--no-install")
        allow_only("root provision")
        provision("up", "--no-install", "-e", "ansible_user=provision")
        provision("machine", "stop", "1")
        provision("up", "--no-install")
        assert user() == "provision"
    finally:
        provision("down", "--yes")


@pytest.mark.long
def test_a_kept_scenario_runs_the_handlers_that_a_failure_has_left():
    tasks = Path("tasks/main.yml").read_text()
    write("tasks/main.yml", f"{tasks}- fail:\n")
    kept = cluster_in(provision(*TEST, "--keep-on-failure", expect=2))
    try:
        write("tasks/main.yml", tasks)
        output = provision(*TEST, "--on", kept, "--no-tests")
        assert output.count("RUNNING HANDLER") == 2
        assert "passed, but no check has verified it" in output
    finally:
        provision("--cluster", kept, "down", "--yes")


@pytest.mark.long
def test_a_host_of_an_inventory_gets_a_stand_in_for_its_image(tmp_path, monkeypatch):
    address = {"ansible_connection": "community.docker.docker", "ansible_ssh_port": 1}
    files = {
        "molecule": steps("create", "converge", "verify", **WITH_INVENTORY),
        "site/hosts": {"web": {"hosts": {"one": {"container_image": "debian:12"}}}},
        "site/host_vars/one": address,
        "create": play(
            {"command": "mkdir {{ molecule_scenario_directory }}/machine"},
            {"set_fact": {"group": "created"}},
            write_inventory({"{{ group }}": {"hosts": {"one": address}}}),
        ),
        "converge": play({"ping": {}}, hosts="created"),
        "verify": play({"shell": "! which cron && ! which curl"}, hosts="web"),
        "test_web.py": "testinfra_hosts = ['ansible://web']\n"
        "def test_name(host): assert host.check_output('hostname') == 'one'",
        "test_skip.py": "import pytest\ndef test_nothing(host): pytest.skip()",
    }
    monkeypatch.chdir(Case(0, files).write(tmp_path / "project"))
    name = f"stand-in-{abs(hash(tmp_path)) % 10**6}"
    test = ("test", "molecule/default", "--on", name)
    try:
        assert "1 check on one; Debian 12 (bookworm) was a stand-in for debian:12" in provision(
            *test
        )
        assert not Path("molecule/default/machine").exists()
        assert "passed 1 check on one" in provision(*test, "--tests=molecule/default/test_web.py")
        skipping = ("--on", name, "--plain", "--tests=molecule/default/test_skip.py")
        assert "has verified nothing: 1 check skipped" in provision("test", *skipping, expect=2)
    finally:
        provision("--cluster", name, "down", "--yes")
