"""The machines of a rehearsal have the inventory's logins, which a playbook can move and close."""

import subprocess
import textwrap
import uuid

import pytest

from tests.integration.cluster.conftest import CommandLine

pytestmark = [pytest.mark.long, pytest.mark.scenario]

PASSWORDS = ("for-sudo 7'x", "for-ssh-8")
SERVER = "ansible_host=198.51.100.11 ansible_port=2200"
HOSTS = f"""
web {SERVER} ansible_user=deploy ansible_sudo_pass="{PASSWORDS[0]}"
app {SERVER} ansible_user=admin ansible_password={PASSWORDS[1]}
db ansible_host=198.51.100.12 ansible_ssh_private_key_file=missing
"""
TEAMS_KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAABAgMEBQYHCAkKCwwNDg8QERITFBUWFxgZGhscHR4f team"
HARDENING = f"""
- hosts: db
  remote_user: first
  become: true
  gather_facts: false
  tasks:
    - user: {{name: later, shell: /bin/bash}}
    - authorized_key: {{user: later, key: "{TEAMS_KEY}"}}
- hosts: db
  remote_user: later
  gather_facts: false
  tasks:
    - ping:
- hosts: web
  become: true
  gather_facts: false
  tasks:
    - authorized_key: {{user: deploy, key: "{TEAMS_KEY}", exclusive: true}}
    - copy:
        dest: /etc/ssh/sshd_config
        content: "Port 2222\\nUsePAM yes\\nPermitRootLogin no\\nAllowUsers deploy admin\\n"
      notify: Reload
  handlers:
    - name: Reload
      service: {{name: ssh, state: reloaded}}
"""


@pytest.fixture(scope="module")
def kept(tmp_path_factory):
    kept = CommandLine(tmp_path_factory.mktemp("project"), f"t{uuid.uuid4().hex[:6]}")
    (kept.folder / "hosts.ini").write_text(HOSTS)
    try:
        size = ("--cpus", "1", "--memory", "1024", "--driver", "docker")
        kept.run("up", "hosts.ini", "--rehearse", *size)
        yield kept
    finally:
        if kept.state.exists():
            kept.run("down", "--yes", expect=None)


def rehearse(kept, playbook, *options, expect=0):
    (kept.folder / "site.yml").write_text(textwrap.dedent(playbook))
    result = kept.run("rehearse", "site.yml", "--on", kept.cluster, *options, expect=expect)
    return result.stdout + result.stderr


def shell(host, command):
    return f"""
    - hosts: {host}
      become: true
      gather_facts: false
      tasks:
        - shell: {command}
    """


def test_the_logins_have_their_port_and_need_their_passwords(kept):
    output = kept.run(
        "run", "web", "-m", "shell", "-a", "echo $USER $SSH_CONNECTION; sudo -n true", expect=2
    ).stdout
    assert "deploy " in output
    assert " 2200" in output
    assert "a password is required" in output
    assert "root" in kept.run("run", "web,app", "--become", "-a", "id -un").stdout
    for file in (file for file in kept.state.rglob("*") if file.is_file()):
        assert not any(password.encode() in file.read_bytes() for password in PASSWORDS), file


def test_a_hardening_passes_and_its_assumptions_are_named(kept):
    output = rehearse(kept, HARDENING)
    assert "on web, the rehearsal has followed sshd from port 2200 to 2222" in output
    assert "gives to deploy" in output
    assert "gives to later" in output


def test_the_commands_keep_working_and_up_undoes_nothing(kept):
    subprocess.run(["docker", "stop", f"{kept.cluster}.web"], check=True, capture_output=True)
    kept.run("up")
    assert " 2222" in kept.run("ssh", "web", "echo $SSH_CONNECTION").stdout
    keys = kept.run("run", "web", "-a", "cat .ssh/authorized_keys").stdout
    assert TEAMS_KEY in keys
    assert "provision-" not in keys


def test_play_follows_sshd(kept):
    move = "sed -i s/2222/2223/ /etc/ssh/sshd_config; systemctl restart ssh"
    (kept.folder / "move.yml").write_text(textwrap.dedent(shell("web", move)))
    kept.run("play", "move.yml")
    assert " 2223" in kept.run("ssh", "web", "echo $SSH_CONNECTION").stdout


def test_closed_logins_fail_with_their_causes(kept):
    command = "echo admin:other | chpasswd; gpasswd -d deploy sudo"
    output = rehearse(kept, shell("web", command), "--no-idempotence", expect=2)
    assert "as it would on the servers" in output
    assert "deploy on web: " in output
    assert "admin on app: the password has changed" in output
    assert not any(password in output for password in PASSWORDS)


def test_a_stopped_sshd_is_a_lockout(kept):
    playbook = shell("db\n      remote_user: first", "systemctl stop ssh")
    assert "first on db: sshd does not run" in rehearse(kept, playbook, expect=2)
