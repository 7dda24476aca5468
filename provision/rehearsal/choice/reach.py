"""Decide which hosts an edit reaches, from the surveys of a revision and of the working tree."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from pathlib import Path

from provision.rehearsal.choice import layout
from provision.rehearsal.choice.mentions import ANY, FETCHED
from provision.rehearsal.choice.survey import Survey
from provision.rehearsal.choice.variables import CONTROLLER


def doubts(edited: Sequence[str], old: Survey, new: Survey) -> Iterator[str]:
    """Yield the reasons why an edit has to count for every host."""
    if not edited:  # A job for the main branch must not pass without a run.
        yield "the working tree has no edit to choose by"
    for name in edited:
        if layout.is_for_all(Path(name)):
            yield f"{name} can change any task"
        elif name not in old.explained | new.explained:
            yield f"nothing tells which hosts read {name}"
    before, after = ([play.text for play in own.plays] for own in (old, new))
    if [text for text in before if text in after] != [text for text in after if text in before]:
        yield "the order of the plays changes"
    if any(not play.hosts and play.text not in before for play in new.plays):
        yield "an edited play has no hosts"
    if CONTROLLER in directly_reached(old, new):
        yield "the edit reaches a play on this machine"


def directly_reached(old: Survey, new: Survey) -> dict[str, str]:
    """Return the hosts whose own plays, files or variables change, each with the reason."""
    reasons = {}
    for name, host in new.hosts.items():
        earlier = old.hosts.get(name)
        plays = [new.plays[position] for position in host.plays]
        if earlier is None:
            if plays:
                reasons[name] = "they are new in the inventory"
            continue
        old_plays = [old.plays[position] for position in earlier.plays]
        if edit := next((why for play in (*plays, *old_plays) for why in play.edits.values()), ""):
            reasons[name] = edit
        elif [play.text for play in plays] != [play.text for play in old_plays]:
            reasons[name] = "their plays change"
        elif host.variables != earlier.variables and (plays or name in new.nodes):
            reasons[name] = "their variables or groups change"
        elif [play.surroundings for play in plays] != [play.surroundings for play in old_plays]:
            reasons[name] = "their plays read groups or variables of other hosts that change"
    return reasons


def reached(old: Survey, new: Survey) -> dict[str, str]:
    """Return ``directly_reached``, and the hosts that depend on those."""
    reasons = directly_reached(old, new)
    users: dict[str, list[str]] = defaultdict(list)
    for name, host in new.hosts.items():
        for target in host.used:
            users[target].append(name)
    waiting, news = list(new.plays), [*reasons, *(old.hosts.keys() - new.hosts.keys())]
    while news:
        found = {
            user: "their tasks use a host that the edit reaches"
            for name in news
            for user in users.get(name, ())
        }
        assigned = {
            name
            for own in (old, new)
            for play in own.plays
            if any(host in reasons for host in play.hosts)
            for name in play.assigned
        }
        for play in list(waiting):
            if not play.used.isdisjoint(news):
                reason = "their tasks use a host that the edit reaches"
            elif are_related(play.of_others, assigned):
                reason = "their plays read results of a host that the edit reaches"
            else:
                continue
            waiting.remove(play)
            found |= dict.fromkeys(play.hosts, reason)
        news = [name for name in found if name not in reasons]
        reasons = found | reasons
    return reasons


def are_related(read: frozenset[str], assigned: frozenset[str] | set[str]) -> bool:
    """Return whether a play reads of other hosts what another play assigns."""
    if ANY in read or ANY in assigned:
        sides = ({name for name in own if not name.startswith(FETCHED)} for own in (read, assigned))
        if all(sides):
            return True
    return not read.isdisjoint(assigned)
