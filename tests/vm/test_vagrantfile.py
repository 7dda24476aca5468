"""Test the shipped Vagrantfile with Vagrant."""

import json
import os
import secrets
import subprocess
from pathlib import Path

import pytest

from provision.machines.driver import MachineSpec
from provision.machines.vagrant.shape import machine_entry
from tests.integration.cluster.conftest import CommandLine

pytestmark = [pytest.mark.vm]

ROOT = Path(__file__).parents[2]


def vagrant(tmp_path: Path, *arguments: str, **environment: str) -> str:
    result = subprocess.run(
        ["vagrant", *arguments],
        cwd=ROOT,
        env={
            **os.environ,
            "VAGRANT_CHECKPOINT_DISABLE": "1",
            "VAGRANT_DOTFILE_PATH": str(tmp_path / "dot"),
            **environment,
        },
        capture_output=True,
        text=True,
        timeout=200,
    )
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout


@pytest.mark.parametrize("provider", ["libvirt", "docker"])
def test_the_vagrantfile_is_valid_without_provision(tmp_path: Path, provider: str) -> None:
    output = vagrant(tmp_path, "validate", VAGRANT_DEFAULT_PROVIDER=provider)
    assert "validated successfully" in output


def test_an_environment_variable_sets_the_number_of_machines(tmp_path: Path) -> None:
    output = vagrant(tmp_path, "status", NODES="2", VAGRANT_DEFAULT_PROVIDER="libvirt")
    assert "node-2" in output
    assert "node-3" not in output


@pytest.mark.parametrize("provider", ["libvirt", "virtualbox"])
def test_the_vagrantfile_is_valid_with_the_drivers_settings(tmp_path: Path, provider: str) -> None:
    """VirtualBox is not installed, but Vagrant can validate its settings without it."""
    spec = MachineSpec("lab-node-1", 1, 1, 512, disk=20)
    of_inventory = MachineSpec("Web_1", 101, 2, 768, host_name="web-1")
    source = "provision/debian-bookworm", None
    shape = {
        "cluster": "lab",
        "provider": provider,
        "subnet": "192.168.56.0/24",
        "netmask": "255.255.255.0",
        "network": "provision-lab",
        "public_key": "ssh-ed25519 KEY lab",
        "private_key": str(tmp_path / "id_ed25519"),
        "libvirt": {"driver": "qemu", "kernel": "/vmlinuz", "initrd": "/initrd", "cmdline": "ro"},
        "machines": [
            machine_entry(spec, "192.168.56.0/24", tmp_path / "console", source, spec.name),
            machine_entry(of_inventory, "192.168.56.0/24", tmp_path / "web", source, "lab.Web_1"),
        ],
    }
    file = tmp_path / "shape.json"
    file.write_text(json.dumps(shape))
    (tmp_path / "id_ed25519").write_text("")
    ignore = ["--ignore-provider"] if provider == "virtualbox" else []
    output = vagrant(
        tmp_path,
        *("validate", *ignore),
        VAGRANT_DEFAULT_PROVIDER=provider,
        PROVISION_SHAPE=str(file),
    )
    assert "validated successfully" in output


def test_the_provider_docker_creates_a_node_at_its_address(tmp_path: Path) -> None:
    lab = CommandLine(tmp_path, f"v{secrets.token_hex(3)}")
    try:
        provider = ("--driver", "vagrant", "--driver-option", "provider=docker")
        output = lab.run("up", *provider, "--nodes", "1", "--no-install").stdout
        address = lab.on(1, "hostname -I").split()[-1]
        assert f"{lab.node(1)}  {address}" in output
        lab.run("up", "--memory", "3072", "--no-install")
        limit = ["docker", "inspect", "--format={{.HostConfig.Memory}}", lab.node(1)]
        assert int(subprocess.check_output(limit)) == 3072 << 20
        assert address in lab.on(1, "hostname -I").split()
    finally:
        lab.run("down", "--yes")


def test_vagrant_waits_while_another_one_reads_the_same_machine(tmp_path: Path) -> None:
    (tmp_path / "Vagrantfile").write_text(f"""
        load {json.dumps(str(ROOT / "Vagrantfile"))}
        other, own = Array.new(2) {{ Vagrant::MachineIndex.new(Pathname.new(__dir__)) }}
        entry = Vagrant::MachineIndex::Entry.new
        entry.name, entry.provider, entry.vagrantfile_path = "busy", "libvirt", __dir__
        held = other.set(entry)
        Thread.new {{ sleep 0.5; other.release(held) }}
        puts "has read #{{own.get(held.id).name}}"
    """)
    settings = {"VAGRANT_CWD": str(tmp_path), "VAGRANT_DEFAULT_PROVIDER": "docker"}
    assert "has read busy" in vagrant(tmp_path, "validate", **settings)
