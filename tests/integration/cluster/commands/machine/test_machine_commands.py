"""Run every `provision machine` command with its documented options, on real nodes.

The tests use the same two machines and depend on their order. The last test removes the machines.
"""

import hashlib
import json
import os
import re
import shutil
import socket
import subprocess
import sys
from contextlib import closing
from pathlib import Path
from typing import Any

import docker
import pytest
from docker.types import IPAMConfig, IPAMPool

from tests.integration.cluster.commands.machine.conftest import Cli
from tests.integration.command_line import changes

pytestmark = [pytest.mark.node, pytest.mark.long, pytest.mark.scenario, pytest.mark.timeout(900)]


def test_clusters_have_separate_networks_and_authorities(cli: Cli) -> None:
    addresses = cli.machine("ip", cli.first, cli.second).splitlines()
    networks = {address.rpartition(".")[0] for address in addresses}
    assert len(networks) == 2
    assert cli.tls(cli.first) != cli.tls(cli.second)
    assert (cli.tls(cli.first) / "ca.pem").read_bytes() != (
        cli.tls(cli.second) / "ca.pem"
    ).read_bytes()


def test_only_the_owner_can_read_keys(cli: Cli) -> None:
    for key in [*cli.tls(cli.first).rglob("*.pem"), cli.tls(cli.first)]:
        assert key.stat().st_mode & 0o077 == 0, key


def test_ls_lists_machines_of_all_clusters(cli: Cli) -> None:
    table = cli.machine("ls")
    assert table.splitlines()[0].split() == (
        ["NAME", "ACTIVE", "DRIVER", "STATE", "URL", "CLUSTER", "DOCKER", "ERRORS"]
    )
    assert f"{cli.first}  -       docker  Running" in table
    assert sorted(cli.machine("ls", "-q").splitlines()) == sorted([cli.first, cli.second])
    assert cli.run("--cluster", cli.first, "machine", "ls", "--quiet").stdout.split() == [cli.first]


@pytest.mark.parametrize(
    ("filters", "expected"),
    [
        (["label=tier=web"], ["first"]),
        (["driver=static"], []),
        (["driver=docker", "state=Running"], ["first", "second"]),
        (["state=Stopped"], []),
    ],
)
def test_ls_filters_by_label_driver_and_state(
    cli: Cli, filters: list[str], expected: list[str]
) -> None:
    options = [word for text in filters for word in ("--filter", text)]
    names = sorted(getattr(cli, attribute) for attribute in expected)
    assert sorted(cli.machine("ls", "-q", *options).split()) == names


def test_ls_filters_by_name_and_formats_lines(cli: Cli) -> None:
    line = cli.machine(
        "ls", "--filter", f"name=^{cli.second}$", "--format", r"{{.Name}}\t{{.State}}"
    )
    assert line == f"{cli.second}\tRunning"
    result = cli.run("machine", "ls", "--filter", "swarm=x", expect=2)
    assert "Docker has removed classic Swarm" in result.stderr


def test_address_url_status_version_and_settings_are_shown(cli: Cli) -> None:
    address = cli.machine("ip", cli.first)
    assert cli.machine("url", cli.first) == f"tcp://{address}:2376"
    assert cli.machine("status", cli.first) == "Running"
    assert cli.machine("inspect", "-f", "{{.Driver.IPAddress}}", cli.first) == address
    description = cli.inspect(cli.first)
    assert description["Driver"]["Memory"] == 768
    names = description["HostOptions"]["AuthOptions"]["ServerCertSANs"]
    assert {"one.example", address, cli.first} <= set(names)
    version = cli.machine("version", cli.first)
    assert version in cli.machine("ls", "-f", "{{.DockerVersion}}")
    assert cli.run("machine", "version", env={"PROVISION_DIR": "/nonexistent"}).stdout.startswith(
        "provision "
    )


def test_create_configures_the_engine(cli: Cli) -> None:
    info = json.loads(
        cli.shell(f"docker $(provision machine config {cli.first}) info --format '{{{{json .}}}}'")
    )
    assert info["Name"] == cli.first
    assert info["Labels"] == ["tier=web"]
    assert info["RegistryConfig"]["Mirrors"] == ["https://mirror.example/"]
    assert "registry.example:5000" in info["RegistryConfig"]["IndexConfigs"]
    environment = cli.machine("ssh", cli.first, r"tr '\0' '\n' < /proc/$(pidof dockerd)/environ")
    assert 'QUOTED=a "b" \\ 100%' in environment.splitlines()


