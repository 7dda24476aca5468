"""What stays open to the machines of a rehearsal: proxies, mirrors and ``machine_allowed``."""

import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from ipaddress import ip_network
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from provision.cluster.cluster import Cluster
from provision.cluster.inventories import description, passwords, source
from provision.cluster.rehearsal import network_addresses
from provision.errors import TemplateError, UsageError
from provision.inventory import Host
from provision.inventory.rehearsal import Rehearsal
from provision.located import dump_data

VARIABLE = "machine_allowed"

_NAME = re.compile(r"(?=.*[a-z])[a-z0-9_][a-z0-9_-]{0,62}(\.[a-z0-9_][a-z0-9_-]{0,62})*")
_PROXY = re.compile(r"(?i)(https?|ftp|all)_proxy")
_ENVIRONMENTS = ("proxy_environment", "docker_environment")
_MIRRORS = (
    "consul_release_url",
    "docker_registry_mirrors",
    "docker_repository_url",
)

Endpoint = tuple[str, int]


@dataclass(frozen=True, slots=True)
class Exceptions:
    """What the project opens to one machine.

    Parameters:
        networks, names: the entries of ``machine_allowed``. An address is a network too.
        mirrors, proxies: the hosts in the settings of the shipped roles.
    """

    networks: tuple[str, ...] = ()
    names: tuple[str, ...] = ()
    mirrors: tuple[str, ...] = ()
    proxies: tuple[str, ...] = ()


def read(cluster: Cluster, rehearsal: Rehearsal) -> dict[str, Exceptions]:
    """Return the exceptions by machine.

    Raises:
        ProvisionError: ``machine_allowed`` is not valid.
    """
    with source.without_excerpts():
        return {name: of_hosts(scopes) for name, scopes in variables(cluster, rehearsal).items()}


def variables(cluster: Cluster, rehearsal: Rehearsal) -> dict[str, dict[str, Mapping[str, Any]]]:
    """Return the variables by machine and host. They are rendered when they are read."""
    declaration = cluster.declaration
    path, folder = declaration.inventory_machines[0].inventory, declaration.playbook_folder
    inventory = description.beside_playbook(cluster.store, path, folder)
    extra = {"playbook_dir": folder, **passwords.current().variables, **cluster.variables}
    return {
        server.name: {
            host: source.scope_of(inventory, inventory.hosts[host], extra, inventory.vault)
            for host in server.hosts
        }
        for server in rehearsal.imitated
    }


def of_hosts(scopes: Mapping[str, Mapping[str, Any]]) -> Exceptions:
    """Return the exceptions in the variables of a server's hosts."""
    networks, names, mirrors, proxies = [], [], [], []
    for host, scope in scopes.items():
        for entry in _entries(scope.get(VARIABLE)):
            if _NAME.fullmatch(entry):
                names.append(entry)
            else:
                networks.append(_network(host, entry))
        for value in _settings(scope, _MIRRORS):
            mirrors += _endpoints(value if isinstance(value, list) else [value])
        for value in _settings(scope, _ENVIRONMENTS):
            proxies += _proxies(value)
    return Exceptions(
        tuple(dict.fromkeys(networks)),
        tuple(dict.fromkeys(names)),
        tuple(dict.fromkeys(host for host, _ in mirrors)),
        tuple(dict.fromkeys(host for host, _ in proxies)),
    )


def controllers_proxies(cluster: Cluster) -> list[Endpoint]:
    """Return the proxies that the machines have got from this machine."""
    return _proxies(_saved_environment(cluster))


def bypass_proxies(cluster: Cluster, rehearsal: Rehearsal) -> None:
    """Add the servers to no_proxy, because a proxy would connect to the real ones."""
    environment = _saved_environment(cluster)
    if not environment:
        return
    servers = [
        *(name for server in rehearsal.imitated for name in server.names),
        *network_addresses.of_servers(rehearsal),
        *network_addresses.without_machine(rehearsal),
    ]
    direct = dict.fromkeys([*_entries(environment.get("no_proxy")), *servers])
    variables = {"proxy_environment": {**environment, "no_proxy": ",".join(direct)}}
    cluster.store.write_file(_proxies_file(cluster), dump_data(variables))


def _proxies_file(cluster: Cluster) -> Path:
    return cluster.store.secrets.with_name("proxies.yml")


def _saved_environment(cluster: Cluster) -> dict[str, str]:
    if not _proxies_file(cluster).exists():
        return {}
    inventory = cluster.inventory_of_machines()
    return dict(inventory.variables(Host("")).get("proxy_environment") or {})


def _entries(value: object) -> list[str]:
    if value in (None, ""):
        return []
    texts = value if isinstance(value, list) else str(value).replace(",", " ").split()
    return [str(text).strip().lower() for text in texts]


def _network(host: str, entry: str) -> str:
    try:
        network = None if "%" in entry else ip_network(entry, strict=False)
    except ValueError:
        network = None
    if network is None:
        raise UsageError(
            f"{VARIABLE} of {host} has {entry!r}, which is no address, network or host name",
            hint="list entries such as 10.0.0.5, 10.1.0.0/16 and git.example.com, without ports",
        )
    return str(network.network_address if network.num_addresses == 1 else network)


def _settings(scope: Mapping[str, Any], variables: tuple[str, ...]) -> Iterator[Any]:
    for variable in variables:
        with suppress(TemplateError):  # It needs facts, or the variables of a play.
            if variable in scope:
                yield scope[variable]


def _proxies(environment: object) -> list[Endpoint]:
    if not isinstance(environment, Mapping):
        return []
    return _endpoints([url for name, url in environment.items() if _PROXY.fullmatch(str(name))])


def _endpoints(urls: list[Any]) -> list[Endpoint]:
    """Return the host and the port of each URL. Its password stays here."""
    endpoints = []
    for url in (url for url in urls if isinstance(url, str)):
        with suppress(ValueError):
            parts = urlsplit(url if "://" in url else f"//{url}")
            usual_port = 443 if parts.scheme == "https" else 80
            if parts.hostname:
                endpoints.append((parts.hostname, parts.port or usual_port))
    return endpoints
