"""The machines of a rehearsal follow its inventory, and no edit or command loses a plain one."""

import json
import shutil
from dataclasses import replace
from pathlib import Path

import pytest

from provision.api import open_cluster
from provision.cluster.cluster import Cluster
from provision.errors import MachineError, UsageError
from provision.machines.capacity import Capacity
from provision.machines.discovery import Discovered
from provision.machines.driver import DoesNotFit
from tests.simulator.driver import Driver
from tests.simulator.rehearsals import MIXED, NODES, PLAIN, UP, rehearse
from tests.simulator.swarm import Swarm

both_kinds = pytest.mark.parametrize("hosts", [MIXED, PLAIN], ids=["mixed", "plain"])


def declared(lab):
    return Cluster.open(lab.store.root, "lab").declaration


def edit(old, new):
    text = Path("hosts.ini").read_text()
    assert old in text
    Path("hosts.ini").write_text(text.replace(old, new))


def test_a_repeated_up_changes_nothing(unformed):
    lab = rehearse(unformed, MIXED)
    assert "2 nodes, 2 plain machines\nnothing would change" in lab.run("plan --exit-on-change")
    lab.events.clear()
    with lab.unchanged():
        output = lab.run("up")
    assert "lab · 4 machines · Debian 12 · fake" in output
    assert "provision --cluster lab verify" in output
    assert lab.seen("^play imitation")


def test_the_plan_has_the_names_and_addresses_of_each_machine(unformed):
    Path("hosts.ini").write_text(MIXED)
    plan = json.loads(unformed.run(UP.replace("up", "plan --json")))
    assert plan["nodes"] == plan["plain_machines"] == {"before": None, "after": 2}
    assert plan["rehearsal"]["lab-manager"]["role"] == "manager"
    assert plan["rehearsal"]["lab-db"] == {
        "role": "plain",
        "hosts": ["lab-db", "lab-sql"],
        "names": ["lab-db", "lab-sql"],
        "addresses": {"192.0.2.21": "ansible_host"},
    }
    assert "bootstrap" not in unformed.run(UP.replace("up", "plan --limit databases"))


@both_kinds
def test_a_renamed_host_keeps_its_machine_until_the_hint_is_followed(unformed, hosts):
    lab = rehearse(unformed, hosts)
    lab.machines["lab-proxy"].start("nginx", "pages")
    edit("lab-proxy", "lab-front")
    assert "provision --cluster lab machine rm lab-proxy" in lab.run("plan --exit-on-change", 3)
    assert "machine rm lab-proxy" in lab.run("up --yes --delete-volumes")
    lab.refuse("machine rm lab-proxy --yes", "volume pages on lab-proxy")
    lab.run("machine rm lab-proxy --yes --delete-volumes")
    lab.run("plan --exit-on-change")
    assert declared(lab).plain_names == ["lab-db", "lab-front"]
    assert "lab-proxy" not in lab.machines


@both_kinds
def test_a_plain_machine_becomes_a_node_with_its_files(unformed, hosts):
    lab = rehearse(unformed, hosts)
    lab.machines["lab-proxy"].write("etc/motd", "kept")
    group = "swarm_workers" if hosts == MIXED else "swarm_managers"
    edit("[proxies]", f"[{group}:children]\nproxies\n[proxies]")
    plan = lab.run("plan --exit-on-change", 3)
    assert "plain machine -> " in plan
    assert "bootstrap" in plan
    lab.run("up")
    lab.run("bootstrap")
    lab.run("plan --exit-on-change")
    assert lab.machines["lab-proxy"].swarm
    assert lab.machines["lab-proxy"].read("etc/motd") == "kept"
    assert declared(lab).plain_names == ["lab-db"]


def test_nodes_that_leave_the_groups_stay_until_the_hints_are_followed(unformed):
    lab = rehearse(unformed, MIXED)
    edit(NODES, NODES.replace("swarm_", "former_"))
    assert "node remove lab-worker" in lab.run("up --yes --delete-volumes")
    assert lab.machines["lab-worker"].swarm
    lab.run("node remove lab-worker --yes")
    assert "machine rm lab-manager" in lab.run("plan")
    lab.refuse("node remove lab-manager --yes", "machine rm lab-manager")
    lab.run("machine rm lab-manager --yes")
    assert set(lab.machines) == set(declared(lab).plain_names) == {"lab-db", "lab-proxy"}
    lab.run("up")
    assert (declared(lab).names, len(declared(lab).plain_names)) == ([], 4)


