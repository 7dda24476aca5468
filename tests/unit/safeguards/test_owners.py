"""Only the workspace that owns a cluster changes or removes it, with one command at a time."""

import json
from types import SimpleNamespace

import pytest

from provision.agent.cluster.survey.owner import MARK
from provision.cluster.cluster import Cluster
from provision.cluster.executor.other_project import Named, OtherProject
from provision.cluster.steps import ownership
from provision.cluster.steps.caller import Caller, calling
from provision.cluster.steps.consent import Consent
from provision.cluster.swarm import autolock
from provision.cluster.up import up
from provision.errors import UsageError
from tests.simulator.driver import Driver

CHANGES = ("node remove 3 --yes", "node replace 3 --yes", "cluster home a_b --node 1", "bootstrap")
REMOVALS = ("down --yes", "machine rm -y -f lab-node-3")


def mark(machine, **fields):
    """Change a machine's mark, and return it."""
    fields = json.loads(machine.read(MARK[1:])) | fields
    machine.write(MARK[1:], json.dumps(fields))
    return fields


@pytest.fixture
def servers(unformed):
    unformed.form(driver="static")
    return unformed


def test_a_node_of_another_cluster_stops_every_change(lab):
    mark(lab[2], cluster="other", identity="other")
    for line in CHANGES:
        lab.refuse(line, "belongs to cluster 'other'")
    with pytest.raises(UsageError, match="belongs to cluster 'other'"):
        ownership.require_adoptable(Cluster.open(lab.store.root, "lab"))


def test_a_node_gets_its_missing_mark_only_after_the_approval(lab):
    lab[2].write(MARK[1:], "")
    lab.run("node drain 3 --check")
    lab.refuse("node rm 3", "nothing was changed")
    assert not lab[2].read(MARK[1:])
    lab.run("node label 1 disk=ssd")
    assert mark(lab[2])["cluster"] == "lab"


def test_a_workspace_that_was_replaced_changes_nothing_until_it_takes_over(lab):
    lab.run("snapshot save first")
    mark(lab[2], taken_over=10**20)
    for line in (*CHANGES, *REMOVALS, "snapshot restore first --yes"):
        lab.refuse(line, "was taken over")
    foreign = mark(lab[3], cluster="other", identity="other")
    with Cluster.open_for_change(lab.store.root, "lab") as cluster:
        ownership.announce_home(cluster)
    assert mark(lab[1])["taken_over"] > 10**20
    assert (mark(lab[1])["parts"], mark(lab[3])) == ({"swarm": "own"}, foreign)


def test_a_workspace_without_its_secrets_changes_nothing(servers):
    servers.store.secrets.unlink()
    for line in (*CHANGES, *REMOVALS):
        servers.refuse(line, "are lost")


def test_a_locked_cluster_allows_only_deployments(lab):
    with lab.store.lock():
        for line in (*CHANGES, *REMOVALS):
            lab.refuse(line, "another")
        lab.deploy(web={"image": "web:1"})


def test_an_imported_cluster_is_only_forgotten(lab):
    lab.store.imported.write_text("{}")
    for line in CHANGES:
        lab.refuse(line, "import")
    lab.run("down --yes")
    assert (len(lab.machines), lab.store.directory.exists()) == (3, False)


def test_a_dry_run_changes_nothing(shop):
    (shop[1].root / MARK[1:]).unlink()
    for line in (*CHANGES[:3], *REMOVALS, "cluster home shop_db --move", "deploy rm shop"):
        with shop.unchanged():
            shop.run(f"{line} --check")
    shop.run("cluster home a_b --node 1")
    assert mark(shop[1])["identity"] == shop.store.read_identity()


