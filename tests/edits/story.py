"""Edit and deploy a stack, and judge each result by what the containers see."""

import copy
import itertools
import re
from collections import Counter, defaultdict
from dataclasses import replace
from typing import NamedTuple, Protocol

from hypothesis import strategies as st

from provision.agent.docker.stack import StackChange
from provision.agent.engine_api import Engine
from provision.agent.task import ModuleTask
from provision.stacks.project import read_stack
from provision.stacks.releases import History
from tests.edits import project
from tests.edits.project import STORAGES, Service
from tests.edits.settings import SETTINGS


class Task(NamedTuple):
    """A running container. ``rows`` is what it found in its data before it wrote ``written``."""

    name: str
    environment: dict
    version: str
    rows: list
    written: str

    @property
    def service(self):
        return self.name.partition(".")[0]


class Sight(NamedTuple):
    """A stack's tasks, the rows on all disks, and the pairs of tasks that wrote at once."""

    tasks: list[Task]
    stored: set[str]
    overlaps: set[tuple[str, str]]


class World(Protocol):
    """A cluster. Images from the registry begin with ``registry``, and others ``no_registry``."""

    stack: str
    port: int
    registry: str
    no_registry: str
    managers: list[Engine]

    def run(self, folder, arguments, kill=0) -> tuple[int | None, str]:
        """Return a command's exit code and output. ``kill`` ends it after that many events."""

    def look(self) -> Sight:
        """Let each task read its data, and write a row."""

    def publish(self, image, version) -> None:
        """Give an image's name a new content, in the registry or on the nodes."""

    def crash(self, task) -> None: ...


class Edit(NamedTuple):
    """A method of ``Story``, with everything that any of them needs to choose."""

    action: str
    service: int = 0
    choice: int = 0
    setting: str = "environment.LEVEL"
    kill: int = 0
    goes_on: bool = False


ACTIONS = (
    *("change", "change", "change", "unset", "rename", "rename", "scale", "scale", "roll_back"),
    *("check_out", "add", "drop", "share", "switch_data", "rebuild", "move_tag", "fail"),
    *("touch_files", "depend", "switch_image", "remove_stack"),
)
EDITS = st.builds(
    Edit,
    st.sampled_from(ACTIONS),
    st.integers(0, 3),
    st.integers(0, 11),
    st.sampled_from(sorted(SETTINGS)),
    st.sampled_from([0] * 36 + list(range(1, 13))),
    st.booleans(),
)
BEGINNINGS = st.tuples(st.lists(st.integers(0, 11), min_size=1, max_size=2), st.booleans())
"""The choices for the first services, and whether the module docker_stack deploys them."""

_REFUSALS = re.compile(
    "cannot change the mode|constraints of service .* exclude|does not allow|has no release"
    "|which is not in the files|unclear whether"
)


