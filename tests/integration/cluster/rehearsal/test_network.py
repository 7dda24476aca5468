"""The names and addresses of an inventory lead to the machines of a rehearsal with a swarm.

The tests send packets to a server's address only after the route has shown that it is a machine's.
"""

import json
import uuid

import pytest

from tests.integration.cluster.conftest import CommandLine
from tests.waiting import eventually

pytestmark = [pytest.mark.long, pytest.mark.scenario]

WEB, DB = "web.shop.test", "db"
HOSTS = f"""
[swarm_managers]
{WEB} ansible_host=198.51.100.11 private_ip=198.51.100.139
[swarm_workers]
{DB} ansible_host=198.51.100.12 private_ip=198.51.100.140 ipv6=2001:db8::12
[others]
old.shop.test ansible_host=198.51.100.13
[all:vars]
ansible_user=root
machine_allowed=10.7.0.0/16
"""
SITE = """
- hosts: all
  tasks:
    - assert:
        that:
          - ansible_default_ipv4.address == ansible_host
          - ansible_eth0.ipv4.address == ansible_host
          - ansible_fqdn in (inventory_hostname, inventory_hostname_short ~ '.new.test')
    - hostname: {name: "{{ inventory_hostname_short }}.new.test"}
    - copy: {dest: /etc/hosts, content: "127.0.0.1 localhost {{ ansible_nodename }}"}
    - copy:
        dest: /root/rules
        content: |
          *filter
          -A INPUT -i lo -j ACCEPT
          -A INPUT -m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT
          -A INPUT -s {{ ansible_default_ipv4.gateway }} -j ACCEPT
          {% for host in ansible_play_hosts %}
          -A INPUT -s {{ hostvars[host].private_ip }} -j ACCEPT
          {% endfor %}
          -A INPUT -j DROP
          COMMIT
    - command: iptables-restore --noflush /root/rules
"""


@pytest.fixture(scope="module")
def cli(tmp_path_factory):
    cli = CommandLine(tmp_path_factory.mktemp("network"), f"net-{uuid.uuid4().hex[:8]}")
    (cli.folder / "hosts.ini").write_text(HOSTS)
    (cli.folder / "site.yml").write_text(SITE)
    try:
        size = ("--cpus", "1", "--memory", "1024")
        cli.run("up", "hosts.ini", "--rehearse", "--limit", "!others", *size)
        yield cli
    finally:
        cli.run("down", "--yes", expect=None)


def on(cli, machine, command):
    return cli.run("ssh", machine, f"{command} 2>&1", expect=None).stdout.strip()


def is_closed(cli, address):
    return "No route to host" in on(cli, WEB, f"ip route get {address}")


def leads_to_db(cli, address):
    machine = cli.run("machine", "ip", DB).stdout.strip()
    return f"via {machine} " in on(cli, WEB, f"ip route get {address}")


def test_addresses_lead_to_machines_and_the_rest_is_closed(cli):
    assert leads_to_db(cli, "198.51.100.140")
    assert " 2001:db8::12/" in on(cli, DB, "ip -o address")
    closed = [is_closed(cli, address) for address in ("198.51.100.13", "10.6.0.9", "10.7.0.9")]
    assert closed == [True, True, False]


def test_the_cluster_works_with_new_host_names_and_a_firewall_for_private_addresses(cli):
    cli.run("play", "site.yml", "--limit", "!others")
    cli.run("bootstrap")
    on(cli, DB, "hostname db.other.test")
    cli.run("verify")


def test_containers_in_all_networks_know_the_names(cli):
    networks = "docker network create own; docker network create -d overlay --attachable wide"
    on(cli, WEB, networks)
    for name in ("bridge", "own", "wide"):
        lookup = (
            f"docker run --rm --net {name} --entrypoint busybox provision/probe:1 nslookup {DB}"
        )
        assert "198.51.100.12" in on(cli, WEB, lookup)


def test_a_later_up_follows_the_inventory_and_a_restart_keeps_it(cli):
    (cli.folder / "hosts.ini").write_text(HOSTS.replace(".140", ".141"))
    cli.run("up", "--yes")
    assert "198.51.100.140" not in on(cli, DB, "ip address")
    assert "rehearsal" not in on(cli, WEB, "cat /etc/hosts")
    on(cli, WEB, "echo 127.0.0.1 localhost own-line > /etc/hosts")
    cli.run("machine", "restart", WEB, "--yes")
    assert "own-line" in on(cli, WEB, "cat /etc/hosts")
    eventually(lambda: leads_to_db(cli, "198.51.100.141"))
    assert on(cli, WEB, f"getent hosts {DB}").split()[0] == "198.51.100.12"
    report = json.loads(on(cli, WEB, "cat /run/provision-rehearsal-network/report.json"))
    assert not any(report.values())