def test_env_points_docker_at_a_machine(cli: Cli) -> None:
    script = (
        f'eval "$(provision env --shell bash {cli.first})"; docker info --format "{{{{.Name}}}}"'
    )
    script += f"; provision machine active; provision machine ls -q --filter name={cli.second}"
    # provision's own docker driver ignores these variables, so it still finds the second machine.
    script += f"; provision machine status {cli.second}"
    script += '; eval "$(provision env --shell bash --unset)"; echo "${DOCKER_HOST-none}"'
    lines = cli.shell(script).splitlines()
    assert lines == [cli.first, cli.first, cli.second, "Running", "none"]
    assert cli.run("machine", "active", expect=1).stderr.strip() == "No active machine found"


def test_env_creates_a_docker_context(cli: Cli) -> None:
    script = f'eval "$(provision env --shell bash --context {cli.second})"'
    script += '; docker info --format "{{.Name}}"; provision machine active; echo $DOCKER_CONTEXT'
    assert cli.shell(script).splitlines() == [cli.second, cli.second, f"{cli.second}.{cli.second}"]


@pytest.mark.parametrize(
    ("shell", "set_command", "unset_command"),
    [
        ("zsh", "export DOCKER_TLS_VERIFY=1", "unset DOCKER_HOST"),
        ("fish", "set -gx DOCKER_TLS_VERIFY '1';", "set -e DOCKER_HOST;"),
        ("powershell", "$Env:DOCKER_TLS_VERIFY = '1'", "Remove-Item Env:\\DOCKER_HOST"),
        ("cmd", "SET DOCKER_TLS_VERIFY=1", "SET DOCKER_HOST="),
    ],
)
def test_env_prints_the_syntax_of_each_shell(
    cli: Cli, shell: str, set_command: str, unset_command: str
) -> None:
    assert set_command in cli.run("env", "--shell", shell, cli.first).stdout
    assert unset_command in cli.run("env", "--shell", shell, "-u").stdout
    output = cli.run("env", "--shell", shell, "--no-proxy", cli.first, env={"NO_PROXY": "a"}).stdout
    assert f"a,{cli.machine('ip', cli.first)}" in output


def test_the_engine_refuses_clients_without_a_certificate_of_its_cluster(cli: Cli) -> None:
    assert " 200 OK" in cli.ping(cli.first, cli.client(cli.first, cli.first))
    without_certificate = cli.ping(cli.first, cli.client(cli.first))
    assert "200" not in without_certificate
    assert "certificate" in without_certificate
    with_foreign_certificate = cli.ping(cli.first, cli.client(cli.first, cli.second))
    assert "200" not in with_foreign_certificate
    assert "400 Bad Request" in cli.ping(cli.first, None)


def test_ssh_runs_commands_and_scp_copies_files(cli: Cli, tmp_path: Path) -> None:
    assert cli.machine("ssh", cli.first, "hostname") == cli.first
    cli.run("machine", "ssh", cli.first, "exit 7", expect=7)
    folder = tmp_path / "folder"
    folder.mkdir()
    (folder / "file").write_text("content\n")
    cli.run("scp", "-q", str(folder / "file"), f"{cli.first}:/root/copied")
    cli.run("machine", "scp", "-r", str(folder), f"{cli.first}:/root/")
    # Copy from one cluster's machine to the other's.
    cli.run("machine", "scp", f"{cli.first}:/root/folder/file", f"{cli.second}:/root/across")
    cli.run("machine", "scp", f"{cli.second}:/root/across", str(tmp_path / "back"))
    assert (tmp_path / "back").read_text() == "content\n"
    assert cli.machine("ssh", cli.first, "cat", "/root/copied") == "content"


def test_scp_with_delta_uses_rsync(cli: Cli, tmp_path: Path) -> None:
    file = tmp_path / "large"
    file.write_bytes(os.urandom(1 << 20))
    target = f"{cli.first}:/root/large"
    without_rsync = cli.run(
        "machine", "scp", "-d", str(file), target, env={"PATH": "/nowhere"}, expect=2
    )
    assert "apt-get install" in without_rsync.stderr
    cli.machine("ssh", cli.first, "apt-get update -qq; apt-get install -y -qq rsync >/dev/null")
    cli.run("machine", "scp", "-d", "-q", str(file), target)
    with file.open("ab") as stream:
        stream.write(b"more")
    output = cli.machine("scp", "--delta", str(file), target)
    assert "large" in output
    digest = hashlib.sha256(file.read_bytes()).hexdigest()
    assert digest in cli.machine("ssh", cli.first, "sha256sum", "/root/large")
    between_machines = cli.run(
        "scp", "-d", f"{cli.first}:/root/large", f"{cli.second}:/root/", expect=2
    )
    assert "rsync does not copy between two machines" in between_machines.stderr


