"""The variables that the playbooks would see on a node."""

from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import suppress
from typing import Any

from provision.cluster.cluster import Cluster
from provision.cluster.inventories import names
from provision.cluster.inventory_cache import cached
from provision.errors import Location, ProvisionError, TemplateError
lazy from provision.cluster.inventories import merged, source
lazy from provision.cluster.inventories.secrets import from_vault
lazy from provision.cluster.inventories.source import scope_of, without_excerpts
lazy from provision.inventory import Host, Inventory
lazy from provision.templating.undefined import Undecryptable

HIDDEN = "***"


def declared_variables(cluster: Cluster, name: str) -> dict[str, Any]:
    """Return a node's variables from the inventories, ``provision.yaml`` and ``-e``.

    The roles' defaults are not included. Settings are rendered, unless they need facts or these
    defaults. The node does not have to exist yet.

    Raises:
        ProvisionError: an inventory cannot be read, or a setting cannot be decrypted.
    """
    inventory, host = _find(cluster, name)
    variables = {**inventory.variables(host), **cluster.variables}
    if templates := [key for key in variables if names.is_setting(key) and _is_raw(variables[key])]:
        scope = _scope(cluster, inventory, host)
        for key in templates:
            try:
                with without_excerpts():
                    variables[key] = scope[key]
            except Undecryptable:
                raise
            except TemplateError:
                continue
    return variables


def vault_texts(cluster: Cluster, name: str, prefix: str) -> set[str]:
    """Return the texts in those settings of a node that have a prefix and come from a vault."""

    def texts(value: Any) -> Iterator[str]:
        if isinstance(value, Mapping | list):
            for part in value.values() if isinstance(value, Mapping) else value:
                yield from texts(part)
        elif value not in (None, "") and not isinstance(value, bool):
            yield str(value)

    declared = declared_variables(cluster, name)
    values = {k: v for k, v in declared.items() if k.startswith(prefix) and names.is_setting(k)}
    inventory, host = _find(cluster, name)
    found = from_vault(inventory, host, cluster.variables, values, _addresses(cluster, inventory))
    # A setting that needs facts is still a template, and has no secret yet.
    return {text for key in found for text in texts(values[key]) if "{{" not in text}


def hide(value: Any, secrets: Collection[str]) -> Any:
    """Return ``***`` for a value that contains a result of ``vault_texts``, else the value."""
    if isinstance(value, Mapping | list):
        parts = value.values() if isinstance(value, Mapping) else value
        return HIDDEN if any(hide(part, secrets) == HIDDEN for part in parts) else value
    return HIDDEN if value is not None and any(text in str(value) for text in secrets) else value


def written_variables(cluster: Cluster, name: str) -> dict[str, Any]:
    """Return the variables of ``declared_variables`` without rendering or decrypting values."""
    inventory, host = _find(cluster, name)
    return {**inventory.variables(host), **cluster.variables}


def place_of(cluster: Cluster, name: str, variable: str) -> Location | None:
    """Return where the inventories set a variable of a node."""
    return source.place_of(*_find(cluster, name), variable)


def setting(cluster: Cluster, name: str, variable: str, default: Any = None) -> Any:
    """Return a variable of a node that provision itself needs.

    Raises:
        ProvisionError: an inventory cannot be read, or the variable cannot be rendered.
    """
    inventory, host = _find(cluster, name)
    value = {**inventory.variables(host), **cluster.variables}.get(variable, default)
    if not _is_raw(value):
        return value
    try:
        with without_excerpts():
            return _scope(cluster, inventory, host)[variable]
    except TemplateError as error:
        error.message = f"{variable} cannot be rendered: {error.message}"
        error.hint = error.hint or "use only variables of the inventory in it, and no facts"
        raise


def proxy_environment(cluster: Cluster, name: str) -> dict[str, str]:
    """Return the variables with which a node downloads packages."""
    with suppress(ProvisionError):  # Only playbooks can render a proxy that needs facts.
        proxies = setting(cluster, name, "proxy_environment") or {}
        return {str(key): str(value) for key, value in proxies.items()}
    return {}


def require_readable(cluster: Cluster) -> None:
    """Raise the errors of ``declared_variables`` now, and not in the middle of a change."""
    nodes = cluster.declaration.nodes
    if any(node.inventory or node.inventory_variables for node in nodes):
        for node in nodes:
            declared_variables(cluster, node.name)


def _find(cluster: Cluster, name: str) -> tuple[Inventory, Host]:
    inventory = cached(cluster, _load)
    return inventory, inventory.hosts.get(name) or Host(name)


def _load(cluster: Cluster) -> Inventory:
    """Return the inventory with the nodes that are not saved yet."""
    inventory = cluster.inventory()
    if any(node.inventory for node in cluster.declaration.nodes):
        merged.add_planned_nodes(inventory, cluster.store, cluster.declaration)
    return inventory


def _is_raw(value: Any) -> bool:
    """Return whether a value may need rendering. This avoids the slow import of Jinja."""
    if isinstance(value, Mapping | list):
        return any(map(_is_raw, value.values() if isinstance(value, Mapping) else value))
    return isinstance(value, str) and any(mark in value for mark in ("{{", "{%", "$ANSIBLE_VAULT"))


def _scope(cluster: Cluster, inventory: Inventory, host: Host) -> Mapping[str, Any]:
    addresses = _addresses(cluster, inventory)
    return scope_of(inventory, host, cluster.variables, inventory.vault, addresses)


def _addresses(cluster: Cluster, inventory: Inventory) -> Callable[[str], dict[str, Any]]:
    def addresses(name: str) -> dict[str, Any]:
        endpoint = cluster.endpoints.get(name)
        if endpoint is None:
            return {}
        known = {"ansible_host": endpoint.address, "ansible_user": endpoint.user}
        own = inventory.variables(inventory.hosts[name]) if name in inventory.hosts else {}
        known = {key: value for key, value in known.items() if key not in own}
        return {**known, "cluster_address": endpoint.cluster_address}

    return addresses