def test_a_limit_selects_the_machines_and_needs_a_manager_for_workers(unformed):
    Path("hosts.ini").write_text(MIXED)
    unformed.refuse(f"{UP} --limit lab-worker", "--limit lab-worker,lab-manager")
    unformed.refuse(f"{UP} --limit proxys", "did you mean 'proxies'")
    unformed.run(f"{UP} --limit lab-sql")
    assert list(unformed.machines) == ["lab-db"]
    assert "machine rm lab-db" in unformed.run("up --limit proxies")
    unformed.run("up --limit all")
    assert len(unformed.machines) == 4


def test_a_machine_that_a_playbook_has_locked_can_be_replaced(unformed, monkeypatch):
    lab = rehearse(unformed, PLAIN)

    def time_out(*_):
        raise MachineError("sshd does not answer", hint="restart it")

    with monkeypatch.context() as patch:
        patch.setattr(Driver, "create", time_out)
        assert "machine rm --force lab-db" in lab.attempt("up")[1]
    lab.run("machine rm --force lab-db")
    lab.run("up")
    assert "lab-db" in lab.machines


def test_status_fails_for_a_machine_whose_creation_has_not_finished(unformed):
    lab = rehearse(unformed, PLAIN)
    with Cluster.open_for_change(lab.store.root, "lab") as cluster:
        del cluster.plain_endpoints["lab-db"]
        cluster.save()
    code, output = lab.attempt("status")
    assert code and "has not finished creating it" in output


@pytest.mark.parametrize("event", ["create lab-", "create lab-proxy", "play imitation"])
def test_an_interrupted_up_continues_as_a_rehearsal(unformed, event):
    Path("hosts.ini").write_text(PLAIN)
    with unformed.at(event):
        assert unformed.attempt(UP)[0]
    unformed.run("up --driver fake")
    assert declared(unformed).plain_names == ["lab-db", "lab-proxy"]
    unformed.run("plan --exit-on-change")


def test_a_moved_inventory_is_needed_again_and_replaces_the_old_one_everywhere(unformed):
    lab = rehearse(unformed, MIXED)
    Path("moved.ini").write_text(MIXED.partition("[databases]")[0])
    Path("hosts.ini").unlink()
    for line in ("up", "node replace lab-worker --yes", "run all -m ping"):
        lab.refuse(line, "up INVENTORY --rehearse")
    lab.refuse("up moved.ini", "add --rehearse")
    lab.run("up moved.ini --rehearse")
    assert {Path(machine.inventory).name for machine in declared(lab).machines} == {"moved.ini"}


def test_ten_hosts_fit_a_small_runner_unless_they_have_sizes(unformed):
    Path("hosts.ini").write_text("lab-[0:9]\n")
    unformed.run(UP)
    assert {machine.memory for machine in declared(unformed).machines} == {512}
    edit("lab-[0:9]", "lab-0 machine_memory=3G\nlab-[1:9]")
    unformed.run("up")
    assert [machine.memory for machine in declared(unformed).machines[:2]] == [3072, 512]


def test_few_hosts_get_the_size_of_nodes_and_keep_it(unformed):
    lab = rehearse(unformed, PLAIN)
    edit("[proxies]", "[proxies]\nlab-[0:3]")
    lab.run("up")
    assert {machine.memory for machine in declared(lab).machines} == {2048}


def test_the_option_for_memory_is_remembered(unformed):
    Path("hosts.ini").write_text("lab-[0:4]\n")
    unformed.run(f"{UP} --memory 2G")
    unformed.run("up")
    assert {machine.memory for machine in declared(unformed).machines} == {2048}


def test_plain_machines_that_do_not_fit_get_the_way_to_smaller_ones(unformed, monkeypatch):
    def check_prepare(*_, **__):
        error = DoesNotFit("too large")
        error.capacity = Capacity(2, 2048)
        raise error

    monkeypatch.setattr(Driver, "check_prepare", check_prepare)
    Path("hosts.ini").write_text(PLAIN)
    unformed.refuse(UP, "-e machine_memory=1024")


