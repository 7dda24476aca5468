"""Ordinary server tasks pass on a rehearsal's container, and leave the host as it is."""

import json
import os
import re
import subprocess
import uuid
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.compat import ansible_venv
from tests.integration.cluster.conftest import CommandLine
from tests.integration.command_line import provision
from tests.waiting import eventually

pytestmark = [pytest.mark.long, pytest.mark.scenario]

TASKS = Path(__file__).with_name("server_tasks")
INVENTORY = "db1 ansible_host=127.0.0.11 ansible_port=9 ansible_user=root\n"
OF_HOST = (
    "/proc/sys/vm/swappiness",
    "/proc/sys/vm/dirty_expire_centisecs",
    "/proc/sys/fs/inotify/max_user_watches",
    "/proc/sys/kernel/sysrq",
    "/proc/sys/net/core/rmem_max",
    "/proc/sys/net/core/somaxconn",
    "/proc/sys/net/ipv4/tcp_congestion_control",
    "/proc/sys/net/ipv4/tcp_mem",
    "/proc/sys/net/ipv4/neigh/default/gc_thresh3",
    "/proc/sys/net/netfilter/nf_conntrack_max",
    "/sys/kernel/mm/transparent_hugepage/defrag",
)


def host_state() -> dict[str, object]:
    swaps = [line.split()[0] for line in Path("/proc/swaps").read_text().splitlines()]
    modules = [name for name in ("ip_vs_rr", "wireguard") if Path("/sys/module", name).exists()]
    settings = {path: Path(path).read_text() for path in OF_HOST if Path(path).exists()}
    return {"swaps": swaps, "modules": modules, **settings}


@pytest.fixture(scope="module")
def machine(tmp_path_factory: pytest.TempPathFactory) -> Iterator[CommandLine]:
    cluster = CommandLine(tmp_path_factory.mktemp("simulation"), f"t{uuid.uuid4().hex[:6]}")
    (cluster.folder / "hosts.ini").write_text(INVENTORY)
    before = host_state()
    try:
        size = ("--cpus", "1", "--memory", "1024", "--driver", "docker")
        cluster.run("up", "hosts.ini", "--rehearse", *size)
        yield cluster
        assert host_state() == before
    finally:
        if cluster.state.exists():
            cluster.run("down", "--yes", expect=None)


def rehearse(machine: CommandLine, playbook: Path, *options: str, expect: int = 0) -> str:
    arguments = ("-i", "hosts.ini", "--on", machine.cluster, "--plain", str(playbook), *options)
    ansible = ansible_venv.program("ansible-playbook").parent
    environment = {"PATH": f"{os.environ['PATH']}:{ansible}"}
    result = provision(
        "rehearse", *arguments, folder=machine.folder, expect=expect, env=environment
    )
    return result.stdout + result.stderr


def shell(machine: CommandLine, script: str) -> subprocess.CompletedProcess[str]:
    command = ["ssh", "-F", str(machine.state / "ssh_config"), "db1", script]
    return subprocess.run(command, capture_output=True, text=True, timeout=60)


def test_server_tasks_change_what_they_change_on_a_server(machine: CommandLine) -> None:
    playbook = TASKS / "kernel.yml"
    output = rehearse(machine, playbook)
    expected = playbook.read_text().count("- name: Change")
    assert re.findall(r"changed=(\d+)", output) == [str(expected), "0"], output
    line = next(line for line in output.splitlines() if "only simulated on db1" in line)
    for name in ("vm.swappiness", "br_netfilter", "/swapfile", "systemd-timesyncd", "update-grub"):
        assert name in line
    assert "virtualization type docker" in output


