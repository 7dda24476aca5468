"""The edits of a story in which a disk vanishes or fills up."""

import copy
import re
import shlex
from dataclasses import replace

from tests.edits.plots import Kind

_NEXT = re.compile(r"^next:\n +provision (?:--cluster \S+ )?(.+?)(?:  |$)", re.MULTILINE)
_MOST_REPAIRS = 4


class DiskFaults:
    """A part of ``Story``."""

    def lose_disk(self, service, choice):
        """Start a service without its disk, run a command, and follow `status` once it is back."""
        service, stack = self._service_on_disk(service), self.stack
        (task,) = stack.tasks_of(self.name)
        mount = service.disk(self.world)
        with self.world.without_disk(task, mount):
            self.ledger.crash(task)
            assert mount in self._complaints(), "status does not name the disk"
            self._act_without_disk(task.node, choice % 5)
        for _ in range(_MOST_REPAIRS):
            if complaints := self._complaints():
                self.witness.counts["hint status"] += 1
                self.witness.run(stack.folder, *shlex.split(_NEXT.search(complaints)[1]))
                self.world.await_restart(stack.full(self.name))
            else:
                break
        else:
            raise AssertionError("the advice of status has not helped")
        stack.is_settled = False
        assert stack.deploy().code == 0, "the disk is back, but the files are refused"

    def _service_on_disk(self, service):
        """Return a new service with a disk of its own in a new stack, or this one if it has one."""
        is_alone = self._is_only_user(service)
        has_home = service.is_single and (service.number, service.store) not in self.ledger.homeless
        if service.storage == "disk" and is_alone and has_home and not service.reads:
            self._adopt()
        else:
            self.stack = self._new_stack(f"{self.world.stack}-{next(self.numbers)}")
            kind = replace(Kind("disk"), closes_files=service.closes_files, saves=service.saves)
            service = self._create(self.stack, kind)
            self.name = f"s{service.number}{self.world.name_suffix}"
            assert self.stack.deploy().code == 0
        self.stack.before = copy.deepcopy(self.stack.services)
        return service

    def _complaints(self):
        """Return the failures of `status` with its advice, if they mention the service."""
        _, output = self.witness.run(self.stack.folder, "status")
        failures = output.partition("FAIL")[2]
        return failures if re.search(rf"{self.stack.full(self.name)}\b", failures) else ""

    def _act_without_disk(self, node, choice):
        """Run a command, or none. It must not take the empty folder for the data."""
        stack, name = self.stack, self.name
        others = [host for other, host in self.world.hosts.items() if other != node]
        if choice == 0:
            return
        if choice == 1 and others:
            move = ("cluster", "home", stack.full(name), "--move", f"--node={others[0]}", "--yes")
            assert self.witness.run(stack.folder, *move).code, "an empty folder has moved"
            return
        if choice == 2:
            self.name = self._rename(0)
        elif choice == 3:
            assert stack.run("rm", "--yes").code == 0
            stack.releases.clear()
        else:
            stack.services[name].settings["environment.LEVEL"] = f"lost {next(self.numbers)}"
        stack.write()
        code, output = stack.run(*stack.command(timeout=20), "--prune")
        assert code, "it is deployed without its data"
        if "nothing was changed" in output:
            stack.services, self.name = copy.deepcopy(stack.before), name

    def fill_disk(self, service, choice):
        """Let a move or a deployment meet full disks, and repeat it when they have room again."""
        self._adopt()
        stack, used = self.stack, {task.node for task in self.stack.tasks_of(self.name)}
        stack.before = copy.deepcopy(stack.services)
        if choice % 3:
            command, node = self._move_command(choice)
            with self.world.full([node]):
                code, _ = self.witness.run(stack.folder, *command)
            self.witness.look()
            if not code:
                self.ledger.copies[service.store].add(node)
            elif service.is_single and used and not service.reads:
                assert stack.tasks_of(self.name), "the failed move has left the service stopped"
            self.move(service, choice)
            return
        self._rename(choice)
        stack.write()
        with self.world.full(list(self.world.hosts)):
            code, _ = stack.run(*stack.command(timeout=20), "--prune")
        self.witness.look()
        self.witness.counts["full"] += bool(code)
        self._deploy(prunes=True)
