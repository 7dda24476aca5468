"""The controller reaches a real machine at its server's address, under both runners."""

import os
import re
import socket
import uuid

import pytest

from tests.compat import ansible_venv
from tests.integration.cluster.conftest import CommandLine

pytestmark = [pytest.mark.long, pytest.mark.scenario]

SERVER = "127.0.0.11"
HOSTS = """
localhost ansible_connection=local ansible_python_interpreter=/usr/bin/python3
[web]
web1.test ansible_host={server} ansible_port={port} ansible_user=deploy web_port={web_port}
[web:vars]
ansible_ssh_common_args=-J {server}:{port}
"""
PLAYBOOK = """
- hosts: all
  gather_facts: false
  tasks:
    - wait_for: {host: "{{ ansible_host }}", port: "{{ ansible_port }}", search_regex: OpenSSH}
      delegate_to: localhost
    - copy: {content: "{{ ansible_host }} {{ cluster_is_created }}", dest: /srv/page, mode: "644"}
      become: true
    - command: systemd-run --unit web python3 -m http.server -d /srv {{ web_port }}
      args: {creates: /run/systemd/transient/web.service}
      become: true
    - local_action: wait_for host={{ inventory_hostname }} port={{ web_port }} timeout=30
    - uri: {url: "http://{{ ansible_host }}:{{ web_port }}/page", return_content: true}
      delegate_to: localhost
      register: page
      failed_when: page.content != ansible_host ~ ' True'
    - shell: >
        scp -P {{ ansible_port }} deploy@{{ ansible_host }}:/srv/page copy &&
        ssh -p {{ ansible_port }} deploy@{{ inventory_hostname }} id -un
      delegate_to: localhost
      register: login
      changed_when: false
      failed_when: login.stdout != 'deploy'
    - name: Ask with curl
      command: curl -m 3 {{ ansible_host }}:{{ web_port }}
      delegate_to: localhost
      changed_when: false
      ignore_errors: true
"""


@pytest.fixture(scope="module")
def listeners():
    with socket.create_server((SERVER, 0)) as ssh, socket.create_server((SERVER, 0)) as web:
        yield ssh, web


@pytest.fixture(scope="module")
def kept(tmp_path_factory, listeners):
    kept = CommandLine(tmp_path_factory.mktemp("project"), f"t{uuid.uuid4().hex[:6]}")
    port, web_port = (listener.getsockname()[1] for listener in listeners)
    hosts = HOSTS.format(server=SERVER, port=port, web_port=web_port)
    (kept.folder / "hosts.ini").write_text(hosts)
    (kept.folder / "site.yml").write_text(PLAYBOOK)
    try:
        size = ("--cpus", "1", "--memory", "1024", "--driver", "docker")
        kept.run("up", "hosts.ini", "--rehearse", *size)
        yield kept
    finally:
        if kept.state.exists():
            kept.run("down", "--yes", expect=None)


@pytest.mark.parametrize("runner", ["ansible-playbook", "provision"])
def test_the_controller_reaches_the_machine_and_not_the_server(
    kept, listeners, runner, monkeypatch
):
    folder = ansible_venv.program("ansible-playbook").parent
    monkeypatch.setenv("PATH", f"{os.environ['PATH']}{os.pathsep}{folder}")
    options = ("--on", kept.cluster, "--runner", runner, "--no-idempotence")
    output = kept.run("rehearse", "site.yml", *options).stdout
    assert re.search("these tasks were kept from the real servers: (all: )?Ask with curl\n", output)
    for listener in listeners:
        listener.setblocking(False)
        with pytest.raises(BlockingIOError):
            listener.accept()
