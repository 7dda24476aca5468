"""Tell the user which servers a command adopts, and hold the command to what it has shown."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace

from provision import grouping
from provision.errors import MachineError
from provision.machines.driver import Endpoint, MachineSpec
from provision.machines.server_options import FoundServer
from provision.machines.ssh_greeting import fingerprint
from provision.machines.ssh_login import place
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
        keys = {n: s.endpoint.host_keys[0] for n, s in self.found.items() if s.has_unknown_key}
        return {name: f"{key.split()[0]} {fingerprint(key)}" for name, key in keys.items()}

    def lines(self) -> list[str]:
        """Return a line for each server, which the user reads before the question."""
        unknown_keys, lines = self.unknown_keys, []
        for name, endpoint in self.endpoints.items():
            line = f"will be adopted: existing server {name} ({endpoint.user} at {place(endpoint)})"
            if name in unknown_keys:
                line += f", with the unknown host key {unknown_keys[name]}"
            lines.append(clean(line))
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