def test_down_names_the_data_and_keeps_the_state_until_all_machines_are_gone(shop):
    assert "volume data" in shop.run("down --check")
    shop.refuse("down", "--yes")
    shop.refuse("down --forget --yes", "cannot be forgotten")
    with shop.at("destroy lab-node-2"):
        shop.run("down --yes", 1)
    assert shop.store.secrets.exists()
    shop.run("down --yes")
    assert (shop.machines, shop.store.directory.exists()) == ({}, False)
    assert shop.events[-1] == "remove the network"


def test_down_refuses_a_server_of_another_cluster_but_can_forget_it(servers):
    mark(servers[2], cluster="other", identity="other")
    servers.refuse("down --yes", "belongs to cluster 'other'")
    with servers.store.lock():
        servers.store.write_secrets(servers.store.read_secrets() | {autolock.KEY: "key"})
    assert "unlock key" in servers.run("down --forget --yes")
    assert all(machine.swarm and mark(machine) for machine in servers.machines.values())
    assert not servers.store.directory.exists()


@pytest.mark.parametrize("members", [(), (1, 2)])
def test_down_dissolves_only_a_swarm_that_the_cluster_has_formed(servers, members):
    machines = servers.machines.values()
    for machine in machines:
        mark(machine, parts={})
        if machine.index not in members:
            machine.leave()
    with servers.at("write_mark"):
        servers.refuse("bootstrap", "simulated failure", 1)
    servers.run("bootstrap")
    assert {mark(machine)["parts"]["swarm"] for machine in machines} == {
        "found" if members else "own"
    }
    servers.run("bootstrap")
    servers[2].put("data", "row")
    servers.run("down --yes")
    assert {(bool(m.swarm), m.read(MARK[1:])) for m in machines} == {(bool(members), None)}
    assert servers[2].rows("data") == {"row"}


def test_a_removed_server_keeps_its_data_and_is_released(servers):
    servers[3].start("db", "data")
    servers.refuse("node replace 3 --yes", "is an existing server")
    servers.run("node remove 3 --yes")
    assert (servers.place("db"), servers[3].swarm, servers[3].read(MARK[1:])) == (3, None, None)
    assert mark(servers[2])["cluster"] == "lab"


def test_stopped_containers_that_were_taken_over_are_only_forgotten(unformed, monkeypatch):
    lab = unformed
    disk = SimpleNamespace(
        read=lambda path: (lab[1].read(path[1:]) or "").encode(), names=lambda path: []
    )
    monkeypatch.setattr(Driver, "disk", lambda *_: disk, raising=False)
    lab.form(nodes=1, driver="docker")
    lab[1].power(on=False)
    lab.refuse("down --forget --yes", "cannot be forgotten")
    mark(lab[1], taken_over=1, home="somebody@elsewhere:/state")
    lab.refuse("down --yes", "was taken over")
    lab.run("down --forget --yes")
    lab.refuse("down --yes", "was taken over")
    mark(lab[1], home=f"somebody@here:{lab.store.root}")
    lab.run("down --yes")
    assert not lab.machines


def test_another_project_deletes_neither_backups_nor_nodes(lab, repository, monkeypatch):
    other = OtherProject(lab.store, lab.folder, is_apart=True)
    monkeypatch.setattr(OtherProject, "of", lambda store: other)
    lab.refuse("cluster backup --keep-last 1", "belongs to the project")
    with (
        calling(Caller(selection=Named(lab.store))),
        pytest.raises(UsageError, match="belongs to the project"),
    ):
        up(lab.store.root, "lab", {"nodes": 2}, driver=None, consent=Consent(yes=True))


def test_another_project_does_not_wipe_out_a_stack_of_the_same_name(shop, monkeypatch):
    other = OtherProject(shop.store, shop.folder, is_apart=True)
    monkeypatch.setattr(OtherProject, "of", lambda store: other)
    line = shop.compose(web={"image": "web:1"})
    for options in ("--prune", "--prune --check"):
        shop.refuse(f"{line} {options}", "belongs to the project")
    shop.refuse("deploy rm shop --yes", "belongs to the project")
