"""Operations on the swarm, with simulated responses from the managers."""

from collections.abc import Mapping
from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast

import pytest
import yaml

from provision.access.swarm import answering_manager, member, members
from provision.cluster.model.inventory_file import inventory_text
from provision.cluster.steps.operation import Operation
from provision.cluster.swarm import upgrade
from provision.cluster.swarm.autolock import (
    KEY,
    PREVIOUS_KEYS,
    _check_key,
    _missing_nodes,
    _unlock,
    save_key,
)
from provision.cluster.swarm.credentials import mask
from provision.cluster.swarm.upgrade import PackageChange
from provision.errors import MachineError, UsageError
from provision.machines.driver import Endpoint
from provision.verify.checks.base import (
    CONNECTION_REFUSED,
    TIMED_OUT,
    Answer,
    ClusterView,
    HttpRequest,
    HttpResponse,
    NoAnswer,
    Node,
)
from tests.unit.fake_nodes import FakeNodes, response

NODES = [
    Node(f"n{n}", f"10.0.0.{n}", "manager" if n < 3 else "worker", "server") for n in (1, 2, 3)
]


def engines(**responses: Mapping[str, Any]) -> dict[str, Any]:
    """Return responses for FakeNodes, given those of each node's Engine."""
    return {
        f"{node}{path}": body
        for node, by_path in responses.items()
        for path, body in by_path.items()
    }


def view(**responses: Mapping[str, Any]) -> ClusterView:
    return ClusterView(NODES, FakeNodes(engines(**responses)))


def info(state: str, manager: bool) -> dict[str, Any]:
    return {"/info": {"Swarm": {"LocalNodeState": state, "ControlAvailable": manager}}}


def row(identity: str, name: str, **manager: Any) -> dict[str, Any]:
    return {
        "ID": identity,
        "Spec": {"Role": "manager" if manager else "worker", "Availability": "active"},
        "Description": {"Hostname": name},
        "Status": {"State": "ready"},
        **({"ManagerStatus": manager} if manager else {}),
    }


def test_the_first_manager_that_answers_is_asked() -> None:
    nodes = view(n1=info("locked", False), n2=info("active", True), n3=info("active", False))
    assert answering_manager(nodes).name == "n2"
    with pytest.raises(NoAnswer) as caught:
        answering_manager(nodes, exclude=NODES[1])
    assert "n1 is locked (`provision swarm unlock`)" in str(caught.value)
    assert "n3 is not a manager now" in str(caught.value)


def test_members_are_found_by_their_unique_name() -> None:
    rows = [
        row("a", "n1", Leader=True, Reachability="reachable"),
        row("b", "n2", Reachability="unreachable"),
        row("c", "n3"),
        row("d", "n3"),
    ]
    nodes = view(n1={"/nodes": rows})
    assert [(entry.manager, entry.leader) for entry in members(nodes, NODES[0])[:3]] == [
        (True, True),
        (True, False),
        (False, False),
    ]
    assert member(nodes, NODES[0], "n1").id == "a"
    with pytest.raises(UsageError, match="2 nodes called n3"):
        member(nodes, NODES[0], "n3")
    with pytest.raises(UsageError, match="n9 is not in the swarm"):
        member(nodes, NODES[0], "n9")


def test_a_masked_token_shows_only_its_beginning_and_end() -> None:
    token = "SWMTKN-1-" + "d" * 50 + "-" + "s" * 21 + "tail"
    assert mask(token) == "SWMTKN-1-ddddddddddd…tail"


def test_the_inventory_has_availability_labels_and_autolock() -> None:
    node = Node("n1", "10.0.0.1", "manager", "server", "drain")
    text = inventory_text(
        "lab",
        None,
        [node],
        {"n1": Endpoint("10.0.0.1", "root")},
        Path("/k"),
        variables={"swarm_autolock": True},
        labels={"n1": {"zone": "b"}},
    )
    inventory = yaml.safe_load(text)["all"]
    assert inventory["vars"]["swarm_autolock"] is True
    assert inventory["hosts"]["n1"]["swarm_availability"] == "drain"
    assert inventory["hosts"]["n1"]["swarm_node_labels"] == {"zone": "b"}


