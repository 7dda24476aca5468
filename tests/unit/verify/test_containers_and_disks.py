"""The checks believe a node's containers and disks. The agent's code reads files made here."""

import json
import os
import shutil
import threading
import time
from types import SimpleNamespace

import pytest

from provision.access import homes, repairs, snapshot
from provision.access.view import Answer, ClusterView, Node
from provision.agent import probe
from provision.agent.cluster import health, start_files
from provision.agent.cluster.survey import data_disks as agent_disks
from provision.agent.cluster.survey import task_containers as agent
from provision.agent.task import ModuleFailed
from provision.errors import TaskFailed
from provision.stacks.steps import waiting
from provision.verify.checks import data_disks, services, task_containers
from tests.unit.fake_nodes import FakeNodes, is_snapshot

NODES = [Node("n1", "10.0.0.1", "manager", "server"), Node("n2", "10.0.0.2", "worker", "client")]
MIB, GIB = 1 << 20, 1 << 30
ROWS = {"Type": "volume", "Name": "rows", "Driver": "local", "RW": True}


def stamp(seconds_ago):
    return time.strftime("%Y-%m-%dT%H:%M:%S.5Z", time.gmtime(time.time() - seconds_ago))


class Swarm(FakeNodes):
    """The service ``db``. The files are those of n1, and n2 has no containers."""

    def __init__(self, root):
        self.root, self.tasks, self.silent, self.surveys = root, [], set(), 0
        self.template = {"ContainerSpec": {"Image": "db:1"}}
        self.spec = {"Name": "db", "Mode": {"Replicated": {"Replicas": 1}}}
        self.spec["TaskTemplate"] = self.template
        self.nodes = [
            {
                "ID": node.name,
                "Spec": {"Role": node.swarm, "Availability": "active"},
                "Status": {"State": "ready"},
                "Description": {"Hostname": node.name},
            }
            for node in NODES
        ]
        info = {"Swarm": {"ControlAvailable": True}, "SystemTime": stamp(0), "DockerRootDir": "/"}
        lists = {"/tasks": self.tasks, "/nodes": self.nodes, "/configs": []}
        super().__init__({"/info": info, "/services": [{"ID": "s", "Spec": self.spec}], **lists})
        self.view = ClusterView(NODES, self)
        self.write("docker.pid", "dockerd")
        self.write("proc/dockerd/cmdline", "/usr/sbin/dockerd\0-H\0fd://")

    def write(self, path, text):
        (self.root / path).parent.mkdir(parents=True, exist_ok=True)
        (self.root / path).write_text(text)

    def task(self, name, state="running", node="n1", slot=1):
        status = {"State": state, "Timestamp": stamp(0), "ContainerStatus": {"ContainerID": name}}
        status |= {"Err": "task: non-zero exit (137)"} if state == "failed" else {}
        row = {"ID": name, "ServiceID": "s", "Slot": slot, "NodeID": node, "Status": status}
        row["DesiredState"] = "shutdown" if state in ("failed", "complete") else "running"
        created = stamp(600 - 200 * len(self.tasks))
        self.tasks.append(row | {"CreatedAt": created, "Spec": dict(self.template)})

    def container(self, task, *mounts, exited=None, name=None, node="n1", **state):
        """Write a container's file, and let its process run unless it exited some seconds ago."""
        labels = {"service.name": "db", "task.id": task, "task.name": f"db.1.{task}"}
        labels = {f"com.docker.swarm.{k}": v for k, v in (labels | {"node.id": node}).items()}
        state |= {"Running": exited is None, "Pid": task, "FinishedAt": stamp(exited or 0)}
        config = {"ID": task, "Name": f"/{name or f'db.1.{task}'}", "Created": task, "State": state}
        config["Config"] = {"Labels": labels, "Env": ["PASSWORD=hidden"]}
        config["MountPoints"] = dict(enumerate(mounts))
        self.write(f"docker/containers/{task}/config.v2.json", json.dumps(config))
        if exited is None:
            self.write(f"proc/{task}/cmdline", "db")

    def end_process(self, name):
        shutil.rmtree(self.root / "proc" / name)

    def probe(self, node, function, arguments):
        if node in self.silent:
            return Answer(255, "", "no route to host")
        if not is_snapshot(function, arguments):
            return Answer(0, "0", "")
        self.surveys += 1
        parts = {p: {} for p in arguments[2][0] if p in ("task_containers", "data_disks")}
        answer = json.dumps(probe.call(*arguments[:2], [parts]) if node == "n1" else {})
        assert "hidden" not in answer
        return Answer(0, answer, "")

    def failures(self):
        view = snapshot.frozen(self.view)
        checks = [data_disks.room, task_containers.tasks, services.replicas, services.restarts]
        return [finding for check in checks for finding in check.findings(view)]

    def warnings(self):
        return list(map(str, services.notices(snapshot.frozen(self.view))))


