"""Servers are reached by the user's own ssh, and their host keys are checked on every path."""

import os
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from provision.cluster.cluster import Cluster
from provision.cluster.commands.sharing.exporting import export
from provision.cluster.commands.sharing.importing import import_cluster
from provision.cluster.inventories import passwords
from provision.cluster.servers import read_servers
from provision.errors import MachineError, UsageError
from provision.machines import ssh_files, ssh_login
from provision.machines.driver import ClusterSpec, Endpoint, MachineSpec
from provision.machines.ssh_greeting import fingerprint
from provision.machines.static import StaticDriver
from provision.machines.store import ClusterStore
from provision.transport import openssh
from tests.compat import ansible_venv
from tests.integration.cluster.existing.servers import (
    Server,
    command_line,
    existing_servers,
)
from tests.integration.command_line import provision
from tests.ssh_home import SshHome, ssh_home
from tests.waiting import eventually

pytestmark = pytest.mark.long

OTHER_KEY = ssh_files.public_key_line(ssh_files.new_private_key(), "").strip()
PORT = 2222
"""The port of a second sshd on each server, with three key types and a host certificate."""

_SECOND_SSHD = f"""
set -e
useradd --create-home --groups sudo admin
echo admin:correct-horse | chpasswd
echo 'admin ALL=(ALL) NOPASSWD: ALL' > /etc/sudoers.d/admin
cp -r /root/.ssh /home/admin/ && chown -R admin /home/admin/.ssh
mkdir /etc/second && cd /etc/second
for name in ed25519 ecdsa rsa; do ssh-keygen -q -N '' -t $name -f $name; done
ssh-keygen -q -N '' -t ed25519 -f ca
ssh-keygen -q -s ca -h -I test -n certified ed25519.pub
printf 'HostKey /etc/second/%s\\n' ed25519 ecdsa rsa > config
echo HostCertificate /etc/second/ed25519-cert.pub >> config
systemd-run /usr/sbin/sshd -D -f /etc/second/config -p {PORT}
"""


@pytest.fixture(scope="module")
def servers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[Server]]:
    with existing_servers(tmp_path_factory.mktemp("servers"), 2) as servers:
        for server in servers:
            server.run(_SECOND_SSHD)
        for server in servers:
            eventually(lambda s=server: f":{PORT}" in s.run("ss -ltn"), "sshd listens")
        yield servers


@pytest.fixture
def home(servers: list[Server], tmp_path: Path) -> Iterator[SshHome]:
    """Provide ``web``, and ``inner1`` and ``inner2``, which are one address behind two gates."""
    with ssh_home(tmp_path / "home") as home:
        home.configure(configuration(servers))
        for server in servers:
            home.trust(server.address, server.node.endpoint.host_keys[0])
        yield home
    # `provision ls` in a later test would find this workspace, and look up its aliases.
    shutil.rmtree(tmp_path / ".provision", ignore_errors=True)


def configuration(servers: list[Server]) -> str:
    text = (
        f"Host web\n HostName {servers[0].address}\n Port {PORT}\n User admin\n HostKeyAlias web\n"
    )
    for number, server in enumerate(servers, 1):
        text += (
            f"Host gate{number} # Bob's gate\n HostName {server.address}\n User root\n"
            f"Host inner{number}\n HostName 127.0.0.1\n Port {PORT}\n User admin\n"
            f" HostKeyAlias inner{number}\n ProxyJump gate{number}\n"
        )
    return text + f'Match final all\n IdentityFile "{servers[0].node.key_file}"\n'


def public_key(server: Server, name: str) -> str:
    return " ".join(server.run(f"cat /etc/second/{name}.pub").split()[:2])


def adopt(folder: Path, address: str, **options: str) -> Endpoint:
    """Adopt a server as inventories, ``NAME=destination`` and `machine create` do."""
    cluster = ClusterSpec("lab", folder, "", folder / "id")
    spec = MachineSpec("db", 101, options={"address": address, **options})
    return StaticDriver().create(cluster, spec, lambda machine, line: None)


def test_an_alias_is_kept_and_resolved_by_ssh(
    home: SshHome, servers: list[Server], tmp_path: Path
) -> None:
    known = home.known_hosts.read_text()
    endpoint = adopt(tmp_path, "web")
    assert (endpoint.destination, endpoint.user, endpoint.port) == ("web", "admin", PORT)
    assert endpoint.address == endpoint.cluster_address == servers[0].address
    assert endpoint.host_keys == (public_key(servers[0], "ed25519"),)
    assert home.known_hosts.read_text() == known


