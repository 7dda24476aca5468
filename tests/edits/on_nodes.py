"""Tell stories on real nodes, each with stacks of its own."""

import fcntl
import json
import multiprocessing
import os
import shlex
import subprocess
import sys
import time
import traceback
from collections import Counter
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor
from contextlib import contextmanager, nullcontext
from pathlib import PurePosixPath

from provision.agent.docker.service_state import is_current
from provision.cluster.cluster import Cluster
from provision.cluster.connections.engines import engine_of
from provision.cluster.images.pack import Settings, Tree, pack
from provision.cluster.images.programs import add_package
from provision.cluster.images.registry import registry_of
from provision.waiting import attempts
from tests import forked
from tests.edits.plots import ACTIONS, Edit, Kind, generated
from tests.edits.project import volume_of
from tests.edits.story import Story
from tests.edits.world import FOLDERS, Sight, Task
from tests.software import NO_REGISTRY
from tests.waiting import eventually

# Like a database, it holds a file open, and goes on writing for a while after it was told to stop.
# With SAVES, it works like Redis: its memory is a folder, which exists only while it takes rows.
# A job has ended before anybody can look into it, so its row is a report of what it saw.
WRITER = f"""
[ -z "$BROKEN" ] || exit 1
if [ -n "$JOB" ]; then
    report=$(busybox env; echo --; busybox cat /version; echo; echo --; busybox ls "$DATA"; echo --
        busybox find {" ".join(FOLDERS)} -type f 2>/dev/null; echo --)
    echo "$report" >"$DATA/ran-$WHO"
    exit
fi
[ -n "$READS" ] || folder=$DATA
note() {{ [ -z "$folder" ] || echo "$1 $WHO" >>"$folder/log"; }}
load() {{
    busybox mkdir /dev/shm/loading
    busybox cp "$DATA/$SAVES"* /dev/shm/loading 2>/dev/null
    busybox mv /dev/shm/loading /dev/shm/memory
}}
save() {{
    busybox cp /dev/shm/saving/* "$DATA" 2>/dev/null
    for row in "$DATA/$SAVES"*; do
        [ -e "/dev/shm/saving/${{row##*/}}" ] || busybox rm -f "$row"
    done
}}
stop() {{
    [ -z "$SAVES" ] || busybox mv /dev/shm/memory /dev/shm/saving
    busybox sleep 2
    [ -z "$SAVES" ] || save
    note stop
    exit
}}
[ -z "$PROGRAM" ] || [ -e "$PROGRAM/program" ] || busybox cp /program "$PROGRAM"
[ -z "$SAVES" ] || load
trap stop TERM HUP
note start
busybox httpd -h /bin
[ -z "$folder" ] || [ -n "$CLOSES_FILES" ] || exec 3<>"$folder/lock"
busybox sleep 9999 & wait
""".encode()

