"""The programs that set up the network of a rehearsal's machines.

The machines, a container and the outside world are network namespaces without a link to this host.
"""

import json
import os
import subprocess
import sys
from contextlib import ExitStack

import pytest

from provision.cluster.rehearsal import network, network_addresses
from provision.cluster.rehearsal.network_exceptions import Exceptions
from provision.inventory.rehearsal import Rehearsal, Server
from provision.resources import resource
from tests.waiting import eventually

PROGRAMS = resource("playbooks", "rehearsal", "files", "network")
ENVIRONMENT = {"PATH": f"{os.environ['PATH']}:/usr/sbin:/sbin", "PYTHON": sys.executable}
IS_ROOT = os.geteuid() == 0
MACHINES = {"web": "172.30.5.11", "db": "172.30.5.12"}
NAME_SERVER, MIRROR, OUTSIDE, ABSENT = "203.0.113.53", "203.0.113.80", "203.0.113.9", "203.0.113.7"


def server(name, number, **more):
    addresses = {f"192.0.2.{number}": "ansible_host", f"198.51.100.{number}": "private_ip"}
    addresses |= {f"2001:db8::{number}": "ipv6", **more}
    names = (name, f"{name}.shop.test")
    return Server(
        name=name, hosts=(name,), address=f"192.0.2.{number}", names=names, addresses=addresses
    )


SERVERS = (
    server("web", 11),
    server("db", 12, **{MIRROR: "mirror_side_ip"}),
    Server(
        name="old",
        hosts=("old",),
        address=ABSENT,
        names=("old.shop.test",),
        addresses={ABSENT: "ansible_host"},
        absence="the limit leaves it out",
    ),
)

# It tells each client its place and the client's address. As a name server, it knows every name.
LISTENER = f"""
import select, socket, sys
both = dict(family=socket.AF_INET6, dualstack_ipv6=True)
ports = [socket.create_server(("", port), **both) for port in (80, 81)]
dns = socket.socket(type=socket.SOCK_DGRAM)
dns.bind(("{NAME_SERVER}" if sys.argv[1] == "world" else "", 53))
print(flush=True)
while True:
    for ready in select.select([*ports, dns], [], [])[0]:
        if ready is dns:
            query, client = dns.recvfrom(512)
            record = bytes.fromhex("c00c00010001000000050004") + socket.inet_aton("{OUTSIDE}")
            header = query[:2] + bytes.fromhex("81800001000100000000")
            dns.sendto(header + query[12:] + record, client)
        else:
            connection, client = ready.accept()
            connection.sendall(f"{{sys.argv[1]}} {{client[0].removeprefix('::ffff:')}}".encode())
            connection.close()
"""
CONNECT = """
import socket, sys
_, address, port, source = sys.argv
try:
    connection = socket.create_connection((address, port), 20, (source, 0) if source else None)
    print(connection.recv(99).decode())
except OSError as error:
    print(error.strerror)
"""
AS_CONTROLLER = """
import socket, sys
from provision.agent.guard import active, sockets, table
machine_address, wanted, *addresses = sys.argv[1:]
machine = table.Machine(machine_address, 22, machine_address, server_addresses=addresses)
server = table.Server(["web"], addresses[0], 22, addresses, machine=machine)
active.table = table.Table([server], table.Settings())
sockets.install()
socket.create_connection((wanted, 82), 20)
"""
RESOLVE = """
import socket, sys
try:
    print(socket.gethostbyname(sys.argv[1]))
except OSError:
    print("unknown")
"""
PREPARE = """
import configure, json, keeper, sys
settings = json.load(sys.stdin)
keeper.save(f"{keeper.STATE}/original.json", configure.original_network(settings))
keeper.save(f"{keeper.STATE}/settings.json", settings)
"""


