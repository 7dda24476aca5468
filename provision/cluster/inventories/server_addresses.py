"""Find the IP addresses that belong to each server among the variables of an inventory.

A variable can also hold the address of something else, such as a gateway or a database. Only its
name tells them apart, so ``machine_addresses`` lets a project correct the result.
"""

import re
from collections import defaultdict
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from enum import IntEnum
from functools import lru_cache
from ipaddress import ip_interface
from typing import Any, NamedTuple

from provision.errors import TemplateError, UsageError
from provision.inventory import Host, Inventory
from provision.located import VaultText

VARIABLE = "machine_addresses"

_OWN_WORDS = r"(ex|in)ternal|host|[lw]an|local|my|node|own|priv(ate)?|pub(lic)?"
_ADDRESS = re.compile(
    rf"({_OWN_WORDS})?(ip(v?[46])?(s|es)?|(ip)?ad(dr|d?ress)(es)?)\d*|v[46]|listen|bind|advertise"
)
_SIDE = re.compile(r"(ex|in)ternal|private|public")
_HOST = re.compile(r"host|net|network")
_LISTENING = re.compile(r"advertise|bind|listen")
_OWN = re.compile(rf"{_OWN_WORDS}|advertise|bind|listen")
_FOREIGN = re.compile(
    r"admins?|allow(ed)?|ban(ned)?|block(ed)?|clients?|deny|ignore|office|sources?|trusted"
    r"|(allow|black|white)list|firewall|rules?|ufw|users?"
    r"|broadcast|gateway[46]?|gw|(net)?mask|router?s?|vips?|virtual|vrrp|range|pool"
    r"|containers|dhcp|guests|leases|records|vms|zones"
    r"|backends?|endpoints?|leader|master|peers?|remote|targets?|upstreams?"
    r"|dns|forwarders|mirror|nameservers?|ntp|proxy|relay|resolvers?"
    r"|database|db|ldap|monitoring|mysql|nfs|postgres(ql)?|redis|smtp|syslog"
)
"""The words for who may connect, for parts of the network, and for the services of others."""

_NAMING_KEYS = ("name", "host", "hostname")

KeyPath = tuple[str, ...]
"""A variable's name, and the keys that lead to a value in it."""


class Evidence(IntEnum):
    """How certain it is that an address belongs to a server. The highest value wins."""

    OF_GROUP = 1
    OF_HOST = 2
    OF_HOST_BY_NAME = 3
    CONNECTION = 4
    DECLARED = 5


@dataclass(frozen=True, slots=True)
class Claim:
    """A reason to think that an address belongs to a host."""

    host: str
    address: str
    variable: str
    evidence: Evidence


@dataclass(frozen=True, slots=True)
class _NamedHost:
    """The host that the path of a variable names, or "", and the rest of that path."""

    host: str
    rest: KeyPath


class _Address(NamedTuple):
    """An address in a variable. It has a claim if its path names the host to which it belongs."""

    text: str
    path: KeyPath
    claim: Claim | None


def as_address(value: object) -> str | None:
    """Return the address in ``10.0.0.5`` or ``10.0.0.5/24``, or None if it names no one machine."""
    if not isinstance(value, str):
        return None
    try:
        interface = ip_interface(value.strip())
    except ValueError:
        return None
    address, network = interface.ip, interface.network
    is_network = network.num_addresses > 2 and address == network.network_address
    is_every_machine = str(address) in ("127.0.0.1", "::1") or address.is_unspecified
    if is_network or is_every_machine or address.is_multicast or address.is_reserved:
        return None
    return str(address)


class Finder:
    """Finds the claims of an inventory's hosts. It searches a value that they share only once."""

    def __init__(self, inventory: Inventory) -> None:
        self._inventory = inventory
        self._written: dict[tuple[str, int], tuple[Any, list[_Address] | None]] = {}

    def claims(self, host: Host, scope: Mapping[str, Any]) -> Iterator[Claim]:
        """Yield what the variables of a host say about its own addresses and those of other hosts.

        Parameters:
            scope: its variables, rendered on use.

        Raises:
            UsageError: ``machine_addresses`` is not valid.
        """
        inventory = self._inventory
        variables = inventory.variables(host)
        if VARIABLE in variables:
            yield from _declared(host, scope[VARIABLE])
            return
        own_variables = _host_variables(inventory, host)
        for name, written in variables.items():
            key = (name, id(written))
            if is_new := key not in self._written:
                is_plain = not _may_render_address(str(name), written)
                # The value itself is kept, so that no other one gets its ID.
                self._written[key] = written, self._find(name, written) if is_plain else None
            found = plain = self._written[key][1]
            if found is None:
                found = self._find(name, _rendered(name, scope))
            if is_new or plain is None:
                yield from (address.claim for address in found if address.claim)
            if is_new and plain:
                self._written[key] = written, [address for address in plain if not address.claim]
            for text, path, claim in found:
                is_of_host = name in own_variables
                if not claim and (why := _evidence(path, str(host.name), is_of_host=is_of_host)):
                    yield Claim(str(host.name), text, ".".join(path), why)

    def _find(self, name: str, value: Any) -> list[_Address]:
        found = []
        for path, leaf in _leaves((str(name),), value):
            if address := as_address(_without_port(leaf)):
                named, claim = _named_host(self._inventory, path), None
                if named.host and _is_own_address(named.rest):
                    claim = Claim(named.host, address, ".".join(path), Evidence.OF_HOST)
                found.append(_Address(address, path, claim))
        return found


