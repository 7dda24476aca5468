"""Programs deploy with the functions of earlier releases, on simulated nodes."""

from types import SimpleNamespace

import pytest
from provision.cluster.workloads import rollback, stacks, versions

from provision.agent.docker import convergence, task_ends
from provision.agent.docker.engine_api import Engine
from provision.cli import deployed
from provision.cluster.cluster import Cluster
from provision.errors import TaskFailed
from tests.simulator import fixtures
from tests.simulator.lab import DB
from tests.unit.task_histories import recorded

tools, unformed, lab = fixtures.tools, fixtures.unformed, fixtures.lab


def read(lab, **services):
    lab.compose(**services)
    return stacks.read_stack("shop", ["compose.yaml"], {})


def is_locked(lab):
    return any(name.startswith("provision-lock-") for name in lab.swarm.names("configs"))


def test_a_program_changes_a_stack_under_its_own_lock(lab):
    def run(cluster):
        options = stacks.DeployOptions()
        assert is_locked(lab)
        assert stacks.deploy(cluster, read(lab, db=DB), options, print)["changed"]
        lab.write()
        newer = read(lab, db=DB | {"image": "db:2"})
        assert stacks.apply(cluster, newer, options, print, is_unproven=True)["changed"]
        assert rollback.roll_back(cluster, "shop", None, options, print).number == 1
        assert rollback.prune(cluster, "shop", 1, print, check=False) == 0
        assert is_locked(lab)

    deployed.exclusively("shop", run)(Cluster.open(lab.store.root, "lab"))
    assert lab.place("shop_db") and not is_locked(lab)
    assert not lab.seen("/distribution")


def test_an_engine_is_enough_to_deploy_and_remove(lab):
    engine, stack = Engine(lab[1].name, api_version="1.45"), read(lab, web={"image": "web:1"})
    result = stacks.deploy(engine=engine, stack=stack, wishes=stacks.Wishes(), say=print)
    assert "Created service shop_web" in result["actions"]
    with lab.unchanged():
        assert "Removed service shop_web" in stacks.remove(engine, "shop", check=True)
    stacks.remove(engine, "shop")
    assert lab.swarm.names("services") == []


def test_versions_give_a_pushed_build_its_tag_and_its_plain_name(lab):
    cluster, options = Cluster.open(lab.store.root, "lab"), stacks.DeployOptions()
    chooser = versions.Versions(cluster, options, print, pytest.fail)
    for build in ("first", "second"):
        for machine in lab.machines.values():
            machine.images["web:1"] = build
            machine.untagged.append(build)
        stack = chooser.prepare(read(lab, web={"image": "web:1"}), {})
        stacks.deploy(cluster, stack, options, print)
    (task,) = lab.running()
    assert versions.is_version_of(task.image, "web:1") and lab[2].images[task.image] == "second"

    lab[2].images["web:1"] = "first"
    chooser.restore(stack)
    chooser.make_current(stack.services)
    assert lab[2].images["web:1"] == "second"
    for machine in lab.machines.values():
        machine.images.clear()
    with pytest.raises(TaskFailed, match="no node has the build"):
        chooser.restore(stack)


@pytest.mark.parametrize(
    ("name", "is_done", "has_ended"),
    [("one-shot", True, True), ("job", True, False), ("periodic", False, False)],
)
def test_the_ends_of_tasks_are_read_from_an_engine(name, is_done, has_ended):
    service, tasks = recorded(name)
    engine = SimpleNamespace(get=lambda *_: tasks)
    assert task_ends.Ends(engine, service).is_done == is_done
    assert convergence.has_ended_tasks(engine, service) == has_ended