@pytest.mark.parametrize("kind", ["ed25519", "ecdsa", "rsa"])
def test_the_key_that_ssh_verified_is_pinned_and_another_one_is_refused(
    kind: str, home: SshHome, servers: list[Server], tmp_path: Path
) -> None:
    own, other = (public_key(server, kind) for server in servers)
    home.configure("StrictHostKeyChecking no")
    home.known_hosts.write_text(f"web {other}\n")
    subprocess.run(["ssh-keygen", "-Hf", home.known_hosts], check=True, capture_output=True)
    for form in (lambda: adopt(tmp_path, "web"), lambda: read_servers(["web"])):
        with pytest.raises(MachineError, match=f"{home.known_hosts}:1 has another one") as caught:
            form()
        assert fingerprint(own) in caught.value.message
        assert f"ssh-keygen -f {home.known_hosts} -R web" in str(caught.value.hint)
    home.known_hosts.write_text(f"web {own}\n")
    assert adopt(tmp_path, "web").host_keys == (own,)
    assert read_servers(["web"])[0].options["host-key"] == own


@pytest.mark.parametrize("command", ["plan", "up", "machine"])
def test_each_command_refuses_a_key_that_contradicts_known_hosts(
    command: str, home: SshHome, servers: list[Server], tmp_path: Path
) -> None:
    home.known_hosts.write_text(f"{servers[0].address} {OTHER_KEY}\n")
    arguments = [servers[0].inventory(tmp_path / "hosts.ini")]
    if command == "machine":
        arguments = ["create", "--driver", "static", "--ip", "gate1", "db"]
    cluster = command_line(tmp_path)
    result = cluster.run(command, *arguments, expect=None)
    assert result.returncode != 0
    assert "has another one for it" in " ".join(result.stderr.split())
    assert not (cluster.state / "servers.json").exists()


def test_a_certificate_authority_vouches_for_a_key(
    home: SshHome, servers: list[Server], tmp_path: Path
) -> None:
    home.known_hosts.write_text(f"@cert-authority * {public_key(servers[0], 'ca')}\n")
    with pytest.raises(MachineError, match="without a valid certificate of the authority"):
        adopt(tmp_path, "web")
    home.configure("Host web\n HostKeyAlias certified")
    key = public_key(servers[0], "ed25519")
    assert read_servers(["web"])[0].options["host-key"] == key
    home.trust("@revoked *", key)
    with pytest.raises(MachineError, match="which is revoked"):
        adopt(tmp_path, "web")


def test_an_unknown_key_is_refused_if_the_user_is_strict(home: SshHome, tmp_path: Path) -> None:
    with pytest.raises(MachineError, match="StrictHostKeyChecking is yes"):
        adopt(tmp_path, "web", **{"ssh-arguments": "-o StrictHostKeyChecking=yes"})


def test_an_unknown_key_cannot_replace_a_pinned_one(
    home: SshHome, servers: list[Server], tmp_path: Path
) -> None:
    line, known = command_line(tmp_path), home.known_hosts.read_text()
    command = ("--cluster", line.cluster, "up", "--no-install", "web")
    refused = provision(*command, folder=tmp_path, expect=2, adopts=False)
    assert fingerprint(public_key(servers[0], "ed25519")) in refused.stdout
    assert not (line.state / "servers.json").exists()
    line.run("up", "--no-install", "web", "--yes")
    assert home.known_hosts.read_text() == known
    store = ClusterStore(tmp_path / ".provision", line.cluster)
    pinned = store.known_hosts.read_text()
    assert "host-key" not in read_servers(["web"])[0].options
    # The same host name with other keys, at another address and then behind the same alias.
    home.configure(f"Host twin\n HostName {servers[0].address}\n HostKeyAlias twin")
    with pytest.raises(MachineError, match="but the cluster has pinned"):
        read_servers(["root@twin"], store)
    home.configure("Host web\n Port 22")
    assert "the cluster has pinned" in " ".join(line.run("up", "web", expect=1).stderr.split())
    assert (home.known_hosts.read_text(), store.known_hosts.read_text()) == (known, pinned)
    home.trust("web", servers[0].node.endpoint.host_keys[0])
    assert read_servers(["web"], store)[0].options["host-key"] not in pinned


def test_a_fingerprint_of_any_type_is_checked_behind_a_jump_host(
    home: SshHome, servers: list[Server], tmp_path: Path
) -> None:
    with pytest.raises(MachineError, match="behind gate1 has the host key"):
        adopt(tmp_path, "inner1", fingerprint=fingerprint(OTHER_KEY))
    key = public_key(servers[0], "ecdsa")
    assert adopt(tmp_path, "inner1", fingerprint=fingerprint(key)).host_keys == (key,)


