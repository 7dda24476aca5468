"""Describe what a playbook means for each host of an inventory. Nothing runs, and no host is asked.

A survey holds only names and digests, so it has no secrets, and two of them compare quickly.
"""

import re
from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from provision.cluster.inventories.names import MANAGERS, ROLE_GROUPS
from provision.errors import ProvisionError
from provision.inventory import Inventory
from provision.inventory.patterns import split_pattern
from provision.inventory.rehearsal import Server
from provision.rehearsal.choice import layout
from provision.rehearsal.choice.mentions import ANY, FETCHED, Trait, is_fact, variables_in
from provision.rehearsal.choice.plays import Play, may_create
from provision.rehearsal.choice.variables import CONTROLLER, Variables, digest, written
from provision.runner.play.hosts import batches

_NAME = re.compile(r"\w[\w.-]*\w|\w")
_NEW_GROUPS, _GIVEN = "new groups", "variables for other hosts"
_DATA = (".csv", ".ini", ".json", ".toml", ".yaml", ".yml")
_ON_CONTROLLER = (Trait.USES_CONTROLLER, Trait.RUNS_LOCAL_PROGRAMS)


@dataclass(frozen=True, slots=True)
class PlaySurvey:
    """A play, as far as it is the same for all of its hosts.

    Parameters:
        text: a digest of its keywords, apart from `hosts`.
        surroundings: a digest of what it reads about other hosts.
        edits: the edited files that it can read, each with a sentence that says so.
        assigned, of_others: as in ``Mentions``.
        used: the hosts to which it may delegate or connect, if that is not known per host.
        informants: the hosts whose facts or new groups it reads.
        leaders: the host that runs the `run_once` tasks of each host's batch.
    """

    text: bytes
    hosts: Sequence[str]
    surroundings: bytes = b""
    edits: Mapping[str, str] = field(default_factory=dict)
    assigned: frozenset[str] = frozenset()
    of_others: frozenset[str] = frozenset()
    used: frozenset[str] = frozenset()
    informants: Sequence[str] = ()
    leaders: Mapping[str, str] = field(default_factory=dict)
    reads_others: bool = False
    uses_controller: bool = False


@dataclass(slots=True)
class HostSurvey:
    """A host.

    Parameters:
        plays: their positions.
        variables: a digest of the variables and groups that these plays can read.
        kind: the same for all hosts that differ only in names and addresses.
        used: the hosts to which its tasks may delegate or connect.
        needed: those of a task without a condition.
    """

    plays: list[int] = field(default_factory=list)
    variables: bytes = b""
    kind: bytes = b""
    used: tuple[str, ...] = ()
    needed: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class Survey:
    """A playbook with its inventory.

    Parameters:
        hosts: also has ``CONTROLLER``.
        explained: the edited files of which it is known which hosts they reach.
        managers, nodes: the hosts in the groups of provision's own swarm.
    """

    plays: Sequence[PlaySurvey]
    hosts: Mapping[str, HostSurvey]
    explained: frozenset[str] = frozenset()
    managers: Sequence[str] = ()
    nodes: Sequence[str] = ()


@dataclass(frozen=True, slots=True)
class Edit:
    """The edited files, and what else decides which hosts they reach.

    Parameters:
        names: relative to the root.
        playbooks, inventory: real paths.
        has_vars_plugins: variables may come from anywhere.
    """

    root: Path
    names: Sequence[str]
    playbooks: Collection[Path]
    inventory: Path
    has_vars_plugins: bool = False

    def read_by(self, play: Play, *, is_local: bool) -> dict[str, str]:
        traits = play.mentions.traits
        runs_programs = Trait.RUNS_LOCAL_PROGRAMS in traits
        runs_programs |= is_local and Trait.RUNS_COMMANDS in traits
        reasons = {}
        for name in self.names:
            if play.reads(self.root / name):
                reasons[name] = f"their plays can read {name}"
            elif Trait.ASKS_GIT in traits:
                reasons[name] = "their plays run git on this machine, which sees every edit"
            elif runs_programs and self._may_feed_programs(name):
                reasons[name] = f"their plays run a program on this machine, which can read {name}"
        return reasons

    def _may_feed_programs(self, name: str) -> bool:
        is_known = layout.is_about_project(Path(name)) or layout.is_for_all(Path(name))
        return (self.root / name).exists(follow_symlinks=False) and not (
            is_known or self._is_for_ansible(name)
        )

    def is_explained(self, name: str) -> bool:
        """Return whether a file reaches only the plays that name it, or whose values it changes."""
        is_document = layout.is_document(Path(name)) and (self.root / name).exists(
            follow_symlinks=False
        )
        return is_document or self._is_for_ansible(name)

    def _is_for_ansible(self, name: str) -> bool:
        file = self.root / name
        if not file.exists(follow_symlinks=False):
            return False
        if layout.has_variables(Path(name)) or file.is_relative_to(self.inventory):
            return not self.has_vars_plugins
        if file.suffix in _DATA and layout.is_named_by_script(file, self.inventory):
            return True
        is_playbook = file in self.playbooks or layout.is_playbook(file)
        return is_playbook or layout.is_in_role(file, self.root)


