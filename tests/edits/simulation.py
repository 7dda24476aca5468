"""Tell stories on simulated machines.

EDITS sets the number of edits in each long test, and EDITS_SEED selects other ones.
"""

import errno
import io
import os
import secrets
import shutil
from collections import Counter
from concurrent.futures import Future
from contextlib import (
    chdir,
    contextmanager,
    nullcontext,
    redirect_stderr,
    redirect_stdout,
    suppress,
)
from unittest.mock import patch

from provision.agent.docker.engine_api import Engine
from provision.cli.app import run
from provision.threads import ThreadPool
from provision.verify.checks import services
from provision.verify.checks.base import Check
from tests.edits.plots import ACTIONS, THEMES, generated
from tests.edits.project import volume_of
from tests.edits.story import Story
from tests.edits.world import FOLDERS, Sight, Task

EDITS, SEED = int(os.environ.get("EDITS", "500")), int(os.environ.get("EDITS_SEED", "1"))
LENGTH = 10
"""The number of edits in a story."""

_READING = (" GET ", "'examine'", "'existing'", "open_files")
_WRITING = "probe .*'(mark|create_folder|set_aside)'|ran tar"
_FINDINGS = Check.findings


class Killed(BaseException):
    pass


class Simulation:
    stack, port, registry, no_registry = "shop", 8000, "public-", "own-"
    name_suffix = ""

    def __init__(self, lab):
        lab.reset()
        lab.form()
        lab.before_finish = self._note_run
        self.lab, self.managers = lab, [Engine(lab[1].name, api_version="1.45")]
        self.hosts = {machine.index: machine.name for machine in lab.machines.values()}
        self._runs, self._faults = [], {}

    def run(self, folder, arguments, kill=0):
        if arguments[0] == "docker":
            return self._run_docker(*arguments[1:])
        if arguments[0] == "ssh":  # Only the hint that creates a volume has this command.
            self.lab.machines[arguments[1]].create_volume(arguments[-1])
            return 0, ""
        code, first = None, len(self.lab.events)

        def die():
            events = self.lab.events[first:]
            if sum(not any(word in event for word in _READING) for event in events) > kill + 1:
                raise Killed

        self.lab._hooks = {"POST|DELETE|probe|sync|pack": die} if kill else dict(self._faults)
        with (
            chdir(folder),
            patch.object(ThreadPool, "submit", _call_at_once),
            patch.object(Check, "findings", _check_data if arguments == ["status"] else _pass),
            redirect_stdout(io.StringIO()) as output,
            redirect_stderr(output),
            suppress(Killed),
        ):
            code = run(arguments)
        self.lab._hooks = {}
        for row in list(self.lab.swarm.rows["configs"].values()):  # Its process has ended.
            if row["Spec"]["Name"].startswith("provision-lock"):
                del self.lab.swarm.rows["configs"][row["ID"]]
        return code, output.getvalue()

    def _run_docker(self, *words):
        """Stand in for Docker's client, which cannot reach simulated machines."""
        name, _, count = words[-1].partition("=")
        row = self.lab.swarm.find("services", name)
        if not row:
            return 1, f"no such service: {name}\n"
        if words[:2] == ("service", "rm"):
            del self.lab.swarm.rows["services"][row["ID"]]
        elif words[:2] == ("service", "scale"):
            self._update(row, Mode={"Replicated": {"Replicas": int(count)}})
        elif words[:3] == ("service", "update", "--force"):
            template = row["Spec"]["TaskTemplate"]
            self._update(row, TaskTemplate=template | {"ForceUpdate": row["Version"]["Index"]})
        else:
            assert words[:2] in (("service", "logs"), ("service", "ps")), "it is not simulated"
        self.lab.sleep(0)
        return 0, ""

    def _update(self, row, **fields):
        path, query = ["services", row["ID"], "update"], {"version": row["Version"]["Index"]}
        self.lab.swarm.answer("POST", path, query, row["Spec"] | fields)

    def await_stop(self, service):
        self.lab.sleep(10)

    await_restart = await_stop

    def look(self):
        for container in (c for c in self.lab.running() if not c.build):
            self.crash(container)  # Swarm would have rejected it until its node got the image.
        runs, self._runs = self._runs, []
        tasks = [*runs, *map(_visit, self.lab.running())]
        stored = _names_below(self.lab.folder / "machines")
        stored += [row for container in self.lab.running() for row in container.memory]
        return Sight(tasks, set(stored), set(self.lab.overlaps))

    def _note_run(self, container):
        self._runs.append(_visit(container))

    def publish(self, image, version):
        content = f"{version} {volume_of(image)}".strip()
        if image.startswith(self.registry):
            self.lab.registry[image].append(content)
        else:
            self.lab.push(image, content)

    def create_volume(self, node, name, row=""):
        self.lab[node].create_volume(name)
        if row:
            self.lab[node].put(name, row)

    def create_folder(self, path):
        for machine in self.lab.machines.values():
            machine.path(path).mkdir(parents=True)

    def create_disk(self, mount):
        self.create_folder(f"{mount}/rows")
        for machine in self.lab.machines.values():
            machine.write("proc/mounts", machine.read("proc/mounts") + _mounted(machine, mount))

    @contextmanager
    def without_disk(self, task, mount):
        machine = self.lab[task.node]
        table, hidden = machine.read("proc/mounts"), f"{mount}-{secrets.token_hex(6)}"
        machine.write("proc/mounts", table.replace(_mounted(machine, mount), ""))
        disk = machine.path(mount).rename(machine.path("/unplugged"))
        machine.path(f"{mount}/rows").mkdir(parents=True)
        self.crash(task)
        yield
        machine.path(mount).rename(machine.path(hidden))
        for container in machine.containers.values():
            if container.is_running and f"{mount}/rows" in container.sources:
                container.moved[f"{mount}/rows"] = f"{hidden}/rows"
        disk.rename(machine.path(mount))
        machine.write("proc/mounts", table)

    @contextmanager
    def full(self, nodes):
        def fail():
            copies = self.lab.seen(r" (un)?pack \[")
            if "ran tar" not in self.lab.events[-1] or " unpack " in copies[-1]:
                raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

        self._faults = {f"{self.hosts[node]} ({_WRITING})": fail for node in nodes}
        yield
        self._faults = {}

    def crash(self, task):
        next(c for c in self.lab.running() if c.name == task.name).is_running = False
        self.lab.sleep(0)

    def alone(self):
        return nullcontext()

    @contextmanager
    def without(self, node):
        self.lab[node].power(on=False)
        yield
        self.lab[node].power(on=True)


