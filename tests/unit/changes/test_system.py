"""What a machine's record makes of the output of its programs."""

import pytest

from provision.agent.record import reading, system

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
    monkeypatch.setattr(system, "output", lambda name, *_: SOCKETS if name == "ss" else "")
    monkeypatch.setattr(system, "text", lambda path: MOUNTS if path.endswith("/mounts") else "")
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


@pytest.fixture
def program(tmp_path, monkeypatch):
    """Return a function that writes the only program that the machine has."""
    monkeypatch.setitem(reading._ENVIRONMENT, "PATH", str(tmp_path))
    monkeypatch.setattr(reading, "_PAUSES", (0, 0))
    monkeypatch.setattr(system, "settle", lambda: None)

    def write(name, script):
        (tmp_path / name).write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / name).chmod(0o755)

    return write


@pytest.mark.parametrize(
    ("name", "kind"),
    [
        ("systemctl", "unit"),
        ("dpkg-query", "package"),
        ("ss", "port"),
        ("iptables-save", "firewall rule"),
        ("nft", "firewall rule"),
    ],
)
def test_a_program_that_fails_has_listed_nothing(program, name, kind):
    program(name, "echo timed out >&2; exit 1")
    sections = system.read([])
    assert kind not in sections
    assert sections[system.UNREAD] == {kind: {"reason": f"{name} exits with 1: timed out"}}


def test_a_program_that_fails_once_is_asked_again(program):
    program("busy", '[ -e "$0.asked" ] && echo answer || { : > "$0.asked"; exit 1; }')
    assert reading.output("busy") == "answer"
