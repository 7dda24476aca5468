"""The decisions of `recover swarm`, `swarm restore` and restarts, on simulated nodes."""

import hashlib
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from itertools import product
from types import SimpleNamespace

import pytest

from provision.cluster.survey.model import Survey
from provision.cluster.survey.restart import in_order
from provision.cluster.swarm import recover, recovery_plan, recovery_steps, restore
from provision.cluster.swarm.restore_steps import CopyState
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

        def identity(operation, node, root=""):
            if isinstance(disk := disks[node.name], Disk):
                return Identity(disk.swarm, node.name, disk.role, datetime.now(UTC))
            return None

        nodes = FakeNodes(responses)
        nodes.run = run
        for module in ("recover", "recovery_steps", "state"):
            monkeypatch.setattr(f"provision.cluster.swarm.{module}.read_identity", identity)
        monkeypatch.setattr(recover, "look_at_machines", lambda *_, **__: Survey())
        cluster = SimpleNamespace(store=SimpleNamespace(directory=tmp_path))
        return SimpleNamespace(view=ClusterView(NODES, nodes), cluster=cluster, sessions=None)

    return create


def only(kind, steps):
    return [step for step in steps if isinstance(step, kind)]


def leading(steps):
    (step,) = only(recovery_steps.LeadAlone, steps)
    return step


def planned(operation, name=""):
    return recovery_plan.recovery(recover.observe(operation), name)


def test_every_recovery_saves_and_keeps_the_newest_state_of_one_swarm(operation):
    kinds = (Disk(1), Disk(2), Disk(3, swarm="other"), Disk(4, role="swarm-worker"), EMPTY, SILENT)
    for disks in product(kinds, repeat=3):
        copies = {n: disk for n, disk in zip(NODES, disks, strict=False) if disk in kinds[:3]}
        if len({disk.swarm for disk in copies.values()}) != 1:
            with pytest.raises((UsageError, MachineError)):
                planned(operation(*disks))
            continue
        saving, lead, *rest = planned(operation(*disks))
        assert isinstance(saving, recovery_steps.BeginRecovery) and saving.node == lead.node
        assert copies[lead.node].last_write == max(disk.last_write for disk in copies.values())
        deleted = {e.node for step in rest for e in step.effects() if e.name == "the swarm's state"}
        assert deleted == {node.name for node in copies if node != lead.node}


def test_only_a_discarded_manager_of_the_same_swarm_is_reset():
    identity = Identity("ours", "id2", "swarm-manager", datetime.now(UTC))
    returned = recover.ReturnedManager(NODES[1], "n1", "ours", ["id1"], identity)
    assert recovery_plan.reset(returned) == [
        recovery_steps.DiscardState(NODES[1], "ours", expected=[])
    ]
    for message, change in {
        "no manager except n2": {"connected": ""},
        "not in a swarm": {"identity": None},
        "still a member": {"members": ["id2"]},
        "not in other": {"swarm": "other"},
    }.items():
        with pytest.raises(UsageError, match=message):
            recovery_plan.reset(replace(returned, **change))


def test_recover_keeps_the_latest_state_unless_another_is_named(operation):
    nodes = operation(Disk(5), Disk(9), SILENT)
    assert leading(planned(nodes)).node == NODES[1]
    assert "discarded: n3 (its Docker does not answer)" in leading(planned(nodes)).details()
    assert leading(planned(nodes, "n1")).node == NODES[0]
    with pytest.raises(UsageError, match="n3 does not have the swarm's state"):
        planned(nodes, "n3")


def test_recover_discards_nothing_if_an_update_crashes_the_leader(operation):
    with pytest.raises(UsageError, match="a recovery cannot help"):
        planned(operation(Disk(), Disk(has_crashed=True)))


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
        planned(operation(*states, has_leader=has_leader))


def test_a_manager_of_another_swarm_is_not_made_to_leave(operation):
    with pytest.raises(UsageError, match="nothing was changed"):
        recovery_steps.DiscardState(NODES[0], "ours").run(operation(Disk(swarm="other")))


@pytest.fixture
def about(monkeypatch):
    about = SimpleNamespace(locked=False, address="10.0.0.2", swarm="ours", node="n2")
    about.taken, about.engine, about.lines = "2026-01-01T00:00:00+00:00", "26", list
    about.has_expired = False
    monkeypatch.setattr(restore.backup, "describe", lambda content: about)
    monkeypatch.setattr(restore, "look", lambda *arguments, parts: Survey())
    return about


def restore_steps(operation, content, manager=None):
    return restore.plan(restore.observe(operation, content), manager)


def test_restore_prefers_the_manager_with_the_address_of_the_backup(operation, about):
    nodes = operation(EMPTY, EMPTY, EMPTY, Disk(role="swarm-worker"))
    assert leading(restore_steps(nodes, b"")).node == NODES[1]
    about.address = "10.9.9.9"
    assert leading(restore_steps(nodes, b"")).node == NODES[0]
    with pytest.raises(UsageError, match="n4 is a worker"):
        restore_steps(nodes, b"", NODES[3])
    about.locked = True
    with pytest.raises(UsageError, match="autolock"):
        restore_steps(nodes, b"")


@pytest.mark.parametrize("state", [Disk(), Disk(swarm="other", role="swarm-worker"), SILENT])
def test_restore_refuses_nodes_that_may_have_another_state(operation, about, state):
    with pytest.raises((UsageError, MachineError), match="n1"):
        restore_steps(operation(state), b"")


def test_restore_continues_only_with_the_same_backup(operation, about, tmp_path):
    (tmp_path / "restoring").write_text(hashlib.sha256(b"first").hexdigest())
    assert not only(CopyState, restore_steps(operation(Disk(), Disk()), b"first"))
    with pytest.raises(UsageError, match="are in a swarm"):
        restore_steps(operation(Disk(), Disk()), b"second")


def test_interrupted_restarts_come_first_and_the_leader_last():
    schedule = SimpleNamespace(nodes=[{"ID": "n1", "ManagerStatus": {"Leader": True}}])
    managers = {
        name: SimpleNamespace(swarm={"ControlAvailable": True, "NodeID": name}, schedule=schedule)
        for name in ("n1", "n2", "n3")
    }
    order = in_order([node.name for node in NODES], SimpleNamespace(nodes=managers), ["n3"])
    assert order == ["n3", "n4", "n2", "n1"]