def member_responses(
    identity: str, state: str = "active", *, manager: bool = True
) -> dict[str, Any]:
    """Return the responses of a member's own Engine."""
    responses = info(state, manager)
    responses["/info"]["Swarm"]["NodeID"] = identity
    responses["/info"]["DockerRootDir"] = "/d"
    return responses


def test_unlocking_waits_until_the_leader_reports_all_nodes_as_ready() -> None:
    """A new leader lists all nodes as unknown at first, even workers that were never locked."""
    silent_worker = row("c", "n3") | {"Status": {"State": "unknown"}}
    rows = [row("a", "n1", Leader=True, Reachability="reachable"), row("b", "n2"), silent_worker]
    manager = member_responses("a") | {"/nodes": rows}
    worker = member_responses("c", manager=False)
    nodes = view(n1=manager, n2=member_responses("b", "pending"), n3=worker)
    assert list(map(str, _missing_nodes(nodes, NODES))) == ["n2 is in the swarm state 'pending'"]
    nodes = view(n1=manager, n2=member_responses("b"), n3=worker)
    assert [finding.node for finding in _missing_nodes(nodes, NODES[:2])] == ["n3"]
    silent_worker["Status"]["State"] = "down"  # The leader now knows the worker's state.
    assert list(_missing_nodes(nodes, NODES[:2])) == []


def test_unlocking_waits_until_the_leader_can_reach_the_manager() -> None:
    """The manager reports itself as active a few seconds before the leader can reach it."""
    unlocked = row("b", "n2", Reachability="unreachable")
    lost_node_with_the_same_name = row("x", "n2") | {"Status": {"State": "down"}}
    leader = row("a", "n1", Leader=True, Reachability="reachable")
    rows = [leader, unlocked, lost_node_with_the_same_name]
    nodes = view(n1=member_responses("a") | {"/nodes": rows}, n2=member_responses("b"))
    assert list(map(str, _missing_nodes(nodes, NODES[:2]))) == ["n2 is unreachable as a manager"]
    unlocked["ManagerStatus"]["Reachability"] = "reachable"
    assert list(_missing_nodes(nodes, NODES[:2])) == []


@pytest.mark.parametrize(
    ("answer", "problems"),
    [
        (response(""), []),
        # The Engine refuses a wrong key at once. With the right key, it waits for a quorum.
        (HttpResponse(0, error=TIMED_OUT), []),
        (response({"message": "swarm is not locked"}, 409), []),  # Somebody else has unlocked it.
        (
            response({"message": "could not be unlocked: invalid key"}, 400),
            ["does not accept the saved unlock keys"],
        ),
        (HttpResponse(0, error=CONNECTION_REFUSED), ["cannot unlock itself"]),
    ],
)
def test_an_engine_that_waits_for_a_quorum_has_accepted_the_key(
    answer: HttpResponse, problems: list[str]
) -> None:
    class Locked(FakeNodes):
        def request(self, node: str, request: HttpRequest) -> HttpResponse:
            assert request.body == {"UnlockKey": "SWMKEY-1-x"}
            return answer

    findings = _unlock(ClusterView(NODES, Locked()), NODES[0], ["SWMKEY-1-x"])
    assert [finding.problem for finding in findings] == problems


class Keys(FakeNodes):
    """Two managers and a worker. Some of the managers have encrypted private keys."""

    def __init__(self, *encrypted: str) -> None:
        super().__init__(
            engines(
                n1=member_responses("a"),
                n2=member_responses("b"),
                n3=member_responses("c", manager=False),
            )
        )
        self._encrypted = encrypted

    def run(self, node: str, command: str, stdin: str = "") -> Answer:
        assert command.startswith("grep")
        assert command.endswith(" /d/swarm/certificates/swarm-node.key")
        return Answer(0 if node in self._encrypted else 1, "", "")


