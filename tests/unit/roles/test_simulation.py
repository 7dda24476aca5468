"""The program that simulates a kernel on the container machines of a rehearsal."""

import importlib
import os
import re
import sys
from pathlib import Path
from types import SimpleNamespace

import pytest

FOLDER = Path(__file__).parents[3] / "playbooks/rehearsal/files/simulation"
PARTS = ("machine", "server_kernel", "settings", "swap", "modules", "programs")
PAGE = os.sysconf("SC_PAGE_SIZE")


@pytest.fixture
def parts(tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    """Import the program with its files in a temporary folder. It can mount and run nothing."""
    monkeypatch.syspath_prepend(FOLDER)
    monkeypatch.setattr(sys, "dont_write_bytecode", True)
    parts = SimpleNamespace(**{name: importlib.import_module(name) for name in PARTS}, calls=[])
    machine = parts.machine
    machine.RUN, machine.NOTES = tmp_path, tmp_path / "notes"
    machine.FSTAB, machine.CGROUPS = tmp_path / "fstab", tmp_path / "cgroup"
    machine.is_root = lambda: True
    machine.mount = lambda *arguments, **options: None
    machine.run_real = lambda name, arguments: parts.calls.append([name, *arguments]) or 0
    machine.overwrite = lambda path, text: path.write_text(text)
    parts.settings.TREE = tmp_path / "tree"
    parts.settings.distribution_settings = dict
    parts.modules.CONFIGURATION, parts.modules.OF_HOST = [tmp_path], tmp_path
    yield parts
    for name in PARTS:
        del sys.modules[name]


@pytest.fixture
def tree(parts, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Build the tree for a kernel in which only net/ and the host name are writable."""
    tree = parts.settings.TREE
    kernel = tree / parts.settings.KERNEL
    for key in (
        "vm/swappiness",
        "kernel/hostname",
        "kernel/osrelease",
        "net/core/somaxconn",
        "net/core/optmem_max",
        "net/ipv4/tcp_congestion_control",
        "net/netfilter/nf_conntrack_max",
        "net/bridge/bridge-nf-call-iptables",
    ):
        (kernel / key).parent.mkdir(parents=True, exist_ok=True)
        (kernel / key).write_text("60\n")
    (kernel / "kernel/osrelease").chmod(0o444)

    def access(path: Path, mode: int) -> bool:
        return path.exists() and (kernel / "net" in path.parents or path.name == "hostname")

    with monkeypatch.context() as patch:
        patch.setattr(os, "access", access)
        parts.settings.build(tree)
    return tree


@pytest.mark.parametrize(
    "key", ["vm/swappiness", "net/ipv4/tcp_congestion_control", "net/netfilter/nf_conntrack_max"]
)
def test_a_setting_of_the_host_is_a_copy(parts, tree: Path, key: str) -> None:
    (tree / key).write_text("7\n")
    assert (tree / parts.settings.KERNEL / key).read_text() == "60\n"
    assert dict(parts.settings.simulated_files())[tree / key] == key.replace("/", ".")


@pytest.mark.parametrize(
    "key", ["kernel/hostname", "kernel/osrelease", "net/core/somaxconn", "net/core/optmem_max"]
)
def test_other_settings_stay_the_kernels(parts, tree: Path, key: str) -> None:
    assert (tree / key).samefile(tree / parts.settings.KERNEL / key)


def test_settings_that_only_the_hosts_namespace_has_are_added(tree: Path) -> None:
    assert (tree / "net/ipv4/neigh/default/gc_thresh3").read_text() == "1024\n"


def test_the_settings_of_a_module_appear_with_it(parts, tree: Path) -> None:
    assert not (tree / "net/bridge").exists()
    assert not (tree / "net/ipv4/vs").exists()
    assert parts.modules.modprobe("modprobe", ["-a", "br_netfilter", "ip_vs"]) == 0
    assert (tree / "net/bridge").samefile(tree / parts.settings.KERNEL / "net/bridge")
    assert (tree / "net/ipv4/vs/conntrack").read_text() == "0\n"


@pytest.mark.parametrize(
    ("previous", "content", "stored", "is_valid"),
    [
        ("60\n", "7", "7\n", True),
        ("65530\n", "1\n530\n", "1\n", True),
        ("60\n", "60\n7\n", "7\n", True),
        ("4\t4\t1\t7\n", "3 3\n", "3\t3\t1\t7\n", True),
        ("60\n", "ten\n", "60\n", False),
        ("core\n", "|/bin/false %p\n", "|/bin/false %p\n", True),
        ("[always] never\n", "never\n", "always [never]\n", True),
        ("[always] never\n", "off\n", "[always] never\n", False),
    ],
)
def test_a_written_value_gets_the_kernels_form(
    parts, tmp_path: Path, previous: str, content: str, stored: str, is_valid: bool
) -> None:
    file = tmp_path / "setting"
    file.write_text(content)
    assert parts.settings.settle(file, previous) == (stored, is_valid)
    assert file.read_text() == stored


def test_a_file_is_left_alone_while_another_writer_has_it_open(parts, tmp_path: Path) -> None:
    with (tmp_path / "setting").open("w"), pytest.raises(BlockingIOError):
        parts.settings.settle(tmp_path / "setting", "60\n")


def test_only_docker_loads_modules_into_the_host(parts) -> None:
    parts.machine.CGROUPS.write_text("0::/system.slice/ssh.service\n")
    assert parts.modules.modprobe("modprobe", ["dummy", "numdummies=2"]) == 0
    assert parts.calls == []
    parts.machine.CGROUPS.write_text("0::/system.slice/docker.service\n")
    assert parts.modules.modprobe("modprobe", ["-va", "vxlan"]) == 0
    assert parts.calls == [["modprobe", "-va", "vxlan"]]
    assert parts.machine.notes() == {"kernel modules": ["dummy"]}


def test_modprobe_follows_a_servers_rules(parts, tmp_path: Path, capsys) -> None:
    (tmp_path / "modprobe.d").mkdir()
    (tmp_path / "modprobe.d/off.conf").write_text("install usb-storage /bin/false\n")
    (tmp_path / "modules.dep").write_text("kernel/drivers/rare-card.ko.xz:\n")
    statuses = {
        "usb_storage": 1,
        "-n -v usb-storage": 0,
        "nf_conntrack_ipv4": 1,
        "rare_card": 0,
        "--first-time rare_card": 1,
        "-n dummy": 0,
        "-a tun veth": 0,
        "-r tun": 0,
    }
    assert {line: parts.modules.modprobe("modprobe", line.split()) for line in statuses} == statuses
    assert capsys.readouterr().out == "install /bin/false \n"
    assert re.findall(r"(?m)^\w+", (tmp_path / "modules").read_text()) == ["veth", "rare_card"]


def test_swap_shows_in_place_of_the_hosts(parts, tmp_path: Path) -> None:
    (tmp_path / "meminfo-of-host").write_text("MemTotal: 5 kB\nSwapTotal: 999 kB\n")
    file = tmp_path / "swapfile"
    file.write_bytes(bytes(PAGE))
    parts.machine.FSTAB.write_text(f"{file} none swap sw 0 0\n/missing none swap nofail\n")
    assert parts.swap.swapon("swapon", ["-a"]) == 255
    header = bytes(1028) + (10).to_bytes(4, sys.byteorder)
    file.write_bytes(header.ljust(PAGE - 10, b"\0") + b"SWAPSPACE2")
    assert [parts.swap.swapon("swapon", [word]) for word in ("-a", "-a", str(file))] == [0, 0, 255]
    assert (tmp_path / "meminfo").read_text().split()[1::3] == ["5", str(10 * PAGE // 1024)]
    assert parts.swap.swapoff("swapoff", ["-a"]) == 0
    assert (tmp_path / "meminfo").read_text().split()[1::3] == ["5", "0"]
    assert parts.swap.swapoff("swapoff", [str(file)]) != 0
    assert parts.calls == []


def test_a_forgotten_become_fails(parts) -> None:
    parts.machine.is_root = lambda: False
    assert parts.modules.modprobe("modprobe", ["dummy"]) != 0
    assert parts.swap.swapoff("swapoff", ["-a"]) != 0
    assert parts.programs.update_grub("update-grub", []) != 0
    assert parts.machine.notes() == {}


def test_apparmor_profiles_are_not_loaded_into_the_host(parts) -> None:
    parts.programs.apparmor_parser("apparmor_parser", ["-r", "profile"])
    assert "--skip-kernel-load" in parts.calls[0]


def test_man_knows_the_pages_that_dpkg_has_not_unpacked(parts, tmp_path: Path, monkeypatch) -> None:
    (tmp_path / "info").mkdir()
    (tmp_path / "info/shop.list").write_text("/usr/share/man/man8/shop.8.gz\n")
    fields = "Package: shop\nStatus: install ok installed\nVersion: 1\nArchitecture: all\n"
    (tmp_path / "status").write_text(fields)
    monkeypatch.setenv("DPKG_ADMINDIR", str(tmp_path))
    parts.machine.real = lambda name: str(tmp_path / name)
    questions = (["8", "shop"], ["shop"], ["1", "shop"], ["8", "other"])
    assert [parts.programs.man("man", words) for words in questions] == [0, 0, 16, 16]
    (tmp_path / "man").touch()
    parts.programs.man("man", ["-l", "own.1"])
    assert parts.calls == [["man", "-l", "own.1"]]
