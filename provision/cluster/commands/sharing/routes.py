"""Carry the way to a server from one user's SSH configuration to another's.

An export has only addresses, ports, user names and jump hosts. Other options of ssh can run
commands and read files, so an import never takes them.
"""

import dataclasses
from collections.abc import Mapping, Sequence

from provision.cluster.model.declaration import with_each_node
from provision.errors import UsageError
from provision.machines.destination import Destination
from provision.machines.driver import Endpoint
from provision.machines.ssh_login import UserSsh
from provision.machines.state import ClusterState
from provision.transport.target import BECOME_METHODS, CLIENTS, split_jump

_HAD_COMMAND = "proxycommand false"
"""Stands for a ProxyCommand in an export. The real one may contain a secret."""

_MAX_JUMPS = 8
_WAY = ("address", "user", "port", "jump")


def portable(name: str, endpoint: Endpoint) -> Endpoint:
    """Return an endpoint with the addresses of its jump hosts in place of their aliases."""
    if not endpoint.destination:
        return endpoint
    ssh = UserSsh.of(name, endpoint)
    config = tuple(word for file in ssh.values("-F") for word in ("-F", file))
    try:
        jumps = _literal_jumps(name, endpoint, config, _MAX_JUMPS)
    except UsageError:  # Only the exporter's ssh understands the jump hosts.
        jumps = None
    return dataclasses.replace(
        endpoint,
        jump_hosts=tuple(jumps or ()),
        ssh_arguments=(),
        ssh_settings=(_HAD_COMMAND,) if jumps is None else (),
    )


def without_ssh_options(state: ClusterState) -> ClusterState:
    """Return a state without options of ssh and paths of keys, or of inventories, which can run."""

    def kept(options: Mapping[str, str]) -> dict[str, str]:
        return {k: value for k, value in options.items() if k not in ("key", "ssh-arguments")}

    machines = {
        name: dataclasses.replace(
            record,
            spec=dataclasses.replace(record.spec, options=kept(record.spec.options)),
            endpoint=dataclasses.replace(
                record.endpoint,
                ssh_arguments=(),
                ssh_settings=(_HAD_COMMAND,) if _has_command(record.endpoint) else (),
            ),
        )
        for name, record in state.machines.items()
    }
    declaration = {**state.declaration, "playbook_folder": ""}
    return with_each_node(
        dataclasses.replace(state, machines=machines, declaration=declaration),
        lambda node: dataclasses.replace(
            node, options=kept(node.options), inventory="", connection=_harmless(node.connection)
        ),
    )


def for_this_user(name: str, exported: Endpoint) -> Endpoint:
    """Return an exported server's endpoint as this user's ssh reaches it.

    The user's own alias and own proxy for the server come before the exported jump hosts.
    """
    literal = Destination(exported.address, exported.user, exported.port)
    ssh = UserSsh(name, literal, key_file=exported.key_file)
    if exported.destination:
        alias = literal._replace(host=Destination.parse(exported.destination).host)
        if (
            by_alias := dataclasses.replace(ssh, destination=alias)
        ).endpoint().address == literal.host:
            ssh = by_alias
    if not ssh.endpoint().proxy:
        ssh = dataclasses.replace(ssh, jump_hosts=tuple(exported.jump_hosts))
    own = ssh.endpoint()
    return dataclasses.replace(
        exported,
        destination=own.destination,
        jump_hosts=own.jump_hosts,
        ssh_settings=own.ssh_settings,
    )


def lacks_proxy(exported: Endpoint, imported: Endpoint) -> bool:
    """Return whether the exporter used a ProxyCommand, and this user's ssh has no proxy."""
    return _has_command(exported) and not imported.proxy


def options_for(endpoint: Endpoint, options: Mapping[str, str]) -> dict[str, str]:
    """Return the options of the static driver, changed so that they lead to this endpoint."""
    host, user, port = Destination.parse(endpoint.destination)
    way = dict(zip(_WAY, (host, user, port, ",".join(endpoint.jump_hosts)), strict=True))
    others = {name: value for name, value in options.items() if name not in _WAY}
    return {name: str(value) for name, value in way.items() if value} | others


def _harmless(connection: Mapping[str, str]) -> dict[str, str]:
    """Return the settings that name no program, which would run with the importer's login."""
    choices = {"ansible_become_method": BECOME_METHODS, "provision_ssh_client": CLIENTS}
    return {
        name: value
        for name, value in connection.items()
        if value in choices.get(name, ()) or name == "ansible_ssh_timeout"
    }


def _has_command(endpoint: Endpoint) -> bool:
    return any(line.startswith("proxycommand ") for line in endpoint.ssh_settings)


def _literal_jumps(
    name: str, endpoint: Endpoint, config: tuple[str, ...], depth: int
) -> Sequence[str] | None:
    """Return the jump hosts as ``user@address:port``, or None if the way needs a ProxyCommand."""
    if _has_command(endpoint) or depth == 0:
        return None
    jumps: list[str] = []
    for jump in filter(None, endpoint.proxy.split(",")):
        user, host, port = split_jump(jump)
        hop = UserSsh(name, Destination(host, user, port), config).endpoint()
        if not jumps:  # ssh uses only the first jump host's own proxy.
            if (earlier := _literal_jumps(name, hop, config, depth - 1)) is None:
                return None
            jumps += earlier
        jumps.append(str(Destination(hop.address, hop.user, hop.port)))
    return jumps
