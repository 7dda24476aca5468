"""Commands that conflict wait for each other, and none runs an outdated plan."""

import os
import threading
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

import pytest

from provision.cluster import journal
from provision.cluster.cluster import Cluster
from provision.cluster.commands import power
from provision.cluster.executor.execution import execute
from provision.cluster.executor.lock import EXPIRY, nodes_locked
from provision.cluster.model.changes import Effect
from provision.cluster.steps.consent import Consent
from provision.cluster.steps.step import Reach
from provision.errors import MachineError, Unreachable, UsageError
from provision.transport.pool import SessionPool
from provision.verify.checks.programs import Trouble
from tests.simulator.swarm import refusal
from tests.unit.function_steps import FunctionStep

CLUSTER, STACK = "provision-lock-cluster", "provision-lock-0123456789abcdef"
WEB = {"image": "web:1"}
LOSS = Effect("delete", "volume", "late", "lab-node-3", loses_data=True)
STOP = Effect("stop", "service", "late")


def foreign_lock(lab, name):
    labels = {"host": "ci", "process": "7", "command": "provision other"}
    return lab.swarm.add("configs", {"Name": name, "Labels": labels})


@contextmanager
def held(lab, name, meanwhile=lambda: None):
    """Let another machine renew a lock for longer than it would take to expire."""
    row, end = foreign_lock(lab, name), lab.now + 3 * EXPIRY

    def renew():
        row["Version"] = {"Index": lab.now}
        if lab.now > end and lab.swarm.rows["configs"].pop(row["ID"], None):
            meanwhile()

    with lab.at("GET /configs", renew):
        yield
    assert lab.now > end


def run(lab, plan, **consent):
    return execute(lab.store.root, "lab", plan, consent=Consent(**consent))


def test_a_deployment_waits_for_the_cluster_and_gives_way_to_it(lab):
    def untouched():
        assert lab.swarm.names("services") == lab.swarm.names("configs") == []

    with held(lab, CLUSTER, untouched):
        assert "waiting for `provision other` (process 7 on ci)" in lab.deploy(web=WEB)
    with held(lab, CLUSTER):
        lab.run("deploy rm shop --yes")


def test_a_removal_waits_for_a_deployment_and_sees_its_data(lab):
    with held(lab, STACK, lambda: lab.create_service("late", "rows")):
        output = lab.run("node remove 3 --yes", 2)
    assert "late on lab-node-3 (without the data in rows)" in output.partition("error:")[2]
    assert lab.place("late") == 3
    assert lab.swarm.names("configs") == []


@pytest.mark.parametrize("name", [CLUSTER, STACK])
def test_the_lock_of_a_dead_holder_expires(lab, name):
    foreign_lock(lab, name)
    assert run(lab, lambda _: [FunctionStep("list", lambda: lab.swarm.names("configs"))]) == [
        CLUSTER
    ]
    assert lab.now > EXPIRY


def test_a_lock_does_not_expire_while_no_manager_answers(lab):
    foreign_lock(lab, CLUSTER)

    def outage():
        if 5 < lab.now < 100:
            raise UsageError("the manager restarts")

    with lab.at("GET /configs", outage):
        lab.run("deploy rm shop --yes")
    assert lab.now > 95 + EXPIRY


def test_a_label_that_a_deployment_may_be_waiting_for_needs_no_lock(lab):
    foreign_lock(lab, STACK)
    lab.run("node activate 2")
    assert lab.swarm.names("configs") == [STACK]


def test_a_repair_runs_without_a_quorum(lab):
    with lab.at("GET /configs"):
        assert (
            run(lab, lambda _: [FunctionStep("repair", lambda: "repaired", repairs=True)])
            == "repaired"
        )


def test_a_step_may_deploy_under_its_own_commands_lock(lab):
    assert "which has the lock" not in run(
        lab, lambda _: [FunctionStep("a", lambda: lab.deploy(web=WEB))]
    )


def test_a_lost_lock_is_regained_before_the_next_effect(lab):
    losing = FunctionStep("sleep", lab.swarm.rows["configs"].clear)
    listing = FunctionStep("stop", lambda: lab.swarm.names("configs"), [STOP])
    assert run(lab, lambda _: [losing, listing]) == [CLUSTER]