def test_ssh_forwards_a_port(cli: Cli) -> None:
    with socket.create_server(("127.0.0.1", 0)) as probe:
        port = probe.getsockname()[1]
    command = [sys.executable, "-m", "provision", "machine", "ssh"]
    with subprocess.Popen(
        [*command, "-L", f"{port}:/var/run/docker.sock", cli.first, "echo there; cat"],
        cwd=cli.folder,
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
    ) as process:
        assert process.stdout is not None
        assert process.stdout.readline() == "there\n"
        # ssh ends only after forwarded connections are closed.
        with closing(docker.DockerClient(base_url=f"tcp://127.0.0.1:{port}")) as engine:
            assert engine.info()["Name"] == cli.first
        process.communicate("")
    assert process.returncode == 0


def test_mount_names_the_package_that_it_needs(cli: Cli, tmp_path: Path) -> None:
    arguments = ("machine", "mount", f"{cli.first}:/root", str(tmp_path))
    without_sshfs = cli.run(*arguments, expect=2, env={"PATH": "/nowhere"})
    assert "apt-get install sshfs" in without_sshfs.stderr


def test_regenerate_certs_restarts_only_the_engine_of_that_machine(
    cli: Cli, tmp_path: Path
) -> None:
    process_id, other_process_id = cli.dockerd(cli.first), cli.dockerd(cli.second)
    certificate = cli.tls(cli.first) / "servers" / f"{cli.first}.pem"
    old_certificate = certificate.read_text()
    cli.run("machine", "regenerate-certs", "-f", cli.first)
    assert certificate.read_text() != old_certificate
    assert cli.certificate(cli.first) == certificate.read_text().strip()
    assert cli.dockerd(cli.first) != process_id
    assert cli.dockerd(cli.second) == other_process_id
    assert " 200 OK" in cli.ping(cli.first, cli.client(cli.first, cli.first))


def test_a_new_authority_invalidates_old_client_certificates(cli: Cli) -> None:
    old_client = cli.client(cli.second, cli.second)
    cli.run("machine", "regenerate-certs", "-f", "--client-certs", cli.second)
    assert " 200 OK" in cli.ping(cli.second, cli.client(cli.second, cli.second))
    old_client.load_verify_locations(cli.tls(cli.second) / "ca.pem")
    assert "200" not in cli.ping(cli.second, old_client)


def test_provision_repairs_an_engine_without_tls(cli: Cli) -> None:
    assert "checks passed" in cli.run("--cluster", cli.first, "verify", "-k", "tls").stdout
    disable_tls = "echo '{}' > /etc/docker/daemon.json; systemctl restart docker"
    cli.machine("ssh", cli.first, disable_tls)
    result = cli.run("--cluster", cli.first, "verify", "-k", "tls", expect=2)
    assert "gives root access to everyone who can connect to" in result.stdout
    cli.machine("provision", cli.first)
    assert "checks passed" in cli.run("--cluster", cli.first, "verify", "-k", "tls").stdout


def test_provision_changes_nothing_on_a_configured_machine(cli: Cli) -> None:
    assert changes(cli.machine("provision", cli.second)) == 0


def test_upgrade_reports_its_changes(cli: Cli) -> None:
    assert re.search(f"{cli.second}, .*change", cli.machine("upgrade", cli.second))
    assert cli.machine("version", cli.second)


def test_machines_stop_start_and_restart(cli: Cli) -> None:
    cli.machine("stop", cli.second)
    assert cli.machine("status", cli.second) == "Stopped"
    assert "Stopped" in cli.machine("ls", "--filter", "state=stopped")
    cli.machine("start", cli.second)
    assert cli.machine("status", cli.second) == "Running"
    cli.machine("kill", cli.second)
    assert cli.machine("status", cli.second) == "Stopped"
    cli.machine("restart", cli.second)
    assert cli.machine("ssh", cli.second, "docker", "version", "--format", "{{.Server.Version}}")


def test_start_replaces_the_certificate_when_the_address_changes(cli: Cli) -> None:
    """Recreate the machine's network with other addresses, and then with the original ones."""
    original = cli.machine("ip", cli.second).rpartition(".")[0]
    for prefix in ("192.168.125", original):  # provision never assigns 192.168.125.0/24
        cli.machine("stop", cli.second)
        recreate_network(cli.second, f"{prefix}.0/24")
        assert "new certificate" in cli.machine("start", cli.second)
        assert cli.machine("ip", cli.second).startswith(f"{prefix}.")
        assert cli.machine("ip", cli.second) in cli.run("env", cli.second).stdout
        # The client checks the certificate against the address.
        assert " 200 OK" in cli.ping(cli.second, cli.client(cli.second, cli.second))


def recreate_network(machine: str, subnet: str) -> None:
    engine = docker.from_env()
    (name,) = engine.containers.get(machine).attrs["NetworkSettings"]["Networks"]
    network = engine.networks.get(name)
    network.remove()
    addresses = IPAMConfig(pool_configs=[IPAMPool(subnet=subnet)])
    engine.networks.create(name, labels=network.attrs["Labels"], ipam=addresses)