@pytest.fixture
def swarm(tmp_path, monkeypatch):
    monkeypatch.setattr(start_files, "docker_root", lambda line="": str(tmp_path / "docker"))
    monkeypatch.setattr(agent, "PID_FILE", str(tmp_path / "docker.pid"))
    monkeypatch.setattr(agent, "PROCESSES", str(tmp_path / "proc"))
    monkeypatch.setattr(agent, "NOTICE_SECONDS", 0)
    return Swarm(tmp_path)


def bind(path, **fields):
    return {"Type": "bind", "Source": str(path), "RW": True, **fields}


def with_stray(swarm, *mounts, **settings):
    swarm.task("a", "complete")
    swarm.task("b")
    swarm.container("a", *mounts, **settings)
    swarm.container("b", *mounts)


def test_a_healthy_service_costs_one_survey_per_node(swarm):
    with_stray(swarm, ROWS, exited=600)
    assert (swarm.failures(), swarm.surveys) == ([], len(NODES))
    assert swarm.warnings() == []


@pytest.mark.parametrize("is_listed", [True, False], ids=["ended", "forgotten"])
def test_a_second_writer_fails_with_the_command_that_removes_it(swarm, is_listed):
    with_stray(swarm, ROWS)
    del swarm.tasks[: not is_listed]
    (finding,) = swarm.failures()
    assert finding.statement.startswith("service db has a second writer to rows on n1:")
    assert finding.is_final
    assert finding.repair.line == "provision run n1 -b -a 'docker rm --force db.1.a'"
    assert swarm.warnings() == []


@pytest.mark.parametrize(
    "mount",
    [ROWS | {"RW": False}, ROWS | {"Name": "f" * 64}, bind("/var/run/docker.sock")],
    ids=["read-only", "anonymous", "socket"],
)
def test_a_stray_without_shared_data_is_a_warning(swarm, mount):
    with_stray(swarm, mount)
    assert swarm.failures() == []
    (warning,) = swarm.warnings()
    assert "has a stray container on n1" in warning and "docker rm --force db.1.a" in warning


@pytest.mark.parametrize(("other", "fails"), [("/srv/db/logs", True), ("/srv/db2", False)])
def test_a_stray_without_a_successor_fails_only_beside_another_writer(swarm, other, fails):
    swarm.task("b", slot=2)
    swarm.container("a", bind("/srv/db"))
    swarm.container("b", bind(other))
    assert (len(swarm.failures()), len(swarm.warnings())) == (fails, not fails)


@pytest.mark.parametrize("settings", [{"name": "copy"}, {"node": "of another swarm"}])
def test_containers_that_this_swarm_has_not_created_are_no_strays(swarm, settings):
    with_stray(swarm, ROWS, **settings)
    del swarm.tasks[0]
    assert (swarm.failures(), swarm.warnings()) == ([], [])


def test_no_removal_is_advised_that_needs_a_stopped_docker(swarm):
    with_stray(swarm, ROWS)
    swarm.end_process("dockerd")
    assert (swarm.failures(), swarm.warnings()) == ([], [])


def test_a_task_that_ends_while_it_is_read_is_no_stray(swarm):
    with_stray(swarm, ROWS)
    view = snapshot.frozen(swarm.view)
    swarm.container("a", ROWS, exited=0)
    assert task_containers.tasks.findings(view) == []


@pytest.mark.parametrize("successor", ["running", "pending"])
def test_a_container_on_a_node_that_is_cut_off_is_a_stray_once_it_is_replaced(swarm, successor):
    swarm.task("a")
    swarm.task("b", successor, node="n2")
    swarm.container("a", ROWS)
    assert task_containers.tasks.findings(swarm.view) == []  # as with start-first
    swarm.nodes[0]["Status"]["State"] = "down"
    assert len(task_containers.tasks.findings(swarm.view)) == (successor == "running")
    assert swarm.warnings() == []


def test_tasks_on_a_node_without_docker_are_dead(swarm):
    swarm.task("a")
    swarm.container("a", exited=1)
    assert swarm.failures() == []  # The report of its end is on its way.
    swarm.end_process("dockerd")
    (finding,) = swarm.failures()
    assert finding.statement.startswith("n1 has dead tasks of db, which Swarm still counts")
    assert finding.repair == repairs.BOOTSTRAP
    assert task_containers.ended_tasks(swarm.view) == {"a"}
    swarm.nodes[0]["Status"]["State"] = "down"
    assert task_containers.tasks.findings(swarm.view) == []