def owners(all_claims: list[Claim], servers: Mapping[str, str]) -> dict[str, dict[str, str]]:
    """Return the addresses of each server with their variables. A disputed address has no owner.

    Parameters:
        servers: the name of each host's server.
    """
    by_address: dict[str, list[Claim]] = defaultdict(list)
    for claim in all_claims:
        if claim.host in servers:
            by_address[claim.address].append(claim)
    addresses: dict[str, dict[str, str]] = defaultdict(dict)
    for address, rivals in by_address.items():
        best = max(claim.evidence for claim in rivals)
        winners = [claim for claim in rivals if claim.evidence == best]
        is_disputed = len({servers[claim.host] for claim in winners}) > 1
        if not is_disputed:
            owner = servers[winners[0].host]
            addresses[owner][address] = winners[0].variable
    return addresses


def _without_port(value: object) -> object:
    if not isinstance(value, str):
        return value
    match = re.fullmatch(r"([\d.]+):\d+|\[(.+)\]:\d+", value)
    if not match:
        return value
    return match[1] or match[2]


def _named_host(inventory: Inventory, path: KeyPath) -> _NamedHost:
    """Find the host in a path such as ``ips.web1`` or ``web1_ip``."""
    for key in path[1:]:
        if key in inventory.hosts:
            return _NamedHost(key, tuple(other for other in path if other != key))
    prefix, _, rest = path[0].partition("_")
    rest_says_own = len(path) == 1 and all(map(_says_own, _words((rest,))))
    if rest_says_own and prefix in inventory.hosts:
        return _NamedHost(prefix, (rest,))
    return _NamedHost("", path)


def _declared(host: Host, value: object) -> Iterator[Claim]:
    texts = value if isinstance(value, list) else str(value or "").replace(",", " ").split()
    for text in texts:
        address = as_address(text)
        if address is None:
            raise UsageError(
                f"{VARIABLE} of {host.name} has {text!r}, which is not the IP address of a server",
                hint="list addresses such as 10.0.0.5",
            )
        yield Claim(str(host.name), address, VARIABLE, Evidence.DECLARED)


def _host_variables(inventory: Inventory, host: Host) -> set[str]:
    """Return the names of the variables that are written for this very host."""
    return {
        name
        for label, variables in inventory.layers(host)
        if variables is host.vars or "/host_vars/" in f"/{label}"
        for name in variables
    }


def _may_render_address(name: str, written: Any) -> bool:
    """Return whether to render a variable. Others may have lookups with effects."""
    leaves = _leaves((name,), written)
    return any(_needs_rendering(value) and _is_own_address(path) for path, value in leaves)


def _rendered(name: str, scope: Mapping[str, Any]) -> Any:
    try:
        return scope[name]
    except TemplateError:  # It needs facts, or the variables of a play.
        return None


def _needs_rendering(value: object) -> bool:
    return isinstance(value, VaultText) or (isinstance(value, str) and "{{" in value)


def _leaves(path: KeyPath, value: Any) -> Iterator[tuple[KeyPath, Any]]:
    if isinstance(value, Mapping):
        for key, part in value.items():
            yield from _leaves((*path, str(key)), part)
    elif isinstance(value, list):
        for part in value:
            yield from _leaves((*path, *_name_of_entry(part)), part)
    else:
        yield path, value


def _name_of_entry(entry: object) -> KeyPath:
    """Return the name of a list's entry, such as ``{name: web1}``, as a key. Most have none."""
    if not isinstance(entry, Mapping):
        return ()
    for key in _NAMING_KEYS:
        text = entry.get(key)
        if isinstance(text, str) and not as_address(text):
            return (text,)
    return ()


def _words(path: KeyPath) -> set[str]:
    text = re.sub(r"(?<=[a-z])(?=[A-Z])", " ", " ".join(path))
    return set(re.findall(r"[a-z0-9]+", text.lower()))


def _says_own(word: str) -> bool:
    return bool(_OWN.fullmatch(word) or _ADDRESS.fullmatch(word))


@lru_cache(maxsize=4096)
def _is_own_address(path: KeyPath, host: str = "") -> bool:
    """Return whether a variable can hold the address of its host, as ``db_ip`` can for db1."""
    words = _words(path)
    is_side_of_host = any(map(_SIDE.fullmatch, words)) and any(map(_HOST.fullmatch, words))
    names_address = any(map(_ADDRESS.fullmatch, words))
    if not is_side_of_host and not names_address:
        return False
    if any(map(_LISTENING.fullmatch, words)):
        return True
    short_name = host.lower().partition(".")[0]
    other_words = words - set(re.findall(r"[a-z]+", short_name))
    return not any(map(_FOREIGN.fullmatch, other_words))


def _evidence(path: KeyPath, host: str, *, is_of_host: bool) -> Evidence | None:
    if not _is_own_address(path, host if is_of_host else ""):
        return None
    words = _words(path)
    says_own = any(map(_OWN.fullmatch, words)) or all(map(_ADDRESS.fullmatch, words))
    if is_of_host:
        return Evidence.OF_HOST_BY_NAME if says_own else Evidence.OF_HOST
    return Evidence.OF_GROUP if says_own else None
