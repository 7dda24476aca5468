"""Answer for the hosts that have no machine in a turn, and notice which ones a run has needed."""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import cache
from typing import Any

from provision import grouping
from provision.cluster.rehearsal import network_addresses
from provision.inventory.rehearsal import Rehearsal, Server
from provision.rehearsal.choice.mentions import ANY, is_fact
from provision.rehearsal.choice.turns import Choice, Turn

_TOKEN = re.compile(r"[\w.-]*\w")


class NeedsMoreHosts(Exception):
    """A turn has to start again with more machines."""

    def __init__(self, turn: Turn) -> None:
        super().__init__(turn)
        self.turn = turn


class Absentees:
    """Implements the runner's ``StandIns`` for one turn."""

    def __init__(self, choice: Choice, turn: Turn, rehearsal: Rehearsal) -> None:
        self._choice, self._turn, self._rehearsal = choice, turn, rehearsal
        present = [name for name in turn.servers if rehearsal.server_of(choice.hosts[name][0])]
        self._present = [host for name in present for host in choice.hosts[name]]
        of_kind = {choice.kinds[name]: name for name in reversed(present)}
        self._servers: dict[str, str] = {}
        self._models: dict[str, str] = {}
        self._followers: dict[str, list[str]] = {}
        for name in choice.hosts.keys() - set(turn.servers):
            self._servers |= dict.fromkeys(filter(rehearsal.server_of, choice.hosts[name]), name)
        self._removed = frozenset(choice.removed)
        for name, hosts in choice.hosts.items():
            if hosts[0] in self._servers and (model := of_kind.get(choice.kinds[name])):
                for host, other in zip(hosts, choice.hosts[model], strict=True):
                    self._models[host] = other
                    self._followers.setdefault(other, []).append(host)
        self._by_address = {
            text: server.hosts[0]
            for server in rehearsal.absent
            for text in (*server.names, *server.addresses)
        }
        self._read: dict[str, None] = {}
        self._delegates: dict[str, None] = {}
        self._served: dict[str, None] = {}
        self._contacted: dict[str, None] = {}
        self._replacements = cache(self._find_replacements)

    def __contains__(self, host: object) -> bool:
        return host in self._servers or host in self._removed

    def model_of(self, host: str) -> str | None:
        return self._models.get(host)

    def followers_of(self, host: str) -> Sequence[str]:
        return self._followers.get(host, ())

    @property
    def present(self) -> Sequence[str]:
        return self._present

    def translated(self, value: Any, host: str, model: str, address: str) -> Any:
        replacements = self._replacements(host, model, address)

        def translate(part: Any) -> Any:
            if isinstance(part, Mapping):
                return {key: translate(inner) for key, inner in part.items()}
            if isinstance(part, list | tuple):
                return [translate(inner) for inner in part]
            if not isinstance(part, str):
                return part
            text = _TOKEN.sub(lambda match: replacements.get(match[0], match[0]), part)
            return part if text == part else text

        return translate(value)

    def _find_replacements(self, host: str, model: str, address: str) -> dict[str, str]:
        own, other = (self._rehearsal.server_of(name) for name in (host, model))
        replacements = {_short(model): _short(host), model: host}
        if own and other:
            by_variable = {variable: text for text, variable in own.addresses.items()}
            replacements |= zip(other.names, own.names, strict=False)
            replacements |= {
                text: by_variable[variable]
                for text, variable in other.addresses.items()
                if variable in by_variable
            }
            if main := network_addresses.main(own):
                replacements[address] = main
        return replacements

    def note_read(self, host: str, name: str) -> None:
        assigned = self._choice.assigned
        if is_fact(name) or name in assigned or ANY in assigned:
            self._read[host] = None

    def skips(self, delegate: str, *, gathers_facts: bool) -> bool:
        host = delegate if delegate in self else self._by_address.get(delegate.lower())
        if host is None or host not in self:
            return False
        (self._read if gathers_facts else self._delegates)[host] = None
        return True

    def note_delegate(self, host: str) -> None:
        """Remember a host with a machine on which a task of another host has run."""
        self._served[host] = None

    def note_failure(self, text: str) -> None:
        """Remember the hosts that a failed task or service names, as it may have called them."""
        hosts = (self._by_address.get(token) for token in _TOKEN.findall(text.lower()))
        self._contacted |= dict.fromkeys(host for host in hosts if host and host in self)

    def require_machines(self) -> None:
        """Raise NeedsMoreHosts if the runs have needed hosts for which the turn has room."""
        choice, turn = self._choice, self._turn
        used = self._with_reason(self._contacted, "a task or a service connects to it")
        used |= self._with_reason(self._delegates, "a task delegates to it")
        read = self._with_reason(self._read, "a task reads facts or results of its kind")
        informants = choice.one_per_kind(read, turn)
        for wanted in (informants | used, used, choice.one_per_kind(used, turn), informants):
            if larger := choice.extended(turn, wanted):
                raise NeedsMoreHosts(larger)

    def _with_reason(self, hosts: Iterable[str], reason: str) -> dict[str, str]:
        return {self._servers[host]: reason for host in self._in_order(hosts)}

    def _in_order(self, hosts: Iterable[str]) -> list[str]:
        wanted = set(hosts)  # A host that only the revision has cannot get a machine.
        return [host for own in self._choice.hosts.values() for host in own if host in wanted]

    def absence(self, server: Server) -> str:
        """Return why a server has no machine, as a clause that can follow "because"."""
        name = self._servers.get(server.hosts[0])
        if name is None:
            return server.absence
        if name not in self._choice.reasons:
            return "the edit reaches only other hosts"
        if name in self._choice.stands_for:
            return "this turn is for other hosts"
        return "one host stands for each kind"

    def differences(self) -> Iterator[str]:
        """Yield what the runs have made up or skipped for hosts without a machine."""
        read = self._in_order(self._read)
        if alike := [host for host in read if host in self._models]:
            yield (
                f"the facts and results of {grouping.names(alike)} are those of another host of "
                "the same kind, with their own names and addresses"
            )
        if others := [host for host in read if host not in self._models]:
            yield (
                f"the facts of {grouping.names(others)} are those of a host of another kind, with "
                "their own names and addresses, because their kinds are too many"
            )
        if self._servers and (served := grouping.names(self._in_order(self._served))):
            yield f"only hosts that have a machine have delegated their tasks to {served}"
        if self._delegates:
            hosts = grouping.names(self._in_order(self._delegates))
            yield f"the tasks that are delegated to {hosts} did not run, because these are too many"
        if self._contacted:
            hosts = grouping.names(self._in_order(self._contacted))
            yield f"failed tasks or services name {hosts}, but these are too many for machines"

    @property
    def represented(self) -> dict[str, list[str]]:
        return self._choice.represented(self._turn.servers)

    @property
    def unmeasured(self) -> list[str]:
        """Return the hosts that skipped tasks would have changed."""
        return self._in_order(self._delegates)


def _short(name: str) -> str:
    return name if re.fullmatch(r"[\d.]+", name) else name.partition(".")[0]
