"""No command makes an existing server a node before the user has agreed to it."""

import io
import subprocess
from pathlib import Path

import pytest

from provision.cluster.model.request import ClusterRequest
from provision.cluster.servers import read_servers
from provision.cluster.up import up
from provision.data.rebuild_steps import ReadBackup
from provision.errors import UsageError
from provision.machines import host_keys, ssh_files
from provision.machines.ssh_greeting import fingerprint
from provision.machines.ssh_login import Attempt
from tests.simulator.driver import Driver
from tests.simulator.machines import Machine

ALL_MACHINES = Driver.machines


def new_key():
    return " ".join(ssh_files.public_key_line(ssh_files.new_private_key(), "").split()[:2])


@pytest.fixture
def site(unformed, monkeypatch):
    """Return a lab with the server lab-db, whose host key is not in known_hosts."""
    lab = unformed
    lab.contact = host_keys.Contact(new_key(), is_known=False)
    monkeypatch.setattr(host_keys, "first_contact", lambda *_, **__: lab.contact)
    server = lab.machines["lab-db"] = Machine(lab, "lab-db", 101)
    lab.adopted = []
    create, machines = Driver.create, Driver.machines

    def adopt(driver, cluster, spec, progress):
        lab.adopted.append(spec)
        return create(driver, cluster, spec, progress)

    monkeypatch.setattr(Driver, "create", adopt)
    monkeypatch.setattr(Driver, "machines", lambda *a: machines(*a) if lab.adopted else [])
    Path("hosts.ini").write_text(
        f"[databases]\nlab-db ansible_host={server.address} ansible_user=root "
        f"cluster_address={server.address}\n"
    )
    return lab


def on_terminal(monkeypatch, answer, before_answer=lambda: None):
    class Terminal(io.StringIO):
        def isatty(self):
            return True

        def readline(self, *arguments):
            before_answer()
            return super().readline(*arguments)

    monkeypatch.setattr("sys.stdin", Terminal(f"{answer}\n"))


COMMANDS = [
    "up hosts.ini",
    "up hosts.ini --no-install",
    "machine create --driver static --ip 127.0.0.101 --ssh-user root lab-db",
]


@pytest.mark.parametrize("line", COMMANDS)
def test_a_script_needs_yes_to_adopt_a_server(site, line):
    with site.unchanged():
        output = site.run(line, 2)
    assert "will be adopted: existing server lab-db (root at " in output
    assert f"unknown host key ssh-ed25519 {fingerprint(site.contact.key)}" in output
    assert "use --yes" in output
    assert not site.adopted

    assert fingerprint(site.contact.key) in site.run(f"{line} --yes")
    assert [spec.options["host-key"] for spec in site.adopted] == [site.contact.key]
    site.run(line)


@pytest.mark.parametrize("line", COMMANDS)
@pytest.mark.parametrize("answer", ["y", "n"])
def test_a_person_is_asked_once(site, monkeypatch, line, answer):
    on_terminal(monkeypatch, answer)
    code, output = site.attempt(line)
    assert output.count("Adopt the existing server lab-db, and trust the unknown host key?") == 1
    assert (code == 0) == bool(site.adopted) == (answer == "y"), output


@pytest.mark.parametrize("line", COMMANDS)
def test_only_the_key_that_was_shown_is_trusted(site, monkeypatch, line):
    def replace_key():
        site.contact = host_keys.Contact(new_key(), is_known=False)

    on_terminal(monkeypatch, "y", replace_key)
    assert "have changed since the plan" in site.run(line, 1)
    assert not site.adopted


def test_a_server_with_a_known_key_needs_consent_too(site):
    site.contact = host_keys.Contact(site.contact.key, is_known=True)
    Path("provision.yaml").write_text("name: lab\nservers: [hosts.ini]")
    output = site.run("up", 2)
    assert "will be adopted: existing server lab-db" in output
    assert "--rehearse" in output
    assert "unknown host key" not in output


def test_a_program_has_to_approve_an_adoption(site):
    request, plans = ClusterRequest(named=read_servers(["hosts.ini"])), []
    with pytest.raises(UsageError, match="would adopt these existing servers: lab-db"):
        up(site.store.root, "lab", request, driver=None)
    assert not site.adopted
    up(site.store.root, "lab", request, driver=None, approve=plans.append)
    assert [plan.nodes("adopt")[0] for plan in plans] == ["lab-db"]
    assert site.adopted


@pytest.mark.parametrize("variable", ["ansible_password", "ansible_become_password"])
@pytest.mark.parametrize("command", ["plan", "up"])
def test_only_a_trusted_server_gets_a_password(site, command, variable):
    text = Path("hosts.ini").read_text().replace("=root", f"=ops {variable}=secret")
    Path("hosts.ini").write_text(text)
    code, output = site.attempt(f"{command} hosts.ini")
    assert code and "no password was sent" in output
    assert not site.seen("^lab-db")
    site.contact = host_keys.Contact(site.contact.key, is_known=True)
    assert "no password was sent" not in site.attempt(f"{command} hosts.ini")[1]
    site.contact = host_keys.Contact(site.contact.key, is_known=False)
    site.run(f"{command} hosts.ini --yes")
    assert site.seen("^lab-db")


def test_a_destination_with_an_unknown_key_gets_no_login_password(site):
    refused_login = Attempt(subprocess.CompletedProcess([], 255, "", ""), "")
    site.contact = host_keys.Contact(site.contact.key, False, refused_login)
    assert "no password was sent" in site.run("up ops@127.0.0.1 -e ansible_password=secret", 1)


@pytest.mark.usefixtures("repository")
@pytest.mark.parametrize("step", ["question", "check of the backup"])
def test_a_rebuild_trusts_only_the_key_that_was_shown(site, monkeypatch, step):
    def replace_key(*_):
        site.contact = host_keys.Contact(new_key(), is_known=False)

    with monkeypatch.context() as patch:
        patch.delitem(site.machines, "lab-db")
        patch.setattr(Driver, "machines", ALL_MACHINES)
        site.form(nodes=1)
        site.run("cluster backup")
        site.run("down --yes")
    site.adopted.clear()
    if step == "question":
        on_terminal(monkeypatch, "y", replace_key)
    else:
        on_terminal(monkeypatch, "y")
        monkeypatch.setattr(ReadBackup, "run", replace_key)
    assert "have changed since the plan" in site.run("cluster restore hosts.ini", 1)
    assert not site.adopted