def test_an_exit_that_the_managers_never_learn_of_is_a_dead_task(swarm):
    swarm.task("a")
    swarm.container("a", exited=600)
    (finding,) = swarm.failures()
    assert "the node has not told the managers" in finding.reason


def test_a_process_that_docker_does_not_miss_is_a_dead_task(swarm, monkeypatch):
    swarm.task("a")
    swarm.container("a")
    swarm.end_process("a")
    (finding,) = swarm.failures()
    assert finding.repair.command[-1] == "docker rm --force db.1.a"

    clock = SimpleNamespace(**vars(time) | {"sleep": lambda _: swarm.container("a", exited=0)})
    monkeypatch.setattr(agent, "time", clock)
    assert swarm.failures() == []


def test_tasks_on_a_silent_node_are_named_as_unknown(swarm):
    swarm.task("a", node="n2")
    swarm.silent.add("n2")
    assert swarm.failures() == []
    assert swarm.warnings() == [
        "n2 does not answer, so its tasks of db may be dead: Swarm still counts them as running"
    ]


def test_a_damaged_file_hides_no_other_container(swarm):
    with_stray(swarm, ROWS)
    swarm.write("docker/containers/0/config.v2.json", '{"Config": null}')
    swarm.write("docker/containers/1/config.v2.json", "")
    assert len(swarm.failures()) == 1


def killed(swarm, names, *, seconds_ago=5, limit=64 * MIB, by_kernel=True):
    swarm.template["Resources"] = {"Limits": {"MemoryBytes": limit}}
    for name in names:
        swarm.task(name, "failed")
        swarm.container(name, exited=seconds_ago, OOMKilled=by_kernel)


def test_both_checks_of_a_crash_loop_name_the_lack_of_memory_in_the_same_words(swarm):
    killed(swarm, "abc")
    swarm.task("d", "ready")
    first, second = swarm.failures()
    assert first.statement == "service db was killed for lack of memory on n1: its limit is 64 MiB"
    assert "--limit-memory 128M" in first.choices[0].line
    assert (str(second), swarm.warnings()) == (str(first), [])


def test_a_failed_deployment_names_the_lack_of_memory(swarm, monkeypatch):
    def fail(*_):
        raise ModuleFailed("a task of db failed: task: non-zero exit (137)", service="db")

    killed(swarm, "a")
    monkeypatch.setattr(waiting.Watch, "wait", fail)
    monkeypatch.setattr(waiting, "stack_objects", lambda *_: [{"ID": "s", "Spec": swarm.spec}])
    manager = swarm.view.engine(NODES[0], "deploy")
    nodes = SimpleNamespace(view=swarm.view, manager=manager, stack="shop", progress=print)
    with pytest.raises(TaskFailed) as failure:
        waiting.AwaitHealth({"db": swarm.spec}, 0, ()).run(nodes)
    assert "its limit is 64 MiB; raise deploy.resources.limits.memory" in failure.value.hint


def test_the_exit_status_137_alone_is_no_lack_of_memory(swarm):
    killed(swarm, "abc", by_kernel=False)
    swarm.task("d", "ready")
    assert ["memory" in str(finding) for finding in swarm.failures()] == [False, False]


def test_without_a_limit_the_node_lacks_the_memory(swarm):
    killed(swarm, "a", limit=0)
    swarm.task("b", "ready")
    (finding,) = swarm.failures()
    assert "it has no limit, so the node ran out" in str(finding)


@pytest.mark.parametrize(
    ("seconds_ago", "new_limit", "warns"), [(60, 64, True), (60, 128, False), (90000, 64, False)]
)
def test_a_recent_kill_is_a_warning_until_the_service_changes(swarm, seconds_ago, new_limit, warns):
    killed(swarm, "a", seconds_ago=seconds_ago)
    swarm.template["Resources"] = {"Limits": {"MemoryBytes": new_limit * MIB}}
    swarm.task("b")
    assert swarm.failures() == []
    assert ["and was restarted" in text for text in swarm.warnings()] == [True] * warns


