"""Lost firewall rules are told from those of other Docker versions, and from the owner's limits."""

import pytest

from provision.agent.cluster import container_network

NAT = """-N DOCKER
-A PREROUTING -m addrtype --dst-type LOCAL -j DOCKER
-A POSTROUTING -s 172.17.0.0/16 ! -o docker0 -j MASQUERADE
"""
DROP = "-P FORWARD DROP\n-N DOCKER\n"


@pytest.fixture
def tables(tmp_path, monkeypatch):
    program = tmp_path / "iptables"
    program.write_text(f'#!/bin/sh\nexec /bin/cat "{tmp_path}/$3"\n')
    program.chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    return tmp_path


@pytest.mark.parametrize(
    ("nat", "filters", "expected"),
    [
        (NAT, f"{DROP}-A FORWARD -o docker0 -j DOCKER\n", ""),
        (NAT, f"{DROP}-A FORWARD -j DOCKER-FORWARD\n", ""),
        (NAT, f"{DROP}-A FORWARD -j DOCKER-USER\n", "the chain FORWARD drops all packets"),
        (NAT, "-P FORWARD ACCEPT\n", "the table filter has no chain DOCKER"),
        ("-N DOCKER\n", DROP, "the table nat does not lead to the chain DOCKER"),
    ],
)
def test_lost_rules_are_named(tables, nat, filters, expected):
    (tables / "nat").write_text(nat)
    (tables / "filter").write_text(filters)
    assert container_network.lost_rules({}) == expected


def test_rules_that_cannot_be_read_do_not_count_as_lost(tables):
    assert container_network.lost_rules({}) == ""


@pytest.mark.parametrize(
    ("settings", "target", "expected"),
    [({}, "RETURN", True), ({}, "DROP", False), ({"iptables": False}, "RETURN", False)],
)
def test_containers_need_not_connect_if_the_owner_limits_them(tables, settings, target, expected):
    (tables / "filter").write_text(f"-A DOCKER-USER -j {target}\n")
    assert container_network.may_connect_outward(settings) == expected
