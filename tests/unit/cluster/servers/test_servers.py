"""Servers are recorded as the user names them, and refused before the cluster is saved."""

import os
from collections.abc import Iterator
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from provision.cluster.cluster import Cluster
from provision.cluster.commands.machine.create import MachineOptions, create
from provision.cluster.commands.plan import plan
from provision.cluster.commands.up.request import UpRequest
from provision.cluster.model.declaration import DeclaredNode
from provision.cluster.model.request import ClusterRequest
from provision.cluster.servers import read_servers, require_free
from provision.errors import MachineError, UsageError
from provision.machines.driver import MachineSpec
from provision.machines.migrations.state import add_destination
from provision.machines.server_options import find_server
from provision.machines.state import load_endpoint
from provision.machines.store import ClusterStore
from provision.runner.connections import resolver
from provision.runner.options import RunOptions
from provision.transport import openssh
from provision.transport.target import Target
from tests.declarations import declared
from tests.ssh_home import SshHome, ssh_home
from tests.stored.recordings import CLUSTER, RELEASES, unpack
from tests.unit.cluster.static_cluster import static_cluster


def test_a_server_of_another_cluster_is_refused(tmp_path: Path) -> None:
    """The server's Engine would get certificates that the other cluster does not accept."""
    server = DeclaredNode("srv1", 1001, "static", options={"address": "192.0.2.11", "port": "22"})
    other = DeclaredNode("srv2", 1001, "static", options={"address": "192.0.2.12"})
    static_cluster(tmp_path, {}, declared(nodes=0, managers=1, named=[server]), name="first")
    require_free(ClusterStore(tmp_path, "first"), [server])
    require_free(ClusterStore(tmp_path, "second"), [other])
    with pytest.raises(UsageError, match="srv1 belongs to cluster 'first'"):
        require_free(ClusterStore(tmp_path, "second"), [server])


def test_machine_create_refuses_a_server_of_another_cluster(tmp_path: Path) -> None:
    options = {"address": "192.0.2.11"}
    declaration = declared(
        nodes=0, managers=1, named=[DeclaredNode("srv1", 101, "static", options=options)]
    )
    static_cluster(tmp_path, {}, declaration, name="first")
    with pytest.raises(UsageError, match="belongs to cluster 'first'"):
        create(tmp_path, "machines", MachineOptions("web", "static", options=options))


@pytest.fixture(autouse=True)
def home(tmp_path: Path) -> Iterator[SshHome]:
    with ssh_home(tmp_path / "home") as home:
        yield home


def adopted(folder: Path, name: str = "lab", **options: str) -> Cluster:
    """Return a cluster with the server ``db``. Its key is given, so that nothing connects."""
    options |= {"host-key": "ssh-ed25519 AAAA", "cluster-address": "127.0.0.1"}
    server = DeclaredNode("db", 101, "static", options=options)
    endpoint = find_server(MachineSpec("db", 101, options=options), None, print).endpoint
    declaration = declared(nodes=0, managers=1, named=[server])
    return static_cluster(folder, {"db": endpoint}, declaration, name=name)


def runners_target(cluster: Cluster, name: str) -> Target:
    inventory = cluster.inventory()
    variables = inventory.variables(inventory.hosts[name])
    keywords: Any = SimpleNamespace(**dict.fromkeys(resolver.KEYWORDS))
    return resolver.resolve(name, variables, keywords, RunOptions()).target


def test_one_address_behind_two_jump_hosts_is_two_servers(home: SshHome, tmp_path: Path) -> None:
    home.configure(
        "Host a c\n ProxyJump 127.0.0.2\nHost b\n ProxyJump 127.0.0.3\nHost a b c\n HostName ::1"
    )
    adopted(tmp_path, "first", address="a")
    second = ClusterStore(tmp_path, "second")
    require_free(second, [DeclaredNode("web", 101, "static", options={"address": "b"})])
    with pytest.raises(UsageError, match="db belongs to cluster 'first'"):
        require_free(second, [DeclaredNode("web", 101, "static", options={"address": "c"})])