def survey(
    plays: Sequence[Play], variables: Variables, servers: Sequence[Server], edit: Edit
) -> Survey:
    """Return the survey of plays that a ``Reader`` has completed."""
    inventory = variables.inventory
    directory = _Directory(inventory, servers)
    hosts = {host: HostSurvey() for server in servers for host in server.hosts}
    hosts[CONTROLLER] = HostSurvey()
    marks: dict[str, list[Any]] = defaultdict(list)
    surveys: list[PlaySurvey] = []
    for position, play in enumerate(plays):
        earlier = list(zip(plays, surveys, strict=False))
        names = _hosts_of(play, earlier, variables, hosts)
        own = _of_play(play, names, earlier, variables, directory, edit)
        surveys.append(replace(own, used=_add_contacts(play, names, variables, directory, hosts)))
        for name in names:
            hosts[name].plays.append(position)
            marks[name].append((own.text, own.leaders.get(name) == name))
        for name, answers in variables.answers(play, names).items():
            marks[name].append(answers)

    groups = inventory.groups_map()
    nodes = list(dict.fromkeys(name for group in ROLE_GROUPS for name in groups.get(group, ())))
    readers = {tuple(host.plays) for host in hosts.values()}
    readings = {key: variables.reading([plays[n] for n in key]) for key in readers}
    of_nodes, members = variables.reading(plays, reads_all=True), {*nodes}
    for name, host in hosts.items():
        reading = of_nodes if name in members else readings[tuple(host.plays)]
        host.variables, kind = variables.digests(name, reading)
        if host.plays or name in members:
            host.kind = digest([kind, marks[name], name if edit.has_vars_plugins else ""])
    read: set[str] = set()
    read_without_hosts: set[str] = set()  # A mistake in these fails the run of any host.
    for play, own in zip(plays, surveys, strict=True):
        files = (name for name in own.edits if play.reads(edit.root / name))
        (read if own.hosts else read_without_hosts).update(files)
    explained = read | set(filter(edit.is_explained, edit.names)) - read_without_hosts
    return Survey(surveys, hosts, frozenset(explained), groups.get(MANAGERS, nodes[:1]), nodes)


class _Directory:
    """Finds hosts by their names, addresses and groups."""

    def __init__(self, inventory: Inventory, servers: Sequence[Server]) -> None:
        self.groups = inventory.groups_map()
        self.everybody = frozenset(host for server in servers for host in server.hosts)
        self._hosts = {
            text: server.hosts[0]
            for server in servers
            for text in (*server.names, *server.addresses)
        } | {host: host for host in self.everybody}

    def hosts(self, names: Iterable[str]) -> list[str]:
        return [self._hosts[name] for name in names if name in self._hosts]

    def members(self, groups: Iterable[str]) -> list[str]:
        return [host for group in sorted(groups) for host in self.groups.get(group, ())]


def _hosts_of(
    play: Play,
    earlier: Sequence[tuple[Play, PlaySurvey]],
    variables: Variables,
    known: Collection[str],
) -> list[str]:
    """Return the hosts on which a play may run, in the order of their batches."""
    inventory = variables.inventory
    try:
        pattern = variables.rendered(play.keywords["hosts"], CONTROLLER, play)
        terms = split_pattern(pattern if isinstance(pattern, list) else str(pattern))
        if not set(terms).isdisjoint(variables.groups_of_all):
            terms = ["all"]
        names = [str(host.name) for host in inventory.match(terms)]
    except ProvisionError:
        return list(known)
    for term in terms:
        fillers = _fillers(term.lstrip("&!").partition("[")[0], earlier, variables)
        if fillers is not None:
            static = [own for own in terms if own[0] not in "&!"] or ["all"]
            names += [str(host.name) for host in inventory.match(static)]
            names += fillers if term[0] not in "&!" else ()
    names = list(dict.fromkeys(name if name in known else CONTROLLER for name in names))
    order = play.keywords.get("order")
    if order in ("sorted", "reverse_sorted"):
        names.sort()
    return names[::-1] if str(order).startswith("reverse_") else names


def _fillers(
    group: str, earlier: Sequence[tuple[Play, PlaySurvey]], variables: Variables
) -> list[str] | None:
    """Return the hosts that earlier plays may add to a group, or None if they add none."""
    hosts: list[str] | None = None
    for play, own in earlier:
        is_pattern = ANY in group or group.startswith("~")
        if any(
            is_pattern or may_create(pattern, group, play, variables.busy_groups)
            for pattern in play.mentions.new_groups
        ):
            adds_hosts = Trait.ADDS_HOSTS in play.mentions.traits
            added = map(str, variables.inventory.hosts) if adds_hosts else own.hosts
            hosts = [*(hosts or ()), *added]
    return hosts