def test_an_existing_server_is_adopted_but_never_stopped_or_removed(cli: Cli) -> None:
    """Use the second machine as the existing server."""
    cluster = f"{cli.first}s"
    address = cli.machine("ip", cli.second)
    key = str(cli.inspect(cli.second)["Driver"]["SSHKeyPath"])
    connection = ("--ip", address, "--ssh-user", "root", "--ssh-key", key, "--ssh-port", "22")
    create = ("--cluster", cluster, "machine", "create", "--driver", "static", *connection)
    refused = cli.run(*create, "--fingerprint", "SHA256:other", "adopted", expect=1)
    assert "has the host key SHA256:" in refused.stderr
    key_line = cli.machine(
        "ssh", cli.second, "ssh-keygen", "-lf", "/etc/ssh/ssh_host_ed25519_key.pub"
    )
    fingerprint = key_line.split()[1]
    result = cli.run(*create, "--fingerprint", fingerprint, "adopted")
    assert fingerprint in result.stdout
    assert cli.machine("ssh", "adopted", "hostname") == "adopted"
    assert cli.run("env", "adopted").stdout.count(address) == 1
    for command in ("stop", "kill", "restart"):
        refused = cli.run("machine", command, "adopted", expect=2)
        assert "did not create this server" in refused.stderr
    cli.machine("start", "adopted")
    # The certificate is replaced when it no longer matches.
    second_result = cli.run(*create, "--tls-san", "adopted.example", "adopted")
    assert changes(second_result.stdout) > 0
    assert "adopted.example" in cli.machine("inspect", "adopted")
    cli.machine("rm", "-y", "adopted")
    assert cli.machine("status", cli.second) == "Running"
    assert "there is no machine" in cli.run("env", "adopted", expect=2).stderr
    assert not (cli.folder / ".provision" / "clusters" / cluster).exists()


def test_up_adopts_servers_by_their_ssh_names(cli: Cli, tmp_path: Path) -> None:
    cluster, address = f"{cli.first}u", cli.machine("ip", cli.second)
    key = cli.inspect(cli.second)["Driver"]["SSHKeyPath"]
    config = tmp_path / "config"
    config.write_text(
        f"Host web\n  HostName {address}\n  User root\n  IdentityFile {key}\n"
        f"Host *\n  UserKnownHostsFile {tmp_path}/known_hosts\n"
    )
    ssh = tmp_path / "ssh"
    ssh.write_text(f'#!/bin/sh\nexec {shutil.which("ssh")} -F {config} "$@"\n')
    ssh.chmod(0o755)
    environment = {"PATH": f"{tmp_path}:{os.environ['PATH']}"}
    up = ("--cluster", cluster, "up", "--no-install")
    result = cli.run(*up, "web", f"nobody@{address}", env=environment, expect=1)
    assert f"make `ssh nobody@{address}` work" in result.stderr
    cli.run(*up, "web", env=environment)
    status = cli.run("--cluster", cluster, "status", "--json", env=environment, expect=2)
    (node,) = json.loads(status.stdout)["nodes"]
    assert (node["name"], node["address"]) == (cli.machine("ssh", cli.second, "hostname"), address)
    cli.run("--cluster", cluster, "down", "--yes", env=environment)
    assert cli.machine("status", cli.second) == "Running"


def test_two_clusters_form_separate_swarms(cli: Cli) -> None:
    # Undo the adoption by another cluster.
    cli.machine("ssh", cli.second, "hostnamectl", "set-hostname", cli.second)
    swarm_ids = set()
    for name in (cli.first, cli.second):
        cli.run("--cluster", name, "up")
        cli.run("--cluster", name, "bootstrap", "swarm")
        swarm_ids.add(cli.machine("ssh", name, "docker", "info", "-f", "{{.Swarm.Cluster.ID}}"))
    assert len(swarm_ids) == 2


def test_rm_removes_a_machine_and_everything_it_used(cli: Cli) -> None:
    engine = docker.from_env()
    for name, force in ((cli.first, ["-y"]), (cli.second, ["-f"])):
        label: dict[str, Any] = {"label": f"provision.cluster={name}"}
        assert engine.containers.list(all=True, filters=label)
        cli.machine("rm", *force, name)
        assert not engine.containers.list(all=True, filters=label)
        assert not engine.networks.list(filters=label)
        assert not engine.volumes.list(filters=label)
    assert cli.machine("ls", "-q") == ""
    contexts = subprocess.run(
        ["docker", "context", "ls", "-q"],
        capture_output=True,
        text=True,
        check=True,
        env={**os.environ, **cli.variables},
    )
    assert cli.second not in contexts.stdout