def test_a_question_holds_no_lock_and_approves_only_what_it_showed(lab):
    effects = []

    def answer(question):
        assert lab.swarm.names("configs") == []
        effects.append(STOP)

    with pytest.raises(UsageError, match="will stop: service late"):
        run(
            lab,
            lambda _: [FunctionStep("a", pytest.fail, [*effects], question="?")],
            prompt=answer,
        )


def test_a_deployment_between_the_plan_and_the_lock_is_noticed(lab):
    def plan(execution):
        if lab.swarm.names("services"):
            return [FunctionStep("delete", pytest.fail, [LOSS])]
        lab.create_service("late")
        lab.swarm.find("services", "late")["UpdatedAt"] = "2999-01-01T00:00:00.123456789Z"
        return [FunctionStep("delete", pytest.fail)]

    with pytest.raises(UsageError, match="volume late"):
        run(lab, plan, yes=True)


@pytest.mark.parametrize("planned", [[], [replace(LOSS, loses_data=False)]])
def test_a_step_looks_again_before_it_deletes(lab, planned):
    step, lines = (
        FunctionStep("delete", lambda: "deleted", planned, find_effects=lambda: [LOSS]),
        [],
    )
    with pytest.raises(UsageError, match="did not delete, because the cluster has changed"):
        run(lab, lambda _: [step], yes=True)
    assert run(lab, lambda _: [step], delete_volumes=True, show=lines.append) == "deleted"
    assert lines.count(str(LOSS)) == len(planned) + 1


@pytest.mark.parametrize("reach", list(Reach)[1:])
def test_only_steps_on_the_workspace_run_for_an_imported_cluster(lab, reach):
    lab.store.imported.write_text('{"home": "elsewhere"}')
    assert run(lab, lambda _: [FunctionStep("a", lambda: "ran", reach=Reach.WORKSPACE)]) == "ran"
    with pytest.raises(UsageError, match="was imported"):
        run(lab, lambda _: [FunctionStep("a", pytest.fail, reach=reach)])


@pytest.mark.parametrize("repairs", [False, True])
def test_unfinished_work_comes_first_except_before_a_repair(lab, repairs):
    journal.MOVE.write(lab.store, [])
    step = FunctionStep("a", lambda: journal.MOVE.exists(lab.store), repairs=repairs)
    assert run(lab, lambda _: [step]) == repairs


def test_a_damaged_journal_is_named_and_kept(lab):
    journal.MOVE.path(lab.store).write_bytes(bytes(8))
    assert "moving.json" in lab.run("swarm backup file", 4)
    assert journal.MOVE.exists(lab.store)


@pytest.mark.parametrize(
    "line", ["node remove 3 --yes", "node drain 3", "node upgrade", "node promote 2"]
)
def test_a_change_is_refused_while_a_working_swarm_does_not_store_its_lock(lab, line):
    lab[3].write("updates", "kernel")
    with lab.at("POST /configs/create"):
        lab.refuse(line, "the cluster cannot be locked", 1)
    assert EXPIRY < lab.now < 2 * EXPIRY


@pytest.mark.parametrize("line", ["machine stop 3", "machine restart 3", "down --yes"])
def test_a_way_out_says_once_that_it_runs_unlocked(lab, line):
    with lab.at("POST /configs/create"):
        assert lab.run(line).count("without the cluster's lock") == 1


def test_a_step_without_a_deletion_waits_for_an_election(lab):
    def elect():
        if lab.now < 20:
            raise refusal(503, "The swarm does not have a leader.")

    listing = FunctionStep("list", lambda: lab.swarm.names("configs"))
    with lab.at("POST /configs/create", elect):
        assert run(lab, lambda _: [listing]) == [CLUSTER]


