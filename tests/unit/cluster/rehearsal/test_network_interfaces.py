"""The machines get the network interfaces that the project names."""

import pytest

from provision.cluster.rehearsal import network, network_interfaces
from provision.errors import UsageError
from provision.inventory.rehearsal import Rehearsal, Server

PUBLIC, PRIVATE = "198.51.100.11", "10.0.0.11"
WEB = Server(
    name="web",
    hosts=("web",),
    address=PUBLIC,
    addresses={PUBLIC: "ansible_host", PRIVATE: "private_ip"},
)


def test_names_come_from_variables_templates_and_facts(tmp_path):
    files = {
        "group_vars/all.yml": "vip_interface: enp7s0  # or ens4\n# eth2\ndefault: eth0",
        "roles/lb/templates/keepalived.conf.j2": "interface ens18\n{{ ansible_eth1.ipv4 }}",
        "roles/lb/molecule/default/converge.yml": "interface: eth3",
        "roles/lb/files/words.conf": "tokens3 meth1 lens2",
        "README.md": "eno1",
    }
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    paths = [tmp_path, tmp_path / "missing"]
    assert network_interfaces.named_in(paths) == ["enp7s0", "ens18", "eth1"]


@pytest.mark.parametrize(
    ("variables", "found", "addresses"),
    [
        ({}, ["enp0s8"], {"enp0s8": PRIVATE}),
        ({}, ["enp0s3", "enp0s8"], {"enp0s3": PUBLIC, "enp0s8": PRIVATE}),
        ({"machine_interfaces": ["bond0"]}, ["enp0s8"], {"bond0": PRIVATE}),
        ({"machine_interfaces": []}, ["enp0s8"], {}),
    ],
)
def test_each_interface_has_an_address_of_the_server(variables, found, addresses):
    assert network_interfaces.of_server(WEB, {"web": variables}, found) == addresses


def test_a_name_that_ip_would_misread_is_refused():
    with pytest.raises(UsageError, match="machine_interfaces of web has 'a b'"):
        network_interfaces.of_server(WEB, {"web": {"machine_interfaces": ["a b"]}}, [])


def test_a_missing_interface_gets_a_hint(tmp_path):
    failure = "WARNING - interface bond0 for vrrp_instance VI_1\nNon-existent interface specified"
    assert "machine_interfaces" in network.reason(Rehearsal(tmp_path, (WEB,)), failure)
