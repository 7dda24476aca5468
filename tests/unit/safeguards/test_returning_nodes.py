"""Nodes that return to the swarm get their labels and homes, and pinned services are released."""

from datetime import UTC, datetime

import pytest

from provision.access.homes import Homes, label
from provision.agent.docker.engine_api import Engine
from provision.cluster import journal
from provision.cluster.cluster import Cluster
from provision.cluster.placement import pins, rejoin
from provision.cluster.placement.restored import pin_to_data
from provision.cluster.placement.rules import PIN, pin_of
from provision.cluster.steps.operation import Operation
from provision.cluster.survey.look import look
from provision.docker_types import constraints
from provision.transport.pool import SessionPool
from tests.simulator.lab import DB

HOME = label("shop_db")


@pytest.fixture
def lines():
    return []


@pytest.fixture
def operation(lab, lines):
    with SessionPool() as sessions:
        yield Operation(Cluster.open(lab.folder / "state", "lab"), sessions, lines.append)


def spec_of(lab, service):
    return lab.swarm.find("services", service)["Spec"]


def pin(operation, **homes):
    counts = {service: {f"lab-node-{node}": 1} for service, node in homes.items()}
    pins.pin(operation, operation.cluster.nodes[0], counts)


def test_a_pin_ends_only_for_the_services_that_run(lab, operation, lines):
    pin(operation)
    assert not pins.exist(operation)
    for name in ("s_a", "s_b", "s_c"):
        lab.create_service(name, name)
    pin(operation, s_a=3, s_b=3, s_c=2)
    with lab.unchanged():
        pin(operation, s_a=1)
    lab[2].power(on=False)
    pins.release(operation, 0, only=["s_a"])
    assert [PIN in spec_of(lab, name)["Labels"] for name in ("s_a", "s_b")] == [False, True]
    assert pins.exist(operation) and lines[-1] == "service s_a runs with its data on lab-node-3"
    pins.release(operation, 0)
    assert pins.exist(operation) and "s_c does not run yet" in lines[-1]
    lab[2].power(on=True)
    pins.release(operation, 0)
    assert not pins.exist(operation) and not constraints(spec_of(lab, "s_c"))
    lab.events.clear()
    pins.release(operation)
    pins.release_after_outage(operation)
    assert not lab.events


def test_a_pin_does_not_wait_for_a_host_that_has_left_the_cluster(lab, operation, lines):
    lab.create_service("s_a", "data")
    pin(operation, s_a=9)
    pins.release(operation, 0)
    assert lines[-1] == "warning: service s_a runs fewer tasks than before on lab-node-9"


def test_pins_outlast_an_outage_until_all_nodes_have_reported_their_tasks(lab, operation):
    lab.create_service("s_a", "data")
    lab.deploy(once={"image": "job:1", "restart": "no"})
    pin(operation, s_a=3)
    lab[2].answers = False
    pins.release_after_outage(operation)
    assert pins.exist(operation)
    assert [finding.node for finding in pins.TASKS_ARE_CURRENT.find(operation.view)] == [
        "lab-node-2"
    ]
    lab[2].answers = True
    assert not pins.TASKS_ARE_CURRENT.find(operation.view)
    task, ended = lab.swarm.rows["tasks"].values()
    for row in (task, ended):
        row["Status"]["ContainerStatus"]["ContainerID"] = "lost"
    (finding,) = pins.TASKS_ARE_CURRENT.find(operation.view)
    assert finding.problem == "lists 1 task as running without a container"
    del task["Status"]["ContainerStatus"]
    assert not pins.TASKS_ARE_CURRENT.find(operation.view)
    lab.failing_checks.append("swarm.tasks")
    pins.release_after_outage(operation)
    assert pins.exist(operation)
    lab.failing_checks.clear()
    pins.release_after_outage(operation)
    assert not pins.exist(operation)


def test_only_nodes_that_leave_or_have_left_get_their_own_labels_saved(lab, operation):
    rejoin.remember_labels(operation, leaving=["lab-node-1"])
    assert not journal.LABELS.exists(lab.store)
    for node in (1, 2, 3):
        lab[node].entry["Labels"] = {"disk": str(node), HOME: "true"}
    lab.swarm.add(
        "nodes",
        {"Role": "worker", "Availability": "active", "Labels": {"disk": "x"}},
        Description={"Hostname": "stranger"},
        Status={"State": "down"},
    )
    lab[3].leave()
    rejoin.remember_labels(operation, leaving=["lab-node-2"])
    assert journal.LABELS.read(lab.store) == {
        "lab-node-2": {"disk": "2"},
        "lab-node-3": {"disk": "3"},
    }


