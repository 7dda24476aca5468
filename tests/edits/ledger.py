"""The oracle for data. It reads rows in tasks and on disks, and asks provision nothing.

Its rules, from the strictest:

1. A row in a named volume or a folder never vanishes from the disks.
2. A row of a service with a home is seen by each task that is tied to that data.
3. A service goes on seeing each row that it has seen, unless the user has given that row up.

No warning excuses a lost row or a second writer. A user gives rows up with the label for disposable
data, by removing their service, or with --delete-volumes after a refusal has named their place.

A program that saves only when it stops has its new rows in memory. They count like any others,
unless it crashes. If its first file stays behind, which no plan can foresee, the command fails.

A task also runs the program of its image, unless a warning has said that it is not updated.
"""

import re
from collections import defaultdict
from dataclasses import dataclass

_UNSEEN = re.compile(r"no task sees these files.*((?:\n  .*)+)")
_FIRST_FILE = re.compile(r"of service ([\w-]+), which saved them only as it ended")
_OLD_PROGRAM = re.compile(r"warning: service (\S+) keeps .*program .*is not updated")
_UNNAMED = ("anonymous", "below", "above", "beside")


@dataclass
class Claim:
    """A service's right to see a row.

    Parameters:
        place: matches a text that says where the row is.
        store: the data that its file has named. A removed service may return with other data.
        read_from: the store of a reader, which leaves nothing behind if its file names another.
        job: the name of a job. Under another name it is a new one, because it runs again.
    """

    place: str
    store: str
    read_from: str = ""
    job: str = ""
    is_excused: bool = False
    was_removed: bool = False


