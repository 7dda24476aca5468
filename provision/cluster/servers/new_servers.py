"""Tell the user which servers a command adopts, and hold the command to what it has shown."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace

from provision import grouping
from provision.errors import MachineError
from provision.machines.driver import Endpoint, MachineSpec
from provision.machines.server_options import FoundServer
from provision.machines.ssh_greeting import fingerprint
from provision.machines.ssh_login import UserSsh, place
from provision.terminal import clean


@dataclass(frozen=True, slots=True)
class NewServers:
    """The servers that have answered, and that the cluster has not adopted yet."""

    found: Mapping[str, FoundServer] = field(default_factory=dict)

    def __bool__(self) -> bool:
        return bool(self.found)

    @property
    def endpoints(self) -> dict[str, Endpoint]:
        return {name: server.endpoint for name, server in self.found.items()}

    @property
    def unknown_keys(self) -> dict[str, str]:
        """Return the type and fingerprint of each host key that nothing vouches for."""
        return {name: _key_of(s) for name, s in self.found.items() if s.has_unknown_key}

    def lines(self) -> list[str]:
        """Return a line for each server, which the user reads before the question."""
        lines = []
        for name, server in self.found.items():
            login = f"{server.endpoint.user} at {place(server.endpoint)}"
            key = f"{'unknown ' if server.has_unknown_key else ''}host key {_key_of(server)}"
            lines.append(clean(f"will be adopted: existing server {name} ({login}), {key}"))
        return lines

    def question(self) -> str:
        noun = "server" if len(self.found) == 1 else "servers"
        text = f"Adopt the existing {noun} {grouping.names(list(self.found))}"
        if not self.unknown_keys:
            return f"{text}?"
        keys = "key" if len(self.unknown_keys) == 1 else "keys"
        return f"{text}, and trust the unknown host {keys}?"

    def pinned(self, spec: MachineSpec) -> MachineSpec:
        """Return a description with which the driver stores a server as it was found."""
        if spec.name not in self.found:
            return spec
        endpoint = self.found[spec.name].endpoint
        options = {"host-key": endpoint.host_keys[0], "cluster-address": endpoint.cluster_address}
        return replace(spec, options={**spec.options, **options})


class ShownServers:
    """The servers of a command's first plan. The command plans again after its question."""

    def __init__(self) -> None:
        self._first: NewServers | None = None

    def require_same(self, servers: NewServers) -> None:
        """Raise MachineError if a later plan has another server, or another unknown host key."""
        if self._first is None:
            self._first = servers
        shown_keys = self._first.unknown_keys
        added = servers.found.keys() - self._first.found.keys()
        rekeyed = {n for n, key in servers.unknown_keys.items() if shown_keys.get(n) != key}
        if names := sorted(added | rekeyed):
            raise MachineError(
                f"did not adopt {grouping.names(names)}, because the servers or their host keys "
                "have changed since the plan",
                hint="run the same command again to see the new plan",
            )


def password_refusal(ssh: UserSsh, key: str) -> MachineError:
    """Return the error for a server that would get a password before anybody trusts its key."""
    return MachineError(
        f"no password was sent, because the host key {_described(key)} is not in your known_hosts",
        host=ssh.name,
        hint=f"compare it with the server's own, then accept it with `{ssh}`, or add --yes",
    )


def _key_of(server: FoundServer) -> str:
    return _described(server.endpoint.host_keys[0])


def _described(key: str) -> str:
    return f"{key.partition(' ')[0]} {fingerprint(key)}"
