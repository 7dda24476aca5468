"""A rebuild whose services do not start leaves a usable cluster, and restores nothing twice."""

import pytest

from provision.cluster.executor import unfinished
from provision.data.workloads import Workloads
from provision.errors import MachineError
from tests.simulator.lab import DB
from tests.simulator.swarm import Swarm


@pytest.fixture
def failure(shop, repository, monkeypatch):
    """Return the output of a rebuild that has failed at its last step."""

    def fail(*arguments, **options):
        raise MachineError("service shop_db does not start")

    shop.run("cluster backup")
    for machine in shop.machines.values():
        machine.leave()
    shop.store.write_file(reminder := shop.store.secrets.with_name("registry.yml"), "{}")
    with monkeypatch.context() as patch:
        patch.setattr(Workloads, "start", fail)
        output = shop.run("cluster restore --yes", 1)
    reminder.unlink()
    return output


def test_a_fix_can_be_deployed_and_the_next_run_only_waits(shop, failure):
    assert "image registry` again" in failure
    assert "only waits again" in failure
    assert not list(unfinished.read(shop.store, None))
    shop.deploy(db=DB | {"environment": {"FIXED": "yes"}})
    shop.events.clear()
    with shop.unchanged():
        assert "is restored already" in shop.run("cluster restore")
    assert not shop.seen("^play| unpack")
    assert shop.place("shop_db") == 2
    shop.refuse("cluster restore --yes", "is in a swarm")


def test_waiting_replaces_no_later_rebuild(shop, failure):
    for machine in shop.machines.values():
        machine.leave()
    assert "restore the swarm" in shop.run("cluster restore --check")


def test_a_task_that_the_scheduler_has_forgotten_is_replaced(shop, repository, monkeypatch):
    def free(swarm, service, original=Swarm._free):
        return (
            original(swarm, service) if service["Spec"]["TaskTemplate"].get("ForceUpdate") else []
        )

    shop.run("cluster backup")
    shop.run("down --yes")
    monkeypatch.setattr(Swarm, "_free", free)
    shop.run("cluster restore --yes")
    assert shop.place("shop_db") == 2
