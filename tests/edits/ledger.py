"""The oracle for data. It reads rows in tasks and on disks, and asks provision nothing.

Its rules, from the strictest:

1. A row in a named volume or a folder never vanishes from the disks.
2. A row of a service with a home is seen by each task that is tied to that data.
3. A service goes on seeing each row that it has seen, unless a warning has named the row's place.
"""

import re
from collections import defaultdict
from dataclasses import dataclass

_WARNING = re.compile(
    r"warning: .*(?:\n +.*)*"
    # An anonymous volume has got a name, or is left by `deploy rm` under that name.
    r"|Kept the files in .*|note: \S+-[0-9a-f]{6} of service \S+ stays behind"
)
_UNNAMED = ("anonymous", "below", "above", "beside")


@dataclass
class Claim:
    """A service's right to see a row.

    Parameters:
        place: matches a text that says where the row is.
        read_from: the store of a reader, which leaves nothing behind if its file names another.
    """

    place: str
    read_from: str = ""
    is_excused: bool = False


class Ledger:
    """The rows that tasks have acknowledged.

    Attributes:
        rows: those of rule 2, by store.
        durable: those of rule 1.
        homeless: the pairs of a service's number and a store to which rule 2 does not apply.
        copies: the nodes on which each store was used.
        writers: the pairs of services that may write to the same files.
    """

    def __init__(self):
        self.rows, self.durable, self.copies = defaultdict(set), set(), defaultdict(set)
        self.homeless, self.writers = set(), set()
        self._at_home, self._claims, self._written = set(), defaultdict(dict), set()
        self._warnings, self._is_disturbed = [], False

    def add(self, store, node, row):
        """Note a row that a volume has before its first service."""
        self._written.add(row)
        self.durable.add(row)
        self.rows[store].add(row)
        self.copies[store].add(node)

    def expect(self, service):
        """Note whether the service of a file has to stay with its data."""
        pair = service.number, service.store
        is_follower = service.is_job or service.reads
        if service.storage == "beside" or "global" in service.mode:
            self.homeless.add(pair)
        elif is_follower and (service.node or "deploy.placement" in service.settings):
            self.homeless.add(pair)  # Its constraints outrank the home of another service.
        elif service.replicas > 1 and (is_follower or pair not in self._at_home):
            self.homeless.add(pair)

    def hear(self, output):
        """Note the warnings of a command that was no dry run."""
        assert "no task sees" not in output, "the plan has not foreseen a loss"
        self._warnings += [w for w in _WARNING.findall(output) if "keeps its options" not in w]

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
            if task.environment["DATA"] and _pair(task.environment) not in self.homeless:
                missing = self.rows[task.environment["STORE"]] - set(task.rows)
                assert not missing, f"{task.name} on node {task.node} lacks rows"
        tasks = [task for task in sight.tasks if task.service in specs]
        self._check_claims(tasks, {_pair(_environment(spec))[0] for spec in specs.values()})
        for task in tasks:
            self._acknowledge(task)

    def _note_lone_followers(self, specs):
        environments = list(map(_environment, specs.values()))
        followers = {_pair(e) for e in environments if "JOB" in e or "READS" in e}
        leaders = set(map(_pair, environments)) - followers - self.homeless
        stores = {store for _, store in leaders}
        self.homeless |= {pair for pair in followers if pair[1] not in stores}

    def _check_claims(self, tasks, deployed):
        warnings, self._warnings = "\n".join(self._warnings), []
        for number, claims in self._claims.items():
            own = [task for task in tasks if _pair(task.environment)[0] == number]
            visible = {row for task in own for row in task.visible}
            stores = {task.environment["STORE"] for task in own}
            for row, claim in list(claims.items()):
                is_removed = number not in deployed and row not in self.durable
                is_named = re.search(claim.place, warnings)
                is_redirected = claim.read_from and stores - {claim.read_from}
                if self._is_disturbed or is_removed or is_named or is_redirected:
                    claim.is_excused = True
                if row in visible:
                    claim.is_excused = False
                elif own:
                    problem = f"{own[0].service} has left rows in {claim.place} without a warning"
                    assert claim.is_excused, problem
                    del claims[row]

    def _acknowledge(self, task):
        number, store = pair = _pair(task.environment)
        if not task.environment["DATA"]:
            return
        self.copies[store].add(task.node)
        read_from = store if "READS" in task.environment else ""
        for row in filter(None, [*self._written.intersection(task.rows), task.written]):
            self._claims[number][row] = Claim(_place(task.environment), read_from)
        if not task.written:
            return
        self._written.add(task.written)
        if pair not in self.homeless:
            self._at_home.add(pair)
            self.rows[store].add(task.written)
        if pair not in self.homeless or task.environment["STORAGE"] not in _UNNAMED:
            self.durable.add(task.written)


def _environment(spec):
    return dict(text.partition("=")[::2] for text in spec["TaskTemplate"]["ContainerSpec"]["Env"])


def _pair(environment):
    return int(environment["NUMBER"]), environment["STORE"]


def _place(environment):
    """Return a pattern for a volume or folder, or for an anonymous volume's target or new name."""
    if "READS" in environment:
        return rf"[-_/]{environment['STORE']}\b|where it does not see what"
    if environment["STORAGE"] not in _UNNAMED:
        return rf"[-_/]{environment['STORE']}\b"
    target = environment["DATA"]
    return rf"(?<![\w/]){target}(?![\w/])|_{target[1:].replace('/', '-')}-[0-9a-f]{{6}}"