@pytest.mark.parametrize("is_vm", [False, True])
def test_a_plain_machine_is_resized_without_the_swarm(unformed, monkeypatch, is_vm):
    lab, memory, listed = rehearse(unformed, MIXED), {}, Driver.machines

    def resize(driver, cluster, spec):
        assert lab.machines[spec.name].is_on != is_vm
        memory[spec.name] = spec.memory

    def machines(driver, cluster):
        sizes = {machine.name: machine.memory for machine in before} | memory
        return [replace(m, memory=sizes[m.name]) for m in listed(driver, cluster)]

    before = declared(lab).machines
    methods = {"resize": resize, "check_resize": lambda *_: None, "machines": machines}
    for name, value in (methods | {"resize_needs_restart": is_vm}).items():
        monkeypatch.setattr(Driver, name, value, raising=False)
    edit("lab-proxy", "lab-proxy machine_memory=700")
    lab.run("up")
    assert memory == {"lab-proxy": 700}
    assert lab.machines["lab-proxy"].is_on
    lab.run("plan --exit-on-change")


def test_another_release_needs_a_new_machine(unformed):
    lab = rehearse(unformed, PLAIN)
    edit("lab-proxy", "lab-proxy machine_release=trixie")
    lab.refuse("up --yes", "machine rm lab-proxy")
    lab.run("machine rm lab-proxy --yes")
    assert "Debian 12 and Debian 13" in lab.run("up hosts.ini --rehearse")


@both_kinds
def test_status_stop_and_start_cover_plain_machines(unformed, hosts):
    lab = rehearse(unformed, hosts)
    lab.run("machine stop lab-sql")
    status = json.loads(lab.run("status --json", 2))
    states = {machine["name"]: machine["state"] for machine in status["plain_machines"]}
    assert states == {"lab-db": "stopped", "lab-proxy": "running"}
    assert "lab-db" not in [node["name"] for node in status["nodes"]]
    assert "FAIL  lab-db is stopped" in lab.run("status", 2)
    lab.run("stop")
    assert not any(machine.is_on for machine in lab.machines.values())
    lab.run("start")
    assert "lab-proxy" in lab.run("status")
    lab.machines["lab-proxy"].answers = False
    assert "lab-proxy cannot be reached" in lab.run("status", 2)


@both_kinds
def test_down_names_plain_machines_and_their_data(unformed, hosts):
    lab = rehearse(unformed, hosts)
    lab.machines["lab-db"].start("postgres", "rows")
    plan = lab.run("down --check")
    assert "will be deleted: machine lab-db" in plan
    assert "will be deleted: volume rows on lab-db (used by container postgres)" in plan
    lab.refuse("down --forget --yes", "lab-db")
    lab.run("down --yes")
    assert not lab.machines


def test_a_swarm_on_a_plain_machine_is_not_taken_for_the_clusters(unformed):
    lab = rehearse(unformed, PLAIN)
    swarm = Swarm(lab.machines)
    lab.machines["lab-db"].join(swarm, "manager")
    lab.machines["lab-proxy"].join(swarm, "worker")
    mounts = [{"Type": "volume", "Source": "rows", "Target": "/data"}]
    task = {"ContainerSpec": {"Image": "db:1", "Mounts": mounts}}
    spec = {"Name": "db", "Mode": {"Replicated": {"Replicas": 1}}, "TaskTemplate": task}
    swarm.add("services", spec)
    lab.sleep(0)
    (container,) = lab.running()
    lab.refuse(f"machine rm {container.machine.name} --yes", "volume rows")
    assert "constrain" not in lab.run("stop")


def test_an_export_has_the_plain_machines_and_no_paths(unformed, monkeypatch, tmp_path):
    lab = rehearse(unformed, MIXED)
    monkeypatch.setenv("PROVISION_PASSPHRASE", "only for these tests")
    monkeypatch.setattr(
        "provision.cluster.commands.sharing.access._check_nodes", lambda *_, **__: []
    )
    lab.run("cluster grant ann")
    lab.run("cluster export whole")
    lab.run("cluster export --for ann ann")

    def imported(arguments):
        monkeypatch.setenv("PROVISION_DIR", str(folder := tmp_path / arguments))
        lab.run(f"cluster import {arguments}")
        assert str(Path.cwd()) not in (folder / "clusters/lab/state.json").read_text()
        lab.run("inventory --list")
        return Cluster.open(folder, "lab")

    assert not imported("ann").declaration.plain_machines
    assert list(imported("whole").plain_endpoints) == ["lab-db", "lab-proxy"]
    assert list(imported("whole --take-over").plain_endpoints) == ["lab-db", "lab-proxy"]
    assert "up INVENTORY --rehearse" in lab.run("up", 2)
    lab.run("up hosts.ini --rehearse --yes")
    lab.run("plan --exit-on-change")