def test_a_node_gets_its_labels_back_except_one_that_attracts_a_service_without_data(
    shop, operation, lines
):
    lab = shop
    for name, key in {"s_lost": "lost", "s_kept": "kept"}.items():
        lab.create_service(name, key, replicas=0)
        spec_of(lab, name)["TaskTemplate"]["Placement"] = {"Constraints": [f"node.labels.{key}==1"]}
    spec_of(lab, "shop_db")["TaskTemplate"]["Placement"]["Constraints"].append("node.labels.db!=0")
    lab[3].put("kept", "row")
    saved = dict.fromkeys(("lost", "kept", "db"), "1")
    rejoin.save_labels(operation, {"lab-node-3": saved, "lab-node-9": saved})
    lab[2].entry["Labels"].clear()
    lab[2].entry["Availability"] = "drain"
    rejoin.restore_labels(operation)
    assert (lab[2].entry["Labels"], lab[3].entry["Labels"]) == (
        {HOME: "true"},
        {"kept": "1", "db": "1"},
    )
    assert "without its label lost, because service s_lost would start without lost" in lines[0]
    assert "that node is drained" in lines[1]
    assert not journal.LABELS.exists(lab.store)


def test_the_label_of_a_home_is_only_on_the_node_with_its_data(shop, operation):
    with shop.unchanged():
        rejoin.label_homes(operation)
    shop[3].entry["Labels"][HOME] = "true"
    rejoin.label_homes(operation)
    assert [HOME in shop[node].entry["Labels"] for node in (1, 2, 3)] == [False, True, False]
    shop[2].lose("data")
    rejoin.label_homes(operation)
    assert HOME not in shop[2].entry["Labels"]


def test_a_home_follows_its_data_to_a_node_with_a_new_name(shop, operation):
    (config,) = (
        c for c in shop.swarm.rows["configs"].values() if "provision.home" in c["Spec"]["Labels"]
    )
    labels = config["Spec"]["Labels"]
    labels["provision.home"] = labels["provision.home"].replace("lab-node-2", "former")
    rejoin.label_homes(operation)
    assert Homes.read(operation.view).records["shop_db"].node == "lab-node-2"
    assert shop.place("shop_db") == 2


def forget_task(lab, service):
    """Give a service a task that Swarm's scheduler overlooks."""
    identity = lab.swarm.find("services", service)["ID"]
    (task,) = (t for t in lab.swarm.rows["tasks"].values() if t["ServiceID"] == identity)
    lab.swarm.forgotten.add(task["ID"])
    for machine in lab.machines.values():
        machine.containers.pop(task["ID"], None)
    del task["NodeID"]
    task["Status"] = {"State": "pending"}


def is_forced(lab, service):
    return "ForceUpdate" in spec_of(lab, service)["TaskTemplate"]


def test_a_task_that_swarm_has_forgotten_is_replaced_only_at_a_home_that_takes_tasks(
    lab, operation
):
    lab[2].path("data").mkdir(parents=True)
    lab.deploy(db=DB, web={"image": "web:1"}, reader=DB | {"volumes": ["data:/data:ro"]})
    forget_task(lab, "shop_db")
    forget_task(lab, "shop_web")
    lab[2].entry["Availability"] = "pause"
    rejoin.label_homes(operation)
    lab[2].entry["Availability"] = "active"
    assert not is_forced(lab, "shop_db")
    rejoin.label_homes(operation)
    assert [is_forced(lab, f"shop_{name}") for name in ("db", "web", "reader")] == [
        True,
        False,
        False,
    ]
    lab.sleep(0)
    before = lab.now
    rejoin.reschedule(Engine(lab[1].name), ["shop_db"])
    assert lab.now == before and lab.running("shop_db")


@pytest.mark.parametrize(
    ("error", "is_replaced"), [("constraints not met", True), ("other", False)]
)
def test_a_task_that_lost_its_label_is_replaced_even_without_restarts(
    shop, operation, error, is_replaced
):
    (task,) = shop.swarm.rows["tasks"].values()
    task.update(DesiredState="shutdown", Status={"State": "failed", "Err": error})
    shop[2].containers.clear()
    rejoin.label_homes(operation)
    assert is_forced(shop, "shop_db") == is_replaced


def test_only_services_that_should_run_wait_for_their_data(shop, operation):
    assert not rejoin.warn_of_waiting(operation)
    shop[2].power(on=False)
    (finding,) = Homes.read(operation.view).waiting(operation.view).values()
    assert finding.reason == "that node is down"
    spec_of(shop, "shop_db")["Mode"]["Replicated"]["Replicas"] = 0
    assert not rejoin.warn_of_waiting(operation)


def test_a_restored_swarm_pins_only_replicas_with_data_and_without_a_home(shop, operation, lines):
    shop.create_service("s_data", "own")
    shop.create_service("s_plain")
    shop.create_service("s_off", "own", replicas=0)
    shop[1].put("unrelated", "row")
    before = look(operation.cluster, operation.sessions, parts=["engine"])
    pin_to_data(operation, operation.cluster.nodes[0], before, datetime.now(UTC))
    specs = [row["Spec"] for row in shop.swarm.rows["services"].values()]
    pinned = {spec["Name"]: pin_of(spec)["homes"] for spec in specs if PIN in spec["Labels"]}
    assert (pinned, lines) == ({"s_data": {"lab-node-3": 1}}, [])