class Namespace:
    def __init__(self, stack, parent=None):
        self._stack, self._enter = stack, parent._enter if parent else []
        user = [] if parent or IS_ROOT else ["--map-root-user"]
        self.pid = self.start("unshare", *user, "-nm", "sh", "-c", "echo; exec cat").pid
        self._enter = ["nsenter", "-n", "-m", f"--target={self.pid}"]
        self._enter += [] if IS_ROOT else ["-U", "--preserve-credentials"]

    def start(self, *command, wait=True):
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        process = subprocess.Popen([*self._enter, *command], env=ENVIRONMENT, **pipes)
        self._stack.enter_context(process)
        self._stack.callback(process.kill)
        assert not wait or process.stdout.readline(), "this system allows no user namespaces"
        return process

    def run(self, *command, stdin=""):
        result = subprocess.run(
            [*self._enter, *command], input=stdin, env=ENVIRONMENT, capture_output=True, text=True
        )
        return (result.stdout + result.stderr).strip()

    def sh(self, script):
        assert self.run("sh", "-ec", script) == ""

    def connect(self, address, port=80, source=""):
        return self.run(sys.executable, "-ISc", CONNECT, address, str(port), source)

    def resolve(self, name):
        return self.run(sys.executable, "-ISc", RESOLVE, name)

    def is_closed(self, address):
        return "No route to host" in self.run("ip", "route", "get", address)

    def attach(self, child, bridge, address, gateway="", name="eth0"):
        link = f"{name}-{child.pid}"
        self.sh(f"ip link add {link} up master {bridge} type veth peer {name} netns {child.pid}")
        child.sh(f"ip link set lo up; ip link set {name} up; ip addr add {address}/24 dev {name}")
        if gateway:
            child.sh(f"ip route add default via {gateway}")


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    folder = tmp_path_factory.mktemp("network")
    (folder / "resolv.conf").write_text(f"nameserver {NAME_SERVER}\nsearch office.test\n")
    (folder / "nsswitch.conf").write_text("hosts: dns\n")
    with ExitStack() as stack:
        world = Namespace(stack)
        world.sh(
            f"cd '{folder}'; for file in *.conf; do mount --bind $file /etc/$file; done\n"
            "ip link set lo up; ip link add br0 up type bridge\n"
            "ip address add 172.30.5.1/24 dev br0; ip route add local 203.0.113.0/24 dev lo\n"
            f"ip address add {NAME_SERVER} dev lo; ip address add 10.9.9.9 dev lo"
        )
        places = {"world": world}
        for name, address in MACHINES.items():
            machine = places[name] = Namespace(stack, world)
            if name == "db":  # Like a VM, it has another interface for its default route.
                world.sh("ip link add nat up type bridge; ip address add 172.30.6.1/24 dev nat")
                world.attach(machine, "nat", "172.30.6.12", "172.30.6.1")
                world.attach(machine, "br0", address, name="eth1")
            else:
                world.attach(machine, "br0", address, "172.30.5.1")
            machine.sh(
                "for folder in /var/lib /run /etc/apt; do mount -t tmpfs tmpfs $folder; done\n"
                f"echo 'deb http://{MIRROR}/debian stable main' > /etc/apt/sources.list\n"
                "echo 1 > /proc/sys/net/ipv4/conf/all/rp_filter"
            )
            opened = Exceptions(networks=("10.7.0.0/16", "203.0.113.0/24"))
            settings = network.settings(
                next(s for s in SERVERS if s.name == name),
                Rehearsal(folder, SERVERS),
                MACHINES,
                opened,
                links={"eth1": "", "enp0s8": f"198.51.100.{address[-2:]}"},
            )
            python = ("env", f"PYTHONPATH={PROGRAMS}", sys.executable, "-BS")
            assert machine.run(*python, "-c", PREPARE, stdin=json.dumps(settings)) == ""
            machine.start(*python, f"{PROGRAMS}/keeper.py", wait=False)
        for name, place in places.items():
            place.start(sys.executable, "-ISc", LISTENER, name)
        for name in MACHINES:
            eventually(lambda name=name: report(places[name]).startswith("{"))
        places["container"] = Namespace(stack, places["web"])
        places["web"].sh(
            "ip link add docker0 up type bridge; ip address add 172.17.0.1/24 dev docker0\n"
            "echo 1 > /proc/sys/net/ipv4/ip_forward\n"
            "iptables -t nat -A POSTROUTING -s 172.17.0.0/24 ! -o docker0 -j MASQUERADE"
        )
        places["web"].attach(places["container"], "docker0", "172.17.0.2", "172.17.0.1")
        yield places


def report(machine):
    return machine.run("cat", "/run/provision-rehearsal-network/report.json")


@pytest.mark.parametrize("place", ["web", "container"])
@pytest.mark.parametrize("network", ["192.0.2.", "198.51.100."])
def test_an_address_leads_to_its_machine_from_the_matching_address(lab, place, network):
    assert lab[place].connect(f"{network}12") == f"db {network}11"


