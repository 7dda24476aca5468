"""The decisions of `recover swarm`, `swarm restore` and restarts, on simulated nodes."""

import hashlib
from dataclasses import dataclass
from datetime import UTC, datetime
from types import SimpleNamespace

import pytest

from provision.cluster.survey.restart import in_order
from provision.cluster.swarm import recover, restore
from provision.cluster.swarm.state import ENCRYPTED_KEY_MARKER, Identity
from provision.errors import MachineError, UsageError
from provision.verify.checks.base import Answer, ClusterView, Node
from tests.unit.fake_nodes import FakeNodes

NODES = [Node(f"n{n}", f"10.0.0.{n}", "manager" if n < 4 else "worker", "") for n in range(1, 5)]
SILENT, EMPTY = "silent", "empty"


@dataclass
class Disk:
    """The swarm's state on a node."""

    last_write: int = 1
    swarm: str = "ours"
    role: str = "swarm-manager"
    is_locked: bool = False
    has_crashed: bool = False


@pytest.fixture
def operation(monkeypatch, tmp_path):
    """Provide a function that returns an operation on nodes with these disks."""

    def create(*states, has_leader=False):
        disks = dict(zip((node.name for node in NODES), (*states, *[EMPTY] * 4), strict=False))
        responses = {"/nodes": [{"ID": "n1"}]} if has_leader else {}
        for name, disk in disks.items():
            swarm = {"LocalNodeState": "active", "ControlAvailable": True} if disk != EMPTY else {}
            if disk != SILENT:
                info = {"Swarm": swarm, "DockerRootDir": "/docker", "ServerVersion": "26"}
                responses[f"{name}/info"] = info

        def run(name, command, stdin=""):
            if "has_fatal_update" in command:
                return Answer(0, str(getattr(disks[name], "has_crashed", False)).lower(), "")
            if ENCRYPTED_KEY_MARKER in command:
                return Answer(int(not getattr(disks[name], "is_locked", False)), "", "")
            return Answer(0, str(getattr(disks[name], "last_write", "")), "")

        def identity(operation, node):
            if isinstance(disk := disks[node.name], Disk):
                return Identity(disk.swarm, node.name, disk.role, datetime.now(UTC))
            return None

        nodes = FakeNodes(responses)
        nodes.run = run
        for module in (recover, restore):
            monkeypatch.setattr(module, "read_identity", identity)
        cluster = SimpleNamespace(store=SimpleNamespace(directory=tmp_path))
        return SimpleNamespace(view=ClusterView(NODES, nodes), cluster=cluster, sessions=None)

    return create


def test_recover_keeps_the_latest_state_unless_another_is_named(operation):
    nodes = operation(Disk(5), Disk(9), SILENT)
    loss = recover.assess(nodes)
    assert (loss.kept.node, [copy.node for copy in loss.dropped]) == (NODES[1], [NODES[0]])
    assert "discarded: n3 (its Docker does not answer)" in loss.lines()
    assert recover.assess(nodes, NODES[0]).kept.node == NODES[0]
    with pytest.raises(UsageError, match="n3 does not have the swarm's state"):
        recover.assess(nodes, NODES[2])


def test_recover_discards_nothing_if_an_update_crashes_the_leader(operation):
    with pytest.raises(UsageError, match="a recovery cannot help"):
        recover.assess(operation(Disk(), Disk(has_crashed=True)))


def test_recover_does_not_keep_the_state_of_a_demoted_manager(operation):
    assert recover.assess(operation(Disk(1), Disk(9, role="swarm-worker"))).kept.node == NODES[0]


@pytest.mark.parametrize(
    ("states", "has_leader", "message"),
    [
        ((Disk(), Disk()), True, "has a quorum"),
        ((EMPTY, SILENT), False, "no manager has the swarm's state"),
        ((Disk(), Disk(swarm="other")), False, "different swarms"),
        ((Disk(is_locked=True),), False, "uses autolock"),
    ],
)
def test_recover_refuses(operation, states, has_leader, message):
    with pytest.raises((UsageError, MachineError), match=message):
        recover.assess(operation(*states, has_leader=has_leader))


def test_a_manager_of_another_swarm_is_not_made_to_leave(operation):
    with pytest.raises(UsageError, match="nothing was changed"):
        recover.leave(operation(Disk(swarm="other")), NODES[0], "ours")


@pytest.fixture
def about(monkeypatch):
    about = SimpleNamespace(locked=False, address="10.0.0.2", swarm="ours", node="n2")
    monkeypatch.setattr(restore.backup, "describe", lambda content: about)
    monkeypatch.setattr(restore, "look", lambda *arguments, parts: None)
    return about


def test_restore_prefers_the_manager_with_the_address_of_the_backup(operation, about):
    nodes = operation(EMPTY, EMPTY, EMPTY, Disk(role="swarm-worker"))
    assert restore.prepare(nodes, b"").node == NODES[1]
    about.address = "10.9.9.9"
    assert restore.prepare(nodes, b"").node == NODES[0]
    with pytest.raises(UsageError, match="n4 is a worker"):
        restore.prepare(nodes, b"", NODES[3])
    about.locked = True
    with pytest.raises(UsageError, match="autolock"):
        restore.prepare(nodes, b"")


@pytest.mark.parametrize("state", [Disk(), Disk(swarm="other", role="swarm-worker"), SILENT])
def test_restore_refuses_nodes_that_may_have_another_state(operation, about, state):
    with pytest.raises((UsageError, MachineError), match="n1"):
        restore.prepare(operation(state), b"")


def test_restore_continues_only_with_the_same_backup(operation, about, tmp_path):
    (tmp_path / "restoring").write_text(hashlib.sha256(b"first").hexdigest())
    assert restore.prepare(operation(Disk(), Disk()), b"first").is_copied
    with pytest.raises(UsageError, match="are in a swarm"):
        restore.prepare(operation(Disk(), Disk()), b"second")


def test_interrupted_restarts_come_first_and_the_leader_last():
    schedule = SimpleNamespace(nodes=[{"ID": "n1", "ManagerStatus": {"Leader": True}}])
    managers = {
        name: SimpleNamespace(swarm={"ControlAvailable": True, "NodeID": name}, schedule=schedule)
        for name in ("n1", "n2", "n3")
    }
    order = in_order([node.name for node in NODES], SimpleNamespace(nodes=managers), ["n3"])
    assert order == ["n3", "n4", "n2", "n1"]