class Ledger:
    """The rows that tasks have acknowledged.

    Attributes:
        rows: those of rule 2, by store.
        durable: those of rule 1.
        homeless: the pairs of a service's number and a store to which rule 2 does not apply.
        copies: the nodes on which each store was used.
        writers: the pairs of services that may write to the same files.
        outdated: the services that may run the program of an earlier image.
        given_names: the store that a service has given its anonymous volume, by its number.
    """

    def __init__(self):
        self.rows, self.durable, self.copies = defaultdict(set), set(), defaultdict(set)
        self.homeless, self.writers, self.given_names = set(), set(), {}
        self._at_home, self._claims, self._written = set(), defaultdict(dict), set()
        self._given_up, self._is_disturbed = [], False
        self.outdated, self._disposable = set(), set()
        self._unsaved, self._seen, self._awaited = defaultdict(set), {}, {}

    def add(self, store, node, row):
        """Note a row that a volume has before its first service."""
        self._written.add(row)
        self.durable.add(row)
        self.rows[store].add(row)
        self.copies[store].add(node)
        self._seen[store, node] = {row}

    def expect(self, service):
        """Note whether the service of a file has to stay with its data."""
        pair = service.number, service.store
        is_follower = service.is_job or (service.reads and not service.is_frozen)
        is_constrained = service.node or "deploy.placement" in service.settings
        if service.label == "disposable":
            self._disposable.add(pair)
        is_per_task = service.storage == "beside" and service.replicas > 1
        if is_per_task or "global" in service.mode or pair in self._disposable:
            self.homeless.add(pair)
        elif (is_follower or service.reads) and is_constrained:
            self.homeless.add(pair)  # Its constraints outrank the home of data that is not its own.
        elif service.replicas > 1 and (is_follower or pair not in self._at_home):
            self.homeless.add(pair)

    def accept(self, losses):
        """Note that the user has read of some losses in a refusal, and added --delete-volumes."""
        self._given_up.append(losses)

    def hear(self, output, *, accepts_losses):
        """Note what a command that was no dry run says about programs and first files."""
        self.outdated.update(_OLD_PROGRAM.findall(output))
        unseen = "".join(_UNSEEN.findall(output)).strip()
        for line in unseen.splitlines():
            assert _FIRST_FILE.search(line), "the plan has not foreseen a loss"
        if not (unseen or accepts_losses):
            return
        self._given_up += filter(_FIRST_FILE.search, output.splitlines())
        for service in _FIRST_FILE.findall(output):
            own = (rows for task, rows in self._unsaved.items() if task.startswith(f"{service}."))
            left = set().union(*own)
            for rows in self.rows.values():
                rows.difference_update(left)

    def crash(self, task):
        """Forget the rows that a task has only in its memory."""
        lost = self._unsaved.pop(task.name, set())
        self.durable -= lost
        for rows in (*self.rows.values(), *self._seen.values()):
            rows.difference_update(lost)
        for claims in self._claims.values():
            for row in lost:
                claims.pop(row, None)

    def is_disposable(self, store):
        """Return whether a service has declared that it does not need the rows of a store."""
        return any(store == other for _, other in self._disposable)

    def is_complete(self, store, node):
        """Return whether a node's copy has all rows of rule 2."""
        return self.rows[store] <= self._seen.get((store, node), set())

    def choose(self, service, node):
        """Note that a user has chosen one node's copy for a service, and given up the others."""
        self._claims[service.number].clear()
        self.expect_back(service, [node])

    def give_up(self, service):
        """Note that a user does without the rows that a service has. They stay on the disks."""
        self._claims[service.number].clear()
        self.rows[service.store].clear()

    def expect_back(self, service, nodes):
        """Require that a service's next tasks see the rows that were last seen on some nodes."""
        rows = (self._seen.get((service.store, node), ()) for node in nodes)
        self._awaited[service.number, service.store] = self.durable.intersection(set().union(*rows))

    def disturb(self):
        """Suspend rule 3 after a crash or a failed command: Swarm then moves tasks by itself."""
        self._is_disturbed = True

    def calm(self):
        self._is_disturbed = False

    def check(self, sight, specs):
        """Judge what the tasks saw, and acknowledge what those of ``specs`` have written."""
        assert not self.durable - sight.stored, "rows are gone"
        for pair in sight.overlaps:
            services = tuple(name.partition(".")[0] for name in pair)
            assert services in self.writers, f"two writers: {pair}"
        self._note_lone_followers(specs)
        for task in sight.tasks:
            is_current = task.program in ("", task.version)
            assert is_current or task.service in self.outdated, f"{task.name} runs an old program"
            if _has_lasting_data(task) and _pair(task.environment) not in self.homeless:
                missing = self._due(task, self.rows[task.environment["STORE"]]) - set(task.rows)
                assert not missing, f"{task.name} on node {task.node} lacks rows"
        tasks = [task for task in sight.tasks if task.service in specs]
        self._check_awaited(tasks)
        self._check_claims(tasks, specs)
        for task in tasks:
            self._acknowledge(task)

    def _due(self, task, rows):
        """Return the rows without those that other services may still have in their memory."""
        own = f"saved-{task.environment['NUMBER']}-"
        others = (row for rows in self._unsaved.values() for row in rows)
        return rows.difference(row for row in others if not row.startswith(own))

    def _check_awaited(self, tasks):
        awaited, self._awaited = self._awaited, {}
        for pair, rows in awaited.items() if not self._is_disturbed else ():
            if own := [task for task in tasks if _pair(task.environment) == pair]:
                missing = self._due(own[0], rows).difference(*(task.rows for task in own))
                assert not missing, f"{own[0].service} lacks the rows that a hint has promised"

    def _note_lone_followers(self, specs):
        environments = list(map(environment_of, specs.values()))
        followers = {_pair(e) for e in environments if "JOB" in e or _is_reader(e)}
        leaders = set(map(_pair, environments)) - followers - self.homeless
        stores = {store for _, store in leaders}
        self.homeless |= {pair for pair in followers if pair[1] not in stores}

    def _check_claims(self, tasks, specs):
        """Check rule 3."""
        deployed = {_pair(environment_of(spec))[0] for spec in specs.values()}
        given_up, self._given_up = "\n".join(self._given_up), []
        seen = {row for task in tasks for row in task.visible}
        for number, claims in self._claims.items():
            own = [task for task in tasks if _pair(task.environment)[0] == number]
            visible = {row for task in own for row in task.visible}
            stores = {task.environment["STORE"] for task in own}
            # The constraints of a reader outrank the home of data that is not its own.
            is_free = any(
                _is_reader(task.environment) and _pair(task.environment) in self.homeless
                for task in own
            )
            given_name = self.given_names.get(number)
            has_left_given_name = given_name and re.search(rf"_{given_name}\b", given_up)
            is_disposable = any((number, store) in self._disposable for store in stores)
            for row, claim in list(claims.items()):
                is_gone = number not in deployed or bool(claim.job and claim.job not in specs)
                claim.was_removed |= is_gone
                # A removed service leaves nothing behind that the others go on seeing.
                is_removed = is_gone and (row not in self.durable or row in seen)
                is_accepted = re.search(claim.place, given_up) or has_left_given_name
                has_other_data = (claim.read_from or claim.was_removed) and stores - {claim.store}
                if self._is_disturbed or is_removed or is_accepted:
                    claim.is_excused = True
                if has_other_data or is_free or is_disposable:
                    claim.is_excused = True
                if row in visible:
                    claim.is_excused = claim.was_removed = False
                elif own:
                    problem = f"{own[0].service} has left rows in {claim.place} without consent"
                    assert claim.is_excused, problem
                    del claims[row]

    def _acknowledge(self, task):
        number, store = pair = _pair(task.environment)
        if not _has_lasting_data(task):
            return
        self.copies[store].add(task.node)
        read_from = store if "READS" in task.environment else ""
        place = _place(task.environment)
        if task.environment["STORAGE"] in _UNNAMED and number in self.given_names:
            place += rf"|_{self.given_names[number]}\b"  # A rollback keeps that volume.
        self._seen[store, task.node] = {*self._written.intersection(task.rows), task.written} - {""}
        for row in self._seen[store, task.node]:
            self._claims[number][row] = Claim(place, store, read_from, task.service * task.is_job)
        if not task.written:
            return
        self._written.add(task.written)
        if "SAVES" in task.environment:
            self._unsaved[task.name].add(task.written)
        if pair not in self.homeless:
            self._at_home.add(pair)
            self.rows[store].add(task.written)
        if pair not in self.homeless or task.environment["STORAGE"] not in _UNNAMED:
            self.durable.add(task.written)


def environment_of(spec):
    return dict(text.partition("=")[::2] for text in spec["TaskTemplate"]["ContainerSpec"]["Env"])


def _has_lasting_data(task):
    return task.environment["DATA"] and task.environment["STORAGE"] != "memory"


def _is_reader(environment):
    """Return whether a service reads the data of others."""
    return "READS" in environment and "FROZEN" not in environment


def _pair(environment):
    return int(environment["NUMBER"]), environment["STORE"]


def _place(environment):
    """Return a pattern for a volume or folder, or for an anonymous volume's target or new name."""
    if _is_reader(environment) or environment["STORAGE"] not in _UNNAMED:
        return rf"[-_/]{environment['STORE']}\b"
    target = environment["DATA"]
    return rf"(?<![\w/]){target}(?![\w/])|_{target[1:].replace('/', '-')}-[0-9a-f]{{6}}"
