"""The user's master and KnownHostsCommand do not bypass a pin.

A script plays the master and the server. The real ssh only reads the configuration.
"""

import base64
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from provision.cluster.cluster import Cluster
from provision.cluster.connections import node_ssh
from provision.errors import Unreachable
from provision.machines.driver import Endpoint
from provision.machines.host_keys import pinned_attempt
from provision.machines.ssh_login import UserSsh
from provision.transport import login_errors, openssh, users_master
from provision.transport.ssh_arguments import with_arguments
from provision.transport.target import Target
from tests.ssh_home import SshHome, ssh_home
from tests.unit.cluster.static_cluster import static_cluster

NODE = "lab-node-1"
PINNED, OTHER = (f"ssh-ed25519 {base64.b64encode(bytes(4) + n * 9).decode()}" for n in (b"1", b"2"))


@pytest.fixture
def home(tmp_path: Path) -> Iterator[SshHome]:
    with ssh_home(tmp_path / "home") as home:
        home.configure(f"Host web\n HostName 127.0.0.1\n Port 1\n ControlPath {tmp_path}/master")
        yield home


@pytest.fixture
def cluster(tmp_path: Path, home: SshHome) -> Cluster:
    endpoint = Endpoint("127.0.0.1", "root", 1, host_keys=(PINNED,), destination="web")
    return static_cluster(tmp_path, {NODE: endpoint})


def start_master(home: SshHome, public_key: str) -> None:
    """Make ssh report a running master, to a machine with this key in /etc/ssh."""
    program = home.folder / "bin" / "ssh"
    real = shutil.copy(program, program.with_name("real"))
    program.write_text(
        f'#!/bin/sh\ncase $1 in -G) exec {real} "$@";; -O) ;; *) echo {public_key};; esac\n'
    )


def is_shared(cluster: Cluster) -> bool:
    return "ControlPath=none" not in node_ssh.command(cluster, NODE)


@pytest.mark.parametrize(
    ("shown", "known", "behind_master", "expected"),
    [
        (PINNED, "", PINNED, True),
        (PINNED, "", "", True),
        (PINNED, PINNED, OTHER, False),
        (OTHER, PINNED, PINNED, False),
        ("", PINNED, PINNED, True),
        ("", OTHER, PINNED, False),
        ("", "", PINNED, False),
    ],
)
def test_a_master_is_shared_only_if_it_leads_to_the_pinned_key(
    cluster: Cluster,
    home: SshHome,
    monkeypatch: pytest.MonkeyPatch,
    shown: str,
    known: str,
    behind_master: str,
    expected: bool,
) -> None:
    entry = [f"[{NODE}]:1", *shown.split()] if shown else None
    monkeypatch.setattr(login_errors, "shown_key", lambda target: entry)
    home.trust("[127.0.0.1]:1", known)
    start_master(home, behind_master)
    assert is_shared(cluster) is expected
    if shown == OTHER:
        target = cluster.target(NODE)
        with pytest.raises(Unreachable, match="HAS CHANGED"):
            users_master.can_share(target, openssh.settings(target))


def test_known_hosts_prove_nothing_if_the_user_does_not_check_them(
    cluster: Cluster, home: SshHome
) -> None:
    home.trust("[127.0.0.1]:1", PINNED)
    start_master(home, PINNED)
    assert is_shared(cluster)
    home.configure("StrictHostKeyChecking no")
    assert not is_shared(cluster)


def test_a_master_that_starts_later_is_not_shared(cluster: Cluster) -> None:
    assert not is_shared(cluster)


def test_known_hosts_command_is_named_only_if_it_is_set(cluster: Cluster, home: SshHome) -> None:
    assert "KnownHostsCommand=none" not in node_ssh.command(cluster, NODE)
    home.configure("KnownHostsCommand /bin/true")
    assert "KnownHostsCommand=none" in node_ssh.command(cluster, NODE)
    assert "KnownHostsCommand=none" in node_ssh.command(cluster, NODE, "-o", "ControlPath=/tunnel")


def test_an_attempt_with_a_pin_ignores_known_hosts_command(cluster: Cluster, home: SshHome) -> None:
    home.configure("KnownHostsCommand /bin/true")
    start_master(home, '"$@"')  # This ssh prints its arguments.
    attempt = pinned_attempt(UserSsh.of(NODE, cluster.endpoints[NODE]), [PINNED])
    assert "-oKnownHostsCommand=none" in attempt.process.stdout


def test_hints_do_not_show_a_proxy_command() -> None:
    target = with_arguments(Target("web"), ["-o", "ProxyCommand=false hunter2"])
    assert openssh.users_command(target) == "ssh -o ProxyCommand=... web"