def test_a_later_step_is_refused_if_the_lock_cannot_be_regained(lab):
    lost = []

    def lose():
        lab.swarm.rows["configs"].clear()
        lost.append(CLUSTER)

    def fill_disk():
        if lost:
            raise refusal(500, "no space left on device")

    steps = [FunctionStep("sleep", lose), FunctionStep("stop", pytest.fail, [STOP])]
    with lab.at("POST /configs/create", fill_disk), pytest.raises(MachineError, match="not stop"):
        run(lab, lambda _: steps)


@pytest.mark.parametrize("line", ["node remove 3", "up --nodes 2"])
def test_a_removal_waits_for_an_election_and_sees_what_was_deployed(lab, line):
    def elect():
        if lab.now < 20:
            raise refusal(503, "The swarm does not have a leader.")
        if not lab.swarm.names("services"):
            lab.create_service("late", "rows")
            lab.swarm.find("services", "late")["UpdatedAt"] = "2999-01-01T00:00:00Z"

    with lab.at("POST /configs/create", elect):
        assert "without the cluster's lock" not in lab.run(f"{line} --yes", 2)
    assert lab.place("late") == 3


@pytest.mark.parametrize("error", [TimeoutError("timed out"), Unreachable("reset", host="n")])
def test_one_error_does_not_let_a_later_step_delete_unlocked(lab, error):
    errors = []

    def lose():
        lab.swarm.rows["configs"].clear()
        errors.append(error)

    def fail():
        if errors:
            raise errors.pop()

    steps = [
        FunctionStep("sleep", lose),
        FunctionStep("delete", lambda: lab.swarm.names("configs"), [LOSS]),
    ]
    with lab.at("GET /configs", fail):
        assert run(lab, lambda _: steps, delete_volumes=True) == [CLUSTER]


@pytest.mark.parametrize(("off", "repairs"), [((2, 3), False), ((), True)])
def test_a_lost_quorum_or_a_repair_waits_for_no_election(unformed, off, repairs):
    lab = unformed
    lab.form(managers=3)
    for number in off:
        lab[number].power(on=False)
    lab.swarm.has_leader = False
    step = FunctionStep("delete", lambda: lab.now, [LOSS], repairs=repairs)
    assert run(lab, lambda _: [step], delete_volumes=True) < 5


def test_no_thread_outlives_a_command(lab):
    before = set(threading.enumerate())
    assert set(run(lab, lambda _: [FunctionStep("list", threading.enumerate)])) - before
    assert set(threading.enumerate()) <= before


def test_a_cluster_without_a_swarm_misses_no_lock(lab):
    def refuse():
        raise refusal(503, "This node is not a swarm manager.")

    with lab.at("GET /configs", refuse):
        assert "cluster's lock" not in lab.run("machine stop 3")


def test_a_repair_takes_the_lock_once_the_swarm_has_a_leader(lab):
    lab.swarm.has_leader = False
    election = FunctionStep("elect", lambda: setattr(lab.swarm, "has_leader", True))
    listing = FunctionStep("stop", lambda: lab.swarm.names("configs"), [STOP], repairs=True)
    assert run(lab, lambda _: [election, listing]) == [CLUSTER]


def test_a_plan_is_made_again_if_nobody_can_tell_what_has_changed(lab):
    plans = iter([[], [LOSS]])
    with lab.at("GET /services"), pytest.raises(UsageError, match="volume late"):
        run(lab, lambda _: [FunctionStep("delete", pytest.fail, next(plans))], yes=True)


def test_a_question_after_unfinished_work_holds_no_lock(lab):
    journal.MOVE.write(lab.store, [])
    listing, seen = FunctionStep("list", lambda: lab.swarm.names("configs"), question="?"), []
    assert run(lab, lambda _: [listing], prompt=lambda _: seen.append(listing.run())) == [CLUSTER]
    assert seen == [[]]


@pytest.mark.parametrize(
    ("line", "locks"),
    [
        ("stop", []),
        ("machine stop 1", []),
        ("down --yes", []),
        ("machine stop 3", [CLUSTER]),
        ("machine restart 1", [CLUSTER]),
    ],
)
def test_the_lock_is_released_while_a_manager_can_still_remove_it(lab, line, locks):
    swarm, seen = lab.swarm, []
    with lab.at("^(stop|destroy) ", lambda: seen.append(swarm.names("configs"))):
        lab.run(line)
    assert (seen[0], swarm.names("configs")) == (locks, [])


