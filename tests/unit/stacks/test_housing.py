"""Which data needs a home, and which node becomes it."""

import pytest

from provision.access import repairs
from provision.access.homes import (
    KEPT_SOURCES,
    RESTART_LABEL,
    Copy,
    Home,
    constraint,
    data_of,
    listing,
    read_only,
)
from provision.docker_types import constraints
from provision.errors import UsageError
from provision.stacks.planning.earlier_releases.carry_over import LABEL, READING
from provision.stacks.planning.home_rules import needs_home
from provision.stacks.planning.node_choice import choose
from provision.stacks.planning.placement import Placement
from provision.stacks.planning.plan import StackPlan
from tests.unit.compose.support import load
from tests.unit.plain_swarm import PlainSwarm, bound, mount, spec
from tests.unit.stacks.snapshots import snapshot

VOLUMES = """
  data: {}
  cache: {labels: {provision.data: disposable}}
  shared: {driver_opts: {type: nfs, device: ':/x'}}
  bound: {driver_opts: {type: none, o: bind, device: /srv/db}}
  remote: {driver: rclone}
"""
FULL, EMPTY, SMALL = Copy(is_empty=False), Copy(), Copy(is_empty=False, digest="same")


def service(volumes="data:/d", deploy=""):
    text = f"{{image: i, volumes: {volumes.split()}, deploy: {{{deploy}}}}}"
    return load(f"services: {{db: {text}}}\nvolumes: {VOLUMES}", name="st").services[0]


def test_only_local_writable_data_counts():
    ignored = (
        "cache:/1 shared:/2 remote:/3 /etc/app:/4:ro /var/run/docker.sock:/5 /srv/db/wal:/6 /7"
    )
    assert list(data_of(service(f"data:/a bound:/b {ignored}"))) == ["/srv/db", "st_data"]


def test_only_single_replicas_that_are_not_disposable_need_a_home():
    assert needs_home(service()) and needs_home(service(deploy="replicas: 0"))
    for deploy in ("mode: global", "replicas: 2", "labels: {provision.data: disposable}"):
        assert not needs_home(service(deploy=deploy))
    with pytest.raises(UsageError, match="unknown value"):
        needs_home(service(deploy="labels: {provision.data: disposible}"))


@pytest.mark.parametrize(
    ("copies", "home"),
    [
        ({}, "a"),
        ({"b": {"v": EMPTY}}, "b"),
        ({"a": {"v": EMPTY}, "b": {"v": FULL}}, "b"),
        ({"a": {"/conf": SMALL}, "b": {"/conf": SMALL, "v": FULL}}, "b"),
        ({"excluded": {"v": FULL}, "b": {"v": FULL}}, "b"),
    ],
)
def test_the_home_is_the_node_with_the_data(copies, home):
    assert choose("db", copies, ["a", "b"], ["a", "b"]) == home


@pytest.mark.parametrize("other", ["v", "w"])
def test_different_or_scattered_data_is_refused(other):
    with pytest.raises(UsageError, match=f"{other} on b: 0 bytes"):
        choose("db", {"a": {"v": FULL}, "b": {other: FULL}}, ["a", "b"], ["a"])


def test_an_outdated_copy_is_no_home():
    copies = {"a": {"v": Copy(tokens=["old"])}, "b": {"v": Copy(tokens=["new"])}, "c": {}}
    assert [node for node in copies if Home("db", "a", "new", ["v"]).is_on(node, copies)] == ["b"]


@pytest.fixture
def plan():
    """Return the last Spec as it is placed, and the homes. ``old`` ran on b, and a has files."""

    def plan(specs, old, copy_on_b):
        copies = {"a": {"st_data": FULL}, "b": {"st_data": copy_on_b} if copy_on_b else {}}
        task = {"ServiceID": old["Name"], "NodeID": "b", "CreatedAt": "", "Spec": {}}
        task |= {"DesiredState": "running", "Status": {"ContainerStatus": {"ContainerID": "1"}}}
        result = StackPlan(snapshot(old, nodes=list(copies), tasks=[task], copies=copies))
        placement = Placement(result, copies, {})
        placed = placement.place({spec["Name"]: spec for spec in specs})
        print(*result.notes)
        return placed[specs[-1]["Name"]], [step.home.node for step in placement.new_homes]

    return plan


