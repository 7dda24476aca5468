"""Which ports of services a firewall closes to the outside."""

import pytest

from provision.agent.cluster import service_ports

CHAINS = """-P INPUT DROP
-A INPUT -i lo -j ACCEPT
-A INPUT -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
-A INPUT -j local
-A INPUT -j user
-A local -m addrtype --dst-type LOCAL -j RETURN
-A local -j DROP
"""


@pytest.mark.parametrize(
    ("rules", "is_closed"),
    [
        (["-s 192.0.2.11/32 -j ACCEPT"], True),
        (["-p udp -m udp --dport 443 -j ACCEPT"], True),
        (["-p tcp -m tcp ! --dport 443 -j ACCEPT"], True),
        (["-p tcp -m tcp --dport 443 -j REJECT --reject-with tcp-reset", "-j ACCEPT"], True),
        (
            ['-p tcp -m multiport --dports 80,400:500 -m comment --comment "a -p b" -j ACCEPT'],
            False,
        ),
        (["-s 192.0.2.0/24 -p tcp -m tcp --dport 443 -j ACCEPT"], False),
        (["-p tcp -m tcp --dport 443 -m recent --update -j DROP", "-i eth0 -j ACCEPT"], False),
    ],
)
def test_iptables_rules_apply_in_their_order(rules, is_closed):
    text = CHAINS + "\n".join(f"-A user {rule}" for rule in rules)
    assert service_ports.iptables_closes(text, "443/tcp", "eth0") == is_closed


@pytest.mark.parametrize(
    ("port", "is_closed"), [("443/tcp", False), ("443/udp", True), ("8/tcp", True)]
)
def test_nftables_and_firewalld_open_only_the_listed_ports(port, is_closed):
    match = {
        "op": "==",
        "left": {"payload": {"protocol": "tcp", "field": "dport"}},
        "right": "@web",
    }
    table = [
        {"chain": {"name": "in", "policy": "drop"}},
        {"set": {"name": "web", "elem": [80, 443]}},
        {"rule": {"chain": "in", "expr": [{"jump": {"target": "own"}}]}},
        {"rule": {"chain": "own", "expr": [{"match": match}, {"accept": None}]}},
    ]
    assert service_ports.nftables_closes(table, "in", port) == is_closed
    assert service_ports.firewalld_closes("ports: 80/tcp 400-500/tcp", port) == is_closed


def test_only_a_containers_ports_outside_loopback_count(tmp_path):
    for folder in ("7/fd", "net"):
        (tmp_path / folder).mkdir(parents=True)
    (tmp_path / "7/cgroup").write_text("0::/docker-abc.scope")
    (tmp_path / "7/fd/3").symlink_to("socket:[5]")
    rows = [("00000000:01BB", "0A", 5), ("0100007F:0050", "0A", 5), ("00000000:0016", "0A", 6)]
    lines = (f"\n0: {address} - {state} - - - - - {inode}" for address, state, inode in rows)
    (tmp_path / "net/tcp").write_text("".join(lines))
    assert list(service_ports.listening(["abc"], tmp_path)) == ["443/tcp"]
    assert list(service_ports.listening(["def"], tmp_path)) == []
