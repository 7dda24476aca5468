import json
import os
import socket
import subprocess
import threading
import time
from pathlib import Path

import pytest

from provision.agent import facts
from provision.agent.facts import distribution, local, network, storage, subsets, system, virtual
from provision.agent.modules import setup
from provision.agent.task import ModuleFailed, ModuleTask


def test_the_hello_is_json_with_the_usual_facts() -> None:
    hello = json.loads(json.dumps(facts.hello()))
    for name in [
        "hostname",
        "nodename",
        "fqdn",
        "distribution",
        "distribution_major_version",
        "os_family",
        "kernel",
        "architecture",
        "processor_vcpus",
        "memtotal_mb",
        "default_ipv4",
        "all_ipv4_addresses",
        "interfaces",
        "date_time",
        "user_id",
        "user_dir",
        "env",
        "python",
        "pkg_mgr",
        "service_mgr",
        "virtualization_type",
        "mounts",
        "machine",
        "system",
        "uptime_seconds",
        "selinux",
        "local",
        "lsb",
    ]:
        assert name in hello, name
    assert hello["memtotal_mb"] > hello["memfree_mb"] > 0
    assert hello["processor_vcpus"] == os.cpu_count()
    assert hello["nodename"] == socket.gethostname()


def test_addresses_match_those_of_the_system() -> None:
    process = subprocess.run(["hostname", "-I"], capture_output=True, text=True, check=True)
    expected = {address for address in process.stdout.split() if ":" not in address}
    assert expected <= set(facts.hello()["all_ipv4_addresses"])


def test_the_default_route_has_interface_and_address() -> None:
    node_facts = network.collect()
    default = node_facts["default_ipv4"]
    if default:
        name = default["interface"].replace("-", "_")
        assert node_facts[name]["ipv4"]["address"] == default["address"]
        assert default["gateway"]


@pytest.mark.parametrize(
    ("release", "expected"),
    [
        (
            'ID=ubuntu\nID_LIKE=debian\nVERSION_ID="24.04"\nVERSION_CODENAME=noble',
            ("Ubuntu", "24.04", "24", "noble", "Debian"),
        ),
        (
            'ID="rocky"\nID_LIKE="rhel centos fedora"\nVERSION_ID="9.3"\nVERSION="9.3 (Blue Onyx)"',
            ("Rocky", "9.3", "9", "Blue Onyx", "RedHat"),
        ),
        (
            'ID="centos"\nID_LIKE="rhel fedora"\nVERSION_ID="9"\nVERSION="9"\nNAME="CentOS Stream"',
            ("CentOS", "9", "9", "Stream", "RedHat"),
        ),
        ("ID=alpine\nVERSION_ID=3.20.1", ("Alpine", "3.20.1", "3", "NA", "Alpine")),
        ("ID=new\nID_LIKE=debian", ("New", "", "", "NA", "Debian")),
    ],
)
def test_distributions_are_recognized(
    monkeypatch: pytest.MonkeyPatch, release: str, expected: tuple[str, ...]
) -> None:
    monkeypatch.setattr(
        "provision.agent.facts.distribution.sources.read_text",
        lambda path, default="": release if path == "/etc/os-release" else default,
    )
    node_facts = distribution.collect()
    names = ("", "_version", "_major_version", "_release")
    assert (
        *(node_facts["distribution" + name] for name in names),
        node_facts["os_family"],
    ) == expected


def test_the_fqdn_comes_from_a_resolver_that_answers_in_time(monkeypatch) -> None:
    released = threading.Event()

    def resolve(name):
        if name == "slow":
            released.wait(60)
        return f"{name}.example.org"

    monkeypatch.setattr(system.socket, "getfqdn", resolve)
    assert system._fqdn("node1") == {"fqdn": "node1.example.org", "domain": "example.org"}
    monkeypatch.setattr(system, "RESOLVER_SECONDS", 0.01)
    assert system._fqdn("slow") == {"fqdn": "slow", "domain": ""}
    released.set()


def test_local_facts_are_read_from_files_and_programs(tmp_path: Path) -> None:
    (tmp_path / "json.fact").write_text('{"a": [1]}')
    (tmp_path / "ini.fact").write_text("[section]\nkey = value\n")
    (tmp_path / "broken.fact").write_text("neither")
    (tmp_path / "ignored.txt").write_text("{}")
    program = tmp_path / "run.fact"
    program.write_text("#!/bin/sh\necho '{\"ran\": true}'\n")
    program.chmod(0o755)
    failing = tmp_path / "failing.fact"
    failing.write_text("#!/bin/sh\necho no >&2\nexit 3\n")
    failing.chmod(0o755)
    node_facts, warnings = local.collect(str(tmp_path))
    assert node_facts["json"] == {"a": [1]}
    assert node_facts["ini"] == {"section": {"key": "value"}}
    assert "error loading facts as ini" in node_facts["broken"] and warnings == [
        node_facts["broken"]
    ]
    assert set(node_facts) == {"json", "ini", "broken"}
    assert len(local.programs(str(tmp_path))) == 2
    args = {
        "gather_subset": ["min"],
        "filter": ["ansible_local"],
        "fact_path": str(tmp_path),
        "gather_timeout": 10,
    }
    result = setup.run(ModuleTask(args))
    assert result["ansible_facts"]["ansible_local"]["run"] == {"ran": True}
    assert "rc 3: no" in result["ansible_facts"]["ansible_local"]["failing"]
    assert len(result["warnings"]) == 2


