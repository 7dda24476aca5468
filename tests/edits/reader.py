"""Follow the advice of a deployment as a user would, who knows what the edit was meant to do."""

import copy
import re
import shlex
from functools import partial

from tests.edits.advice import ways_in
from tests.edits.stack import Stuck

_MOST_WAYS = 3
"""The number of ways that are taken in a row. One can lead to the advice for the next."""

_IN_TIME = ("name_volume", "constrain")
"""The steps that avoid a loss if they are taken before the deployment that is refused for it."""


class Reader:
    """A user who has read the output of ``attempt``, and deploys again.

    Each method that ``advice.STEPS`` names returns a function that takes the step, or None if the
    step does not suit. ``way`` is the way that it belongs to, and ``service`` the one with the
    problem.
    """

    def __init__(self, story, attempt):
        self.story, self.attempt, self.stack = story, attempt, attempt.stack
        self.witness, self.world, self.ledger = story.witness, story.world, story.ledger
        self.choice, self.prunes, self.files = story.edit.follows, attempt.prunes, attempt.files
        self.accepts = False

    def follow(self, edit):
        """Take one way after another. Each has to end the problem for which it was offered."""
        stack = self.stack
        for _ in range(_MOST_WAYS):
            present = stack.services
            if not self.attempt.result.code:
                stack.before = copy.deepcopy(present)
            stack.services = copy.deepcopy(self.attempt.services)
            try:
                way = self._take_one(ways_in(self.attempt.result.output))
            except Stuck:
                way = None
            if not way:
                stack.services = present
                return
            self.witness.counts["overcome"] += bool(self.attempt.result.code)
            stack.is_settled |= bool(self.files)  # --prune would remove the other files' services.
            result = stack.deploy(
                edit, prunes=self.prunes, files=self.files, insists=False, accepts=self.accepts
            )
            stack.is_settled &= not self.files
            if result.code is None:
                return
            repeated = ways_in(result.output)
            assert way not in repeated, f"this has not helped: {way.text}"
            self.attempt = self.witness.attempt
            self.accepts &= bool(result.code)  # Consent is for one deployment.

    def prevent(self):
        """Edit the files as the attempt, which was a dry run, advises. Return the problem or ""."""
        ways = ways_in(self.attempt.result.output)
        way = self._take_one([way for way in ways if way.steps[0].name in _IN_TIME])
        # The other replicas still lose their own files.
        return way.details if way and self.service.is_single else ""

    def _take_one(self, ways):
        """Take the steps of a way that suits, and return it. A rename is finished first."""
        suitable = []
        for self.way in ways:
            self.name, self.service = self._named_service()
            actions = [getattr(self, step.name)(*step.arguments) for step in self.way.steps]
            if all(actions) and self._meets_condition():
                suitable.append((self.way, actions, self._is_rename()))
        if not suitable:
            return None
        suitable = [entry for entry in suitable if entry[2]] or suitable
        way, actions, _ = suitable[self.choice // 2 % len(suitable)]
        self.way = way
        self.name, self.service = self._named_service()
        self.witness.log.append(f"follows: {way.text}")
        self.witness.counts.update(["followed", *(f"hint {step.name}" for step in way.steps)])
        for action in actions:
            action()
        return way

    def _named_service(self):
        """Return the name and the service in the files that the problem mentions first."""
        prefix = re.escape(self.stack.full(""))
        if self.way.details.count("\n") > 1 and "without some of its files" in self.way.problem:
            return "", None  # The hint does not say which of several losses a way is for.
        for name in re.findall(rf"service {prefix}(\w+)", self.way.problem + self.way.details):
            if name in self.stack.services:
                return name, self.stack.services[name]
        return "", None

    def _is_rename(self):
        """Return whether the problem is that the service would write beside its former self."""
        other = re.search(r"beside service ([\w-]+)", self.way.problem)
        return bool(other) and self.witness.former_names.get(self.stack.full(self.name)) == other[1]

    def _meets_condition(self):
        """Return whether the way is for a rename exactly if the edit is one."""
        text = self.way.text
        stops_other_first = "docker service" in text and " first" in text
        is_for_rename = "if this is a rename" in text or stops_other_first
        return is_for_rename == self._is_rename()

    # Commands

    def run(self, line):
        words = shlex.split(line)
        if words[:2] == ["docker", "service"]:
            return partial(self._run, words)
        if words[:2] != ["cluster", "home"] or not self.service or "start without" in self.way.text:
            return None  # The edits ``fail`` and ``outage`` run the others.
        if "--move" in words:
            nodes = self._permitted(self.world.hosts)
            return partial(self._move, self.service, words, nodes) if nodes else None
        nodes = self._permitted(self._listed_nodes(self.way.details))
        # Nobody chooses a node that lacks a volume, or the rows which another one has.
        for source in set(re.findall(r"^  (\S+) on ", self.way.details, re.MULTILINE)):
            listed = (line for line in self.way.details.splitlines() if f"  {source} on " in line)
            holders = self._listed_nodes("\n".join(listed))
            nodes = [node for node in nodes if node in holders]
        nodes = [node for node in nodes if self.ledger.is_complete(self.service.store, node)]
        return partial(self._choose, self.service, words, nodes) if nodes else None

    def _permitted(self, nodes):
        service = self.service
        if not service.node and "manager" in str(service.settings.get("deploy.placement")):
            return [node for node in nodes if node == 1]
        return [node for node in nodes if node in service.nodes(self.world)]

    def _listed_nodes(self, text):
        return [node for node, host in self.world.hosts.items() if re.search(rf"{host}\b", text)]

    def _completed(self, words, nodes):
        """Return a command with a node in the place of NODE and with consent, and that node."""
        node = (self._listed_nodes(words[-1]) or [nodes[self.choice % len(nodes)]])[0]
        return [*words[:-1], self.world.hosts[node], "--yes"], node

    def _run(self, words):
        assert self.witness.run(self.stack.folder, *words).code == 0, "the advised command fails"
        if "scale" in words:
            self.stack.is_settled = False

    def _move(self, service, words, nodes):
        command, node = self._completed(words, nodes)
        if not self.story.move_data(self.stack, service, command, node):
            raise Stuck
        self.stack.is_settled = False
        self.story.allow(service.store, node)

    def _choose(self, service, words, nodes):
        command, node = self._completed(words, nodes)
        with self.world.alone():
            code, output = self.witness.run(self.stack.folder, *command)
        if code:
            assert self.story.may_stay(service, output), "the advised command fails"
            raise Stuck
        self.ledger.choose(service, node)

    def create_volume(self, command):
        return partial(self.witness.create_volume, self.stack.folder, command)

    def remove_service(self):
        def remove(name):
            self._adopt_mode()
            self._run(["docker", "service", "rm", name])
            self.world.await_stop(name)

        return partial(remove, self.stack.full(self.name)) if self._has_named_data() else None

    # Options

    def accept(self):
        return partial(setattr, self, "accepts", True)

    def prune(self):
        return partial(setattr, self, "prunes", True)

    def keep_in_files(self):
        return partial(setattr, self, "files", None) if self.files else None

    # Edits of the files

    def label(self, value):
        is_data = self.service and self.service.saves and value == "disposable"
        return None if is_data else self._setter(label=value)

    def constrain(self):
        nodes = self._listed_nodes(self.way.details)
        has_one_node = len(nodes) == 1 and len(self.world.hosts) > 1
        return self._setter(node=nodes[0]) if has_one_node else None

    def undo(self):
        def undo():
            self.stack.services = copy.deepcopy(self.attempt.before)

        # The edit that has caused the problem is an earlier one if the stack was not settled.
        return undo if self.attempt.before and self.attempt.was_settled else None

    def renew(self, target):
        def renew(name, service, problem):
            self.ledger.accept(problem)
            service.renews = target
            self.ledger.outdated.discard(name)

        if not self.service or self.service.storage != "program":
            return None  # Its files there are data.
        return partial(renew, self.stack.full(self.name), self.service, self.way.problem)

    def name_volume(self):
        service = self.service
        if not service or service.storage not in ("anonymous", "below", "above", "beside"):
            return None

        def name():
            if service.storage != "anonymous":
                service.layout, service.former = service.storage, service.store
                service.store = f"d{next(self.witness.numbers)}"
            service.storage = "named"
            self.ledger.given_names[service.number] = service.store

        return name

    def rename_volume(self):
        store = re.match(r"volume \S+[-_](d\d+) ", self.way.problem)
        own = [s for s in self.stack.services.values() if store and s.store == store[1]]
        others = [s for stack in self.witness.stacks for s in stack.services.values()]
        if not own or self.files or len(own) < sum(s.store == store[1] for s in others):
            return None  # The volume is not only in these files.

        def rename():
            new = f"d{next(self.witness.numbers)}"
            device = any(service.device for service in own) and self.story.new_device(new)
            for service in own:
                service.store, service.device, service.by_path = new, device or "", False

        return rename

    def rename_service(self):
        def rename(name):
            self._adopt_mode()
            self.story.give_new_name(self.stack, name, self.choice)
            self.prunes = True

        return partial(rename, self.name) if self._has_named_data() else None

    def _adopt_mode(self):
        """Note that the mode in a service's settings is no longer refused."""
        self.service.mode, self.service.replicas = self.service.settings.pop("deploy.mode"), 1

    def _has_named_data(self):
        return self.service and self.service.storage not in ("anonymous", "below", "above")

    def _setter(self, **values):
        return partial(vars(self.service).update, values) if self.service else None