LOOK = """
import contextlib, glob, json, os, secrets, sys
prefix, folders = sys.argv[1], sys.argv[2:]
tasks, stored, logs = {}, [], []
def variables(lines):
    return dict(line.partition("=")[::2] for line in lines)
# Rows go from memory to the disk, so this order misses none.
stored += map(os.path.basename, glob.glob("/proc/[0-9]*/root/dev/shm/*/saved-*"))
for top in ("/var/lib/docker/volumes", "/var/lib/docker/disks", "/srv"):
    for folder, _, names in os.walk(top):
        stored += names
        with contextlib.suppress(OSError):
            logs.append([line.split() for line in open(folder + "/log") if prefix in line])
        for name in (name for name in names if name.startswith("ran-" + prefix)):
            with contextlib.suppress(OSError, ValueError):
                parts = open(folder + "/" + name).read().split("--\\n")
                env, (version,), rows, paths, _ = (part.splitlines() for part in parts)
                visible = [os.path.basename(path) for path in paths]
                tasks[name[4:]] = variables(env), version, rows, visible, name
for process in glob.glob("/proc/[0-9]*"):
    with contextlib.suppress(OSError):
        env, root = variables(open(process + "/environ").read().split("\\0")), process + "/root"
        if env.get("WHO", "").startswith(prefix) and env["WHO"] not in tasks and "JOB" not in env:
            version, row = open(root + "/version").read(), ""
            program = open(root + env["PROGRAM"] + "/program").read() if "PROGRAM" in env else ""
            rows = os.listdir(root + env["DATA"]) if env["DATA"] else []
            visible = [n for top in folders for *_, names in os.walk(root + top) for n in names]
            if "SAVES" in env:
                memory = os.listdir(root + "/dev/shm/memory")
                rows = [name for name in rows if not name.startswith(env["SAVES"])] + memory
                visible += memory
                row = env["SAVES"] + secrets.token_hex(6)
                open(root + "/dev/shm/memory/" + row, "x").close()
                stored.append(row)
            elif env["DATA"] and "READS" not in env:
                row = "ack-" + secrets.token_hex(6)
                open(root + env["DATA"] + "/" + row, "x").close()
                stored.append(row)
            tasks[env["WHO"]] = env, version, rows, visible, row, program
print(json.dumps([tasks, stored, logs]))
"""

_OUTAGES = [
    (([kind], False), [Edit("outage", choice=choice)])
    for kind, choice in (
        (Kind("named", node=2), 2),  # The stack is removed, and comes back with another name.
        (Kind("beside", "global"), 0),  # A new stack has new data.
        (Kind("shared", "global", node=3), 1),  # Another stack wants data without a home.
        (Kind("above", node=3), 3),  # The service gets another name.
        (Kind("bound", node=2), 4),  # The service gets another setting.
    )
]
"""Plots in which the node that goes down has the data."""

_DISTURBING = ("outage", "lose_disk")
"""The edits that fail or repair the whole cluster, so that no other story may run beside them."""

_ONLY_SIMULATED = ("fill_disk", "sized", "device")
"""The edits and storages that need a block device, which container nodes lack."""


def _settings(image):
    class WithVolume(Settings):
        def config(self):
            return super().config() | {"Volumes": {volume_of(image): {}}}

    return (WithVolume if volume_of(image) else Settings)(command=["sh", "/writer"])


