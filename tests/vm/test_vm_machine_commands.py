"""Run `provision machine` commands on a VM, as users of docker-machine do.

tests/integration/cluster/commands/machine tests every option on container nodes. The tests in this
file cover behavior that depends on the driver. They share the last machine.
"""

from pathlib import Path

import pytest

from tests.integration.command_line import changes
from tests.integration.machine_cli import MachineCli

from .conftest import Cluster

pytestmark = [pytest.mark.vm, pytest.mark.scenario, pytest.mark.timeout(7200)]

READ_BOOT_ID = "cat /proc/sys/kernel/random/boot_id"


def test_address_url_status_version_and_settings_are_shown(
    cluster: Cluster, cli: MachineCli, machine: str
) -> None:
    address = cluster.address(machine)
    assert cli.machine("ip", machine) == address
    assert cli.machine("url", machine) == f"tcp://{address}:2376"
    assert cli.machine("status", machine) == "Running"
    assert cli.machine("ls", "-q").split() == cluster.nodes
    table = cli.machine(
        "ls", "-t", "60", "--filter", "driver=vagrant", "--filter", f"name=^{machine}$"
    )
    version = cli.machine("version", machine)
    assert table.splitlines()[1].split()[:6] == (
        [machine, "-", "vagrant", "Running", f"tcp://{address}:2376", cluster.name]
    )
    assert version in table
    description = cli.inspect(machine)
    assert description["Driver"]["Memory"] == 1024
    assert {address, machine} <= set(description["HostOptions"]["AuthOptions"]["ServerCertSANs"])
    assert cli.machine("inspect", "-f", "{{.Driver.IPAddress}}", machine) == address


def test_docker_connects_to_the_machine_over_tls(
    cluster: Cluster, cli: MachineCli, machine: str
) -> None:
    name_format = "--format '{{.Name}}'"
    lines = cli.shell(
        f"docker $(provision machine config {machine}) info {name_format}\n"
        f'eval "$(provision env --shell bash {machine})"; docker info {name_format}; '
        "provision machine active\n"
        'eval "$(provision env --shell bash --unset)"; echo "${DOCKER_HOST-none}"\n'
        f'eval "$(provision env --shell bash --context {machine})"; docker info {name_format}'
    ).splitlines()
    assert lines == [machine, machine, machine, "none", machine]
    assert " 200 OK" in cli.ping(machine, cli.client(cluster.name, cluster.name))
    without_certificate = cli.ping(machine, cli.client(cluster.name))
    assert "200" not in without_certificate
    assert "certificate" in without_certificate


def test_ssh_scp_and_mount_work(
    cluster: Cluster, cli: MachineCli, machine: str, tmp_path: Path
) -> None:
    assert cli.machine("ssh", machine, "hostname") == machine
    cli.run("machine", "ssh", machine, "exit 7", expect=7)
    (tmp_path / "folder").mkdir()
    (tmp_path / "folder" / "file").write_text("content\n")
    cli.run("machine", "scp", "-r", "-q", str(tmp_path / "folder"), f"{machine}:/root/")
    cli.run("scp", f"{machine}:/root/folder/file", f"{cluster.nodes[0]}:/root/copy")
    cli.run("scp", f"{cluster.nodes[0]}:/root/copy", str(tmp_path / "downloaded"))
    assert (tmp_path / "downloaded").read_text() == "content\n"
    folder = tmp_path / "mounted"
    folder.mkdir()
    cli.run("machine", "mount", f"{machine}:/root/folder", str(folder))
    try:
        assert (folder / "file").read_text() == "content\n"
    finally:
        cli.run("machine", "mount", "-u", f"{machine}:/root/folder", str(folder))


def test_regenerate_certs_replaces_only_the_certificate_of_that_machine(
    cluster: Cluster, cli: MachineCli, machine: str
) -> None:
    certificate, other_certificate = cli.certificate(machine), cli.certificate(cluster.nodes[0])
    process_id = cli.dockerd(machine)
    cli.run("machine", "regenerate-certs", "-f", machine)
    assert cli.certificate(machine) not in (certificate, other_certificate)
    assert cli.certificate(cluster.nodes[0]) == other_certificate
    assert cli.dockerd(machine) != process_id
    assert " 200 OK" in cli.ping(machine, cli.client(cluster.name, cluster.name))


def test_provision_and_upgrade_change_nothing(cli: MachineCli, machine: str) -> None:
    assert changes(cli.machine("provision", machine)) == 0
    version = cli.machine("version", machine)
    assert changes(cli.machine("upgrade", machine)) == 0
    assert cli.machine("version", machine) == version


def test_the_machine_stops_starts_and_restarts(
    cluster: Cluster, cli: MachineCli, machine: str
) -> None:
    boot_ids = [cli.machine("ssh", machine, READ_BOOT_ID)]
    for stop, start in (("stop", "start"), ("kill", "restart")):
        cli.machine(stop, machine)
        assert cli.machine("status", machine) == "Stopped"
        assert cli.machine("ls", "-q", "--filter", "state=Stopped") == machine
        cli.machine(start, machine)
        boot_ids.append(cli.machine("ssh", machine, READ_BOOT_ID))
    assert len(set(boot_ids)) == 3
    cluster.ssh(machine, "systemctl is-system-running --wait || true")
    cluster.provision("verify")