@pytest.mark.root  # New kernels let no other user overwrite packets.
@pytest.mark.parametrize(
    "rule",
    [
        "POSTROUTING -t nat -s 192.0.2.0/24 ! -o docker0 -j MASQUERADE",
        "PREROUTING -t mangle -d 192.0.2.12 ! -i docker0 -j DROP",
    ],
)
def test_the_hosts_rules_for_a_network_with_the_same_addresses_do_not_apply(lab, rule):
    lab["world"].sh(f"iptables -A {rule}")
    try:
        assert lab["web"].connect("192.0.2.12") == "db 192.0.2.11"
    finally:
        lab["world"].sh(f"iptables -D {rule}")


def test_the_controller_reaches_a_service_at_the_address_that_it_has_asked_for(lab):
    def connect(address):
        addresses = network_addresses.added(SERVERS[0])
        return lab["world"].run(
            sys.executable, "-c", AS_CONTROLLER, MACHINES["web"], address, *addresses
        )

    service = "import socket; s = socket.create_server(('198.51.100.11', 82)); print(); input()"
    lab["web"].start(sys.executable, "-uISc", service)
    assert connect("198.51.100.11") == ""
    assert "Connection refused" in connect("192.0.2.11")


def test_a_machine_gets_the_interfaces_that_it_lacks(lab):
    assert "inet 198.51.100.11/24" in lab["web"].run("ip", "address", "show", "enp0s8")
    assert json.loads(report(lab["web"]))["interfaces"] == ["eth1", "enp0s8"]
    assert json.loads(report(lab["db"]))["interfaces"] == ["enp0s8"]


def test_a_floating_address_leads_to_the_machine_that_has_it(lab):
    lab["db"].sh("ip address add 192.0.2.100/32 dev enp0s8")
    assert lab["web"].connect("192.0.2.100") == "db 192.0.2.11"
    assert lab["container"].connect("192.0.2.100").startswith("db ")
    lab["db"].sh("ip address delete 192.0.2.100/32 dev enp0s8")
    assert lab["web"].connect("192.0.2.101") == "No route to host"


@pytest.mark.root  # New kernels let no other user overwrite packets.
@pytest.mark.parametrize(
    ("source", "office"),
    [("10.50.0.7", "10.50.0.7/32"), ("10.50.0.0/16", "10.50.0.0/16"), ("192.0.2.12", "")],
)
def test_a_firewall_sees_the_controller_where_it_allows_ssh(lab, source, office):
    rules = [
        f"INPUT -p tcp -s {source} -m multiport --dports 22,81 -j ACCEPT",
        "INPUT -p tcp --dport 81 -j REJECT",
    ]
    lab["web"].sh("; ".join(f"iptables -A {rule}" for rule in rules))
    try:
        eventually(lambda: json.loads(report(lab["web"]))["office"] == office)
        answer = "web 172.30.5.1" if office else "Connection refused"
        assert lab["world"].connect(MACHINES["web"], 81) == answer
    finally:
        lab["web"].sh("; ".join(f"iptables -D {rule}" for rule in rules))
    eventually(lambda: not json.loads(report(lab["web"]))["office"])


@pytest.mark.parametrize(
    ("interface", "entrance", "answer"),
    [("eth1", "eth1", "web 172.30.5.1"), ("enp0s8", "", "timed out")],
)
def test_the_controller_enters_where_a_firewall_allows_ssh_unless_that_is_the_private_side(
    lab, interface, entrance, answer
):
    assert lab["world"].connect(MACHINES["web"], 81) == "web 172.30.5.1"
    rules = [
        f"INPUT -p tcp -i {interface} -m multiport --dports 22,81 -j ACCEPT",
        "INPUT -p tcp --dport 81 -j DROP",
    ]
    lab["web"].sh("; ".join(f"iptables -A {rule}" for rule in rules))
    try:
        eventually(lambda: json.loads(report(lab["web"]))["entrance"] == entrance)
        code = "import socket; print(socket.create_connection(('172.30.5.11', 81), 3).recv(99))"
        assert answer in lab["world"].run(sys.executable, "-ISc", code)
    finally:
        lab["web"].sh("; ".join(f"iptables -D {rule}" for rule in rules))
    eventually(lambda: not json.loads(report(lab["web"]))["entrance"])
    assert " mode bridge " in lab["web"].run("ip", "-d", "link", "show", interface)


