"""Tell stories on real nodes, each with a stack of its own."""

import json
import multiprocessing
import os
import shlex
import subprocess
import sys
import time
import traceback
from collections import Counter
from concurrent.futures import ProcessPoolExecutor

from hypothesis import HealthCheck, Phase, assume, given, seed, settings
from hypothesis import strategies as st

from provision.cluster.cluster import Cluster
from provision.cluster.connections.engines import engine_of
from provision.cluster.images.pack import Settings, Tree, pack
from provision.cluster.images.programs import add_package
from provision.cluster.images.registry import registry_of
from tests import forked
from tests.edits.project import NESTED
from tests.edits.story import BEGINNINGS, EDITS, Sight, Story, Task
from tests.software import NO_REGISTRY

# Like a database, it goes on writing for a while after it was told to stop.
WRITER = b"""
[ -z "$BROKEN" ] || exit 1
note() { [ -z "$DATA" ] || echo "$1 $WHO" >>"$DATA/log"; }
trap 'busybox sleep 2; note stop; exit' TERM HUP
note start
busybox httpd -h /bin
busybox sleep 9999 & wait
"""

LOOK = """
import contextlib, glob, json, os, secrets, sys
tasks, stored, logs = {}, [], []
for process in glob.glob("/proc/[0-9]*"):
    with contextlib.suppress(OSError):
        env = dict(e.partition("=")[::2] for e in open(process + "/environ").read().split("\\0"))
        if env.get("WHO", "").startswith(sys.argv[1]) and env["WHO"] not in tasks:
            rows, row, version = [], "", open(process + "/root/version").read()
            if "DATA" in env:
                folder, row = process + "/root" + env["DATA"], "ack-" + secrets.token_hex(6)
                rows = os.listdir(folder)
                open(folder + "/" + row, "x").close()
            tasks[env["WHO"]] = env["WHO"], env, version, rows, row
for top in ("/var/lib/docker/volumes", "/srv"):
    for folder, _, names in os.walk(top):
        stored += names
        with contextlib.suppress(OSError):
            logs.append([line.split() for line in open(folder + "/log") if sys.argv[1] in line])
print(json.dumps([list(tasks.values()), stored, logs]))
"""


class _WithVolume(Settings):
    def config(self):
        return super().config() | {"Volumes": {NESTED: {}}}


class RealNodes:
    no_registry = NO_REGISTRY

    def __init__(self, lab, files, number):
        cluster = Cluster.open(lab.folder / ".provision", lab.cluster)
        self.lab, self.files, self.nodes = lab, files, range(1, len(cluster.nodes) + 1)
        self.stack, self.port = f"story{number}", 10000 + 100 * number
        self.registry = f"{registry_of(cluster).address}/"
        self.managers = [engine_of(cluster, n.name) for n in cluster.nodes if n.swarm == "manager"]

    def run(self, folder, arguments, kill=0):
        command = [sys.executable, "-m", "provision", "--cluster", self.lab.cluster, *arguments]
        environment = os.environ | {"PROVISION_DIR": str(self.lab.folder / ".provision")}
        if not kill:
            ended = forked.run(
                command[3:], cwd=folder, env=environment, timeout=900, merge_output=True
            )
            return ended.returncode, ended.stdout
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

    def look(self):
        sight = Sight([], set(), set())
        for node in self.nodes:
            command = shlex.join(["sudo", "python3", "-c", LOOK, f"{self.stack}_"])
            tasks, stored, logs = json.loads(self.lab.on(node, command))
            sight.tasks.extend(Task(*task) for task in tasks)
            sight.stored.update(stored)
            for log in logs:
                sight.overlaps.update(_overlaps(log, [task[0] for task in tasks]))
        return sight

    def publish(self, image, version):
        texts = {"/writer": WRITER, "/version": version.encode()}
        tree = Tree(self.files, {"/bin/sh": "/bin/busybox"}, texts)
        kind = _WithVolume if "nested" in image else Settings
        pack(image, tree, kind(command=["sh", "/writer"]), self.lab.folder / f"{self.stack}.tar")
        options = ["--registry"] * image.startswith(self.registry)
        self.lab.run("image", "push", *options, f"{self.stack}.tar")

    def crash(self, task):
        for node in self.nodes:
            self.lab.on(node, f"sudo docker kill {task.name}", check=False)
        path = f"/tasks/{task.name.rpartition('.')[2]}"
        while (row := self.managers[0].find(path)) and row["DesiredState"] == "running":
            time.sleep(0.2)


def _overlaps(log, running):
    """Yield each task that has started before another one stopped, with that one."""
    for index, (event, name) in enumerate(log):
        for _, other in (line for line in log[:index] if event == line[0] == "start"):
            is_running = other in running and ["stop", other] not in log
            if is_running or ["stop", other] in log[index:]:
                yield other, name


def generated(count, length, number):
    """Return varied stories. The simplest ones, which Hypothesis tries first, are left out."""
    stories = []

    @seed(number)
    @settings(max_examples=20 * count, phases=[Phase.generate], database=None,
              suppress_health_check=list(HealthCheck))  # fmt: skip
    @given(BEGINNINGS, st.lists(EDITS, min_size=length, max_size=length))
    def collect(beginning, edits):
        assume(len({edit.action for edit in edits}) > length // 2)
        stories.append((beginning, edits))

    collect()
    return stories[::-20]


def tell_all(lab, stories, folder, at_once=3):
    """Tell stories on a cluster, and return the sum of their counts."""
    lab.run("image", "registry")
    add_package(tree := Tree(), "busybox-static", folder)
    files = {"/bin/busybox": next(f for p, f in tree.files.items() if p.endswith("bin/busybox"))}
    with ProcessPoolExecutor(at_once, multiprocessing.get_context("spawn")) as pool:
        results = [pool.submit(_tell, lab, files, folder, *pair) for pair in enumerate(stories)]
    if errors := [error for result in results if (error := result.exception())]:
        raise ExceptionGroup("stories have failed", errors)
    return sum((result.result() for result in results), Counter())


def _tell(lab, files, folder, number, plot):
    world = RealNodes(lab, files, number)
    story = Story(world, folder / world.stack)
    try:
        story.tell(*plot)
    finally:
        (folder / f"{world.stack}.log").write_text("\n".join([*story.log, traceback.format_exc()]))
    lab.run("deploy", "rm", "--yes", world.stack)
    return story.counts
