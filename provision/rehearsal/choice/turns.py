"""Pick the servers that get machines, and divide them into turns.

All names here are those of servers, as in ``Server.name``. One can be several hosts.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property

from provision import grouping
from provision.terminal import quantity

MOST_WITHOUT_SAMPLING = 12
"""Up to this number, each reached host gets a machine."""
MOST_PER_TURN = 24


@dataclass(frozen=True, slots=True)
class Needs:
    """What a server's tasks are known to need.

    Parameters:
        servers: these very servers, each with the reason.
        informants: any server of the kind of each of these, whose facts or results they read.
    """

    servers: Mapping[str, str] = field(default_factory=dict)
    informants: Sequence[str] = ()


@dataclass(frozen=True, slots=True)
class Turn:
    """The servers that have machines at the same time.

    Parameters:
        needed: the further ones, each with the reason.
    """

    chosen: tuple[str, ...]
    needed: Mapping[str, str] = field(default_factory=dict)

    @property
    def servers(self) -> tuple[str, ...]:
        return (*self.chosen, *self.needed)


@dataclass(frozen=True)
class Choice:
    """The servers that a rehearsal is about.

    Parameters:
        hosts: those of each server that can get a machine, in the inventory's order.
        kinds: the number of each one's kind.
        reasons: why the edit reaches each server. Without a revision, it reaches all.
        needs: those of the first server of each kind, or of all reached ones if they are few.
        assigned: the variables that tasks set.
        uses_controller: a task may ask the user, or write files on this machine.
        doubt: why the edit counts for all hosts.
        out_of_reach: the reached hosts that cannot get a machine.
        removed: the hosts that only the revision has.
        earlier: the hosts that the revision has; None if that is unknown.
        size: the most machines per turn.
    """

    hosts: Mapping[str, Sequence[str]]
    kinds: Mapping[str, int]
    reasons: Mapping[str, str]
    needs: Mapping[str, Needs] = field(default_factory=dict)
    assigned: frozenset[str] = frozenset()
    uses_controller: bool = False
    doubt: str = ""
    out_of_reach: Sequence[str] = ()
    removed: Sequence[str] = ()
    earlier: frozenset[str] | None = None
    size: int = MOST_PER_TURN

    @cached_property
    def stands_for(self) -> dict[str, list[str]]:
        """Return the reached servers for which each chosen one stands, beginning with itself."""
        is_sampled = len(self.reasons) > MOST_WITHOUT_SAMPLING
        members: dict[object, list[str]] = {}
        for name in filter(self.reasons.__contains__, self.hosts):
            members.setdefault(self.kinds[name] if is_sampled else name, []).append(name)
        return {names[0]: names for names in members.values()}

    @cached_property
    def first_of_kind(self) -> dict[int, str]:
        return {self.kinds[name]: name for name in reversed(list(self.hosts))}

    def turns(self, chosen: Iterable[str] | None = None) -> list[Turn]:
        """Divide some or all chosen servers into turns."""
        turns: list[Turn] = []
        for name in self.stands_for if chosen is None else chosen:
            larger = self._completed(Turn((*turns[-1].chosen, name))) if turns else None
            if larger and len(larger.servers) <= max(self.size, len(turns[-1].servers)):
                turns[-1] = larger
            else:
                turns.append(self._completed(Turn((name,))))
        return [self._with_informants(turn) for turn in turns]

    def _completed(self, turn: Turn) -> Turn:
        """Add the servers that a turn's servers need, and those that these need."""
        needed, queue = dict(turn.needed), list(turn.servers)
        while queue:
            for name, reason in self.needs.get(queue.pop(0), Needs()).servers.items():
                if name not in needed and name not in turn.chosen:
                    needed[name] = reason
                    queue.append(name)
        return replace(turn, needed=needed)

    def _with_informants(self, turn: Turn) -> Turn:
        wanted = {
            informant: f"{name} reads facts or results of its kind"
            for name in reversed(turn.servers)
            for informant in self.needs.get(name, Needs()).informants
        }
        return self.extended(turn, self.one_per_kind(wanted, turn)) or turn

    def one_per_kind(self, wanted: Mapping[str, str], turn: Turn) -> dict[str, str]:
        """Return the first of some servers for each kind of which a turn has no machine."""
        kinds, first = {self.kinds[name] for name in turn.servers}, {}
        for name, reason in wanted.items():
            if self.kinds[name] not in kinds:
                kinds.add(self.kinds[name])
                first[name] = reason
        return first

    def extended(self, turn: Turn, wanted: Mapping[str, str]) -> Turn | None:
        """Return a turn with more servers, or None if there are none, or too many."""
        if not wanted:
            return None
        larger = self._completed(replace(turn, needed={**turn.needed, **wanted}))
        # A full turn gets some room too, because its servers could not run otherwise.
        room = max(self.size, len(turn.chosen) + self.size // 2)
        return larger if len(larger.servers) <= room else None

    def represented(self, machines: Collection[str]) -> dict[str, list[str]]:
        """Return the reached hosts without a machine, by the server that stands for them."""
        alike = {
            name: self.hosts_of(other for other in members if other not in machines)
            for name, members in self.stands_for.items()
            if name in machines
        }
        return {name: hosts for name, hosts in alike.items() if hosts}

    def leaves_out(self, turn: Turn) -> bool:
        """Return whether a turn has no machine for some server."""
        return len(turn.servers) < len(self.hosts)

    def has_all_kinds(self, turn: Turn) -> bool:
        return {self.kinds[name] for name in turn.servers} == self.first_of_kind.keys()

    def hosts_of(self, servers: Iterable[str]) -> list[str]:
        return [host for name in servers for host in self.hosts[name]]

    def headline(self, turns: Sequence[Turn], *, has_revision: bool) -> str:
        """Return one line about the choice."""
        total = quantity(len(self.hosts_of(self.hosts)), "host")
        if self.out_of_reach:
            total += " that can get a machine"
        if not self.reasons:
            return f"the edit reaches none of {total}"
        kinds = quantity(len({self.kinds[name] for name in self.reasons}), "kind")
        reached = len(self.hosts_of(self.reasons))
        text = f"the edit reaches {reached} of {total}" if has_revision else f"there are {total}"
        text += f", of {kinds}; rehearsing {_listed(self.stands_for)}"
        needed = {name: None for turn in turns for name in turn.needed}
        if others := [name for name in needed if name not in self.stands_for]:
            who = "it needs" if len(self.stands_for) == 1 else "they need"
            text += f", with {_listed(others)}, which {who}"
        return text + (f", in {len(turns)} turns" if len(turns) > 1 else "")

    def notes(self) -> Iterator[str]:
        if self.doubt:
            yield f"all hosts count as reached, because {self.doubt}"
        if self.removed:
            names = grouping.names(self.removed, complete=True)
            yield f"no longer in the inventory, so they keep everything: {names}"
        if self.out_of_reach:
            names = grouping.names(self.out_of_reach)
            yield f"reached, but left out by --limit or by their connection: {names}"

    def explanation(self, turns: Sequence[Turn]) -> Iterator[tuple[str, str, str]]:
        """Yield each server that gets a machine, with the others of its kind, and the reason."""
        for name, members in self.stands_for.items():
            yield name, grouping.names(self.hosts_of(members[1:])), self.reasons[name]
        needed = {name: reason for turn in turns for name, reason in turn.needed.items()}
        yield from ((name, "", why) for name, why in needed.items() if name not in self.stands_for)


def _listed(names: Collection[str]) -> str:
    text = grouping.names(names)
    return " and ".join(text.rsplit(", ", 1)) if " and " not in text else text