@pytest.mark.parametrize(
    ("rules", "entrance"),
    [
        (["-A ufw-user-input -i ens3 -p tcp -m tcp --dport 22 -j ACCEPT"], "ens3"),
        (['iifname { "wg0", "ens3" } tcp dport 22 accept'], "ens3"),
        (["-A INPUT ! -i ens3 -p tcp --dport 22 -j ACCEPT"], ""),
        (["-A INPUT -i ens3 -p tcp --dport 80 -j ACCEPT"], ""),
        (["-A FORWARD -i ens3 -p tcp --dport 22 -j ACCEPT"], ""),
        (['iifname "ens3" tcp dport 22 accept', "tcp dport 22 accept"], ""),
    ],
)
def test_only_a_rule_for_ssh_names_the_entrance(rules, entrance):
    code = "import office, sys; print(office.entrance(sys.argv[1:], {'22'}, ['ens3']))"
    command = [sys.executable, "-BSc", code, *rules]
    output = subprocess.check_output(command, env={"PYTHONPATH": str(PROGRAMS)}, text=True)
    assert output.strip() == entrance


@pytest.mark.parametrize(
    ("rules", "network"),
    [
        (["tcp dport { 22, 80 } ip saddr { 192.0.2.12, 10.5.0.0/24 } accept"], "10.5.0.0/24"),
        (["-A ufw-user-input -s 192.0.2.0/24 -j ACCEPT"], "192.0.2.0/24"),
        (
            ['iifname "ens3" tcp dport 22 accept', "ip saddr 10.5.0.1 tcp dport 22 accept"],
            "10.5.0.1/32",
        ),
        (["-A ufw-user-input -s 10.5.0.0/24 -j ACCEPT"], None),
        (["-A INPUT -s 10.5.0.1/32 -p tcp --dport 22 -j DROP"], None),
        (["-A INPUT -s 10.5.0.1/32 -p udp --dport 22 -j ACCEPT"], None),
        (["-A INPUT -s 192.0.2.0/24 -p tcp --dport 5432 -j ACCEPT"], None),
        (["ip saddr 10.5.0.1 tcp dport 22 accept", "tcp dport 22 accept"], None),
    ],
)
def test_only_a_rule_for_ssh_names_the_office(rules, network):
    code = (
        "import office, sys; print(office.find(sys.argv[3:], {'22'}, sys.argv[1], sys.argv[1:3]))"
    )
    command = [sys.executable, "-BSc", code, "192.0.2.11", "192.0.2.12", *rules]
    output = subprocess.check_output(command, env={"PYTHONPATH": str(PROGRAMS)}, text=True)
    assert output.startswith(f"('{network}'" if network else "None")


def test_an_ipv6_address_leads_to_its_machine(lab):
    eventually(lambda: lab["web"].connect("2001:db8::12") == "db 2001:db8::11")


@pytest.mark.parametrize("place", ["web", "container"])
@pytest.mark.parametrize(
    ("name", "address"),
    [
        ("db", "192.0.2.12"),
        ("DB.shop.test", "192.0.2.12"),
        ("old.shop.test.", "unknown"),
        ("other.test", OUTSIDE),
    ],
)
def test_only_the_servers_names_get_other_answers(lab, place, name, address):
    assert lab[place].resolve(name) == address


@pytest.mark.parametrize(
    "address", ["10.0.0.9", "100.64.0.9", "169.254.1.1", "172.16.0.9", "192.168.0.9", "fd00::9"]
)
def test_private_networks_are_closed(lab, address):
    assert lab["web"].is_closed(address)


def test_a_server_without_a_machine_is_closed_even_in_an_allowed_network(lab):
    assert lab["web"].connect(ABSENT) == "No route to host"
    assert lab["container"].connect(ABSENT) == "No route to host"
    assert not lab["web"].is_closed("10.7.0.9")


def test_a_server_that_is_the_machines_mirror_is_open_only_at_that_port(lab):
    assert lab["db"].connect(MIRROR) == "world 172.30.6.12"
    assert lab["web"].connect(MIRROR, 81) == "No route to host"
    assert json.loads(report(lab["web"]))["needed"] == [f"{MIRROR} port 80"]


def test_a_mirror_that_a_playbook_configures_is_opened_unless_it_is_a_server(lab):
    urls = f"deb http://10.0.0.80/ a b\ndeb http://{ABSENT}/ a b\n# deb http://10.0.0.81/ a b"
    lab["db"].sh(f"echo '{urls}' >> /etc/apt/sources.list")
    eventually(lambda: not lab["db"].is_closed("10.0.0.80"))
    assert lab["db"].is_closed(ABSENT)
    assert lab["db"].is_closed("10.0.0.81")


