"""A connection of a rehearsal leads to one of its machines, whatever a playbook asks for."""

import os
from pathlib import Path

import pytest

from provision.errors import Unreachable
from provision.inventory.rehearsal import Rehearsal, Server
from provision.runner.connections.confinement import confine
from provision.runner.connections.resolver import Connection
from provision.transport.known_hosts import lookup_name
from provision.transport.route import route
from provision.transport.target import Target

MACHINES = {
    "own": Target("own", address="127.0.0.2", port=22, user="root"),
    "forwarded": Target("forwarded", address="127.0.0.1", port=2222, user="root"),
}


@pytest.mark.parametrize(
    ("wanted", "expected"),
    [
        (Target("own", address="real.test"), ("127.0.0.2", 22, "root")),
        (Target("own", port=2200, user="deploy"), ("127.0.0.2", 2200, "deploy")),
        (Target("forwarded", port=22), ("127.0.0.1", 2222, "root")),
        (Target("alias", address="127.0.0.2"), ("127.0.0.2", 22, "root")),
        (Target("alias", address="127.0.0.1", port=2222), ("127.0.0.1", 2222, "root")),
    ],
)
def test_a_playbook_selects_the_login_but_not_the_machine(wanted, expected):
    target = confine(Connection(wanted), MACHINES).target
    assert (target.address, target.port, target.user) == expected


@pytest.mark.parametrize("address", ["real.test", "127.0.0.1"])
def test_any_other_address_or_port_is_not_contacted(address):
    with pytest.raises(Unreachable, match="none of the machines"):
        confine(Connection(Target("other", address=address)), MACHINES)


def in_rehearsal(wanted, machine):
    server = Server(name="web", hosts=("web",), address="192.0.2.1", port=2200)
    rehearsal = Rehearsal(Path(), (server,), own_addresses=frozenset({"127.0.0.2"}))
    return confine(Connection(wanted), {"web": machine}, rehearsal).target


@pytest.mark.parametrize(
    ("address", "wanted", "expected"),
    [
        ("127.0.0.2", 2200, 2222),
        ("127.0.0.2", None, 2222),
        ("127.0.0.2", 22, 22),
        ("127.0.0.1", 22, 2222),
        ("127.0.0.1", 2223, 2222),
    ],
)
def test_only_a_machines_own_address_offers_other_ports(address, wanted, expected):
    machine = Target("web", address=address, port=2222, user="root", ssh_config=os.devnull)
    (hop,) = route(in_rehearsal(Target("web", port=wanted), machine))
    assert (hop.address, hop.port) == (address, expected)
    assert lookup_name(hop.name, hop.known_port) == f"[{address}]:2222"


def test_only_a_key_that_the_playbook_has_generated_is_offered(tmp_path):
    for age, name in enumerate(("operator", "cluster", "generated")):
        (tmp_path / name).touch()
        os.utime(tmp_path / name, (age, age))
    keys = tuple(str(tmp_path / name) for name in ("operator", "missing", "generated"))
    machine = Target("web", address="127.0.0.2", port=22, key_files=(str(tmp_path / "cluster"),))
    target = in_rehearsal(Target("web", key_files=keys), machine)
    assert [Path(key).name for key in target.key_files] == ["generated", "cluster"]