@pytest.mark.parametrize(
    "options",
    [
        {"address": "web"},
        {"address": "::1", "user": "ann", "port": "2222", "key": __file__, "jump": "[::1]:1"},
        {"address": "web", "ssh-arguments": "-l ann -p 1 -J web -i /a -C -o ControlPersist=60"},
        {"address": "web", "ssh-arguments": "-o 'ProxyCommand=ssh -W %h:%p a' -F /dev/null"},
        {"address": "web", "ssh-arguments": "-oStrictHostKeyChecking=no -oUserKnownHostsFile=/a"},
    ],
)
def test_playbooks_and_commands_reach_a_server_in_the_same_way(
    options: dict[str, str], home: SshHome, tmp_path: Path
) -> None:
    home.configure("Host web\n HostName 127.0.0.1\n User admin\n Port 1")
    cluster = adopted(tmp_path / "100% mine", **options)
    target = cluster.target("db")
    assert runners_target(cluster, "db") == target
    assert (target.address, target.host_key_checking) == (options["address"], True)
    assert target.known_hosts == str(cluster.store.known_hosts)


def test_a_change_of_the_ssh_configuration_applies_at_once(home: SshHome, tmp_path: Path) -> None:
    home.configure("Host web\n HostName 127.0.0.1\n User admin\n Port 1")
    cluster = adopted(tmp_path, address="web")
    home.configure("Host web\n HostName 127.0.0.2\n User ann\n Port 2")
    assert openssh.settings(cluster.target("db")).where == "ann@127.0.0.2:2"


def test_the_clusters_ssh_config_has_what_the_alias_had(home: SshHome, tmp_path: Path) -> None:
    home.configure(
        'Host web\n HostName 127.0.0.1\n IdentityFile "/my keys/%n"\n IdentityAgent /agent\n'
        " ProxyJump first,%r@[::1]:2222"
    )
    cluster = adopted(tmp_path, address="web")
    settings = openssh.settings(Target("db", ssh_config=str(cluster.store.ssh_config)))
    assert (settings["identityfile"], settings["identityagent"]) == ("/my keys/web", "/agent")
    assert settings["proxycommand"] == "ssh -W '[%h]:%p' -J first -l %r -p 2222 -- ::1"


@pytest.mark.parametrize("release", RELEASES)
@pytest.mark.parametrize("workspace", ["docker", "static"])
def test_only_the_servers_of_earlier_releases_use_the_users_configuration(
    release: str, workspace: str, tmp_path: Path
) -> None:
    unpack(release, workspace, tmp_path)
    cluster = Cluster.open(tmp_path, CLUSTER)
    ((name, endpoint),) = cluster.endpoints.items()
    target = cluster.target(name)
    assert runners_target(cluster, name) == target
    # From 0.4.0 on, a port that the user did not name is left to the SSH configuration.
    stores_port = workspace == "docker" or release in ("ba4b41a", "d951c54f", "0.2.0", "0.3.0")
    default_port = None if stores_port else 22
    assert (target.address, target.user, target.port or default_port) == (
        endpoint.address,
        endpoint.user,
        endpoint.port,
    )
    assert target.ssh_config == (os.devnull if workspace == "docker" else None)


def test_a_server_keeps_the_defaults_with_which_it_was_adopted(home: SshHome) -> None:
    home.configure("User ann\nPort 2222")
    old = {"address": "127.0.0.1", "user": "root", "port": 22, "cluster_address": "127.0.0.2"}
    stored = load_endpoint(add_destination({**old, "host_keys": ["ssh-ed25519 AAAA"]}))
    assert (
        find_server(
            MachineSpec("db", 101, options={"address": "127.0.0.1"}), stored, print
        ).endpoint
        == stored
    )


def test_a_missing_inventory_is_not_taken_for_a_server(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    Path("inventory.ini").touch()
    with pytest.raises(UsageError, match="there is no such file") as caught:
        read_servers(["inventroy.ini"])
    assert "inventory.ini" in str(caught.value.hint)
    with pytest.raises(UsageError, match="there is no such file"):
        read_servers(["production/hosts"])


def test_a_named_destination_is_kept_as_written() -> None:
    (server,) = read_servers(["DB.example=ssh://ann@[::1]:1"])
    assert (server.name, server.options) == (
        "DB.example",
        {"address": "::1", "user": "ann", "port": "1"},
    )


def test_plan_names_a_new_server_that_up_would_refuse(tmp_path: Path) -> None:
    result = plan(
        tmp_path, "lab", UpRequest(ClusterRequest(named=read_servers(["db=127.0.0.1:1"])))
    )
    assert "no SSH server at 127.0.0.1:1" in result.failures["db"].message


@pytest.mark.parametrize(
    "option", ["-oProxyCommand='false secret'", "-o 'proxycommand false secret'"]
)
def test_errors_hide_a_proxy_command(option: str) -> None:
    spec = MachineSpec("db", 101, options={"address": "127.0.0.1", "ssh-arguments": option})
    with pytest.raises(MachineError, match="behind its ProxyCommand") as caught:
        find_server(spec, None, print)
    assert "secret" not in caught.value.render()
