"""Add passwords and the connection settings of inventories to the connections of a cluster."""

from collections.abc import Callable, Collection, Mapping
from dataclasses import replace
from typing import Any

from provision.cluster.inventories import passwords
from provision.cluster.inventories.names import BECOME_PASSWORDS, LOGIN_PASSWORDS
from provision.cluster.model.declaration import Declaration, DeclaredNode
from provision.errors import ProvisionError
from provision.machines.driver import SSH_PORT, Endpoint
from provision.machines.store import ClusterStore
from provision.transport.target import Become, Target
lazy from provision.cluster.inventories import server_logins, source
lazy from provision.inventory import Host, load_inventory

_WITHOUT_PASSWORD = ("", "root", "provision", "vagrant")
"""The users of images and boxes, who need no password to become root."""


def complete(
    store: ClusterStore, node: DeclaredNode, target: Target, variables: Mapping[str, Any] = {}
) -> Target:
    """Return a node's target with its password, interpreter, timeout and SSH client.

    Parameters:
        variables: the extra variables of the command.

    Raises:
        ProvisionError: the password is in an inventory that cannot be read.
    """
    if not node.is_server:
        return target
    default, stored = passwords.current().for_login, node.connection
    return replace(
        target,
        password=_password(store, node, variables, LOGIN_PASSWORDS, default, "--ask-pass"),
        python=stored.get("ansible_python_interpreter", target.python),
        connect_timeout=float(stored.get("ansible_ssh_timeout", target.connect_timeout)),
        client=stored.get("provision_ssh_client", target.client),
    )


def become(
    store: ClusterStore, node: DeclaredNode, user: str, variables: Mapping[str, Any] = {}
) -> Become:
    """Return how the user who logs in to a node becomes root. See ``complete``."""
    if not node.is_server or user == "root":
        return Become()
    default, stored = passwords.current().for_become, node.connection
    return Become(
        method=stored.get("ansible_become_method", "sudo"),
        password=_password(store, node, variables, BECOME_PASSWORDS, default, "--ask-become-pass"),
        flags=stored.get("ansible_become_flags"),
        program=stored.get("ansible_become_exe", ""),
    )


def become_in_rehearsal(
    store: ClusterStore, declaration: Declaration, machine: str, user: str
) -> Become:
    """Return how a user becomes root on a machine of a rehearsal: as its inventory says."""
    if user in _WITHOUT_PASSWORD:
        return Become()
    written = server_logins.of_machine(store, declaration, machine)
    for login in written:
        if login.user == user:
            return login.become
    return written[0].become if written else Become()


def become_variables(become: Become) -> dict[str, str]:
    """Return the variables with which a playbook becomes root in this way."""
    variables = {
        "ansible_become_method": become.method,
        "ansible_become_password": become.password,
        "ansible_become_flags": become.flags,
        "ansible_become_exe": become.program,
    }
    return {name: value for name, value in variables.items() if value}


def moved_ports(declaration: Declaration, endpoints: Mapping[str, Endpoint]) -> dict[str, int]:
    """Return ``ClusterSpec.ssh_ports``."""
    if not declaration.is_rehearsal:
        return {}
    return {
        name: endpoint.port
        for name, endpoint in endpoints.items()
        if not endpoint.is_forwarded and endpoint.port != SSH_PORT
    }


def _password(
    store: ClusterStore,
    node: DeclaredNode,
    variables: Mapping[str, Any],
    names: Collection[str],
    default: Callable[[str], str | None],
    option: str,
) -> str | None:
    """Return the password from ``-e``, else from the inventory, else from the options."""
    extra = {**passwords.current().variables, **variables}
    is_in_inventory = node.inventory and any(name in names for name in node.inventory_variables)
    is_in_extra = any(name in names for name in extra)
    if not is_in_inventory and not is_in_extra:
        return default(node.inventory)
    try:
        return _from_variables(store, node, extra, names) or default(node.inventory)
    except ProvisionError as error:
        if password := default(node.inventory):
            return password
        if store.imported.exists():  # A guest may lack the vault, and sudo may need no password.
            return None
        error.message = f"cannot read the password of {node.name}: {error.message}"
        error.hint = "; ".join(filter(None, [error.hint, f"{option} asks for the password"]))
        raise


def _from_variables(
    store: ClusterStore, node: DeclaredNode, extra: Mapping[str, Any], names: Collection[str]
) -> str | None:

    inventory = source.of_cluster(store, node.inventory) if node.inventory else load_inventory([])
    host = inventory.hosts.get(node.name) or Host(node.name)
    with source.without_excerpts():
        vault = passwords.current().for_vault(node.inventory)
        scope = source.scope_of(inventory, host, extra, vault)
        extra_first = sorted(names, key=lambda name: (name not in extra, name))
        for name in extra_first:
            if name in scope and scope[name] not in (None, ""):
                return str(scope[name])
    return None


def run_options(declaration: Declaration, endpoints: Mapping[str, Endpoint]) -> dict[str, Any]:
    """Return the passwords of the command as arguments of ``RunOptions``."""
    given, servers = passwords.current(), declaration.servers
    if not servers:
        return {}
    path = first_inventory(declaration)
    users = {endpoints[node.name].user for node in servers if node.name in endpoints}
    needs_become = any(user != "root" for user in users)
    return {
        "vault": given.for_vault(path),
        "password": given.for_login(path),
        "become_password": given.for_become(path) if needs_become else None,
    }


def first_inventory(declaration: Declaration) -> str:
    """Return the path of the cluster's first inventory, or "" if it has none."""
    return next((node.inventory for node in declaration.nodes if node.inventory), "")
