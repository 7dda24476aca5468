"""One command at a time changes a stack, and only the lock of a dead one is taken over."""

import threading
from contextlib import suppress

import pytest

from provision.cluster.cluster import Cluster
from provision.cluster.executor import lock as stack_lock
from provision.cluster.executor.lock import RENEWAL

WEB = {"image": "web:1"}
NO_PROCESS = "99999999"


@pytest.fixture
def lock(lab):
    """Return the config of a lock on stack shop, which only the test renews."""
    with stack_lock.stack_locked(Cluster.open(lab.store.root, "lab"), "shop", print):
        yield next(iter(lab.swarm.rows["configs"].values()))


@pytest.mark.parametrize("holder", [{}, {"system": "another machine", "process": NO_PROCESS}])
def test_a_lock_that_is_renewed_is_not_taken_over(lab, lock, holder):
    lock["Spec"]["Labels"] |= holder
    with lab.at("GET /configs", lambda: lock["Version"].update(Index=lab.now // 20)):
        for line in (
            lab.compose(web=WEB),
            "deploy rollback shop",
            "deploy prune shop",
            "deploy rm shop --yes",
        ):
            assert "is changing stack shop" in lab.run(line, 2)
        lab.deploy("other", web=WEB)
    assert lab.swarm.names("services") == ["other_web"]
    assert lab.swarm.find("configs", lock["ID"])


def test_a_lock_that_is_renewed_outlasts_its_expiry_and_expires_after_the_last_renewal(lab):
    labels = {"host": "ci", "process": "7", "command": "provision cluster backup"}
    row = lab.swarm.add("configs", {"Name": "provision-lock-cluster", "Labels": labels})
    last_renewal = lab.now + 4 * stack_lock.EXPIRY
    removals = []

    def renew():
        row["Version"] = {"Index": min(lab.now, last_renewal)}

    with (
        lab.at("GET /configs", renew),
        lab.at(f"DELETE /configs/{row['ID']}", lambda: removals.append(lab.now)),
    ):
        lab.deploy(web=WEB)
    assert removals[0] >= last_renewal + stack_lock.EXPIRY


@pytest.mark.parametrize("has_ended", [False, True])
def test_an_abandoned_lock_is_taken_over(lab, lock, has_ended):
    if has_ended:
        lock["Spec"]["Labels"]["process"] = NO_PROCESS
    lab.run("deploy rm shop --yes")
    assert (lab.now < stack_lock.EXPIRY) == has_ended
    assert lab.swarm.names("configs") == []


def test_a_lock_is_renewed_and_released_even_after_an_error(lab, monkeypatch):
    assert 3 * RENEWAL < stack_lock.EXPIRY
    monkeypatch.setattr(stack_lock, "RENEWAL", 0.001)
    renewals, threads = threading.Semaphore(0), set(threading.enumerate())
    with (
        lab.at("POST /configs/.*/update", renewals.release),
        suppress(KeyError),
        stack_lock.stack_locked(Cluster.open(lab.store.root, "lab"), "shop", print),
    ):
        assert all(renewals.acquire(timeout=30) for _ in range(2))
        raise KeyError
    assert set(threading.enumerate()) <= threads
    assert lab.swarm.names("configs") == []


def test_a_command_that_has_lost_its_lock_leaves_the_new_one(lab):
    with stack_lock.stack_locked(Cluster.open(lab.store.root, "lab"), "shop", print):
        _, old = lab.swarm.rows["configs"].popitem()
        new = lab.swarm.add("configs", old["Spec"] | {"Labels": {"token": "another"}})
    assert list(lab.swarm.rows["configs"]) == [new["ID"]]
