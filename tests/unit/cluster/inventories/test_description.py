"""An inventory says which servers a rehearsal has to imitate."""

import pytest

from provision.cluster.inventories import description
from provision.errors import UsageError
from provision.inventory import load_inventory
from provision.runner.options import RunOptions


@pytest.fixture
def describe(project):
    def describe(hosts, files=None, **options):
        for name, text in (files or {}).items():
            project.write(name, text)
        inventory = load_inventory([project.write("hosts.ini", hosts)])
        return {server.name: server for server in description.describe(inventory, **options)}

    return describe


def test_a_server_has_the_login_names_and_addresses_of_its_host(describe):
    line = "Web1.shop.test ansible_host=192.0.2.1 ansible_port=2200 ansible_user=deploy"
    server = describe(f"{line} private_ip=10.0.0.1/24")["Web1.shop.test"]
    assert (server.port, server.users) == (2200, {"Web1.shop.test": "deploy"})
    assert server.names == ("web1.shop.test",)
    assert server.addresses == {"192.0.2.1": "ansible_host", "10.0.0.1": "private_ip"}


def test_the_user_of_ansible_cfg_applies_unless_the_host_has_one(describe):
    servers = describe("a\nb ansible_user=own", defaults=RunOptions(remote_user="admin"))
    assert [server.users for server in servers.values()] == [{"a": "admin"}, {"b": "own"}]


def test_the_ssh_configuration_adds_the_address_port_and_user(describe, project):
    config = project.write("ssh.cfg", "Host a\n HostName 192.0.2.7\n Port 2207\n User ops\n")
    hosts = f"a ansible_ssh_common_args='-F {config}'\nb ansible_ssh_common_args='-F missing'"
    servers = describe(hosts, login_of=description.configured_login)
    assert (servers["a"].port, servers["a"].users) == (2207, {"a": "ops"})
    assert list(servers["a"].addresses) == ["192.0.2.7"]
    assert (servers["b"].address, servers["b"].port) == ("b", 22)


def test_two_names_for_one_server_share_a_machine_which_has_the_nodes_name(describe):
    hosts = "[db]\ndb ansible_host=192.0.2.1\n[swarm_managers]\nweb ansible_host=192.0.2.1"
    assert {name: server.hosts for name, server in describe(hosts).items()} == {
        "web": ("db", "web")
    }


@pytest.mark.parametrize(
    "difference", ["ansible_port=2201", "ansible_ssh_common_args='-J other.test'"]
)
def test_servers_behind_one_address_get_two_machines_and_neither_owns_it(describe, difference):
    servers = describe(f"a ansible_host=10.0.0.1\nb ansible_host=10.0.0.1 {difference}")
    assert {name: server.addresses for name, server in servers.items()} == {"a": {}, "b": {}}


@pytest.mark.parametrize("placeholder", ["x.x.x.x", "<YOUR_IP>", "0.0.0.0"])
def test_a_placeholder_does_not_make_hosts_one_server(describe, placeholder):
    assert len(describe(f"a ansible_host={placeholder}\nb ansible_host={placeholder}")) == 2


@pytest.mark.parametrize(
    ("variables", "reason"),
    [
        ("ansible_connection=winrm", "reached by winrm"),
        ("ansible_connection=community.docker.docker", "reached by docker"),
        ("ansible_connection=local", "would change this machine"),
        ("ansible_network_os=ios", "network device"),
        ("ansible_shell_type=powershell", "Windows"),
    ],
)
def test_a_host_that_no_machine_can_imitate_says_why(describe, variables, reason):
    servers = describe(f"a {variables}\nb ansible_shell_type=sh")
    assert reason in servers["a"].absence
    assert not servers["b"].absence


def test_a_limit_leaves_out_a_server_only_if_it_selects_none_of_its_names(describe):
    servers = describe("a ansible_host=192.0.2.1\nb ansible_host=192.0.2.1\nc", limit="b")
    assert [bool(server.absence) for server in servers.values()] == [False, True]


def test_the_controller_is_no_server_but_a_forwarded_port_is(describe):
    assert list(describe("localhost ansible_connection=local\n127.0.0.1:2222")) == [
        "host-127-0-0-1"
    ]
    assert list(describe("localhost\nweb")) == ["web"]


@pytest.mark.parametrize(
    ("files", "expected"),
    [
        ({"host_vars/a.yml": "wireguard_ip: 10.8.0.1"}, {"a": ["10.8.0.1"]}),
        ({"host_vars/a.yml": "net: {eth1: {ipv6: '2001:db8::1'}}"}, {"a": ["2001:db8::1"]}),
        ({"host_vars/a.yml": "mysql_bind_address: 10.0.0.1"}, {"a": ["10.0.0.1"]}),
        ({"host_vars/a.yml": "db_ip: 10.0.0.9\ngateway_ip: 10.0.0.254"}, {}),
        ({"host_vars/a.yml": "subnet_address: 10.0.0.0/24\nlisten: 0.0.0.0"}, {}),
        ({"host_vars/a.yml": "version: 1.2.3.4"}, {}),
        ({"group_vars/all.yml": "private_ip: 10.0.0.1"}, {}),
        ({"group_vars/all.yml": "ips: {a: 10.0.0.1}"}, {"a": ["10.0.0.1"]}),
        (
            {"group_vars/all.yml": "private_ip: '10.0.0.{{ number }}'"},
            {"a": ["10.0.0.1"], "b": ["10.0.0.2"]},
        ),
        (
            {"host_vars/a.yml": "cache_ip: 10.0.0.2", "host_vars/b.yml": "private_ip: 10.0.0.2"},
            {"b": ["10.0.0.2"]},
        ),
        (
            {"host_vars/a.yml": "private_ip: 10.0.0.1\nmachine_addresses: [10.0.0.7]"},
            {"a": ["10.0.0.7"]},
        ),
    ],
)
def test_an_address_in_a_variable_counts_if_it_belongs_to_one_host(describe, files, expected):
    servers = describe("a number=1\nb number=2", files).values()
    assert {server.name: list(server.addresses) for server in servers if server.addresses} == (
        expected
    )


def test_the_search_for_addresses_runs_no_lookup_of_another_variable(describe, project):
    describe("a", {"group_vars/all.yml": "token: \"{{ lookup('pipe', 'touch ran') }}\""})
    assert not (project.folder / "ran").exists()


def test_a_declared_address_has_to_be_one(describe):
    with pytest.raises(UsageError, match="machine_addresses of a has 'web'"):
        describe("a machine_addresses=web")