class RealNodes:
    no_registry = NO_REGISTRY

    def __init__(self, lab, files, number):
        self.lab, self.files = lab, files
        self.stack, self.port = f"story{number:03}", 10000 + 100 * number
        # With the same names of services, an ended story would look like a renamed stack.
        self.name_suffix = f"n{number}"
        cluster = self._cluster()
        self.hosts = {number: lab.node(number) for number in range(1, len(cluster.nodes) + 1)}
        self.registry = f"{registry_of(cluster).address}/"
        self._down, self._is_alone, self._stored, self._runs = 0, False, {}, set()
        self._connect()

    def _cluster(self):
        return Cluster.open(self.lab.folder / ".provision", self.lab.cluster)

    def _connect(self):
        cluster = self._cluster()
        down = self.hosts.get(self._down)
        managers = (n for n in cluster.nodes if n.swarm == "manager" and n.name != down)
        self.managers = [engine_of(cluster, node.name) for node in managers]

    def run(self, folder, arguments, kill=0):
        arguments = ["--cluster", self.lab.cluster, *arguments]
        environment = os.environ | {"PROVISION_DIR": str(self.lab.folder / ".provision")}
        with self._turn():
            if kill:
                return _run_and_kill(arguments, folder, environment, kill)
            ended = forked.run(
                arguments, cwd=folder, env=environment, timeout=900, merge_output=True
            )
        return ended.returncode, ended.stdout

    def _provision(self, *arguments):
        code, output = self.run(self.lab.folder, arguments)
        assert code == 0, output

    def _turn(self):
        return nullcontext() if self._is_alone else self._lock(fcntl.LOCK_SH)

    @contextmanager
    def _lock(self, kind):
        folder = self.lab.folder
        with (folder / "queue").open("w") as queue, (folder / "turn").open("w") as turn:
            fcntl.flock(queue, fcntl.LOCK_EX)  # Otherwise, shared locks could overlap forever.
            fcntl.flock(turn, kind)
            fcntl.flock(queue, fcntl.LOCK_UN)
            yield

    @contextmanager
    def alone(self):
        with self._lock(fcntl.LOCK_EX):
            self._is_alone = True
            try:
                yield
            finally:
                self._is_alone = False

    def _on_each(self, command, check=True):
        """Run a command on the nodes that are up, and return the output of each."""
        nodes = [node for node in self.hosts if node != self._down]
        with ThreadPoolExecutor() as pool:
            outputs = pool.map(lambda node: self.lab.on(node, command, check=check), nodes)
            return dict(zip(nodes, outputs, strict=True))

    def look(self):
        command = shlex.join(["sudo", "python3", "-c", LOOK, self.stack, *FOLDERS])
        tasks, overlaps = [], set()
        for node, output in self._on_each(command).items():
            seen, self._stored[node], logs = json.loads(output)
            own = [Task(name, node, *seen[name]) for name in seen if name not in self._runs]
            self._runs |= {task.name for task in own if task.is_job}
            tasks += own
            for log in logs:
                overlaps.update(_overlaps(log, seen))
        # A node that is down counts with the rows that it had last.
        return Sight(tasks, set().union(*self._stored.values()), overlaps)

    def publish(self, image, version):
        texts = {"/writer": WRITER, "/version": version.encode(), "/program": version.encode()}
        tree = Tree(self.files, {"/bin/sh": "/bin/busybox"}, texts)
        pack(image, tree, _settings(image), self.lab.folder / f"{self.stack}.tar")
        options = ["--registry"] * image.startswith(self.registry)
        self._provision("image", "push", *options, f"{self.stack}.tar")

    def create_volume(self, node, name, row=""):
        self.lab.on(node, f"sudo docker volume create {name}")
        if row:
            self.lab.on(node, f"sudo touch /var/lib/docker/volumes/{name}/_data/{row}")
            self._stored.setdefault(node, []).append(row)

    def create_folder(self, path):
        self._on_each(f"sudo mkdir -p {path}")

    def create_disk(self, mount):
        self._on_each(f"sudo mkdir -p {mount}/rows {_disk(mount)}/rows")
        self._on_each(f"sudo mount --bind {_disk(mount)} {mount}")

    @contextmanager
    def without_disk(self, task, mount):
        self.lab.on(task.node, f"sudo umount {mount}")
        self.crash(task)
        yield
        self.lab.on(task.node, f"sudo mount --bind {_disk(mount)} {mount}")

    def await_stop(self, service):
        label = f"label=com.docker.swarm.service.name={service}"

        def has_stopped():
            names = self._on_each(f"sudo docker ps --format '{{{{.Names}}}}' --filter {label}")
            row = self.managers[0].find(f"/services/{service}")
            tasks = self.managers[0].get("/tasks") if row else []
            own = (t for t in tasks if t["ServiceID"] == row["ID"])
            wanted = {t["ID"] for t in own if t["DesiredState"] == "running" and is_current(row, t)}
            return {name.rpartition(".")[2] for name in " ".join(names.values()).split()} <= wanted

        eventually(has_stopped, "its outdated tasks have ended")

    def await_restart(self, service):
        self.await_stop(service)
        states = f"sudo docker service ps --format '{{{{.CurrentState}}}}' {service}"
        for _ in attempts(30, 1):
            if "Running" in self.lab.on(1, states, check=False):
                break

    def crash(self, task):
        self.lab.on(task.node, f"sudo docker kill {task.name}", check=False)
        path = f"/tasks/{task.name.rpartition('.')[2]}"
        eventually(
            lambda: (self.managers[0].find(path) or {}).get("DesiredState") != "running",
            "Swarm has noticed the crash",
            interval=0.2,
        )

    @contextmanager
    def without(self, node):
        # Tasks lose their anonymous volumes, as in any outage. The ledger checks all others.
        self._provision("machine", "stop", "--yes", "--delete-volumes", self.hosts[node])
        try:
            self._down = node
            self._await_state(node, "down")
            yield
        finally:
            self._provision("machine", "start", self.hosts[node])
            self._down = 0
            self._await_state(node, "ready")

    def _await_state(self, node, state):
        command = f"sudo docker node inspect -f '{{{{.Status.State}}}}' {self.hosts[node]}"
        eventually(
            lambda: self.lab.on(1, command, check=False).strip() == state, f"the node is {state}"
        )
        eventually(
            lambda: all(self._on_each("sudo docker info -f '{{.Swarm.NodeID}}'", False).values()),
            "the other nodes answer",
        )
        self._connect()