@both_kinds
def test_a_rehearsal_without_its_state_is_not_reclaimed_as_nodes(unformed, monkeypatch, hosts):
    lab = rehearse(unformed, hosts)
    declaration = declared(lab)
    found = Discovered("fake", declaration.specs(), declaration.shared_names)
    monkeypatch.setattr("provision.machines.discovery.discover", lambda *_: found)
    shutil.rmtree(lab.store.directory)
    lab.refuse("cluster reclaim --yes", "is a rehearsal")


def test_a_rebuild_has_the_plain_machines_that_its_backup_has_named(unformed, repository):
    lab = rehearse(unformed, MIXED)
    assert "leaves out the plain machines: lab-db, lab-proxy" in lab.run("cluster backup")
    before = declared(lab)
    lab.run("down --yes")
    assert "lab-manager" in lab.run("cluster restore --yes --check")
    with lab.at("play install"):
        lab.attempt("cluster restore --yes")
    assert declared(lab).is_rehearsal
    assert declared(lab).plain_machines == before.plain_machines


def test_the_numbers_of_production_do_not_apply_and_a_note_names_the_missing_docker(unformed):
    Path("hosts.ini").write_text(PLAIN)
    Path("provision.yaml").write_text("name: shop\nservers: [hosts.ini]\nmanagers: 3\nnodes: 1\n")
    note = "a rehearsal gives them neither Docker nor Consul"
    assert note in unformed.run("plan --rehearse --driver fake")
    assert note in unformed.run("up --rehearse --driver fake")
    assert sorted(unformed.machines) == ["lab-db", "lab-proxy"]
    unformed.refuse("up --nodes 2", "--nodes does not apply")
    Path("hosts.ini").write_text(MIXED)
    assert note not in unformed.run("up")


def test_create_names_the_hosts_that_it_leaves_out_in_its_last_lines(unformed):
    Path("hosts.ini").write_text(MIXED)
    left_out, hint = unformed.run(UP.replace("rehearse", "create")).splitlines()[-2:]
    assert left_out == "left out: lab-db, lab-sql, lab-proxy"
    assert "--rehearse" in hint
    assert "provision rehearse" in hint


@both_kinds
def test_programs_see_plain_machines_apart_from_the_nodes(unformed, hosts):
    lab = rehearse(unformed, hosts)
    opened, cluster = open_cluster("lab"), Cluster.open(lab.store.root, "lab")
    assert opened.plain_machines == ["lab-db", "lab-proxy"]
    assert opened.nodes == cluster.declaration.names
    assert [connection.host for connection in opened.group("lab-db")] == ["lab-db"]
    shape, stored = cluster.shape, lab.store.read().shape
    assert shape.nodes == stored["nodes"] == 0
    assert [node.name for node in shape.named] == opened.nodes
    assert [node["name"] for node in stored["named"]] == opened.nodes
    assert [machine.name for machine in shape.plain_machines] == opened.plain_machines
    assert [machine["name"] for machine in stored["plain_machines"]] == opened.plain_machines
    assert cluster.declaration.is_rehearsal
    if not opened.nodes:
        for call in (opened.bootstrap, opened.group):
            with pytest.raises(UsageError, match="has no nodes"):
                call()


@both_kinds
def test_the_projects_tests_see_each_host_as_a_playbook_does(unformed, hosts):
    lab = rehearse(unformed, hosts)
    Path("group_vars").mkdir()
    Path("group_vars/databases.yml").write_text("port: 5432")
    Path("test_all.py").write_text("def test_any(host):\n    pass\n")
    Path("test_db.py").write_text(
        "testinfra_hosts = ['databases']\n"
        "def test_db(host):\n"
        "    variables = host.ansible.get_variables()\n"
        "    assert (variables['port'], variables['ansible_host']) == (5432, '192.0.2.21')\n"
        "    host.run('probe-of-' + variables['inventory_hostname'])\n"
    )
    options = "--no-builtin" if hosts == MIXED else ""
    lab.run(f"verify {options} test_all.py test_db.py --json report.json")
    tested = [check["node"] for check in json.loads(Path("report.json").read_text())["checks"]]
    nodes = ["lab-manager", "lab-worker"] if hosts == MIXED else []
    assert sorted(tested) == sorted([*nodes, "lab-proxy", *["lab-db", "lab-sql"] * 2])
    assert lab.seen("^lab-db .*probe-of-lab-sql")
