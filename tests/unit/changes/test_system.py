"""What a machine's record makes of the output of its programs."""

import pytest

from provision.agent.record import system

SOCKETS = """\
tcp LISTEN 0 511  0.0.0.0:80       0.0.0.0:* users:(("nginx",pid=8,fd=5),("nginx",pid=9,fd=5))
tcp LISTEN 0 64   0.0.0.0:42063    0.0.0.0:* users:(("java",pid=7,fd=9))
tcp LISTEN 0 64   127.0.0.11:41000 0.0.0.0:*
udp UNCONN 0 0    127.0.0.1:605    0.0.0.0:* users:(("rpc.statd",pid=6,fd=5))
udp UNCONN 0 0    0.0.0.0:50123    0.0.0.0:* users:(("chronyd",pid=5,fd=5))
udp UNCONN 0 0    0.0.0.0:51820    0.0.0.0:*"""
MOUNTS = """\
files:/srv/shop /mnt/shop tmpfs rw 0 0
//files/shop /mnt/office tmpfs ro 0 0
tmpfs /mnt/memory tmpfs rw 0 0"""


@pytest.fixture
def record(monkeypatch):
    monkeypatch.setattr(system, "_output", lambda name, *_: SOCKETS if name == "ss" else "")
    monkeypatch.setattr(system, "_text", lambda path: MOUNTS if path.endswith("/mounts") else "")
    monkeypatch.setattr(system, "_SETTLING", 0)
    return system.read([])


def test_a_port_that_may_be_random_names_its_program_and_a_client_is_left_out(record):
    assert {name: port.get("program") for name, port in record["port"].items()} == {
        "80/tcp": None,
        "42063/tcp": "java",
        "605/udp": "rpc.statd",
        "51820/udp": "the kernel",
    }


def test_a_simulated_share_has_the_type_that_a_server_would_show(record):
    assert [mount["type"] for mount in record["mount"].values()] == ["nfs", "cifs", "tmpfs"]
