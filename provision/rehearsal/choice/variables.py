"""Compare the variables of hosts, and answer the conditions that tell hosts apart by name."""

import hashlib
import re
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import cache, lru_cache
from pathlib import Path
from typing import Any

from provision.cluster.inventories.server_addresses import as_address
from provision.errors import ProvisionError, TemplateError
from provision.inventory import Host, Inventory
from provision.inventory.rehearsal import Server
from provision.inventory.substitutes import Substitutes
from provision.inventory.variable_files import is_encrypted_file
from provision.located import trust
from provision.rehearsal.choice.mentions import ANY, Mentions, Trait, variables_in
from provision.rehearsal.choice.plays import Play
from provision.runner.variables.layers import Layers
from provision.templating import Scope, Templar
from provision.templating.names import CONTROLLER as FILES
from provision.templating.names import names_used

CONTROLLER = "localhost"

_ALWAYS_READ = ("ansible_", "machine_", "provision_", "proxy_environment")
_ADDRESSES = ("ansible_host", "ansible_ssh_host", "ansible_port", "ansible_ssh_port")
_IDENTITY = frozenset(
    (
        *("inventory_hostname", "inventory_hostname_short", "ansible_host", "ansible_facts"),
        *("ansible_hostname", "ansible_fqdn", "ansible_nodename", "ansible_default_ipv4"),
    )
)
_LISTS = frozenset(
    ("groups", "ansible_play_hosts", "ansible_play_hosts_all", "ansible_play_batch", "play_hosts")
)
_UNKNOWN = object()
_TOKEN = re.compile(r"[\w.:-]*\w")
_WORD = re.compile(r"[A-Za-z_]\w*")
_MAC = re.compile(r"(?i)([0-9a-f]{2}[:-]){5}[0-9a-f]{2}")
_MEMBERSHIP = re.compile(
    r"\(*(not\s+)?inventory_hostname\s+(not\s+)?in\s+groups(\.\w+|\[.[\w-]+.\])\)*"
)


@lru_cache(maxsize=1024)
def _template_of(expression: str) -> Any:
    return trust(f"{{{{ {expression} }}}}")


def digest(value: Any) -> bytes:
    return hashlib.blake2b(repr(value).encode(errors="replace"), digest_size=16).digest()


def written(value: Any) -> Any:
    """Return data in a form whose ``repr`` also shows which texts are marked `!unsafe`."""
    if isinstance(value, Mapping):
        return {key: written(part) for key, part in value.items()}
    if isinstance(value, list | tuple):
        return [written(part) for part in value]
    return ("unsafe", value) if getattr(value, "unsafe", False) else value


@dataclass(frozen=True, slots=True)
class Reading:
    """What the plays of a host can read.

    Parameters:
        variables, groups: None for all.
        names: those that could tell a host from the others of its groups.
        folders: the folders of the plays, which can have variables too.
    """

    variables: frozenset[str] | None
    groups: frozenset[str] | None
    names: frozenset[str]
    folders: tuple[Path, ...]