def test_ansibles_own_modules_find_nothing_to_change(machine: CommandLine) -> None:
    program = ansible_venv.program("ansible-playbook")
    (machine.folder / "by_ssh.ini").write_text("db1\n")
    variables = {
        "ansible_ssh_common_args": f"-F '{machine.state / 'ssh_config'}' -o ControlPath=none",
        "ansible_pipelining": True,
        "has_module_list": Path("/proc/modules").exists(),  # Ansible's modprobe needs it.
    }
    result = subprocess.run(
        [program, "-i", "by_ssh.ini", "-e", json.dumps(variables), TASKS / "kernel.yml"],
        cwd=machine.folder,
        env={**os.environ, "ANSIBLE_HOME": str(machine.folder / "ansible"), "LC_ALL": "C.UTF-8"},
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
    )
    assert result.returncode == 0, result.stdout + result.stderr
    assert " changed=0 " in result.stdout, result.stdout


def test_what_belongs_to_the_machine_stays_real(machine: CommandLine) -> None:
    script = """set -ex
    test "$(cat /proc/sys/kernel/random/uuid)" != "$(cat /proc/sys/kernel/random/uuid)"
    test "$(sysctl -n kernel.osrelease)" = "$(uname -r)"
    sysctl -w kernel.domainname=shop.test && test "$(domainname)" = shop.test
    test "$(cat /proc/sys/net/core/somaxconn)" = 4097
    test "$(unshare -n cat /proc/sys/net/core/somaxconn)" != 4097
    test "$(sysctl -a | grep -c 'swappiness')" = 1
    """
    result = shell(machine, script)
    assert result.returncode == 0, result.stderr


@pytest.mark.parametrize(
    "command",
    [
        "sysctl -w vm.swapiness=1",
        "echo 1 > /proc/sys/vm/swapiness",
        "setpriv --reuid 60900 sysctl -w vm.swappiness=8 2>&1 | grep -v -i 'permission denied'",
        "modprobe nf_conntrack_ipv4",
        "swapon /etc/passwd",
        "swapon /swapfile",
        "command -v mount.nfs",
    ],
)
def test_what_fails_on_a_server_fails(machine: CommandLine, command: str) -> None:
    assert shell(machine, f"{command} || echo failed").stdout.endswith("failed\n")


def test_a_loop_device_fails_with_a_hint_at_vms(machine: CommandLine) -> None:
    playbook = machine.folder / "loop.yml"
    task = {"shell": "test ! -e /dev/loop-control && mount -o loop /swapfile /mnt"}
    playbook.write_text(json.dumps([{"hosts": "all", "gather_facts": False, "tasks": [task]}]))
    assert "--up '--driver vagrant'" in rehearse(machine, playbook, expect=2)


def test_a_restart_keeps_what_a_server_keeps(machine: CommandLine) -> None:
    read_boot = "cat /proc/sys/kernel/random/boot_id"
    first_boot = shell(machine, read_boot).stdout
    shell(machine, "sysctl -w vm.vfs_cache_pressure=99 && modprobe dummy && reboot")
    eventually(
        lambda: shell(machine, read_boot).stdout not in ("", first_boot),
        "the machine has a new boot ID",
    )
    script = """set -ex
    systemctl is-system-running --wait || { systemctl --failed >&2; false; }
    test "$(sysctl -n vm.swappiness)" = 7
    test "$(sysctl -n vm.vfs_cache_pressure)" != 99
    test "$(sysctl -n net.bridge.bridge-nf-call-iptables)" = 1
    test "$(lsmod | grep -c -w -e dummy -e ip_vs_rr)" = 1
    grep /swapfile /proc/swaps
    findmnt /srv/cache && findmnt /dev/shm | grep noexec && findmnt /proc | grep hidepid
    systemctl is-active systemd-timesyncd
    journalctl -b -u ssh | grep -i started
    """
    result = shell(machine, script)
    assert result.returncode == 0, result.stderr


def test_services_that_need_the_host_install_and_stay_active(machine: CommandLine) -> None:
    output = rehearse(machine, TASKS / "packages.yml", "--no-idempotence")
    for name in ("chrony", "ntpsec", "auditd", "empty mounts (/srv/share)"):
        assert name in output.partition("only simulated")[2]
