"""The files in a cluster's directory: atomic, private, and readable by OpenSSH."""

import json
import os
import re
import stat
import subprocess
import sys
import time
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from provision.errors import DataError, UsageError
from provision.machines.driver import Endpoint, MachineSpec
from provision.machines.store import ClusterState, ClusterStore, MachineRecord
from tests.declarations import declared

KEYS = ("ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIPCTIbMbmwZFIdOOAJCxA4QtVW+MgdtR6QLtAuFafRFr",)


@pytest.fixture
def store(tmp_path: Path) -> ClusterStore:
    return ClusterStore(tmp_path / "with space" / ".provision", "lab")


def endpoint(store: ClusterStore, port: int = 22) -> Endpoint:
    return Endpoint(
        "192.0.2.11",
        "root",
        port=port,
        key_file=store.private_key,
        cluster_address="10.9.0.11",
        host_keys=KEYS,
    )


def state_of(name: str) -> ClusterState:
    declaration = json.loads(json.dumps(declared(1, 1, cluster=name).for_state()))  # No tuples.
    return ClusterState(name, "docker", {}, None, declaration, {})


def write(store: ClusterStore, state: ClusterState) -> None:
    with store.lock():
        store.write(state)


def mode(path: Path) -> int:
    return stat.S_IMODE(path.stat().st_mode)


@pytest.mark.parametrize(
    "name", ["", "-a", "a-", "a_b", "A", "a.b", "../x", "a/b", "a\n", "x" * 41, "é"]
)
def test_invalid_cluster_names_are_refused(tmp_path: Path, name: str) -> None:
    with pytest.raises(UsageError, match="is not a valid cluster name"):
        ClusterStore(tmp_path, name)


@pytest.mark.parametrize("name", ["a", "7", "swarm", "a-b", "x" * 40])
def test_valid_cluster_names_are_accepted(tmp_path: Path, name: str) -> None:
    assert ClusterStore(tmp_path, name).directory == tmp_path / "clusters" / name


def test_the_state_is_read_as_it_was_written(store: ClusterStore) -> None:
    spec = MachineSpec("lab-node-1", 1, cpus=0.5, disk=20)
    state = ClusterState(
        "lab",
        "docker",
        {"privileged": "no"},
        "172.30.1.0/24",
        state_of("lab").declaration,
        {spec.name: MachineRecord(spec, endpoint(store))},
    )
    with store.lock():
        assert store.read() is None
        store.write(state)
    assert store.read() == state
    assert mode(store.directory) == 0o700
    assert mode(store.state_file) == 0o600


@pytest.mark.parametrize(
    "content",
    [
        b"",
        b"{",
        b"{}",
        b"[]",
        b"null",
        b"\xff",
        b'{"version": 1}',
        b'{"cluster": "a", "driver": "docker"}',
        b'{"version":1,"cluster":"a","odd":2}',
        b'{"version":1,"cluster":"a","driver":null}',
        b'{"version":1,"cluster":"a","driver":"docker","shape":[]}',
    ],
)
def test_a_damaged_state_has_a_location_and_a_hint(store: ClusterStore, content: bytes) -> None:
    write(store, state_of("lab"))
    store.state_file.write_bytes(content)
    with pytest.raises(DataError, match="damaged") as caught:
        store.read()
    assert str(store.state_file) in str(caught.value.at)
    assert "provision cluster reclaim" in (caught.value.hint or "")


@pytest.mark.parametrize(
    "change",
    [
        {"address": "10.0.0.1\n  ProxyCommand touch mark"},
        {"address": "-oProxyCommand=touch"},
        {"user": "root\n  ProxyCommand touch mark"},
        {"port": "22\n  ProxyCommand touch mark"},
        {"jump_hosts": ("a\n  ProxyCommand touch mark",)},
        {"host_keys": ("ssh-ed25519 AAAA\n* ssh-ed25519 BBBB",)},
        {"key_file": Path('/key"\n  ProxyCommand touch mark')},
    ],
    ids=str,
)
def test_no_value_can_add_a_line_to_sshs_files(change: dict[str, Any]) -> None:
    with pytest.raises(UsageError):
        Endpoint(**{"address": "10.0.0.1", "user": "root", **change})
    with pytest.raises(UsageError):
        MachineSpec("x\n  ProxyCommand touch mark", 1)


