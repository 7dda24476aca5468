from pathlib import Path
from typing import Any

import pytest

from provision.cli.app import run
from provision.cluster.commands import plan as planning
from provision.cluster.commands.up.changes import compare
from provision.cluster.commands.up.request import UpRequest
from provision.cluster.model.declaration import Declaration
from provision.cluster.model.quorum import Quorum
from provision.cluster.model.request import ClusterRequest, apply
from provision.errors import UsageError
from provision.machines.driver import Endpoint, MachineState
from tests.declarations import declared
from tests.unit.cluster.static_cluster import static_cluster


def changes(
    before: Declaration | None, settings: dict[str, Any], missing: tuple[int, ...] = ()
) -> list[str]:
    """Return the changes that `up` with these settings would make, such as ``create 1``."""
    numbers = [node.index for node in before.nodes] if before else []
    states = {f"lab-node-{n}": MachineState.RUNNING for n in numbers if n not in missing}
    plan = compare(before, apply(ClusterRequest(**settings), "lab", before), states)
    return [f"{change.verb} {change.node[-1]}" for change in plan.changes]


def test_a_new_cluster_is_created() -> None:
    assert changes(None, {"nodes": 3}) == ["create 1", "create 2", "create 3"]


@pytest.mark.parametrize(
    ("before", "settings", "expected"),
    [
        ({"nodes": 3}, {}, []),
        ({"nodes": 3}, {"nodes": 5}, ["create 4", "create 5"]),
        ({"nodes": 5}, {"nodes": 3}, ["remove 5", "remove 4"]),
        ({"nodes": 5}, {"managers": 5}, ["promote 4", "promote 5"]),
        ({"nodes": 5, "managers": 5}, {"managers": 3}, ["demote 5", "demote 4"]),
        ({"nodes": 5, "managers": 5}, {"nodes": 4}, ["demote 4", "remove 5"]),
        ({"nodes": 5, "managers": 5}, {"nodes": 3}, ["remove 5", "remove 4"]),
        ({"nodes": 4, "leaders": (1, 2, 4)}, {"nodes": 3}, ["promote 3", "remove 4"]),
    ],
)
def test_a_plan_lists_its_changes_in_order(
    before: dict[str, Any], settings: dict[str, Any], expected: list[str]
) -> None:
    assert changes(declared(**before), settings) == expected


def test_a_plan_omits_what_an_interrupted_run_has_done() -> None:
    declaration = declared(nodes=5, managers=5).with_role("lab-node-5", "worker")
    assert changes(declaration, {"nodes": 3}) == ["remove 5", "remove 4"]
    declaration = declaration.without("lab-node-5")
    assert changes(declaration, {"nodes": 3}) == ["remove 4"]
    declaration = declaration.with_role("lab-node-4", "worker").without("lab-node-4")
    assert changes(declaration, {"nodes": 3}) == []


def test_lost_machines_are_created_and_stopped_ones_started() -> None:
    before = declared(nodes=3)
    assert changes(before, {}, missing=(2,)) == ["create 2"]
    states = {
        "lab-node-1": MachineState.RUNNING,
        "lab-node-2": MachineState.STOPPED,
        "lab-node-3": MachineState.RUNNING,
    }
    plan = compare(before, before, states)
    assert [change.verb for change in plan.changes] == ["start"]


def test_a_plan_shows_how_many_failures_are_tolerated() -> None:
    five, three = (apply(ClusterRequest(nodes=5, managers=count), "lab") for count in (5, 3))
    plan = compare(five, three, {})
    assert "5 -> 3" in plan.cost()
    assert "2 -> 1" in plan.cost()
    assert compare(three, three, {}).cost() == ""


def managers(total: int, unreachable: int = 0) -> Quorum:
    return Quorum("managers", {f"n{n}": n > unreachable for n in range(1, total + 1)})


@pytest.mark.parametrize(
    ("total", "unreachable", "removed", "message"),
    [
        (5, 0, "n5", ""),
        (3, 0, "n3", "2 of 3 managers would remain: no further failure tolerated"),
        (3, 1, "n1", ""),  # n1 is unreachable already
        (3, 1, "n3", "2 of 3 managers would remain, 1 of them unreachable: no quorum"),
        (2, 0, "n1", ""),
        (1, 0, "n1", "no other managers would remain"),
    ],
)
def test_changes_that_break_a_quorum_are_refused(
    total: int, unreachable: int, removed: str, message: str
) -> None:
    quorum = managers(total, unreachable)
    if not message:
        quorum.require(quorum.without(removed), force=False, doing="demote it")
        return
    with pytest.raises(UsageError, match="demote it") as caught:
        quorum.require(quorum.without(removed), force=False, doing="demote it")
    assert message in caught.value.message


def test_force_never_breaks_a_quorum() -> None:
    quorum = managers(3)
    quorum.require(quorum.without("n3"), force=True, doing="demote it")
    broken = managers(3, 1)
    with pytest.raises(UsageError, match="no quorum"):
        broken.require(broken.without("n3"), force=True, doing="demote it")


@pytest.mark.parametrize(
    ("settings", "expected"),
    [
        ({}, None),
        ({"autolock": False}, None),
        ({"autolock": True}, "turn autolock on"),
        ({"drain_managers": True}, "turn draining of managers on"),
        ({"insecure_consul": False}, "turn Consul's TLS and ACLs on"),
    ],
)
def test_a_plan_lists_switches_that_the_inventory_does_not_have_yet(
    settings: dict[str, bool], expected: str | None, tmp_path: Path
) -> None:
    declaration = declared(nodes=1, managers=1, insecure_consul=True)
    static_cluster(tmp_path, {"lab-node-1": Endpoint("127.0.0.1", "root", 1)}, declaration)
    # The static driver knows no such machine, so the plan contacts no node.
    result = planning.plan(tmp_path, "lab", UpRequest(ClusterRequest(**settings)))
    updates = [c.details for c in result.changes if c.verb == "update"]
    assert updates == ([expected] if expected else [])


def test_a_plan_takes_the_options_of_up_and_refuses_the_same(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("PROVISION_DIR", str(tmp_path / "state"))
    monkeypatch.chdir(tmp_path)
    for options in (
        ["--driver", "dokcer"],
        ["--driver", "static"],
        ["--driver", "docker", "--driver-option", "color=red"],
        ["a=root@127.0.0.1:1", "--no-consul", "-e", "consul_dns=true"],
        ["a=root@127.0.0.1:1", "b=root@127.0.0.1:1", "--no-install"],
    ):
        errors = []
        for command in ("plan", "up"):
            assert run([command, *options, "--yes", "--delete-volumes", "--timeout", "5"]) == 2
            errors.append(capsys.readouterr().err)
        assert errors[0] == errors[1]
        assert "No such option" not in errors[0]
    assert not (tmp_path / "state").exists()


def test_a_plan_hides_values_that_may_be_secret(tmp_path: Path) -> None:
    static_cluster(tmp_path, {"lab-node-1": Endpoint("127.0.0.1", "root", 1)})
    variables = {
        "docker_log_max_size": "20m",
        "docker_repository_url": "https://ann:hunter2@mirror.example",
        "consul_gossip_key": "hunter2",
        "own": "hunter2",
    }
    result = planning.plan(tmp_path, "lab", UpRequest(ClusterRequest(), variables=variables))
    assert result.variables == {
        "docker_log_max_size": (None, "20m"),
        "docker_repository_url": (None, "(hidden)"),
        "consul_gossip_key": ("(hidden)", "(hidden)"),
        "own": (None, "(hidden)"),
    }
