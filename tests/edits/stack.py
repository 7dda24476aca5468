"""Run the commands of a story, and check what each of them promises, whatever was edited."""

import copy
import itertools
import re
from collections import Counter
from typing import NamedTuple

from provision.stacks.releases import History
from tests.edits import project
from tests.edits.advice import ways_in
from tests.edits.ledger import Ledger, environment_of
from tests.edits.plots import Edit

CALM = Edit("settle")
"""An edit whose commands are not killed."""

_THOROUGH = 3
"""Every third deployment has a dry run before it and a repetition after it, which cost as much."""

_REFUSALS = re.compile(
    "cannot change the mode|constraints of service .* exclude|does not allow|has no release"
    "|unclear whether|would come back beside"
)

_LOSS = "would go on without some of its files"
_PROGRAM = "would keep running the earlier image's program"
_INSISTING = ("accept", "create_volume")
"""The steps that let refused files be deployed as they are."""


class Result(NamedTuple):
    """How a command has ended. The code of a killed one is None."""

    code: int | None
    output: str


class Attempt(NamedTuple):
    """A deployment, with the services of the files before and after their edit."""

    stack: Stack
    before: dict
    services: dict
    prunes: bool
    files: list[str] | None
    result: Result
    was_settled: bool


class Stuck(Exception):
    """A stack's files are rightly refused, so an edit that needs them deployed is left out."""


class Witness:
    """What the stacks of a story have in common.

    Attributes:
        tasks: those that ran at the last look.
        images: the present version of each image.
        counts: the numbers of actions and of their outcomes.
        attempt: the last deployment of the present edit that has run to its end.
        created: the external volumes that the user has created after a refusal.
        former_names: the name that each renamed service had last.
    """

    def __init__(self, world):
        self.world, self.ledger, self.numbers = world, Ledger(), itertools.count(1)
        self.stacks, self.tasks, self.images = [], [], {}
        self.log, self.counts = [], Counter()
        self.attempt, self.former_names, self.created = None, {}, set()
        self._refused_losses = ""

    def run(self, folder, *arguments, kill=0):
        result = Result(*self.world.run(folder, list(arguments), kill))
        self.log.append(f"$ {' '.join(arguments)}\n{result.output}=> {result.code}")
        accepts_losses = "--delete-volumes" in arguments
        if _LOSS in result.output:
            self._refused_losses = ways_in(result.output)[-1].details
        if accepts_losses and "--check" not in arguments:
            self.ledger.accept(self._refused_losses)
        if "--check" not in arguments:
            self.ledger.hear(result.output, accepts_losses=accepts_losses)
        if result.code is None:
            self.counts["killed"] += 1
            self.ledger.disturb()
        else:
            ways_in(result.output)  # It fails for advice that no story can follow.
        return result

    def look(self):
        specs, sight = self.specs(), self.world.look()
        self.log.append(f"tasks: {', '.join(f'{t.service} on {t.node}' for t in sight.tasks)}")
        self.tasks = [task for task in sight.tasks if not task.is_job]
        self.ledger.check(sight, specs)
        self.counts["rows"] += sum(bool(task.written) for task in sight.tasks)

    def specs(self, prefix=""):
        """Return the services of the story, or those with a prefix. Every manager has to answer."""
        *_, rows = (engine.get("/services") for engine in self.world.managers)
        specs = (row["Spec"] for row in rows)
        return {s["Name"]: s for s in specs if s["Name"].startswith(prefix or self.world.stack)}

    def create_volume(self, folder, command):
        """Run the command of a hint that creates an external volume."""
        assert self.run(folder, *command.split()).code == 0, "the advised command fails"
        self.created.add(command.split()[-1])

    def publish(self, image):
        self.images[image] = f"v{next(self.numbers)}"
        self.world.publish(image, self.images[image])