@pytest.fixture
def disk(swarm, monkeypatch):
    """The file system of the volume ``rows``, which binds a folder."""
    space = SimpleNamespace(f_flag=0, f_frsize=1, f_blocks=10 * GIB, f_bavail=0)
    space.f_files = space.f_favail = 100
    options = {"MountType": "none", "MountOpts": "bind", "MountDevice": str(swarm.root)}
    swarm.write("docker/volumes/rows/opts.json", json.dumps(options))
    monkeypatch.setattr(os, "statvfs", lambda path: space)
    monkeypatch.setattr(health, "system_folders", list)
    monkeypatch.setattr(health, "mount_point", lambda path: "/mnt/disk2")
    monkeypatch.setattr(health, "largest_paths", lambda mount: [(9000, "/mnt/disk2/dumps")])
    swarm.task("a")
    swarm.container("a", ROWS)
    return space


def test_a_full_disk_is_named_with_its_services_and_what_fills_it(swarm, disk):
    (finding,) = swarm.failures()
    assert str(finding) == (
        "n1 has no space left on /mnt/disk2, which has data of db: /mnt/disk2/dumps takes 9000 MiB;"
        " you have to decide: enlarge the disk; or move files off it"
    )


@pytest.mark.parametrize(
    ("space", "failures", "warnings"),
    [
        ({"f_bavail": 15 * MIB}, 1, 0),
        ({"f_bavail": 5 * GIB, "f_favail": 0}, 1, 0),
        ({"f_bavail": 5 * GIB, "f_favail": 0, "f_files": 0}, 0, 0),
        ({"f_bavail": 200 * MIB}, 0, 1),
        ({"f_bavail": GIB}, 0, 0),
        ({"f_bavail": 10 * MIB, "f_blocks": 20 * MIB}, 0, 0),
        ({"f_bavail": 20 * GIB, "f_blocks": 1000 * GIB}, 0, 0),
        ({"f_flag": os.ST_RDONLY}, 0, 0),
    ],
)
def test_only_a_full_disk_fails(swarm, disk, space, failures, warnings):
    vars(disk).update(space)
    assert (len(swarm.failures()), len(swarm.warnings())) == (failures, warnings)


@pytest.mark.parametrize("is_on_volume", [False, True])
def test_a_disk_full_of_disposable_data_is_a_warning(swarm, disk, is_on_volume):
    labeled = {"Labels": {"provision.data": "disposable"}}
    mounts = {"Mounts": [{"Source": "rows", "VolumeOptions": labeled}]}
    swarm.template["ContainerSpec"] |= mounts if is_on_volume else labeled
    assert (len(swarm.failures()), len(swarm.warnings())) == (0, 1)


@pytest.mark.parametrize(("state", "node", "fails"), [("starting", "n1", 1), ("running", "n2", 0)])
def test_a_full_disk_counts_for_a_crashed_service_until_it_moves(swarm, disk, state, node, fails):
    swarm.tasks.clear()
    swarm.task("a", "failed")
    swarm.container("a", ROWS, exited=1)
    swarm.task("b", state, node)
    assert len(data_disks.room.findings(swarm.view)) == fails


def test_a_full_disk_harms_neither_a_finished_service_nor_another_one(swarm, disk):
    swarm.spec["Name"] = "web"
    assert data_disks.room.findings(swarm.view) == []
    swarm.spec["Name"], swarm.tasks[0]["Status"]["State"] = "db", "complete"
    assert data_disks.room.findings(swarm.view) == []


def test_the_disks_of_the_system_are_left_to_their_own_check(swarm, disk, monkeypatch):
    monkeypatch.setattr(health, "system_folders", lambda: [str(swarm.root)])
    assert swarm.failures() == []


def test_a_disk_that_hangs_does_not_block_the_node(swarm, disk, monkeypatch):
    released = threading.Event()
    monkeypatch.setattr(os, "statvfs", lambda path: released.wait() and disk)
    monkeypatch.setattr(agent_disks, "TIMEOUT", 0)
    try:
        failures, (warning,) = swarm.failures(), swarm.warnings()
    finally:
        released.set()
    assert not failures and warning.startswith(f"n1 gets no answer from {swarm.root}, which has")


@pytest.mark.parametrize(("kind", "fails"), [("disk", True), ("device", False)])
def test_a_device_on_another_node_is_not_taken_for_other_data(swarm, monkeypatch, kind, fails):
    swarm.template["ContainerSpec"]["Mounts"] = [{"Type": "volume", "Source": "rows"}]
    swarm.task("a")
    copies = {"n2": {"rows": homes.Copy(is_empty=False, kind=kind)}}
    monkeypatch.setattr(homes, "find_copies", lambda view, sources, **_: copies)
    assert len(services.data.findings(swarm.view)) == fails