MINIMAL = {name for name, collector in subsets.COLLECTORS.items() if collector.minimal}
OWN_NAMES_LEFT = {"caps", "distribution", "platform", "ssh_pub_keys", "user"}


@pytest.mark.parametrize(
    ("words", "expected"),
    [
        (["all"], set(subsets.COLLECTORS)),
        (["min"], MINIMAL),
        (["!all"], MINIMAL),
        (["!hardware"], MINIMAL),
        (["!all", "!min"], set()),
        (["network"], MINIMAL | {"network"}),
        (["all", "!hardware"], set(subsets.COLLECTORS) - {"hardware"}),
        (["all", "!min"], set(subsets.COLLECTORS) - MINIMAL | OWN_NAMES_LEFT),
        (["!all", "!min", "mounts"], {"hardware", "platform"}),
        (["!all", "!min", "pkg_mgr"], {"pkg_mgr", "distribution"}),
        (["min", "!date_time"], MINIMAL - {"date_time"}),
        (["date_time", "!date_time"], MINIMAL),
    ],
)
def test_gather_subset_selects_collectors(words: list[str], expected: set[str]) -> None:
    assert subsets.select_collectors(words) == expected


@pytest.mark.parametrize(
    ("size", "expected"), [(0, "0.00 Bytes"), (2048, "2.00 KB"), (256 << 30, "256.00 GB")]
)
def test_sizes_are_formatted_with_units(size: int, expected: str) -> None:
    assert storage.format_size(size) == expected


def test_a_disk_and_its_partition_have_their_links_by_path(tmp_path, monkeypatch):
    (tmp_path / "block" / "vda" / "vda1").mkdir(parents=True)
    by_path = tmp_path / "disk" / "by-path"
    by_path.mkdir(parents=True)
    (by_path / "pci-1").symlink_to("../../vda")
    (by_path / "pci-1-part1").symlink_to("../../vda1")
    monkeypatch.setattr(storage, "SYS_BLOCK", str(tmp_path / "block"))
    monkeypatch.setattr(storage, "DEV_DISK", str(tmp_path / "disk"))
    found = storage.block_devices()
    assert found["device_links"]["paths"] == {"vda": ["pci-1"], "vda1": ["pci-1-part1"]}
    disk = found["devices"]["vda"]
    assert disk["links"]["paths"] == ["pci-1"]
    assert disk["partitions"]["vda1"]["links"]["paths"] == ["pci-1-part1"]


def test_a_guest_of_bhyve_is_recognized(tmp_path, monkeypatch):
    (tmp_path / "product_name").write_text("BHYVE\n")
    monkeypatch.setattr(virtual, "DMI", f"{tmp_path}/")
    assert "bhyve" in virtual.collect()["virtualization_tech_guest"]


def test_an_unknown_subset_is_refused() -> None:
    with pytest.raises(ModuleFailed, match="Bad subset 'hardwear'"):
        subsets.select_collectors(["hardwear"])


def test_filters_match_with_and_without_the_prefix() -> None:
    args: dict[str, object] = {"gather_subset": ["all"]}
    args["filter"] = ["mem*_mb", "ansible_hostname"]
    args |= {"fact_path": "/nonexistent", "gather_timeout": 10}
    node_facts = setup.run(ModuleTask(args))["ansible_facts"]
    assert "ansible_hostname" in node_facts
    assert "ansible_memtotal_mb" in node_facts
    assert "ansible_kernel" not in node_facts


def test_the_date_follows_a_changed_time_zone(monkeypatch: pytest.MonkeyPatch) -> None:
    """The agent keeps running when a task changes the node's time zone."""
    for zone, offset in (("XXX-3", "+0300"), ("YYY5", "-0500")):
        monkeypatch.setenv("TZ", zone)
        assert system.date_time()["date_time"]["tz_offset"] == offset
    monkeypatch.undo()
    time.tzset()


def test_the_name_of_a_vlan_keeps_its_dot(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "eth0.100").mkdir()
    monkeypatch.setattr(network, "SYS_CLASS_NET", str(tmp_path))
    assert "eth0.100" in network.collect()


def test_a_bridge_has_its_ports_its_id_and_its_spanning_tree(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "br9/brif/port1").mkdir(parents=True)
    (tmp_path / "br9/bridge").mkdir()
    (tmp_path / "br9/bridge/bridge_id").write_text("8000.020000000001\n")
    (tmp_path / "br9/bridge/stp_state").write_text("1\n")
    monkeypatch.setattr(network, "SYS_CLASS_NET", str(tmp_path))
    facts = network.collect()["br9"]
    assert (facts["interfaces"], facts["id"], facts["stp"]) == (
        ["port1"],
        "8000.020000000001",
        True,
    )