def _of_play(
    play: Play,
    hosts: Sequence[str],
    earlier: Sequence[tuple[Play, PlaySurvey]],
    variables: Variables,
    directory: _Directory,
    edit: Edit,
) -> PlaySurvey:
    mentions = play.mentions
    folder = play.file.parent.resolve()
    place = folder.relative_to(edit.root) if folder.is_relative_to(edit.root) else folder
    text = digest(written([str(place), {**play.keywords, "hosts": None}, play.imports]))
    groups = sorted(directory.groups if ANY in mentions.groups else mentions.groups)
    leaders = _leaders(play, hosts, variables) if Trait.RUNS_ONCE in mentions.traits else {}
    surroundings: list[object] = [
        [(group, directory.groups.get(group)) for group in groups],
        variables.of_everybody(mentions.of_others),
        variables.of_empty_groups() if mentions.new_groups else None,
        hosts if Trait.READS_PLAY_HOSTS in mentions.traits else None,
        sorted(set(leaders.values())),
    ]
    informants = directory.members(mentions.groups_for_facts)
    if any(map(is_fact, mentions.of_others)):
        surroundings.append(variables.addresses_of(informants or sorted(directory.everybody)))
    senders = [own for other, own in earlier if Trait.SETS_FOR_OTHERS in other.mentions.traits]
    informants += [host for own in senders for host in own.hosts]
    new_groups = {_GIVEN} if senders else set()
    for group in mentions.groups - {ANY}:
        if fillers := _fillers(group, [*earlier, (play, PlaySurvey(text, hosts))], variables):
            informants += fillers
            new_groups.add(_NEW_GROUPS)
            surroundings.append(fillers)
    # A program's output can change with any edit of its host, unlike the usual facts.
    of_others = {name for name in mentions.of_others if not is_fact(name)} | new_groups
    if not mentions.of_others.isdisjoint(("ansible_local", "ansible_facts")):
        of_others |= mentions.words & {"ansible_local", "packages", "services"}
    return PlaySurvey(
        text,
        hosts,
        digest(surroundings),
        edit.read_by(play, is_local=CONTROLLER in hosts),
        frozenset(mentions.assigned | _collected(play)),
        frozenset(of_others),
        informants=informants,
        leaders=leaders,
        uses_controller=CONTROLLER in hosts or not mentions.traits.isdisjoint(_ON_CONTROLLER),
        reads_others=bool(informants)
        or Trait.READS_PLAY_HOSTS in mentions.traits
        or any(not name.startswith(FETCHED) for name in mentions.of_others),
    )


def _collected(play: Play) -> set[str]:
    """Return what other hosts can read of a play's results, apart from its variables."""
    words = play.mentions.words
    facts = {"packages": "package_facts", "services": "service_facts", "ansible_local": "facts"}
    collected = {name for name, word in facts.items() if word in words}
    if Trait.SETS_FOR_OTHERS in play.mentions.traits:
        collected.add(_GIVEN)
    return collected | ({_NEW_GROUPS} if play.mentions.new_groups else set())


def _leaders(play: Play, hosts: Sequence[str], variables: Variables) -> dict[str, str]:
    try:
        serial = variables.rendered(play.keywords.get("serial") or [], CONTROLLER, play)
        own = list(batches(hosts, serial if isinstance(serial, list) else [serial]))
    except ProvisionError:
        own = [[host] for host in hosts]
    return {host: batch[0] for batch in own for host in batch}


def _add_contacts(
    play: Play,
    names: Sequence[str],
    variables: Variables,
    directory: _Directory,
    hosts: Mapping[str, HostSurvey],
) -> frozenset[str]:
    """Give hosts the targets that their variables decide, and return the other possible ones."""
    possible: set[str] = set()
    for contact in sorted(play.mentions.contacts, key=lambda own: own.target):
        targets = dict(variables.per_host(contact.target, play, names))
        for name, target in targets.items():
            found = tuple(own for own in directory.hosts(_NAME.findall(target)) if own != name)
            hosts[name].used += found
            if not contact.has_condition:
                hosts[name].needed += found
        used = variables.closure(variables_in(contact.target), play)
        is_assigned = not used.isdisjoint(play.mentions.assigned)
        if targets and not is_assigned:
            continue
        words, is_computed = variables.closure(contact.names, play), is_assigned or contact.has_loop
        groups = words & directory.groups.keys() if "groups" in words else ()
        named = [*directory.hosts(words), *directory.members(groups)]
        is_open = not targets and (is_computed or not contact.has_condition)
        possible.update(named or (directory.everybody if contact.is_delegation and is_open else ()))
    return frozenset(possible)