class Story:
    """One stack through its edits. ``counts`` has the numbers of actions and of their outcomes."""

    def __init__(self, world, folder):
        self.world, self.folder, self.counts = world, folder / "checkout", Counter()
        self.services, self.version, self.numbers = {}, 0, itertools.count(1)
        self.images, self.rows, self.releases = {}, defaultdict(set), {}
        self.tasks, self.foreign, self.sharing, self.spread = [], set(), set(), set()
        self.log, self.edit, self.is_settled = [], Edit("begin"), True

    def tell(self, beginning, edits):
        try:
            self.begin(*beginning)
            for self.edit in edits:
                self.log.append(f"\n{self.edit}")
                self.counts.update(["edits", self.edit.action])
                self.name = list(self.services)[self.edit.service % len(self.services)]
                self.before = copy.deepcopy(self.services)
                getattr(self, self.edit.action)(self.services[self.name], self.edit.choice)
        except Exception as error:
            error.add_note("\n".join([str(beginning), *self.log[-40:], str(self.services)]))
            raise

    def begin(self, choices, is_foreign):
        for choice in choices:
            self._create(choice % 3 if is_foreign else choice)
        if is_foreign:
            self._write()
            stack = read_stack(self.world.stack, [str(self.folder / "compose.yaml")], {})
            arguments = {"name": stack.name, "resolve_image": "never", "wait_timeout": 120}
            task = ModuleTask(defaultdict(bool, arguments | stack.data()))
            StackChange(task, self.world.managers[0]).present()
            self._look()
            self.foreign = {task.name for task in self.tasks}
        else:
            self._deploy()

    def change(self, service, choice):
        key = self.edit.setting
        service.settings[key] = SETTINGS[key][choice % len(SETTINGS[key])]
        if key == "deploy.mode" and self._full(self.name) not in self._specs():
            del service.settings[key]
        self._deploy()

    def unset(self, service, choice):
        if service.settings:
            del service.settings[list(service.settings)[choice % len(service.settings)]]
            self._deploy()
        else:
            self.change(service, choice)

    def rename(self, service, choice):
        if service.storage == "anonymous" and self._full(self.name) not in self._specs():
            self._settle()  # Nothing else would tie the new name to the volume.
        new = f"{'az'[choice % 2]}{next(self.numbers)}"
        self.services = {new if n == self.name else n: s for n, s in self.services.items()}
        self._deploy(prunes=choice % 3 == 0 or not service.volume)

    def scale(self, service, choice):
        service.replicas = (service.replicas + 1 + choice % 2) % 3
        self._deploy()

    def check_out(self, service, choice):
        self._settle()
        self.folder = self.folder.with_name(f"checkout {next(self.numbers)}")
        for store in {s.store for s in self.services.values() if s.storage == "folder"}:
            (self.folder / store).mkdir(parents=True)
            (self.folder / store / (".gitkeep", "sample")[choice % 2]).write_text("sample")
        self._deploy(keeps_tasks=True)

    def add(self, service, choice):
        if len(self.services) < 4:
            self._create(choice)
        self._deploy()

    def drop(self, service, choice):
        if len(self.services) > 1:
            del self.services[self.name]
        self._deploy(prunes=True)

    def share(self, service, choice):
        if len(self.services) < 4 and service.storage in ("named", "folder"):
            number = next(self.numbers)
            self.services[f"s{number}"] = replace(service, number=number, settings={}, replicas=1)
        self._deploy()

    def switch_data(self, service, choice):
        self._settle()
        is_last = sum(other.store == service.store for other in self.services.values()) == 1
        must_warn = is_last and bool(self.rows[service.store]) and not self.edit.kill
        must_warn &= service.storage != "nested"  # The inner volume stays, as with Compose.
        was_anonymous = service.storage == "anonymous"
        service.storage, service.store = ("named", "folder")[choice % 2], f"d{next(self.numbers)}"
        if was_anonymous and service.storage == "named" and self.foreign:
            self.releases.clear()  # The rows may move to a volume that their files do not name.
        output = self._deploy()
        if must_warn and output:
            assert re.search("stays? behind" + "|Kept the files" * was_anonymous, output)

    def switch_image(self, service, choice):
        service.is_pulled = not service.is_pulled
        self._deploy()

    def rebuild(self, service, choice):
        self._settle()
        image = service.image(self.world)
        self._publish(image)
        if service.is_pulled:
            service.settings["environment.LEVEL"] = self.images[image]
        if self._deploy():
            versions = {t.version for t in self.tasks if t.service == self._full(self.name)}
            assert versions <= {self.images[image]}

    def move_tag(self, service, choice):
        self._settle()
        versions = self._versions()
        if service.is_pulled:
            self._publish(service.image(self.world))
        for task in self.tasks:
            if task.service == self._full(self.name) and task.name not in self.foreign:
                self.world.crash(task)
        if self._deploy():
            assert self._versions() == versions

    def touch_files(self, service, choice):
        key = ("secrets", "configs", "env_file", "volumes")[choice % 4]
        service.settings[key] = SETTINGS[key][0]
        self.version += 1
        self._deploy()

    def depend(self, service, choice):
        earlier = [s.number for s in self.services.values() if s.number < service.number]
        service.needs = [*earlier, None][choice % (len(earlier) + 1)]
        self._deploy()

    def fail(self, service, choice):
        self._settle()
        if service.replicas:
            service.settings["environment.BROKEN"] = "yes"
            if choice % 2:
                service.settings["deploy.update_config"] = {"failure_action": "rollback"}
            self._write()
            assert self._run("stack", "--timeout=90")[0] == 2
            self._look()
            self.services = copy.deepcopy(self.before)
        if choice < 6:
            self.roll_back(service, 0)
        else:
            self._deploy()

    def roll_back(self, service, choice):
        known = sorted(self._history().by_number)
        goal = [f"--to={known[choice % len(known)]}"] if known and choice else []
        if self.edit.kill and goal:
            self._kill("rollback", *goal)
        code, output = self._run("rollback", *goal)
        assert not code or self._may_refuse(output)
        self._look()
        if not code and (release := self.releases.get(self._history().current.number)):
            self.services, self.version, versions = copy.deepcopy(release)
            assert self._versions() == versions
        self.is_settled = False

    def remove_stack(self, service, choice):
        self._settle()
        if self.edit.kill:
            self._kill("rm", "--yes")
        assert self._run("rm", "--yes")[0] == 0
        self._look()
        assert not self.tasks
        self.releases.clear()
        self._deploy()

    def _create(self, choice):
        number = next(self.numbers)
        service = Service(number, STORAGES[choice % len(STORAGES)], f"d{number}", choice > 5)
        self.services[f"s{number}"] = service

    def _publish(self, image):
        self.images[image] = f"v{next(self.numbers)}"
        self.world.publish(image, self.images[image])

    def _write(self):
        for image in {s.image(self.world) for s in self.services.values()} - self.images.keys():
            self._publish(image)
        project.write(self.folder, self.world, self.services, self.version)
        # Replicas that are several from the start have a volume on each node.
        self.spread |= {
            s.store for s in self.services.values() if s.replicas > 1 and not self.rows[s.store]
        }
        self.sharing |= {
            (self._full(first), self._full(second))
            for (first, a), (second, b) in itertools.product(self.services.items(), repeat=2)
            if a.store == b.store and (first != second or a.replicas > 1)
        }

    def _settle(self):
        """Finish what an earlier edit has left, for an edit whose own effect is to be seen."""
        if not self.is_settled:
            edit, self.edit = self.edit, Edit("settle")
            assert self._deploy()
            self.edit = edit

    def _deploy(self, *, prunes=False, keeps_tasks=False):
        """Deploy the files, and return the output, or "" if the deployment has not ended well."""
        for service in self.services.values():
            if service.replicas > 1 and service.settings.get("ports") == ["$PORT:80"]:
                del service.settings["ports"]  # One node has room for only one of them.
        self._write()
        command = ("stack", "--timeout=180", *["--prune"] * (prunes or not self.is_settled))
        specs, tasks = self._specs(), {task.name for task in self.tasks}
        code, output = self._run(*command, "--check")
        assert self._specs() == specs
        if code:
            assert self._may_refuse(output)
            assert (self._run(*command)[0], self._specs()) == (code, specs)
            self.counts["refused"] += 1
            self.services = self.before
            return ""
        if self.edit.kill:
            self._kill(*command)
            if self.edit.goes_on:
                return ""
        code, output = self._run(*command)
        assert code == 0
        specs, self.is_settled = self._specs(), True
        assert (self._run(*command, "--exit-on-change")[0], self._specs()) == (0, specs)
        self._look()
        wanted = Counter({self._full(name): s.replicas for name, s in self.services.items()})
        assert Counter(t.service for t in self.tasks if t.service in specs) == wanted
        assert not keeps_tasks or {task.name for task in self.tasks} <= tasks
        release = copy.deepcopy((self.services, self.version, self._versions()))
        self.releases[self._history().current.number] = release
        return output

    def _may_refuse(self, output):
        return _REFUSALS.search(output) or (self.spread and "several nodes have data" in output)

    def _kill(self, *command):
        self.counts["killed"] += self._run(*command, kill=self.edit.kill)[0] is None
        self.is_settled = False
        self._look()

    def _look(self):
        specs, sight = self._specs(), self.world.look()
        self.tasks = sight.tasks
        assert not set().union(*self.rows.values()) - sight.stored, "rows are gone"
        for pair in sight.overlaps:
            assert tuple(name.partition(".")[0] for name in pair) in self.sharing, pair
        writers = [task for task in sight.tasks if task.written]
        for task in writers:
            assert self.rows[task.environment["STORE"]] <= set(task.rows), f"{task.name} lacks rows"
        for task in (task for task in writers if task.service in specs):
            if (store := task.environment["STORE"]) not in self.spread:
                self.rows[store].add(task.written)
                self.counts["rows"] += 1

    def _run(self, verb, *options, kill=0):
        arguments = ["deploy", verb, self.world.stack, *options]
        code, output = self.world.run(self.folder, arguments, kill)
        self.log.append(f"$ {' '.join(arguments)}\n{output}=> {code}")
        return code, output

    def _specs(self):
        """Return the stack's services. Every manager has to answer."""
        *_, rows = (engine.get("/services") for engine in self.world.managers)
        specs = (row["Spec"] for row in rows)
        return {spec["Name"]: spec for spec in specs if spec["Name"].startswith(self._full(""))}

    def _history(self):
        return History(self.world.managers[0], self.world.stack)

    def _versions(self):
        specs = self._specs()
        return {(task.service, task.version) for task in self.tasks if task.service in specs}

    def _full(self, name):
        return f"{self.world.stack}_{name}"