def test_the_state_of_a_later_version_is_refused(store: ClusterStore) -> None:
    write(store, state_of("lab"))
    store.state_file.write_text('{"version": 99, "anything": 1}')
    with pytest.raises(DataError, match="later version"):
        store.read()


def test_a_failed_write_keeps_the_old_file_and_leaves_no_other(store: ClusterStore) -> None:
    write(store, state_of("lab"))
    with pytest.raises(TypeError):
        write(store, replace(state_of("lab"), driver_options={"odd": object()}))
    with pytest.raises(UnicodeEncodeError):
        store.write_inventory("\udc80")
    assert store.read() == state_of("lab")
    assert sorted(path.name for path in store.directory.iterdir()) == ["lock", "state.json"]


def test_only_clusters_with_a_state_are_listed(tmp_path: Path) -> None:
    for name in ("b", "a"):
        write(ClusterStore(tmp_path, name), state_of(name))
    with ClusterStore(tmp_path, "only-locked").lock():
        assert ClusterStore.names(tmp_path) == ["a", "b"]
    ClusterStore(tmp_path, "a").remove()
    ClusterStore(tmp_path, "a").remove()
    assert ClusterStore.names(tmp_path) == ["b"]
    assert ClusterStore.names(tmp_path / "none") == []


_HOLD_LOCK = """
import sys, time
from pathlib import Path
from provision.machines.store import ClusterStore
with ClusterStore(Path(sys.argv[1]), "lab").lock():
    print("held", flush=True)
    time.sleep(60)
"""


def test_the_lock_is_released_when_its_process_ends(store: ClusterStore) -> None:
    root = store.directory.parent.parent
    command = [sys.executable, "-c", _HOLD_LOCK, str(root)]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as holder:
        assert holder.stdout is not None
        assert holder.stdout.readline().strip() == "held"
        with pytest.raises(UsageError, match=rf"process \({holder.pid}\)"), store.lock():
            pass
        holder.kill()
    deadline = time.monotonic() + 10
    while True:
        try:
            with store.lock():
                break
        except UsageError:
            assert time.monotonic() < deadline
            time.sleep(0.05)


def test_the_state_is_locked_before_it_is_read_or_written(store: ClusterStore) -> None:
    with pytest.raises(RuntimeError, match="only be written under its lock"):
        store.write(state_of("lab"))
    with store.lock():
        store.write(state_of("lab"))
        assert store.read() is not None
    store.read()
    with pytest.raises(RuntimeError, match="read before it was locked"), store.lock():
        pass


def test_a_removed_cluster_can_be_locked(store: ClusterStore) -> None:
    with store.lock():
        store.remove()
    raises_busy_error = pytest.raises(UsageError, match=rf"process \({os.getpid()}\)")
    with store.lock(), raises_busy_error, store.lock():
        pass


def test_a_refused_cluster_leaves_no_files(tmp_path: Path) -> None:
    root = tmp_path / ".provision"
    store = ClusterStore(root, "lab")
    with pytest.raises(UsageError, match="refused"), store.lock():
        store.ensure_keypair()
        raise UsageError("refused")
    assert list(tmp_path.iterdir()) == []
    root.mkdir()
    with store.lock():
        pass
    assert list(tmp_path.iterdir()) == [root], "the folder existed before"
    with store.lock():
        store.write(state_of("lab"))
    public_key = store.ensure_keypair()
    store.forget_state()
    with store.lock():
        pass
    assert store.ensure_keypair() == public_key, "the keys are still needed without a state"


@pytest.mark.parametrize("root", [".provision", "state"])
@pytest.mark.parametrize("existing", [False, True])
def test_git_ignores_the_state_folder(tmp_path: Path, root: str, existing: bool) -> None:
    store = ClusterStore(tmp_path / root, "lab")
    if existing:
        store.directory.mkdir(parents=True)
        (store.directory / "ca-key.pem").write_text("written by an earlier version")
    write(store, state_of("lab"))
    store.write_secrets({"consul_acl_seed": "secret"})
    store.ensure_keypair()
    subprocess.run(["git", "init", "-q"], cwd=tmp_path, check=True)
    subprocess.run(["git", "add", "--all"], cwd=tmp_path, check=True)
    ls_files = subprocess.run(["git", "ls-files"], cwd=tmp_path, capture_output=True, check=True)
    assert ls_files.stdout == b""