def _disk(mount):
    """Return the folder that stands in for a disk. It is on another file system than /mnt."""
    return f"/var/lib/docker/disks/{PurePosixPath(mount).name}"


def _run_and_kill(arguments, folder, environment, kill):
    command = [sys.executable, "-m", "provision", *arguments]
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
    with subprocess.Popen(command, cwd=folder, env=environment, **pipes) as process:
        output, steps = "", 0
        for line in process.stdout:
            output += line
            steps += not any(word in line for word in ("using ", "warning: "))
            if steps > kill % 4:
                time.sleep(kill // 4 * 0.03)  # Some moments lie within a step.
                process.kill()
    return None if process.returncode < 0 else process.returncode, output


def _overlaps(log, running):
    """Yield each task that has started before another one stopped, with that one."""
    for index, (event, name) in enumerate(log):
        for _, other in (line for line in log[:index] if event == line[0] == "start"):
            is_running = other in running and ["stop", other] not in log
            if is_running or ["stop", other] in log[index:]:
                yield other, name


def plots(count, seed):
    """Return plots with a number of edits, which is a multiple of ten.

    A node or a disk that is gone disturbs all stories, so those with one are few and short.
    """
    long = generated(count // 10, 10, seed, ACTIONS, without=(*_DISTURBING, *_ONLY_SIMULATED))
    short = [_OUTAGES[(seed + index) % len(_OUTAGES)] for index in range(1 + count // 50)]
    on_disk = [Kind("disk", closes_files=True, saves=True)], False
    short += [(on_disk, [Edit("lose_disk", choice=seed + n)]) for n in range(len(short))]
    for index in range(len(short)):
        long[index % len(long)][1].pop()
    return [*long, *short]


def tell_all(lab, stories, folder, at_once=4):
    """Tell stories on a cluster, and return the sum of their counts."""
    lab.run("image", "registry")
    add_package(tree := Tree(), "busybox-static", folder)
    files = {"/bin/busybox": next(f for p, f in tree.files.items() if p.endswith("bin/busybox"))}
    results = []
    for disturbs, workers in ((False, at_once), (True, 1)):
        with ProcessPoolExecutor(workers, multiprocessing.get_context("spawn")) as pool:
            results += [
                pool.submit(_tell, lab, files, folder, number, plot)
                for number, plot in enumerate(stories)
                if any(edit.action in _DISTURBING for edit in plot[1]) == disturbs
            ]
    if errors := [error for result in results if (error := result.exception())]:
        raise ExceptionGroup("stories have failed", errors)
    return sum((result.result() for result in results), Counter())


def _tell(lab, files, folder, number, plot):
    world = RealNodes(lab, files, number)
    story = Story(world, folder / world.stack)
    try:
        counts = story.tell(*plot)
    finally:
        log = [str(plot), *story.witness.log, traceback.format_exc()]
        (folder / f"{world.stack}.log").write_text("\n".join(log))
    for stack in story.witness.stacks:
        assert stack.insist("rm", "--yes").code == 0
    return counts
