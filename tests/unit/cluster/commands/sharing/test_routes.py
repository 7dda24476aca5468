"""An export carries the way to a server, but never an option of ssh."""

import dataclasses
import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from provision.cluster.cluster import Cluster
from provision.cluster.commands.sharing import sealed
from provision.cluster.commands.sharing.exporting import export
from provision.cluster.commands.sharing.importing import Imported, import_cluster
from provision.cluster.model.declaration import (
    CONNECTION_VARIABLES,
    FIRST_NAMED_INDEX,
    DeclaredNode,
)
from provision.machines.destination import Destination
from provision.machines.ssh_login import UserSsh
from tests.declarations import declared
from tests.ssh_home import SshHome, ssh_home
from tests.unit.cluster.commands.sharing.conftest import HOST_KEY
from tests.unit.cluster.static_cluster import static_cluster

PASSPHRASE = "a long passphrase"
OWNER = """
Host web
  HostName 127.0.0.2
  User admin
  ProxyJump inner
Host inner
  HostName ::1
  User jump
  ProxyJump gate@127.0.0.3:2222
"""


@pytest.fixture(autouse=True)
def cheap_encryption(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sealed._COST, "n", 1 << 10)


@pytest.fixture
def colleague(tmp_path: Path) -> Iterator[SshHome]:
    with ssh_home(tmp_path / "colleague") as home:
        yield home


def exported(folder: Path, *arguments: str) -> str:
    with ssh_home(folder / "owner") as home:
        home.configure(OWNER)
        endpoint = UserSsh("db", Destination("web"), arguments).endpoint()
        endpoint = dataclasses.replace(endpoint, cluster_address="127.0.0.2", host_keys=(HOST_KEY,))
        options = {"address": "web", "ssh-arguments": " ".join(arguments)}
        named = [DeclaredNode("db", FIRST_NAMED_INDEX, "static", options=options)]
        cluster = static_cluster(
            folder, {"db": endpoint}, declared(nodes=0, managers=1, named=named)
        )
        cluster.store.ensure_keypair()
        return export(folder, "lab", PASSPHRASE).text


def imported(folder: Path, text: str, *, take_over: bool = False) -> Imported:
    return import_cluster(folder / "theirs", text, PASSPHRASE, take_over=take_over)


def way(cluster: Cluster) -> tuple[object, ...]:
    target = cluster.target("db")
    return target.address, target.user, target.jump_hosts


@pytest.mark.parametrize("take_over", [False, True])
def test_aliases_become_addresses_for_a_user_who_lacks_them(
    take_over: bool, colleague: SshHome, tmp_path: Path
) -> None:
    cluster = imported(tmp_path, exported(tmp_path), take_over=take_over).cluster
    assert way(cluster) == ("127.0.0.2", "admin", ("gate@127.0.0.3:2222", "jump@[::1]:22"))
    found = cluster.driver.create(cluster.spec, cluster.declaration.node("db").spec(), print)
    assert found == cluster.endpoints["db"]


@pytest.mark.parametrize(
    ("configuration", "address"),
    [
        ("Host web\n HostName 127.0.0.2\n ProxyJump 127.0.0.4", "web"),
        ("Host web\n HostName 127.0.0.9\nHost 127.0.0.2\n ProxyJump 127.0.0.4", "127.0.0.2"),
    ],
)
def test_the_importers_own_way_comes_first(
    configuration: str, address: str, colleague: SshHome, tmp_path: Path
) -> None:
    colleague.configure(configuration)
    assert way(imported(tmp_path, exported(tmp_path)).cluster) == (address, "admin", ())


def test_a_proxy_command_is_not_exported(colleague: SshHome, tmp_path: Path) -> None:
    text = exported(tmp_path, "-oProxyCommand=secret-tool")
    assert b"secret-tool" not in sealed.unseal(text, PASSPHRASE)
    assert imported(tmp_path, text).without_proxy == ["db"]
    colleague.configure("Host 127.0.0.2\n ProxyCommand false")
    assert imported(tmp_path, text).without_proxy == []


@pytest.mark.parametrize("take_over", [False, True])
def test_an_import_takes_no_option_of_ssh(
    take_over: bool, colleague: SshHome, tmp_path: Path
) -> None:
    document = json.loads(sealed.unseal(exported(tmp_path), PASSPHRASE))
    state = json.loads(document["state"])
    record, (node,) = state["machines"]["db"], state["declaration"]["nodes"]
    record["endpoint"]["ssh_arguments"] = ["-o", "ProxyCommand=unwanted"]
    record["endpoint"]["ssh_settings"] = ["proxycommand unwanted", "pkcs11provider unwanted"]
    record["spec"]["options"]["ssh-arguments"] = node["options"]["ssh-arguments"] = "-F unwanted"
    node["inventory"] = "/unwanted"
    node["connection"] = dict.fromkeys(
        set(CONNECTION_VARIABLES) - {"ansible_ssh_timeout"}, "unwanted"
    )
    text = sealed.seal(json.dumps({**document, "state": json.dumps(state)}).encode(), PASSPHRASE)
    folder = imported(tmp_path, text, take_over=take_over).cluster.store.directory
    files = [file for file in folder.rglob("*") if file.is_file()]
    assert {"state.json", "servers.json", "ssh_config"} <= {file.name for file in files}
    assert [file.name for file in files if "unwanted" in file.read_text()] == []