def test_jump_hosts_are_checked_against_the_users_known_hosts(
    home: SshHome, servers: list[Server], tmp_path: Path
) -> None:
    home.known_hosts.write_text(f"{servers[0].address} {OTHER_KEY}\n")
    for address, options in (("inner1", {}), ("127.0.0.1", {"ssh-arguments": "-J gate1"})):
        with pytest.raises(MachineError, match="a jump host contradicts your known_hosts"):
            adopt(tmp_path, address, **options)


def test_two_aliases_of_one_server_are_refused(home: SshHome) -> None:
    with pytest.raises(UsageError, match="web and inner1 are the same server"):
        read_servers(["web", "inner1"])


def test_root_logs_in_if_the_default_user_cannot(
    home: SshHome, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    defaults = ssh_login.default_settings()
    for local_user, expected in (("nobody", "root"), ("admin", "admin")):
        # The tests cannot run as these users.
        own = {**defaults, "user": [local_user]}
        monkeypatch.setattr(ssh_login, "default_settings", lambda own=own: own)
        home.configure(f"User {local_user}")
        (tmp_path / local_user).mkdir()
        assert adopt(tmp_path / local_user, "web").user == expected


def test_a_server_that_needs_a_password_is_read(home: SshHome, servers: list[Server]) -> None:
    home.configure("PubkeyAuthentication no")
    with pytest.raises(MachineError, match=r"cannot log in: .*Permission denied"):
        read_servers(["web"])
    given = passwords.Passwords(password="correct-horse")
    with passwords.using(given):
        with pytest.raises(MachineError, match="no password was sent"):
            read_servers(["web"])
        given.for_unknown_keys = True
        assert read_servers(["web"])[0].name == servers[0].name


def test_servers_with_one_address_behind_two_jump_hosts_are_used_and_shared(
    home: SshHome, servers: list[Server], tmp_path: Path
) -> None:
    first, second = (server.name for server in servers)
    inventory = tmp_path / "hosts.ini"
    inventory.write_text(
        f"{second} ansible_host=127.0.0.1 ansible_port={PORT} ansible_user=admin "
        "ansible_ssh_common_args='-o ProxyJump=gate2 -o StrictHostKeyChecking=no'\n"
    )
    line = command_line(tmp_path)
    line.run("up", "--no-install", "inner1", str(inventory))
    workspace = tmp_path / ".provision"
    cluster = Cluster.open(workspace, line.cluster)

    def host_name(*command: object) -> str:
        argv = [*map(str, command), "hostname"]
        return subprocess.run(argv, capture_output=True, text=True).stdout.strip()

    def states() -> list[str]:
        return [machine.state for machine in cluster.driver.machines(cluster.spec)]

    for name in (first, second):
        assert host_name("ssh", "-F", cluster.store.ssh_config, name) == name
    output = line.run(
        "run", "all", "-m", "shell", "-a", "echo {{ ansible_user }}=$(hostname)"
    ).stdout
    assert f"admin={first}" in output
    assert f"admin={second}" in output
    assert states() == ["running", "running"]
    ansible = [ansible_venv.program("ansible"), "-i", cluster.store.inventory, "all", "-m", "raw"]
    with tempfile.TemporaryDirectory() as sockets:  # The path of a socket must be short.
        settings = {
            "ANSIBLE_SSH_ARGS": "-o ControlMaster=auto -o ControlPersist=1",
            "ANSIBLE_SSH_CONTROL_PATH_DIR": sockets,
            "LC_ALL": "C.UTF-8",
        }
        output = subprocess.run(
            [*ansible, "-a", "echo {{ inventory_hostname }}=$(hostname)"],
            env=os.environ | settings,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
        ).stdout
    assert f"{first}={first}" in output
    assert f"{second}={second}" in output

    passphrase = "a long passphrase"
    text = export(workspace, line.cluster, passphrase).text
    with ssh_home(tmp_path / "colleague") as colleague:
        colleague.configure(f'IdentityFile "{servers[0].node.key_file}"')
        for server in servers:
            colleague.trust(server.address, server.node.endpoint.host_keys[0])
        imported = import_cluster(tmp_path / "theirs", text, passphrase).cluster
        for name in (first, second):
            assert host_name(*openssh.command(imported.target(name))) == name

    # ssh resolves the alias for each connection, and the pinned key exposes another server.
    home.configure("Host inner1\n ProxyJump gate2")
    assert host_name(*openssh.command(cluster.target(first))) == ""
    assert line.run("run", first, "-a", "true", expect=None).returncode != 0
    home.configure("Host inner1\n Port 1")
    assert states() == ["broken", "running"]
