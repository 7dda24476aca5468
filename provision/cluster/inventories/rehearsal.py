"""Drop the variables that would lead the machines of an inventory to its real hosts.

``provision.runner.connections.confinement`` does the same for the connections of playbooks.
"""

import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from functools import lru_cache
from typing import Any

from provision.cluster.inventories import links, names, role_settings, source
from provision.errors import TemplateError
from provision.inventory import Host, Inventory
from provision.located import VaultText, is_trusted, trust
from provision.runner.connections import resolver
lazy from provision.templating.undefined import Undecryptable

_ADDRESSES = (
    "ansible_host",
    "ansible_ssh_host",
    "cluster_address",
    "cluster_listen_address",
    "swarm_advertise_address",
)
_LOCAL = frozenset({*resolver.LOCAL_NAMES, "", "0.0.0.0", "::"})  # nosec B104

_NOTHING = "(?!)"
"""A pattern that never matches."""

_ALWAYS_DROPPED = frozenset(
    {
        *resolver.NAMES,
        *names.SERVER_OPTIONS,
        *links.CLUSTER_ADDRESSES,
        "consul_https_address",
        "consul_statsd_address",
        "docker_tls_address",
        "monitoring_alertmanagers",
        "registry_host",
    }
)
_HARMLESS = frozenset(
    {
        "cluster_no_proxy",
        "docker_insecure_registries",
        "monitoring_allow",
        "monitoring_host",
        "registry_node",
        names.LABELS,
    }
)
"""The settings that can name a host without leading to it."""

_CONSUL_LINKS = links.assignments(
    *links.JOIN_KEYS,
    r"advertise_addr\w*",
    "bind_addr",
    "dogstatsd_addr",
    "primary_datacenter",
    "serf_[lw]an",
    "server_addresses",
    "stats(?:d|ite)_address",
)


class RealHosts:
    """The names and addresses of an inventory's hosts.

    Raises:
        TemplateError: an address cannot be decrypted.
    """

    def __init__(self, inventory: Inventory) -> None:
        self._inventory = inventory
        addresses = set(map(str, inventory.hosts))
        for host in inventory.hosts.values():
            scope = source.scope_of(inventory, host, {}, inventory.vault)
            values = _rendered(scope, _ADDRESSES, needs_vault=True).values()
            addresses.update(map(str, values))
        mentions = [_mention_of(address) for address in addresses - _LOCAL]
        self._pattern = re.compile("|".join(mentions) or _NOTHING)

    def rendered(self, host: Host, variables: Mapping[str, Any]) -> dict[str, Any]:
        """Return a host's variables, with the settings as its machine would see them."""
        replaced = dict.fromkeys(_ADDRESSES, "")
        kept = {name: value for name, value in variables.items() if name not in replaced}
        inventory = self._inventory
        scope = source.scope_of(inventory, host, kept, inventory.vault, lambda name: replaced)
        return {**variables, **_rendered(scope, filter(_may_link, variables))}

    def links(self, variables: Mapping[str, Any]) -> set[str]:
        """Return the names of the rendered variables that a machine does not get."""
        dropped = set(variables.keys() & _ALWAYS_DROPPED)
        for name in filter(_may_link, variables):
            text = " ".join(_texts(variables[name]))
            remaining_text = _CONSUL_LINKS.sub("", text)
            if self._pattern.search(remaining_text.lower()):
                dropped.add(name)
        return dropped

    def omissions(self, variables: Mapping[str, Any]) -> set[str]:
        """Return the names of ``links``, and the keys that Consul's configuration loses."""
        keys = _CONSUL_LINKS.findall(str(variables.get(links.CONSUL_CONFIG, "")))
        return self.links(variables) | {f"{key} in {links.CONSUL_CONFIG}" for key in keys}


@lru_cache(maxsize=2)
def real_hosts(inventory: Inventory) -> RealHosts:
    """Return the hosts of an inventory from ``source``, which never changes."""
    with source.without_excerpts():
        return RealHosts(inventory)


def without(variables: Mapping[str, Any], dropped: Collection[str]) -> dict[str, Any]:
    """Return variables without some of them, and Consul's configuration without its addresses."""
    kept = {name: value for name, value in variables.items() if name not in dropped}
    config = kept.get(links.CONSUL_CONFIG)
    if not isinstance(config, str):
        return kept
    needs_rendering = is_trusted(config) or isinstance(config, VaultText)
    if not needs_rendering:
        return kept | {links.CONSUL_CONFIG: _CONSUL_LINKS.sub("", config)}
    # The text is known only when a playbook renders it.
    template = "{{ provision_consul_config | regex_replace(provision_consul_links, '') }}"
    return kept | {
        "provision_consul_config": config,
        "provision_consul_links": _CONSUL_LINKS.pattern,
        links.CONSUL_CONFIG: trust(template),
    }


def may_be_dropped(name: str) -> bool:
    """Return whether the shipped roles may get no value for a setting that the user has written."""
    is_connection = name in resolver.NAMES
    if is_connection:
        return False
    return name in _ALWAYS_DROPPED or _may_link(name)


def _may_link(name: str) -> bool:
    is_read_by_roles = role_settings.is_declared(str(name)) or name == "proxy_environment"
    return is_read_by_roles and name not in _HARMLESS


def _mention_of(address: str) -> str:
    """Return a pattern for an address. A plain word counts only in a URL or before a port."""
    word = rf"(?<![\w.-]){re.escape(address.lower())}(?![\w-]|\.\w)"
    is_plain = "." not in address and ":" not in address
    return rf"(?://|@){word}|{word}:\d" if is_plain else word


def _rendered(
    scope: Mapping[str, Any], wanted: Iterable[str], *, needs_vault: bool = False
) -> dict[str, Any]:
    """Return those of some variables that exist, and need no facts."""
    values = {}
    for name in wanted:
        try:
            if name in scope:
                values[name] = scope[name]
        except TemplateError as error:
            if needs_vault and isinstance(error, Undecryptable):
                raise
    return values


def _texts(value: Any) -> Iterator[str]:
    if isinstance(value, Mapping):
        value = [part for key, part in value.items() if str(key).lower() != "no_proxy"]
    if isinstance(value, list):
        for part in value:
            yield from _texts(part)
    else:
        yield str(value)
