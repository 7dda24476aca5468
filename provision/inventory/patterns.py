"""Host patterns: ``web:&staging:!web3``, ``*.example.org``, ``~db\\d+``, ``web[0:2]``.

https://docs.ansible.com/ansible/latest/inventory_guide/intro_patterns.html
"""

import fnmatch
import re
import sys
from collections.abc import Callable, Iterable, Mapping, Sequence

from provision.errors import InventoryError, did_you_mean
from provision.inventory.hostnames import is_ipv6
from provision.inventory.model import Group, Host

LOCALHOST = ("localhost", "127.0.0.1", "::1")

_SUBSCRIPT = re.compile(
    r"(?P<name>.+)\[(?:(?P<one>-?[0-9]+)|(?P<first>[0-9]+)[:-](?P<last>[0-9]*))\]"
)
_TERM = re.compile(r"(?:[^\s:\[\]]|\[[^\]]*\])+")
_WITH_PORT = re.compile(r"(?:[^:\[\]&!~,]|\[[^\]]*\])+:[0-9]+|\[[^\]]+\]:[0-9]+")


def split_pattern(pattern: str | Sequence[str]) -> list[str]:
    """Return the terms of a pattern as written.

    Commas separate the terms, or colons if there is no comma.
    """
    if not isinstance(pattern, str):
        return [term for part in pattern for term in split_pattern(str(part))]
    text = pattern.strip()
    if "," in text:
        return [part.strip() for part in text.split(",") if part.strip()]
    if not text or text.startswith("~") or is_ipv6(text.lstrip("&!")) or _WITH_PORT.fullmatch(text):
        return [text] if text else []
    return _TERM.findall(text)


def _in_evaluation_order(terms: Iterable[str]) -> list[str]:
    """Sort terms: those that add hosts, then intersections (``&``), then exclusions (``!``)."""
    terms = [term for term in terms if term]
    if not terms:
        return []
    additions = [term for term in terms if term[0] not in "&!"] or ["all"]
    intersections = [term for term in terms if term[0] == "&"]
    exclusions = [term for term in terms if term[0] == "!"]
    return additions + intersections + exclusions


class Matcher:
    """Select hosts by pattern."""

    def __init__(self, hosts: Mapping[str, Host], groups: Mapping[str, Group]) -> None:
        self._hosts = hosts
        self._groups = groups
        self._implicit_hosts: dict[str, Host] = {}

    def match(self, pattern: str | Sequence[str], strict: bool) -> list[Host]:
        """Return the hosts that a pattern selects, each once.

        Parameters:
            strict: reject names that are neither a host nor a group.

        Raises:
            InventoryError: the pattern is invalid, or a name is unknown and ``strict`` is set.
        """
        selected: dict[str, Host] = {}
        for term in _in_evaluation_order(split_pattern(pattern)):
            if term in self._hosts:
                selected.setdefault(term, self._hosts[term])
                continue
            hosts = self._match_term(term.lstrip("&!") if term[0] in "&!" else term, strict)
            if term[0] == "!":
                for host in hosts:
                    selected.pop(host.name, None)
            elif term[0] == "&":
                names = {host.name for host in hosts}
                selected = {name: host for name, host in selected.items() if name in names}
            else:
                for host in hosts:
                    selected.setdefault(host.name, host)
        return list(selected.values())

    def unknown_names(self, pattern: str | Sequence[str]) -> list[tuple[str, str | None]]:
        """Return the names in a pattern that are neither a host nor a group, each with a hint."""
        unknown: list[tuple[str, str | None]] = []
        for term in split_pattern(pattern):
            if term in self._hosts or term.startswith("~"):
                continue
            bare_term = term.lstrip("&!")
            subscript = _SUBSCRIPT.fullmatch(bare_term)
            name = subscript["name"] if subscript else bare_term
            names = (*self._hosts, *self._groups)
            if name and _is_plain(name) and name not in names and name not in LOCALHOST:
                unknown.append((name, did_you_mean(name, names)))
        return unknown

    def _match_term(self, term: str, strict: bool) -> list[Host]:
        if not term:
            raise InventoryError("a host pattern has no name after '&' or '!'")
        subscript = None if term.startswith("~") else _SUBSCRIPT.fullmatch(term)
        name = subscript["name"] if subscript else term
        hosts = self._match_name(name)
        if not hosts and strict and _is_plain(name) and name not in self._groups:
            names = [*self._hosts, *self._groups]
            raise InventoryError(
                f"'{name}' is neither a host nor a group of this inventory",
                hint=did_you_mean(name, names)
                or "`provision inventory --graph` lists the hosts and groups",
            )
        return _slice(hosts, subscript) if subscript else hosts

    def _match_name(self, name: str) -> list[Host]:
        if name in self._hosts and name not in self._groups and _is_plain(name):
            return [self._hosts[name]]
        matches = _predicate(name)
        groups = [group for key, group in self._groups.items() if matches(key)]
        hosts = {host.name: host for group in groups for host in group.members()}
        if not groups or name[0] == "~" or any(char in name for char in ".?*["):
            for key, host in self._hosts.items():
                if matches(key):
                    hosts.setdefault(key, host)
        if not hosts and name in LOCALHOST:
            hosts[name] = self._implicit_localhost(name)
        return list(hosts.values())

    def _implicit_localhost(self, name: str) -> Host:
        if name not in self._implicit_hosts:
            variables = {
                "ansible_connection": "local",
                "ansible_python_interpreter": sys.executable,
            }
            self._implicit_hosts[name] = Host(name, vars=variables, implicit=True)
        return self._implicit_hosts[name]


def _is_plain(name: str) -> bool:
    return name[0] != "~" and not any(char in name for char in "*?[")


def _predicate(name: str) -> Callable[[str], bool]:
    if _is_plain(name):
        return lambda key: key == name
    source = name[1:] if name[0] == "~" else fnmatch.translate(name)
    try:
        regex = re.compile(source)
    except (re.error, RecursionError, OverflowError) as error:
        raise InventoryError(
            f"the host pattern '{name}' is not a regular expression: {error}"
        ) from None
    return lambda key: regex.match(key) is not None


def _slice(hosts: list[Host], subscript: re.Match[str]) -> list[Host]:
    if subscript["one"] is not None:
        index = int(subscript["one"])
        return [hosts[index]] if -len(hosts) <= index < len(hosts) else []
    first, last = int(subscript["first"]), subscript["last"]
    return hosts[first : int(last) + 1] if last else hosts[first:]