class Variables:
    """The variables of an inventory's hosts.

    Parameters:
        folders: those of all plays.
        extra: the variables of ``-e``.
        groups_of_all: the groups to which --group adds every machine.

    Attributes:
        names: those of all variables.
        mentions: what the definitions of each variable mention.
    """

    def __init__(
        self,
        inventory: Inventory,
        servers: Sequence[Server],
        folders: Iterable[Path],
        extra: Mapping[str, Any],
        groups_of_all: Sequence[str] = (),
    ) -> None:
        self.inventory, self._extra, self.groups_of_all = inventory, extra, groups_of_all
        self._views = {folder: inventory.beside(inventory) for folder in folders}
        for folder, view in self._views.items():
            view.load_adjacent(folder)
        self._hosts = {str(name): host for name, host in inventory.hosts.items()}
        self._hosts.setdefault(CONTROLLER, Host(CONTROLLER, implicit=True))
        self._servers = {host: server for server in servers for host in server.hosts}
        self._addresses = {server.address for server in servers}
        self._groups = inventory.groups_map()
        self.busy_groups = frozenset(group for group, hosts in self._groups.items() if hosts)
        self._templar = Templar(vault=inventory.vault)
        self._texts: dict[int, tuple[Any, bytes]] = {}
        self._hidden_content = cache(self._read_hidden_content)
        self.mentions: dict[str, Mentions] = defaultdict(Mentions)
        self.names: set[str] = set()
        self._own: dict[str, set[str]] = defaultdict(set)
        self._hidden: dict[str, list[bytes]] = defaultdict(list)
        self._names_for_one: dict[str, set[str]] = defaultdict(set)
        self._index()

    def _index(self) -> None:
        seen: dict[int, Mapping[str, Any]] = {}
        self._add_layer(self._extra, is_of_host=False)
        for group in self.inventory.groups.values():
            if group.name not in self.busy_groups:
                self._add_layer(group.vars, is_of_host=False)
        for view in self._views.values():
            for name, host in self._hosts.items():
                for label, layer in view.layers(host):
                    is_of_host = layer is host.vars or "/host_vars/" in f"/{label}"
                    if is_of_host:
                        self._own[name].update(layer)
                    elif id(layer) in seen and not self._hidden_content(label):
                        continue
                    if layer is not host.vars and (content := self._hidden_content(label)):
                        self._hidden[name].append(content)
                    if id(layer) not in seen:
                        self._add_layer(seen.setdefault(id(layer), layer), is_of_host=is_of_host)

    def _add_layer(self, layer: Mapping[str, Any], *, is_of_host: bool) -> None:
        self.names.update(layer)
        for name, value in layer.items():
            if isinstance(value, str | dict | list) and name not in _ADDRESSES:
                mentions = self.mentions[name]
                shared = mentions.names
                if is_of_host:  # A host's own variables tell it apart by their values.
                    mentions.names = self._names_for_one[name]
                mentions.add_data(value)
                mentions.names = shared

    def _read_hidden_content(self, label: str) -> bytes:
        """Return the digest of a file that substitutes replace, so that its edits count."""
        is_replaced = isinstance(self.inventory.vault, Substitutes)
        is_hidden = is_replaced and is_encrypted_file(Path(label))
        return digest(Path(label).read_bytes()) if is_hidden else b""

    def closure(self, names: Iterable[str], play: Play) -> set[str]:
        """Return names, with those in the values of the variables that they name."""
        found, queue = set(names), list(names)
        while queue:
            name, own = queue.pop(), Mentions()
            own.add_data(play.mentions.values.get(name))
            if name in self.mentions:
                own.add(self.mentions[name])
            new = (own.words | own.names | self._names_for_one.get(name, set())) - found
            found |= new
            queue += new
        return found

    def reading(self, plays: Sequence[Play], *, reads_all: bool = False) -> Reading:
        words = frozenset().union(*(play.mentions.words for play in plays))
        names = frozenset().union(*(play.mentions.names for play in plays))
        of_hosts = (self._names_for_one.get(word, ()) for word in words)
        has_all_groups = any(Trait.READS_GROUP_NAMES in play.mentions.traits for play in plays)
        reads_all = reads_all or ANY in words
        return Reading(
            None if reads_all else words,
            None if reads_all or has_all_groups else words.union(names, *of_hosts),
            names,
            tuple(dict.fromkeys(play.file.parent for play in plays) or self._views),
        )

    def digests(self, name: str, reading: Reading) -> tuple[bytes, bytes]:
        """Return a digest of a host's variables and groups, and one without names and addresses."""
        host, own = self._hosts[name], self._own.get(name, ())
        groups = self.inventory.group_names(host)
        if reading.groups is not None:
            groups = [group for group in groups if group in reading.groups]
        exact: list[Any] = [groups, self._hidden.get(name)]
        names = self._names_of(name)
        spellings = names | {re.sub(r"[.-]", "_", text) for text in names}
        general: list[Any] = [groups, None if spellings.isdisjoint(reading.names) else name]
        for folder in reading.folders:
            variables = self._views[folder].variables(host)
            for key in sorted(variables, key=str):
                is_read = reading.variables is None or key in reading.variables
                if key in self._extra or not (is_read or str(key).startswith(_ALWAYS_READ)):
                    continue
                exact.append(entry := (key, self._digest_of(variables[key])))
                if key in own and key not in _ADDRESSES:
                    general.append((key, digest(self._general(variables[key], names))))
                elif key not in _ADDRESSES:
                    general.append(entry)
        return digest(exact), digest(general)

    def _digest_of(self, value: Any) -> bytes:
        if id(value) not in self._texts:  # The value is kept, so that no other one gets its ID.
            self._texts[id(value)] = value, digest(written(value))
        return self._texts[id(value)][1]

    def _names_of(self, name: str) -> set[str]:
        server = self._servers.get(name)
        if server is None:
            return set()
        names = {name, *server.names, server.address}
        return names | {text.partition(".")[0] for text in names if not as_address(text)}

    def _general(self, value: Any, names: Collection[str]) -> Any:
        """Return a host's own value without its names and addresses. Those of others stay."""

        def general(match: re.Match[str]) -> str:
            token = match[0]
            host, _, port = token.rpartition(":")
            if token in names or _MAC.fullmatch(token):
                return "\0"
            if host in names or token.partition(".")[0] in names:
                return "\0" + (port if host in names else token.partition(".")[2])
            return "\0" if as_address(token) and token not in self._addresses else token

        if isinstance(value, Mapping):
            return {key: self._general(part, names) for key, part in value.items()}
        if isinstance(value, list | tuple):
            return [self._general(part, names) for part in value]
        return _TOKEN.sub(general, value) if isinstance(value, str) else value

    def of_everybody(self, names: Collection[str]) -> bytes:
        """Return a digest of what all hosts have in some variables, and in those that they use."""
        wanted = set(names)
        while (
            new := {w for n in wanted & self.mentions.keys() for w in self.mentions[n].words}
            - wanted
        ):
            wanted |= new
        result = hashlib.blake2b()
        for view in self._views.values() if wanted else ():
            for name, host in self._hosts.items():
                variables = view.variables(host)
                keys = variables.keys() if ANY in wanted else variables.keys() & wanted
                values = [(key, self._digest_of(variables[key])) for key in sorted(keys, key=str)]
                if not wanted.isdisjoint(("group_names", ANY)):
                    values.append(("", digest(view.group_names(host))))
                result.update(digest([name, values]) if values else b"")
        return result.digest()

    def addresses_of(self, hosts: Iterable[str]) -> list[list[str]]:
        """Return what the machines of some hosts would have in their facts."""
        return [[*self._servers[name].addresses] for name in hosts if name in self._servers]

    def of_empty_groups(self) -> bytes:
        groups = self.inventory.groups.values()
        return digest([(g.name, g.vars) for g in groups if g.name not in self.busy_groups])

    def answers(self, play: Play, hosts: Sequence[str]) -> dict[str, list[Any]]:
        """Return for each host what a play's comparisons and selections say about it."""
        closure = cache(lambda word: self.closure([word], play))

        def uses(text: str, names: frozenset[str]) -> bool:
            return any(not closure(word).isdisjoint(names) for word in _words_of(text))

        conditions = [
            text
            for text in sorted(play.mentions.conditions)
            if not _MEMBERSHIP.fullmatch(text) and uses(text, _IDENTITY)
        ]
        answers: dict[str, list[Any]] = {name: [] for name in hosts}
        is_open = False
        for name in hosts if conditions else ():
            scope = self._scope(name, play, hosts)
            values = [self._evaluate(text, scope) for text in conditions]
            answers[name] += [None if value is _UNKNOWN else bool(value) for value in values]
            is_open = is_open or None in answers[name]
        for text in sorted(play.mentions.selections):
            if uses(text, _LISTS):
                for name in self._selected(text, play, hosts):
                    answers[name].append(text)
        if is_open:  # What a host is compared with is most often an end of a list.
            named = play.mentions.groups
            groups = self._groups if ANY in named else named & self._groups.keys()
            for label, members in (("", hosts), *((g, self._groups[g]) for g in sorted(groups))):
                for position in (0, -1) if members else ():
                    answers.get(members[position], []).append((label, position))
        return answers

    def _selected(self, text: str, play: Play, hosts: Sequence[str]) -> list[str]:
        """Return the hosts that are among the items which a selection picks for them."""
        is_shared = (names_used(_template_of(text)) or {ANY}) <= _LISTS
        selected, items = [], None
        for name in hosts:
            if items is None or not is_shared:
                value = self._evaluate(text, self._scope(name, play, hosts))
                items = set(map(str, value if isinstance(value, list) else [value]))
            if not items.isdisjoint(self._names_of(name)):
                selected.append(name)
        return selected

    def _evaluate(self, expression: str, scope: Scope) -> Any:
        try:
            return self._render(_template_of(expression), scope)
        except ProvisionError:
            return _UNKNOWN

    def per_host(self, text: str, play: Play, hosts: Sequence[str]) -> Iterator[tuple[str, str]]:
        """Yield what a template gives for each host whose variables decide that."""
        template, names = trust(text), variables_in(text)
        known = (play.mentions.values, self.mentions, _IDENTITY, ("groups",))
        if "item" in names or (names and not any(n in own for n in names for own in known)):
            return
        for name in hosts:
            with suppress(ProvisionError):
                is_plain = "{{" not in text
                scope = None if is_plain else self._scope(name, play, hosts)
                yield name, text if scope is None else str(self._render(template, scope))

    def rendered(self, value: Any, host: str, play: Play) -> Any:
        """Render a keyword of a play. Raises TemplateError if only a run can."""
        return self._render(value, self._scope(host, play, ()))

    def _render(self, value: Any, scope: Scope) -> Any:
        names = names_used(value)
        uses = [names, *map(scope.uses, names or ())]
        if any(own is None or FILES in own for own in uses):
            raise TemplateError("this needs a lookup, which may have effects")
        return self._templar.render(value, scope)

    def _scope(self, name: str, play: Play, hosts: Sequence[str]) -> Scope:
        host, short = self._hosts[name], name.partition(".")[0]
        facts: dict[str, Any] = {"hostname": short, "nodename": short, "fqdn": name}
        if name in self._servers:
            facts["default_ipv4"] = {"address": self._servers[name].address}
        known = {
            "inventory_hostname": name,
            "inventory_hostname_short": short,
            "group_names": self.inventory.group_names(host),
            "groups": self._groups,
            "ansible_facts": facts,
            **{f"ansible_{key}": value for key, value in facts.items()},
            **dict.fromkeys(("ansible_play_hosts", "ansible_play_hosts_all"), hosts),
            **dict.fromkeys(("ansible_play_batch", "play_hosts"), hosts),
        }
        of_play = play.keywords.get("vars")
        layers = Layers(
            known,
            self._extra,
            of_play if isinstance(of_play, Mapping) else {},
            self._views[play.file.parent].variables(host),
            play.mentions.values,
            {"ansible_host": name},
        )
        return self._templar.scope(layers)


def _words_of(expression: str) -> list[str]:
    """Return the words of an expression. Of the facts, only a host's name is its identity."""
    asks_for_name = re.search(r"\b(hostname|nodename|fqdn|default_ipv4)\b", expression)
    return [word for word in _WORD.findall(expression) if word != "ansible_facts" or asks_for_name]