def test_start_names_the_command_that_it_waits_for(lab, monkeypatch):
    monkeypatch.setattr("provision.cluster.commands.power._wait_until_healthy", lambda *_: None)
    with held(lab, STACK):
        assert "waiting for `provision other`" in lab.run("start")


def test_start_locks_at_the_new_addresses_before_it_changes_services(lab, monkeypatch):
    lab.run("stop")
    lab[1].address, seen, addresses = "127.0.9.1", [], []
    connect = SessionPool.get

    def get(pool, target, become=None):
        addresses.append(target.address)
        return connect(pool, target, become)

    def mend(operation):
        seen.extend([*lab.swarm.names("configs"), addresses[-1]])
        raise UsageError("far enough")

    monkeypatch.setattr(SessionPool, "get", get)
    monkeypatch.setattr(SessionPool, "has_reached", lambda _, name: lab.machines[name].is_on)
    monkeypatch.setattr(power.overlay_repair, "repair_networks", mend)
    assert "far enough" in lab.run("start", 2)
    assert seen == [CLUSTER, "127.0.9.1"]


@pytest.mark.parametrize(("number", "has_quorum"), [(3, True), (1, False)])
def test_start_unlocks_the_managers_despite_a_failed_docker(lab, monkeypatch, number, has_quorum):
    def start_failed(operation, program):
        return [Trouble(operation.view.nodes[number - 1], program, "", {}, "is masked", True)]

    def unlock(operation):
        raise UsageError("no key is saved")

    monkeypatch.setattr(power.repair, "start_failed", start_failed)
    monkeypatch.setattr(power.autolock, "unlock", unlock)
    warnings, _, error = lab.run("start", 1).partition("error:")
    assert "is masked" in error
    assert ("no key is saved" in warnings) == has_quorum


def test_a_child_of_a_playbook_does_not_wait_for_its_parent(lab, monkeypatch):
    task = """{debug: {msg: "{{ lookup('pipe', 'printenv PROVISION_PARENT > parent') }}"}}"""
    Path("own.yml").write_text(f"[{{hosts: all, gather_facts: false, tasks: [{task}]}}]")
    locks = []
    with lab.at("DELETE /configs", lambda: locks.append(lab.swarm.find("configs", CLUSTER))):
        lab.run("node upgrade 2 --playbook own.yml")
    assert "PROVISION_PARENT" not in os.environ
    monkeypatch.setenv("PROVISION_PARENT", Path("parent").read_text().strip())
    with held(lab, CLUSTER):
        lab.deploy(web=WEB)
    locks[0]["Spec"]["Labels"]["system"] = "one on which the parent still runs"
    lab.swarm.add("configs", locks[0]["Spec"])
    assert "waits for this command" in lab.run("deploy rm shop --yes", 2)
    assert lab.swarm.names("services") == ["shop_web"]


def test_an_imported_workspace_leaves_a_node_alone_that_was_removed_meanwhile(lab):
    def remove():
        del lab.swarm.rows["nodes"][lab[3].node_id]
        lab[3].leave()

    lab.store.imported.write_text('{"home": "elsewhere"}')
    with held(lab, CLUSTER, remove):
        assert "joined or left meanwhile: lab-node-3;" in lab.deploy(web=WEB)
    assert not lab.seen("^lab-node-3")


@pytest.mark.parametrize("has_leader", [True, False])
def test_work_on_the_engines_is_locked_but_needs_no_quorum(lab, has_leader):
    lab.swarm.has_leader = has_leader
    with nodes_locked(Cluster.open(lab.store.root, "lab")):
        assert bool(lab.swarm.names("configs")) == has_leader
    assert lab.swarm.names("configs") == []


def test_a_nested_command_locks_through_the_outer_one(lab):
    listing = FunctionStep("list", lambda: lab.swarm.names("configs"))
    outer = FunctionStep("call", lambda: run(lab, lambda _: [listing]), disturbs=False)
    assert run(lab, lambda _: [outer]) == [CLUSTER]
    assert listing.run() == []
