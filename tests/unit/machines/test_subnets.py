"""Choose subnets that do not overlap with other networks."""

import ipaddress

import pytest
from hypothesis import given
from hypothesis import strategies as st

from provision.errors import UsageError
from provision.machines import subnets

NET = ipaddress.IPv4Network


@pytest.mark.parametrize("text", ["", "ten", "10.0.0.0/33", "10.0.0.1/24", "fd00::/64"])
def test_malformed_subnets_are_refused_with_an_example(text: str) -> None:
    with pytest.raises(UsageError, match="not an IPv4 network") as caught:
        subnets.parse(text)
    assert "/24" in (caught.value.hint or "")


def test_the_address_of_a_machine_follows_from_its_index() -> None:
    assert subnets.address(NET("172.30.4.0/24"), 1) == "172.30.4.11"
    assert subnets.address(NET("172.30.4.0/27"), 20) == "172.30.4.30"


@given(st.integers(16, 32), st.integers(1, 400))
def test_an_address_is_usable_or_refused(prefix: int, index: int) -> None:
    network = NET(("10.0.0.0", prefix))
    try:
        address = ipaddress.IPv4Address(subnets.address(network, index))
    except UsageError as error:
        assert index > network.num_addresses - 2 - subnets.FIRST_HOST, error
    else:
        assert address in network
        assert address not in (network[0], network[1], network[-1])


def test_a_collision_names_the_other_network() -> None:
    used_networks = {NET("10.0.0.0/8"): "route of this host on wg0"}
    assert (
        subnets.collision(NET("10.3.0.0/24"), used_networks)
        == "10.0.0.0/8 (route of this host on wg0)"
    )
    assert subnets.collision(NET("172.30.0.0/24"), used_networks) is None


@given(st.text(max_size=20))
def test_candidates_depend_only_on_the_name(name: str) -> None:
    candidates = list(subnets.candidates(name))
    assert candidates == list(subnets.candidates(name))
    assert len(set(candidates)) == len(candidates) == 384
    assert all(net.is_private and net.prefixlen == 24 for net in candidates)


def test_routes_are_parsed_from_the_output_of_ip() -> None:
    text = '[{"dst":"default","dev":"eth0"},{"dst":"192.0.2.0/24","dev":"eth0"},{"dst":"10.1.2.3"}]'
    assert subnets.routes_from_ip(text) == {
        NET("192.0.2.0/24"): "route of this host on eth0",
        NET("10.1.2.3/32"): "route of this host on ?",
    }
    assert subnets.routes_from_ip("") == {}


def test_routes_are_parsed_from_proc() -> None:
    text = (
        "Iface\tDestination\tGateway\tFlags\tRefCnt\tUse\tMetric\tMask\tMTU\tWindow\tIRTT\n"
        "eth0\t00000000\t010200C0\t0003\t0\t0\t0\t00000000\t0\t0\t0\n"
        "docker0\t000011AC\t00000000\t0001\t0\t0\t0\t0000FFFF\t0\t0\t0\n"
    )
    assert subnets.routes_from_proc(text.splitlines()) == {
        NET("172.17.0.0/16"): "route of this host on docker0"
    }


def test_this_hosts_routes_can_be_read() -> None:
    assert all(isinstance(net, ipaddress.IPv4Network) for net in subnets.host_routes())


def test_the_default_routes_of_a_vpn_occupy_no_subnet() -> None:
    assert subnets.routes_from_ip('[{"dst": "0.0.0.0/1"}, {"dst": "128.0.0.0/1"}]') == {}
    assert subnets.routes_from_proc(["", "tun0 00000080 0 0 0 0 0 00000080 0 0 0"]) == {}


def test_routes_are_read_from_the_netstat_of_macos() -> None:
    table = """\
Destination        Gateway            Flags               Netif Expire
default            192.168.1.1        UGScg                 en0
0/1                10.8.0.5           UGScg               utun4
10.8/20            10.8.0.5           UGSc                utun4
192.168.56         link#22            UC              bridge100      !
192.168.1.1/32     link#11            UCS                   en0      !
"""
    routes = {str(network): use for network, use in subnets.routes_from_netstat(table).items()}
    assert list(routes) == ["10.8.0.0/20", "192.168.56.0/24", "192.168.1.1/32"]
    assert routes["192.168.56.0/24"].endswith("bridge100")