def _mounted(machine, mount):
    """Return the line of a disk in a machine's table of mounts."""
    return f"disk {machine.path(mount)} ext4\n"


def _check_data(check, view):
    """Run the check of data. The others need real nodes."""
    return _FINDINGS(check, view) if check is services.data else []


def _pass(check, view):
    return []


def _call_at_once(pool, function, *arguments, **options):
    """Do without a thread. That is cheaper, and a kill then always hits the same moment."""
    future = Future()
    try:
        future.set_result(function(*arguments, **options))
    except Exception as error:  # noqa: BLE001 (The future raises it.)
        future.set_exception(error)
    return future


def _names_below(folder):
    return [name for *_, names in os.walk(folder) for name in names]


def _visit(container):
    """Let a container read its rows, and write one."""
    environment, rows, row = container.environment, [], ""
    targets = [m["Target"] for m in container.mounts if m["Target"].startswith(FOLDERS)]
    visible = [name for target in targets for name in _names_below(container.folder(target))]
    if target := environment["DATA"]:
        folder = container.folder(target)
        rows = [path.name for path in folder.glob("*")]
        if prefix := environment.get("SAVES"):
            rows = [*(name for name in rows if not name.startswith(prefix)), *container.memory]
            visible += container.memory
            container.memory.add(row := prefix + secrets.token_hex(6))
        elif "READS" not in environment:
            row = f"ack-{secrets.token_hex(6)}"
            (folder / row).touch()
    name, node, version = container.name, container.machine.index, container.build.split()[0]
    program = container.program.read_text().split()[0] if container.program else ""
    return Task(name, node, environment, version, rows, visible, row, program)


def tell(lab, beginning, edits):
    """Tell one story, and return its counts."""
    shutil.rmtree(lab.folder / "story", ignore_errors=True)
    return Story(Simulation(lab), lab.folder / "story").tell(beginning, edits)


def tell_generated(lab, count, theme=""):
    """Tell stories with a number of edits, of which a theme gets more than half."""
    favored = THEMES.get(theme, ()) * 5
    counts = Counter()
    for beginning, edits in generated(count // LENGTH, LENGTH, f"{theme}{SEED}", ACTIONS + favored):
        try:
            counts += tell(lab, beginning, edits)
        except AssertionError as error:
            tell(lab, beginning, shortened(lab, beginning, edits, error))
            raise
    print(counts)
    left_out = counts["refused"] - counts["overcome"] + counts["stuck"]
    assert counts["rows"] > counts["edits"] > 5 * left_out
    return counts


def shortened(lab, beginning, edits, failure):
    """Return the edits without those that a failure does not need."""
    for index in reversed(range(len(edits))):
        fewer = edits[:index] + edits[index + 1 :]
        try:
            tell(lab, beginning, fewer)
        except AssertionError as error:
            if _origin(error) == _origin(failure):
                edits = fewer
    return edits


def _origin(error):
    traceback = error.__traceback__
    while traceback.tb_next:
        traceback = traceback.tb_next
    return traceback.tb_frame.f_code, traceback.tb_lineno