def test_the_identity_does_not_depend_on_the_state(store: ClusterStore) -> None:
    identity = store.ensure_identity()
    write(store, state_of("lab"))
    store.forget_state()
    assert store.read() is None
    assert store.ensure_identity() == identity
    assert mode(store.identity_file) == 0o600
    store.remove()
    assert store.ensure_identity() not in ("", identity)


def test_the_key_pair_is_created_once_in_openssh_format(store: ClusterStore) -> None:
    public_key = store.ensure_keypair()
    assert store.ensure_keypair() == public_key
    assert re.fullmatch(r"ssh-ed25519 \S+ provision-lab", public_key)
    assert mode(store.private_key) == 0o600
    derived_key = subprocess.run(
        ["ssh-keygen", "-y", "-P", "", "-f", str(store.private_key)],
        capture_output=True,
        text=True,
        check=True,
    ).stdout
    assert derived_key.split()[:2] == public_key.split()[:2]
    store.public_key.unlink()
    assert store.ensure_keypair() == public_key, "derived from the private key"
    store.private_key.unlink()
    assert store.ensure_keypair() != public_key, "another pair"
    store.private_key.write_text("rubbish")
    store.public_key.unlink()
    with pytest.raises(DataError, match="damaged"):
        store.ensure_keypair()


def test_openssh_reads_the_configuration(store: ClusterStore) -> None:
    store.write_ssh_config({"lab-node-1": endpoint(store, port=2200)})
    command = ["ssh", "-G", "-F", str(store.ssh_config), "lab-node-1"]
    output = subprocess.run(command, capture_output=True, text=True, check=True, cwd="/").stdout
    options = dict(line.split(" ", 1) for line in output.splitlines() if " " in line)
    assert options["hostname"] == "192.0.2.11"
    assert options["port"] == "2200"
    assert options["user"] == "root"
    assert options["identityfile"] == str(store.private_key)
    assert options["identitiesonly"] == "yes"
    assert options["userknownhostsfile"] == str(store.known_hosts)
    assert options["stricthostkeychecking"] in ("true", "yes")


@pytest.mark.parametrize("port", [22, 2200])
def test_openssh_finds_the_pinned_key_by_name_and_address(store: ClusterStore, port: int) -> None:
    store.write_known_hosts({"lab-node-1": endpoint(store, port)})
    for host in ("lab-node-1", "192.0.2.11", "10.9.0.11"):
        pattern = host if port == 22 else f"[{host}]:{port}"
        completed = subprocess.run(
            ["ssh-keygen", "-F", pattern, "-f", str(store.known_hosts)],
            capture_output=True,
            text=True,
        )
        assert KEYS[0].split()[1] in completed.stdout, pattern


def test_secrets_are_private_and_not_in_errors(store: ClusterStore) -> None:
    assert store.read_secrets() == {}
    store.write_secrets({"gossip": "s3cret: =="})
    assert store.read_secrets() == {"gossip": "s3cret: =="}
    assert mode(store.secrets) == 0o600
    store.secrets.write_text("gossip: 's3cret\n")
    with pytest.raises(DataError) as caught:
        store.read_secrets()
    assert "s3cret" not in caught.value.render()
    assert caught.value.__cause__ is None
    store.secrets.write_text("$ANSIBLE_VAULT;1.1;AES256\n61\n")
    with pytest.raises(DataError, match="encrypted"):
        store.read_secrets()


def test_no_group_can_write_to_the_state_folder(tmp_path: Path) -> None:
    umask = os.umask(0o002)
    try:
        ClusterStore(tmp_path / ".provision", "lab").write_secrets({})
    finally:
        os.umask(umask)
    folders = (tmp_path / ".provision", tmp_path / ".provision" / "clusters")
    assert [folder.stat().st_mode & 0o777 for folder in folders] == [0o755, 0o755]