class Stack:
    """A stack with its files.

    Attributes:
        before: the services before the present edit, to which a refusal returns.
        is_settled: the services are deployed as the files have them.
        files: each list of files with which it was deployed. None stands for docker_stack.
    """

    def __init__(self, witness, name, folder):
        self.witness, self.world, self.ledger = witness, witness.world, witness.ledger
        self.name, self.folder = name, folder
        self.services, self.before, self.version, self.releases = {}, {}, 0, {}
        self.is_settled, self.files = True, set()
        self._turns = itertools.count()

    def full(self, name):
        return f"{self.name}_{name}"

    def specs(self):
        return self.witness.specs(self.full(""))

    def tasks_of(self, name):
        return [task for task in self.witness.tasks if task.service == self.full(name)]

    def versions(self):
        specs = self.specs()
        return {(t.service, t.version) for t in self.witness.tasks if t.service in specs}

    def history(self):
        return History(self.world.managers[0], self.name)

    def run(self, verb, *options, kill=0):
        return self.witness.run(self.folder, "deploy", verb, self.name, *options, kill=kill)

    def insist(self, verb, *options):
        """Run a command, and again with --delete-volumes if it is refused without that."""
        specs = self.specs()
        result = self.run(verb, *options)
        if _LOSS in result.output:
            assert self.specs() == specs, "a refusal has changed a service"
            self.witness.counts["accepted"] += 1
            result = self.run(verb, *options, "--delete-volumes")
        if "no task sees" in result.output:  # The ledger has checked that these are first files.
            result = self.run(verb, *options)
        return result

    def kill(self, edit, *command):
        self.run(*command, kill=edit.kill)
        self.is_settled = False
        self.witness.look()

    def write(self):
        for service in self.services.values():
            if service.replicas > 1 and service.settings.get("ports") == ["$PORT:80"]:
                del service.settings["ports"]  # One node has room for only one of them.
            if (image := service.image(self.world)) not in self.witness.images:
                self.witness.publish(image)
            self.ledger.expect(service)
        project.write(self.folder, self.world, self.name, self.services, self.version)
        self._note_writers()

    def _note_writers(self):
        """Allow the services of one stack to write to a store at once, and others with a label.

        A service and its former name never may.
        """
        own = [(self.full(name), service) for name, service in self.services.items()]
        stores = {name: service.store for name, service in own}
        for stack in self.witness.stacks:
            stores |= {stack.full(name): service.store for name, service in stack.services.items()}
        labeled = {name for name, service in own if service.label}
        for stack in self.witness.stacks:
            labeled |= {stack.full(name) for name, other in stack.services.items() if other.label}
        for task in self.witness.tasks:
            if not task.service.startswith(self.full("")):
                stores[task.service] = task.environment["STORE"]
        for (name, service), other in itertools.product(own, stores):
            is_homeless = (service.number, service.store) in self.ledger.homeless
            is_many = bool(service.label) or is_homeless or service.storage == "memory"
            is_former_self = self.witness.former_names.get(name) == other
            is_invited = other.startswith(self.full("")) or bool({name, other} & labeled)
            may_write = is_many if name == other else is_invited and not is_former_self
            if service.store == stores[other] and may_write:
                self.ledger.writers |= {(name, other), (other, name)}
        for name, service in own:
            if service.storage == "memory" and name in self.witness.former_names:  # It is no data.
                self.ledger.writers.add((self.witness.former_names[name], name))

    def command(self, files=None, timeout=180):
        """Return the arguments that deploy some of the files, or all."""
        files = files or project.file_names(self.services)
        self.files.add(tuple(files))
        options = [f"--compose-file={file}" for file in files] + ["--env-file=.env"]
        return "stack", f"--timeout={timeout}", *options * (files != [project.MAIN_FILE])

    def settle(self):
        """Finish what an earlier edit has left, for an edit whose own effect is to be seen."""
        if not self.is_settled and self.deploy().code:
            raise Stuck

    def preview(self, *, prunes=False):
        """Return a dry run of the files."""
        self.write()
        options = ["--prune"] * (prunes or not self.is_settled)
        return self._attempt(prunes, None, self.run(*self.command(), *options, "--check"))

    def _attempt(self, prunes, files, result):
        services = copy.deepcopy(self.services)
        return Attempt(self, self.before, services, prunes, files, result, self.is_settled)

    def deploy(self, edit=CALM, *, prunes=False, files=None, insists=None, accepts=False):
        """Deploy the files. A refusal takes the edit back.

        Parameters:
            insists: the user does what lets refused files be deployed as they are. The default is
                to do so unless a ``Reader`` chooses among the ways.
            accepts: the user adds --delete-volumes.
        """
        self.write()
        insists = not edit.follows if insists is None else insists
        self.witness.attempt, prunes = None, prunes or not self.is_settled
        command = (*self.command(files), *["--prune"] * prunes)
        full_command = (*command, *["--delete-volumes"] * accepts)
        specs, is_thorough = self.specs(), next(self._turns) % _THOROUGH == 0
        dry_run = self._dry_run(full_command, specs) if is_thorough or edit.kill else None
        if edit.kill and not dry_run.code:
            self.kill(edit, *full_command)
            if edit.goes_on:
                return Result(None, "")
            specs, dry_run = self.specs(), None
        result = self.run(*full_command)
        if "no task sees" in result.output:  # The ledger has checked that these are first files.
            result = self.run(*full_command)
        # A dry run pulls no image, so it cannot tell whether a program would be outdated.
        if dry_run and result.code and "pulling" in result.output and _PROGRAM in result.output:
            dry_run = None
        assert not dry_run or dry_run.code == result.code, "the dry run disagrees"
        self.witness.attempt = self._attempt(prunes, files, result)
        if not result.code:
            self._check_success()
            if is_thorough:
                specs = self.specs()
                assert self.run(*command, "--exit-on-change").code == 0, "a repetition changes more"
                assert self.specs() == specs
            return result

        assert self.may_refuse(result.output), "the deployment has failed"
        assert self.specs() == specs, "a refusal has changed a service"
        assert (dry_run or self._dry_run(full_command, specs)).code == result.code
        steps = [way.steps[0] for way in ways_in(result.output) if insists]
        for step in (step for step in steps if step.name in _INSISTING):
            if step.name == "create_volume":
                self.witness.create_volume(self.folder, *step.arguments)
            self.witness.counts["accepted"] += 1
            accepts |= step.name == "accept"
            return self.deploy(edit, prunes=prunes, files=files, insists=True, accepts=accepts)
        self.witness.counts["refused"] += 1
        self.services = copy.deepcopy(self.before)
        return result

    def _dry_run(self, command, specs):
        result = self.run(*command, "--check")
        assert self.specs() == specs, "a dry run has changed a service"
        return result

    def _check_success(self):
        self.is_settled = True
        self.witness.look()
        self.ledger.calm()
        specs = self.specs()
        assert specs.keys() == set(map(self.full, self.services)), "other services than the files'"
        for name, service in self.services.items():
            nodes = [task.node for task in self.tasks_of(name)]
            assert set(nodes) <= set(service.nodes(self.world)), "a constraint is ignored"
            if service.mode == "global" and "deploy.placement" not in service.settings:
                assert sorted(nodes) == service.nodes(self.world), "a node has no task, or two"
            elif service.mode == "replicated":
                assert len(nodes) == service.replicas, "a service has other tasks than replicas"
        outdated = self.ledger.outdated & specs.keys()
        release = copy.deepcopy((self.services, self.version, self.versions(), outdated))
        self.releases[self.history().current.number] = release

    def may_refuse(self, output):
        """Return whether a refusal is about the files, or about harm that the story sees too."""
        services = self.services.values()
        if _LOSS in output:
            return not all(
                map(self._stays_with_its_data, ways_in(output)[-1].details.split("\n")[1:])
            )
        if other := re.search(r"would write to .* beside service ([\w-]+)", output):
            return environment_of(self.witness.specs()[other[1]])["STORE"] in self._stores()
        if "would write to the same files" in output:
            return any(service.replicas > 1 and not service.label for service in services)
        if "the external volume" in output:
            return any(service.storage in ("external", "missing") for service in services)
        if _PROGRAM in output:
            return any(service.storage == "program" for service in services)
        if re.search("several nodes have data|has data on .*, and .* is on", output):
            return any(len(nodes) > 1 for nodes in self.ledger.copies.values())
        return bool(_REFUSALS.search(output))

    def _stores(self):
        """Return the data of the services in the files, and in the releases."""
        versions = (self.services, *(release[0] for release in self.releases.values()))
        return {service.store for services in versions for service in services.values()}

    def _stays_with_its_data(self, loss):
        """Return whether the service of a loss has a home, and its file the same mounts as ever."""
        name = re.search(r"service ([\w-]+)", loss)[1]
        service, spec = self.services.get(name.removeprefix(self.full(""))), self.specs().get(name)
        if not service or not spec or "/logs" in loss or "logs-" in loss:
            return False
        variables = environment_of(spec)
        has_same_data = (variables["STORE"], variables["STORAGE"]) == (
            service.store,
            service.storage,
        )
        return has_same_data and (service.number, service.store) not in self.ledger.homeless
