"""The edits of a story. Each changes the files or the cluster, and checks its own promises."""

import copy
import re
from collections import defaultdict
from dataclasses import asdict, replace

from provision.agent.docker.stack import StackChange
from provision.agent.task import ModuleTask
from provision.stacks.project import read_stack
from tests.edits.advice import ways_in
from tests.edits.disk_faults import DiskFaults
from tests.edits.plots import IMAGE_STORAGES, VOLUMES, Kind
from tests.edits.project import MAIN_FILE, Service
from tests.edits.reader import Reader
from tests.edits.settings import SETTINGS
from tests.edits.stack import CALM, Stack, Stuck, Witness

_MOST_SERVICES = 4
_OF_SEVERAL_STACKS = ("shared", "external", "missing", "path", "disk")
_CHANGES = (("command", "sh /writer {}"), ("environment.LEVEL", "level {}"))
_HELD_BY_OTHERS = re.compile("cannot follow|other containers on .* write to|under the same name")


class Story(DiskFaults):
    """Stacks through their edits. ``stack`` and ``name`` are those of the service being edited."""

    def __init__(self, world, folder):
        self.world, self.folder, self.witness = world, folder, Witness(world)
        self.ledger, self.numbers = self.witness.ledger, self.witness.numbers
        self.stack = self._new_stack(world.stack)
        self.foreign, self.moved = set(), set()

    def tell(self, beginning, edits):
        """Apply the edits, and return the counts of actions and of their outcomes."""
        try:
            self.begin(*beginning)
            for self.edit in edits:
                self._apply()
        except Exception as error:
            error.add_note("\n".join([f"{beginning}, {edits}", *self.witness.log[-40:]]))
            raise
        return self.witness.counts

    def _apply(self):
        edit, stacks = self.edit, self.witness.stacks
        self.witness.log.append(f"\n{edit}")
        self.witness.counts.update(["edits", edit.action])
        names = [(stack, name) for stack in stacks for name in stack.services]
        self.stack, self.name = names[edit.service % len(names)]
        self.stack.before = copy.deepcopy(self.stack.services)
        self.witness.attempt = None
        try:
            getattr(self, edit.action)(self.stack.services[self.name], edit.choice)
        except Stuck:
            self.witness.counts["stuck"] += 1
        if edit.follows:
            self._follow_advice(CALM)

    def _follow_advice(self, edit):
        """Do what the last deployment advises, even if its stack was refused as a whole."""
        attempt, stacks = self.witness.attempt, self.witness.stacks
        if not attempt:
            return
        if attempt.stack not in stacks:
            stacks.append(attempt.stack)
        Reader(self, attempt).follow(edit)
        if not attempt.stack.services:
            stacks.remove(attempt.stack)
        self.witness.attempt = None

    def begin(self, kinds, is_foreign):
        stack = self.stack
        services = [self._create(stack, kind) for kind in kinds]
        if not is_foreign:
            self._check_start(services, stack.deploy())
            return
        stack.write()
        stack.files.add(None)
        content = read_stack(stack.name, [str(stack.folder / MAIN_FILE)], {})
        arguments = {"name": stack.name, "resolve_image": "never", "wait_timeout": 120}
        task = ModuleTask(defaultdict(bool, arguments | content.data()))
        StackChange(task, self.world.managers[0]).present()
        self.witness.look()
        self.foreign = {task.name for task in self.witness.tasks}

    # Settings

    def change(self, service, choice):
        key, is_deployed = self.edit.setting, self._is_deployed()
        if key == "deploy.placement":
            self._give_home()
        if key != "deploy.mode" or (is_deployed and not service.is_job):
            service.settings[key] = SETTINGS[key][choice % len(SETTINGS[key])]
        self._deploy()

    def unset(self, service, choice):
        if service.settings:
            del service.settings[list(service.settings)[choice % len(service.settings)]]
            self._deploy()
        else:
            self.change(service, choice)

    def touch_files(self, service, choice):
        key = ("secrets", "configs", "env_file", "volumes")[choice % 4]
        service.settings[key] = SETTINGS[key][0]
        self.stack.version += 1
        self._deploy()

    def depend(self, service, choice):
        others = self.stack.services.values()
        earlier = [s.number for s in others if s.number < service.number and not s.is_job]
        service.needs = [*earlier, None][choice % (len(earlier) + 1)]
        self._deploy()

    def fail(self, service, choice):
        stack = self.stack
        stack.settle()
        if service.replicas and not service.is_job:
            service.settings["environment.BROKEN"] = "yes"
            if choice % 2:
                service.settings["deploy.update_config"] = {"failure_action": "rollback"}
            stack.write()
            code, output = stack.insist(*stack.command(timeout=90))
            assert code == 2
            self.ledger.disturb()
            self.witness.look()
            stack.services = copy.deepcopy(stack.before)
            if self.edit.follows:
                self._run_advised_commands(output)
        if choice % 4 < 2:
            self.roll_back(service, 0)
        else:
            self._deploy()

    def _run_advised_commands(self, output):
        """Run the commands that a failed deployment names. A rollback must do what it promises."""
        for way in ways_in(output[output.rindex("error: service") :]):
            words = way.steps[0].arguments[0].split()
            if words[:2] == ["deploy", "rollback"]:
                code, answer = self.stack.insist("rollback")
            else:
                code, answer = self.witness.run(self.stack.folder, *words)
            assert not code or "does not support reading" in answer, "the advised command fails"
            if release := re.search(r"returns to release (\d+)", way.text):
                self.witness.counts["hint rollback"] += 1
                assert self.stack.history().current.number == int(release[1])
                self._note_rollback(code)

    # Releases

    def roll_back(self, service, choice):
        stack = self.stack
        known = sorted(stack.history().by_number)
        goal = [f"--to={known[choice % len(known)]}"] if known and choice % 5 else []
        if self.edit.kill and goal:
            stack.kill(self.edit, "rollback", *goal)
        code, output = stack.insist("rollback", *goal)
        assert not code or stack.may_refuse(output), "the rollback has failed"
        self._note_rollback(code)

    def _note_rollback(self, code):
        stack, self.witness.attempt = self.stack, None
        release = not code and stack.releases.get(stack.history().current.number)
        if release:
            self.ledger.outdated |= release[-1]  # Its deployment has warned of those programs.
        self.witness.look()
        if release:
            stack.services, stack.version, versions, _ = copy.deepcopy(release)
            assert stack.versions() == versions
        for other in self.witness.stacks:  # The names of its images mean the earlier builds again.
            other.is_settled = False

    def rebuild(self, service, choice):
        self.stack.settle()
        image = service.image(self.world)
        self._publish(image)
        if service.is_pulled:
            service.settings["environment.LEVEL"] = self.witness.images[image]
        if self.stack.deploy(self.edit).code == 0:
            versions = {task.version for task in self.stack.tasks_of(self.name)}
            assert versions <= {self.witness.images[image]}

    def update_program(self, service, choice):
        """Give a new image to a service that runs a copy of its program, or first becomes one."""
        if service.storage != "program" and not service.is_job:
            self.stack.settle()
            self._switch(service, "program")
            self.stack.is_settled = False
            self.stack.settle()
            self.stack.before = copy.deepcopy(self.stack.services)
        (self.rebuild if choice % 3 else self.switch_image)(service, choice)

    def move_tag(self, service, choice):
        self._adopt()
        versions = self.stack.versions()
        if service.is_pulled:
            self._publish(service.image(self.world))
        self.ledger.disturb()
        for task in self.stack.tasks_of(self.name):
            if task.name not in self.foreign:
                self.world.crash(task)
                self.ledger.crash(task)
        if self.stack.deploy(self.edit).code == 0:
            assert self.stack.versions() == versions

    def switch_image(self, service, choice):
        service.is_pulled = not service.is_pulled
        self._deploy()

    def check_out(self, service, choice):
        stack = self.stack
        stack.settle()
        stack.folder = self.folder / f"checkout {next(self.numbers)}"
        for store in {s.store for s in stack.services.values() if s.storage == "folder"}:
            (stack.folder / store).mkdir(parents=True)
            (stack.folder / store / (".gitkeep", "sample")[choice % 2]).write_text("sample")
        tasks = self._task_names()
        if stack.deploy(self.edit).code == 0:
            assert self._task_names() <= tasks, "another checkout has restarted a task"

    def remove_stack(self, service, choice):
        self.stack.settle()
        if self.edit.kill:
            self.stack.kill(self.edit, "rm", "--yes")
        self._remove(self.stack)
        self._deploy()

    # Volumes

    def set_options(self, service, choice):
        """Add, change or remove the ``driver_opts`` of a volume that exists."""
        self.stack.settle()
        if service.storage not in ("named", "shared", "bound") or service.by_path:
            self._deploy()
            return
        device = "" if service.device and choice % 2 else self.new_device(service.store)
        for other in self.stack.services.values():
            if other.store == service.store:
                other.device = device
        began_bound = service.storage == "bound" and service.store not in self.moved
        must_warn = self.stack.tasks_of(self.name) and (device or began_bound)
        result = self.stack.deploy(self.edit)
        if must_warn and result.code == 0 and not self.edit.kill:
            assert re.search("warning: .*keeps its options", result.output), "options are ignored"

    def switch_data(self, service, choice):
        self.stack.settle()
        storages = ("named", "shared", "bound") + ("folder", "above") * (not service.is_job)
        self._switch(service, storages[choice % len(storages)])
        self._deploy()

    def _switch(self, service, storage):
        if service.storage in ("anonymous", "above") and self.foreign:
            self.stack.releases.clear()  # Rows may move to a volume that their files do not name.
        service.storage, service.store = storage, f"d{next(self.numbers)}"
        service.reads = service.is_frozen = service.by_path = False
        service.layout = service.former = service.renews = ""
        service.device = self.new_device(service.store) if storage == "bound" else ""

    def freeze(self, service, choice):
        """Add ``:ro`` to the only volume of a service with a home, or remove it again."""
        self._adopt()
        self.stack.before = copy.deepcopy(self.stack.services)
        has_home = service.is_single and (service.number, service.store) not in self.ledger.homeless
        is_only_volume = service.storage in VOLUMES and not service.layout
        if service.is_frozen or (has_home and is_only_volume and not service.reads):
            service.reads = service.is_frozen = not service.is_frozen
        self._deploy()

    def leave_memory(self, service, choice):
        """Delete the options of a tmpfs volume that exists. A service without one first gets it."""
        if service.storage != "memory":
            self.stack.settle()
            self._switch(service, "memory")
            self.stack.is_settled = False
        self._adopt()
        self.stack.before = copy.deepcopy(self.stack.services)
        service.storage = "named"
        self._deploy()

    def rename(self, service, choice):
        if service.storage == "anonymous" and not self._is_deployed():
            self.stack.settle()  # Nothing else would tie the new name to the volume.
        is_recognized = self._is_recognized(service)
        self._rename(choice)
        self._deploy(prunes=choice % 3 == 0 or not is_recognized)

    def _is_recognized(self, service):
        """Return whether a service under a new name replaces the old one without --prune."""
        has_no_data = not service.data or service.reads or service.storage == "memory"
        if has_no_data or service.is_job or service.label == "shared":
            return False
        is_server = self.stack.tasks_of(self.name) and not service.closes_files
        has_open_data = is_server and service.storage not in ("anonymous", *IMAGE_STORAGES)
        return has_open_data or self.stack.files == {(MAIN_FILE,)}

    def rename_changed(self, service, choice):
        """Rename a service and change it at once, and leave it to the hints to add --prune."""
        if self._settle_writer(service):
            key, values = _CHANGES[choice // 2 % len(_CHANGES)]
            service.settings[key] = values.format(next(self.numbers))
            self._rename(choice)
            self._finish_rename(self.stack)

    def rename_file(self, service, choice):
        """Rename a service and its file. With the old file, the old name goes without --prune."""
        if not self._settle_writer(service):
            return
        stack, old, new = self.stack, service.file, f"compose{next(self.numbers)}.yaml"
        for other in (other for other in stack.services.values() if other.file == old):
            other.file = new
        if choice % 4 < 2:
            (stack.folder / old).unlink(missing_ok=True)
        self._rename(choice)
        self._finish_rename(stack)

    def rename_stack(self, service, choice):
        """Deploy a service as another stack while the old one runs, and then remove that."""
        old = self.stack
        is_only_user = len(old.services) == 1 and self._is_only_user(service)
        can_leave = is_only_user and service.is_single and service.storage in _OF_SEVERAL_STACKS
        if not can_leave:
            self.rename_changed(service, choice)
        elif self._settle_writer(service):
            new = self._new_stack(f"{self.world.stack}-{next(self.numbers)}")
            new.services[self.name] = replace(service, settings={}, file=MAIN_FILE)
            self.witness.former_names[new.full(self.name)] = old.full(self.name)
            self._finish_rename(new)
            leaving = old if new.services else new
            if leaving.specs():
                self._remove(leaving)
            if leaving in self.witness.stacks:
                self.witness.stacks.remove(leaving)

    def _settle_writer(self, service):
        """Return whether a service runs and writes to data with a name. Otherwise, rename it."""
        self._adopt()
        is_named = service.storage not in ("none", "anonymous", "memory")
        writes = any(task.written for task in self.stack.tasks_of(self.name))
        if is_named and writes and not service.label:
            self.stack.before = copy.deepcopy(self.stack.services)
            return True
        self.rename(service, 0)
        return False

    def _finish_rename(self, stack):
        """Deploy without --prune, and do what the output says."""
        stack.deploy()
        self._follow_advice(self.edit)

    def add(self, service, choice):
        has_room = len(self.stack.services) < _MOST_SERVICES
        services = [self._create(self.stack, self.edit.kind)] if has_room else []
        result = self.stack.deploy(self.edit)
        if not self.edit.kill:
            self._check_start(services, result)

    def drop(self, service, choice):
        if len(self.stack.services) > 1:
            del self.stack.services[self.name]
        self._deploy(prunes=True)

    # Shared data

    def share(self, service, choice):
        if len(self.stack.services) < _MOST_SERVICES and service.storage in (*VOLUMES, "folder"):
            self._join(self.stack, self._companion(service, choice))
        self._deploy()

    def add_file(self, service, choice):
        """Deploy a second program on the same data from a file of its own, without --prune."""
        stack = self.stack
        self._adopt()
        if len(stack.services) >= _MOST_SERVICES or service.storage not in VOLUMES:
            self._deploy()
            return
        companion = self._companion(service, choice)
        companion.file = f"extra{companion.number}.yaml"
        is_opposed = self._is_opposed(companion, stack.services.values())
        servers = (s for s in stack.services.values() if s.store == service.store)
        if choice % 7 < 4 or not all(s.closes_files for s in servers):
            companion.settings["command"] = f"sh /writer worker{companion.number}"
        self._join(stack, companion)
        tasks = self._task_names()
        result = stack.deploy(files=[companion.file])
        assert result.code or not is_opposed, "a second server has started"
        assert tasks <= self._task_names(), "another file has ended a task"
        stack.is_settled &= bool(result.code)  # All files together may place the services anew.

    def add_stack(self, service, choice):
        """Deploy another stack, on the same data if its name allows that."""
        self._adopt()
        if len(self.witness.stacks) > 2:
            self._deploy()
            return
        others, tasks = list(self.stack.services.values()), self._task_names()
        stack = self._new_stack(f"{self.world.stack}-{next(self.numbers)}")
        if service.storage in _OF_SEVERAL_STACKS:
            companion = self._join(stack, self._companion(service, choice))
        else:
            companion = self._create(stack, Kind("shared", closes_files=choice % 2 == 0))
        result = stack.deploy()
        singles = [other for other in others if other.is_single]
        assert result.code or not self._is_opposed(companion, singles), (
            "a second server has started"
        )
        assert tasks <= self._task_names(), "another stack has ended a task"
        if result.code:
            self.witness.stacks.remove(stack)

    def _companion(self, service, choice):
        """Return a new service on the data of another: a writer, a reader, a job or an agent."""
        number = next(self.numbers)
        twin = replace(service, number=number, settings={}, needs=None, reads=False)
        twin = replace(twin, mode="replicated", replicas=1, node=0, label="", former="")
        twin.is_frozen = False
        if service.storage == "folder":
            return twin
        is_placed = (service.number, service.store) not in self.ledger.homeless
        is_plain = service.storage not in ("bound", "disk") and not service.device
        has_folder = is_placed and is_plain and service.is_single and self.stack.is_settled
        is_everywhere = service.storage == "path" or not service.by_path
        options = [
            {},
            {"closes_files": True},
            {"by_path": True} if has_folder and not service.reads else {},
            {"reads": True},
            {"mode": "replicated-job"},
            {"mode": ("global", "global-job")[choice // 6 % 2], "reads": choice // 6 % 4 == 2},
        ][choice % 6]
        if not is_everywhere:
            twin.by_path = False
        return replace(twin, **options)

    def _is_opposed(self, companion, services):
        """Return whether one of the services writes where a new one would, without a label."""
        others = (s for s in services if s.store == companion.store and s.label != "shared")
        numbers = {s.number for s in others if (s.number, s.store) not in self.ledger.homeless}
        tasks = (t for t in self.witness.tasks if int(t.environment["NUMBER"]) in numbers)
        is_writer = companion.is_single and not companion.reads
        return is_writer and any(task.written for task in tasks)

    # Nodes

    def scale(self, service, choice):
        if service.mode != "replicated":
            self.constrain(service, choice)
            return
        if service.by_path:
            self.stack.settle()  # Without a home, replicas would lack the folder.
        service.replicas = (service.replicas + 1 + choice % 2) % 3
        self._deploy()

    def constrain(self, service, choice):
        self._give_home()
        service.node = self._on_cluster((1, 2, 3, 1, 2, 3, -1, -2, -3, 0)[choice % 10])
        self._deploy()

    def move(self, service, choice):
        self._adopt()
        stack, (command, node) = self.stack, self._move_command(choice)
        if self.move_data(stack, service, command, node):
            self.allow(service.store, node)
            assert {task.node for task in stack.tasks_of(self.name)} <= {node}, "it has not moved"
        elif self.edit.follows and service.replicas == 2 and self._is_only_user(service):
            self._gather_replicas(service, command, node)

    def _gather_replicas(self, service, command, node):
        """Give replicas with a copy per node one of those, as the refusal of a move advises."""
        stack = self.stack
        ways = ways_in(self.witness.run(stack.folder, *command, "--check").output)
        if not ways or "choose one of its nodes' copies" not in ways[0].text:
            return
        self.witness.counts["hint gather"] += 1
        assert self.witness.run(stack.folder, *ways[0].steps[0].arguments[0].split()).code == 0
        self.world.await_stop(stack.full(self.name))
        self.ledger.give_up(service)
        stack.is_settled = False
        is_moved = self.move_data(stack, service, command, node)
        assert is_moved or service.storage == "device", "the advice has not helped"
        if is_moved:
            self.allow(service.store, node)

    def _move_command(self, choice):
        """Return a command that moves the service, if possible to another node, and that node."""
        used = {task.node for task in self.stack.tasks_of(self.name)}
        nodes = [node for node in self.world.hosts if node not in used] or list(used)
        name, node = self.stack.full(self.name), nodes[choice % len(nodes)]
        return ("cluster", "home", name, "--move", f"--node={node}", "--yes"), node

    def move_data(self, stack, service, command, node):
        """Run a command that moves a service's data, and return whether it has done so."""
        specs, self.witness.attempt = self.witness.specs(), None
        for removed in {task.service for task in self.witness.tasks} - specs.keys():
            self.world.await_stop(removed)
        with self.world.alone():
            dry_run = self.witness.run(stack.folder, *command, "--check")
            if self.edit.kill and not dry_run.code:
                self.witness.run(stack.folder, *command, kill=self.edit.kill)
                self.witness.look()
            code, output = self.witness.run(stack.folder, *command)
        assert code == dry_run.code, "the dry run disagrees"
        if service.reads and not code:  # A move waits only for the end of writers.
            self.world.await_stop(command[2])
        self.witness.look()
        if code:
            assert self.may_stay(service, output), "the move has failed"
            assert self.witness.specs() == specs, "a refusal has changed a service"
            self.witness.counts["refused"] += 1
            return False
        self.ledger.copies[service.store].add(node)
        self.moved.add(service.store)
        self.witness.counts["moved"] += 1
        return True

    def allow(self, store, node):
        """Deploy without the constraints that keep services from the new node of their data."""
        for stack in self.witness.stacks:
            for service in (s for s in stack.services.values() if s.store == store):
                has_placement = service.settings.pop("deploy.placement", None)
                if has_placement or node not in service.nodes(self.world):
                    service.node, stack.is_settled = 0, False
            stack.before = copy.deepcopy(stack.services)
            if any(service.store == store for service in stack.services.values()):
                stack.settle()

    def may_stay(self, service, output):
        """Return whether a move is refused for a reason that the story knows too."""
        if "there is no service" in output:
            is_homeless = (service.number, service.store) in self.ledger.homeless
            is_follower = service.is_job or (service.reads and not service.is_frozen)
            return is_homeless or is_follower or service.storage in ("none", "memory")
        if service.storage == "device":
            return "device" in output
        has_homeless_user = any(store == service.store for _, store in self.ledger.homeless)
        return has_homeless_user and bool(_HELD_BY_OTHERS.search(output))

    def outage(self, service, choice):
        """Deploy while a node is down, if possible the service's, and again when it is back."""
        for other in self.witness.stacks:
            other.before = copy.deepcopy(other.services)
            self._adopt(other)
        workers = [node for node in self.world.hosts if node > 1]  # The first has the registry.
        if not workers or self.foreign & self._task_names():
            self._deploy()  # A task from docker_stack may still have an anonymous volume.
            return
        used = [node for node in workers if node in self.ledger.copies[service.store]]
        node = (used or workers)[choice // 5 % len(used or workers)]
        target, newcomer = self._edit_for_outage(service, choice % 5)
        target.write()
        for task in (task for task in self.witness.tasks if task.node == node):
            self.ledger.crash(task)
        with self.world.without(node):
            self.ledger.disturb()
            self._deploy_without(node, target, newcomer)
        if not target.services:
            self.witness.stacks.remove(target)
        for other in self.witness.stacks:
            other.is_settled = False
            self.ledger.disturb()
            other.before = copy.deepcopy(other.services)
            other.deploy()

    def _edit_for_outage(self, service, choice):
        """Edit some files, and return their stack with the name of a new single replica, or ""."""
        stack, has_room = self.stack, len(self.witness.stacks) < 3
        can_share = service.storage in _OF_SEVERAL_STACKS
        if choice == 0 and has_room:
            stack = self._new_stack(f"{self.world.stack}-{next(self.numbers)}")
            self._create(stack, Kind())
            return stack, ""
        if choice == 1 and has_room and can_share:
            stack = self._new_stack(f"{self.world.stack}-{next(self.numbers)}")
            companion = self._join(stack, self._companion(service, 1))
            return stack, f"s{companion.number}{self.world.name_suffix}"
        if choice in (1, 2) and service.storage in (*VOLUMES, "folder"):
            self._remove(stack)
            service.mode, service.replicas, service.node = "replicated", 1, 0
            service.settings, service.reads, service.is_frozen = {}, False, False
            return stack, self._rename(0)
        if choice == 3:
            name = self._rename(0)
            return stack, name if service.is_single and not service.reads else ""
        service.settings["environment.LEVEL"] = f"outage {next(self.numbers)}"
        return stack, ""

    def _deploy_without(self, node, stack, newcomer):
        services, specs = list(stack.services.values()), stack.specs()
        needs_node = any(node in self.ledger.copies[s.store] or s.node == node for s in services)
        result = stack.insist(*stack.command(timeout=20 if needs_node else 180), "--prune")
        assert not result.code or needs_node or stack.may_refuse(result.output), "it needs no node"
        self.witness.look()
        if newcomer and (service := stack.services[newcomer]).storage in (*VOLUMES, "folder"):
            is_given_up = self.ledger.is_disposable(service.store)
            had_rows = node in self.ledger.copies[service.store] and not is_given_up
            for task in stack.tasks_of(newcomer) if had_rows else ():
                assert self.ledger.durable.intersection(task.rows), "it has started empty"
        if result.code and self.edit.follows and self._start_without(node, stack, result.output):
            result = stack.insist(*stack.command(timeout=20), "--prune")
            self.witness.look()
            assert not result.code or len(services) > 1, "it does not start without the data"
        if result.code and stack.specs() == specs:
            stack.services = copy.deepcopy(stack.before)
        else:
            assert "nothing was changed" not in result.output, "a refusal has changed a service"
        self.witness.counts["waited"] += bool(result.code)

    def _start_without(self, node, stack, output):
        """Give up the data on a node that is down, if a hint says how and one service uses it."""
        for way in ways_in(output[output.rindex("error: ") :]):
            words = way.steps[0].arguments[0].split() if "start without" in way.text else []
            service = words and stack.services.get(words[2].removeprefix(stack.full("")))
            is_free = service and not service.node and not service.settings.get("deploy.placement")
            if is_free and self._is_only_user(service):
                command = [self.world.hosts[1] if word == "NODE" else word for word in words]
                assert self.witness.run(stack.folder, *command, "--yes").code == 0
                self.witness.counts["hint start_without"] += 1
                self.ledger.give_up(service)
                return True
        return False

    # Helpers

    def _is_only_user(self, service):
        services = (other for stack in self.witness.stacks for other in stack.services.values())
        tasks = (t for t in self.witness.tasks if t.environment["STORE"] == service.store)
        numbers = {int(task.environment["NUMBER"]) for task in tasks}
        numbers.update(other.number for other in services if other.store == service.store)
        return numbers == {service.number}

    def _deploy(self, **options):
        """Deploy the files. A careful user first corrects them as a dry run advises."""
        is_careful = self.edit.follows and self.edit.follows % 2 == 0
        services = copy.deepcopy(self.stack.services)
        problem = is_careful and Reader(self, self.stack.preview(**options)).prevent()
        if services != self.stack.services:  # A new name alone would not need --prune.
            options["prunes"] = True
        result = self.stack.deploy(self.edit, **options)
        assert not problem or problem not in result.output, "the advice has not avoided the loss"

    def _adopt(self, stack=None):
        """Settle a stack, and give it homes if docker_stack has deployed it."""
        stack = stack or self.stack
        stack.is_settled &= stack.files != {None}
        stack.settle()

    def _give_home(self):
        """Deploy a service that has no home yet, whose constraints may keep it from its data."""
        stack = self.stack
        if any(task.name in self.foreign for task in stack.tasks_of(self.name)):
            # Only an update gives an anonymous volume a name.
            stack.services[self.name].settings["environment.LEVEL"] = "adopted"
            stack.is_settled = False
        elif self._is_deployed():
            return
        stack.settle()
        stack.before = copy.deepcopy(stack.services)

    def _is_deployed(self):
        return self.stack.full(self.name) in self.stack.specs()

    def _task_names(self):
        specs = self.witness.specs()
        return {task.name for task in self.witness.tasks if task.service in specs}

    def _new_stack(self, name):
        self.witness.stacks.append(Stack(self.witness, name, self.folder / name))
        return self.witness.stacks[-1]

    def _remove(self, stack):
        assert stack.insist("rm", "--yes").code == 0
        self.witness.look()
        assert not any(task.service.startswith(stack.full("")) for task in self.witness.tasks)
        stack.releases.clear()
        stack.is_settled = False

    def _rename(self, choice):
        return self.give_new_name(self.stack, self.name, choice)

    def give_new_name(self, stack, old, choice):
        new = f"{'az'[choice % 2]}{next(self.numbers)}{self.world.name_suffix}"
        stack.services = {new if name == old else name: s for name, s in stack.services.items()}
        self.witness.former_names[stack.full(new)] = stack.full(old)
        if stack.full(old) in self.ledger.outdated:
            self.ledger.outdated.add(stack.full(new))
        return new

    def _create(self, stack, kind):
        """Add a service with new data to a stack, and prepare what has to be on the nodes."""
        number = next(self.numbers)
        service = Service(number, f"d{number}", **asdict(kind), by_path=kind.storage == "path")
        service.node = self._on_cluster(service.node)
        name, nodes = service.volume_name(self.world, stack.name), service.nodes(self.world)
        has_one_place = len(nodes) == 1 or kind.storage in ("folder", "seeded")
        if kind.replicas > 1 and has_one_place:
            service.label = "shared"
        if kind.storage == "bound":
            service.device = self.new_device(service.store)
        if kind.storage == "disk":
            self.world.create_disk(service.disk(self.world))
        for node in self.world.hosts if kind.storage == "path" else ():
            self.world.create_volume(node, name)
        if kind.storage in ("external", "path"):
            node, row = nodes[number % len(nodes)], f"ack-{name}"
            self.world.create_volume(node, name, row)
            self.ledger.add(service.store, node, row)
        return self._join(stack, service)

    def _join(self, stack, service):
        stack.services[f"s{service.number}{self.world.name_suffix}"] = service
        return service

    def _check_start(self, services, result):
        for service in services if result.code == 0 else ():
            if service.storage == "missing":
                name = service.volume_name(self.world, self.stack.name)
                assert name in self.witness.created, "no node had the volume"

    def _on_cluster(self, node):
        """Return a constraint's node, or 0 if the cluster is too small for that constraint."""
        return node if len(self.world.hosts) >= max(abs(node), 2) else 0

    def new_device(self, store):
        device = f"/srv/{self.world.stack}-{store}/{next(self.numbers)}"
        self.world.create_folder(device)
        return device

    def _publish(self, image):
        self.witness.publish(image)
        for other in self.witness.stacks:
            other.is_settled &= other is self.stack  # Its next deployment may get the new build.