@pytest.mark.parametrize("own", [FULL, EMPTY])
def test_a_running_service_stays_on_its_node_without_a_home(plan, own, capsys):
    spec = service(deploy="update_config: {order: start-first}")
    placed, homes = plan([spec], spec, own)
    assert (constraints(placed), homes) == (["node.hostname!=a"], [])
    assert placed["UpdateConfig"]["Order"] == "stop-first"
    assert "still to be chosen" in capsys.readouterr().out
    assert plan([spec], placed, own) == (placed, [])


def test_a_service_whose_copy_is_gone_goes_to_the_remaining_one(plan):
    assert plan([service()], service(), None)[1] == ["a"]


@pytest.mark.parametrize("old", [service(""), service(deploy="replicas: 2")])
def test_no_copy_is_guessed_for_a_new_mount_or_the_last_replica(plan, old):
    with pytest.raises(UsageError, match="several nodes have data"):
        plan([service()], old, FULL)


def test_a_running_reader_follows_its_data_only_with_new_tasks(plan):
    reader = service("data:/d:ro") | {"Name": "st_reader"}
    assert constraints(plan([service(), reader], reader, EMPTY)[0]) == []
    changed = reader | {"Labels": {LABEL: READING}}
    assert constraints(plan([service(), changed], reader, EMPTY)[0]) == [constraint("st_db")]


def test_data_is_where_the_volumes_really_are_and_has_no_inner_folders():
    mounts = "/srv/d:/1", "/srv/d/in:/2", bound("v:/3", "/new"), bound("r:/4:ro", "/read"), ":/5:ro"
    remote = mount("nfs:/6:ro", DriverConfig={"Name": "nfs"})
    service = spec("st_db", *mounts, remote, "/proc:/7:ro", labels={KEPT_SOURCES: '{"v": "/old"}'})
    assert (list(data_of(service)), read_only(service)) == (["/old", "/srv/d"], ["/read", "nfs"])


def test_a_home_without_a_token_is_only_on_its_own_node_and_empty_copies_are_not_listed():
    home, copies = Home("db", "a", "", ["v"]), {"a": {"v": FULL}, "b": {"v": EMPTY}}
    assert [home.is_on(node, copies) for node in "ab"] == [True, False]
    assert not home.is_on("a", {"a": {}})
    assert [line.partition(":")[0] for line in listing(copies)] == ["v on a"]


@pytest.mark.parametrize(
    ("change", "answers", "reason"),
    [
        ({}, True, None),
        ({}, False, None),
        ({"Labels": {}}, True, "that node is not ready for it"),
        ({"Labels": {}}, False, "that node is down"),
        ({"Availability": "drain"}, True, "that node is drained"),
        (
            {
                "Availability": "drain",
                "Labels": {"provision.home.db": "true", RESTART_LABEL: "active"},
            },
            True,
            "the restart of that node is unfinished",
        ),
    ],
)
def test_a_service_that_cannot_run_at_its_home_gets_the_reason_and_the_repair(
    change, answers, reason
):
    swarm = PlainSwarm().record("db", "a", "v").silence("" if answers else "a")
    swarm.nodes["a"]["Spec"].update(change)
    finding = swarm.layout.obstacle(swarm.records["db"], swarm.copies)
    assert (finding and finding.reason) == reason
    if finding:
        needs_bootstrap = "not ready" in reason or "unfinished" in reason
        assert (finding.repair == repairs.BOOTSTRAP) == needs_bootstrap