def test_autolock_is_on_when_all_managers_have_encrypted_keys() -> None:
    """Workers do not matter, and managers that do not answer get the change later."""
    nodes = ClusterView([*NODES, Node("n4", "10.0.0.4", "manager", "server")], Keys("n1"))

    def nodes_at_fault(enabled: bool) -> list[str]:
        findings = nodes.for_each(nodes.nodes, lambda node: _check_key(nodes, node, enabled))
        return [finding.node for finding in findings]

    assert nodes_at_fault(True) == ["n2"]
    assert nodes_at_fault(False) == ["n1"]


def save_key_of_manager(secrets: dict[str, str], key: str | None, other: str) -> dict[str, str]:
    """Save the key that a manager sends, and return the new secrets.

    Parameters:
        other: the state of the other manager in the swarm.
    """
    store = SimpleNamespace(read_secrets=secrets.copy, write_secrets=secrets_written.append)
    secrets_written.clear()
    operation = SimpleNamespace(
        view=view(n1=info("active", manager=True), n2=info(other, manager=True)),
        module=lambda node, name, args: {"swarm_unlock_key": key},
        cluster=SimpleNamespace(store=store),
    )
    assert save_key(cast(Operation, operation)) == key
    return secrets_written[0]


secrets_written: list[dict[str, str]] = []


def test_earlier_keys_are_kept_while_a_manager_may_be_locked_with_one() -> None:
    secrets = save_key_of_manager({"gossip": "g"}, "K1", "active")
    assert secrets == {"gossip": "g", KEY: "K1"}
    secrets = save_key_of_manager(secrets, "K2", "")
    assert secrets == {"gossip": "g", KEY: "K2", PREVIOUS_KEYS: "K1"}
    secrets = save_key_of_manager(secrets, "K3", "active")
    assert secrets == {"gossip": "g", KEY: "K3", PREVIOUS_KEYS: "K2 K1"}
    assert save_key_of_manager(secrets, None, "locked") == {
        "gossip": "g",
        PREVIOUS_KEYS: "K3 K2 K1",
    }
    assert save_key_of_manager(secrets, None, "active") == {"gossip": "g"}


def test_text_that_is_not_a_key_is_not_saved() -> None:
    """The secrets are part of the inventory, which evaluates templates."""
    with pytest.raises(MachineError, match="sent text that is not an unlock key"):
        save_key_of_manager({}, "{{ lookup('pipe', 'id') }}", "active")
    assert secrets_written == []


APT_SIMULATION = """installed: docker.io containerd runc
Reading package lists...
The following packages will be upgraded:
  docker.io runc
Inst runc [1.0.0~rc93+ds1-5+deb11u5] (1.1.5+ds1-1+deb12u1 Debian:12.12/oldstable [amd64])
Inst docker.io [20.10.5+dfsg1-1+deb11u4] (20.10.24+dfsg1-1+deb12u1 Debian:12.12/oldstable [amd64])
Inst tini (0.19.0-1 Debian:12.12/oldstable [amd64]) []
Conf runc (1.1.5+ds1-1+deb12u1 Debian:12.12/oldstable [amd64])
"""


def test_the_output_of_an_apt_simulation_is_parsed() -> None:
    runc, docker, tini = upgrade.parse_changes(APT_SIMULATION)
    assert docker == PackageChange(
        "docker.io", "20.10.5+dfsg1-1+deb11u4", "20.10.24+dfsg1-1+deb12u1"
    )
    assert tini == PackageChange("tini", "", "0.19.0-1")
    assert upgrade.format_changes([runc]) == "runc 1.0.0~rc93+ds1-5+deb11u5 -> 1.1.5+ds1-1+deb12u1"
    assert upgrade.format_changes([]) == "nothing"