def test_a_controller_in_a_closed_network_gets_answers_and_nothing_else(lab):
    assert lab["world"].connect(MACHINES["web"], source="10.9.9.9") == "web 10.9.9.9"
    assert lab["web"].connect("10.9.9.9", source=MACHINES["web"]) == "No route to host"


def test_facts_show_the_servers_address_which_never_leaves_the_machines(lab):
    assert (
        " 192.0.2.11/24 "
        in lab["web"].run("ip", "-o", "-4", "address", "show", "eth0").split("\n")[0]
    )
    assert " src 192.0.2.11 " in lab["web"].run("ip", "route", "get", "8.8.8.8")
    for source in ("", "192.0.2.11", "198.51.100.11"):
        assert lab["web"].connect(OUTSIDE, source=source) == "world 172.30.5.11"


@pytest.mark.root
def test_a_firewall_sees_the_clusters_traffic_with_the_servers_private_addresses(lab):
    rule = "INPUT -p tcp --dport 81 ! -s {} -j REJECT"
    lab["db"].sh(f"iptables -A {rule.format('198.51.100.11')}")
    assert lab["web"].connect(MACHINES["db"], 81) == "db 172.30.5.11"
    assert lab["web"].connect("192.0.2.12", 81) == "Connection refused"


def test_a_firewall_for_incoming_packets_leaves_containers_their_names(lab):
    lab["web"].sh("iptables -A INPUT -i docker0 -j REJECT")
    assert lab["container"].resolve("db") == "192.0.2.12"


def test_a_tunnel_with_the_servers_address_takes_over_its_network(lab):
    lab["web"].sh("ip link add wg0 up arp off type bridge; ip address add 198.51.100.11/24 dev wg0")
    eventually(lambda: " dev wg0 " in lab["web"].run("ip", "route", "get", "198.51.100.12"))
    lab["web"].sh("ip link delete wg0")
    eventually(lambda: " dev eth0 " in lab["web"].run("ip", "route", "get", "198.51.100.12"))


def test_everything_returns_after_a_playbook_has_removed_it(lab):
    lab["db"].sh(
        "ip address flush dev eth0; ip rule delete pref 9305\n"
        "ip link set eth1 down; ip link set eth1 up\n"
        "ip address add 172.30.6.12/24 dev eth0; ip route add default via 172.30.6.1"
    )
    eventually(lambda: "via 172.30.5.11" in lab["db"].run("ip", "route", "get", "198.51.100.11"))
    eventually(lambda: lab["db"].is_closed("10.0.0.9"))
    assert lab["db"].connect("198.51.100.11") == "web 198.51.100.12"
    empty = "import nftables; nftables.load([])"
    assert lab["db"].run("env", f"PYTHONPATH={PROGRAMS}", sys.executable, "-BSc", empty) == ""
    eventually(lambda: lab["db"].resolve("web") == "192.0.2.11")


def call(function, *arguments):
    program = (
        "import configure, json, sys\n"
        f"print(json.dumps(configure.{function}(*json.loads(sys.argv[1]))))"
    )
    command = [sys.executable, "-BSc", program, json.dumps(arguments)]
    return json.loads(subprocess.check_output(command, cwd=PROGRAMS))


def test_the_hosts_file_gets_only_names_that_no_playbook_could_give_another_address():
    names = {
        "web.shop.test": ["192.0.2.11"],
        "db": ["192.0.2.12"],
        "lb": ["172.30.5.13"],
        "old": [],
    }
    machines = {"web.shop.test": "172.30.5.11", "db": "172.30.5.12", "lb": "172.30.5.13", "old": ""}
    settings = {
        "own_names": ["web.shop.test"],
        "names": {name: {"machine": address} for name, address in machines.items()},
    }
    assert call("hosts_lines", settings, "web", names, True) == [
        "192.0.2.11 web.shop.test web # rehearsal",
        "172.30.5.13 lb # rehearsal",
    ]
    assert "169.254.53.54 old # rehearsal" in call("hosts_lines", settings, "web", names, False)


def test_a_hosts_file_that_a_playbook_has_replaced_stays_as_it_is():
    assert call("with_hosts_lines", "a\n", ["b # rehearsal"], True) == "a\n"
    assert call("with_hosts_lines", "c # rehearsal\na\n", ["b"], True) == "b\na\n"
    assert call("with_hosts_lines", "a\n", ["b"], False) == "b\na\n"
