"""Simulate the network between many nodes. Real packets are in the integration tests."""

import json
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from provision.access.view import UNREACHABLE, Answer, ClusterView, Node
from tests.unit.fake_nodes import FakeNodes


class FakeNetwork(FakeNodes):
    """Nodes ``n1``, ``n2``, ... that answer the network probe. The first three are managers.

    Attributes:
        is_blocked: takes the names of the sender and the receiver, and a port such as "4789/udp".
        path_mtu: larger packets are lost, unless the interface has split them.
        losses: the number of rounds in which nothing arrives.
        sources: the address from which a node sends, if it is not its own.
        guarded: the nodes that have ``firewalls``; None for all.
        sent: each test that was sent, as sender, receiver and port.
    """

    def __init__(
        self, count: int, responses: Mapping[str, Any] | None = None, prefix: str = "10.0.0."
    ) -> None:
        super().__init__(responses)
        self.nodes = [
            Node(f"n{n}", f"{prefix}{n}", *(("manager", "server"), ("worker", "client"))[n > 3])
            for n in range(1, count + 1)
        ]
        self.view = ClusterView(self.nodes, self)
        self.is_blocked: Callable[[str, str, str], bool] = lambda sender, receiver, port: False
        self.path_mtu = self.interface_mtu = 1500
        self.losses = 0
        self.sources: dict[str, str] = {}
        self.firewalls: list[list[str]] = [["ufw"]]
        self.guarded: set[str] | None = None
        self.dropping_outgoing: set[str] = set()
        self.joining: set[str] = set()
        self.unreachable: set[str] = set()
        self.watching: set[str] = set()
        self.sent: list[tuple[str, str, str]] = []
        self._arrived: dict[str, dict[int, int]] = {}
        self._rounds: dict[str, int] = {}

    def probe(self, node: str, function: str, arguments: Sequence[Any]) -> Answer:
        if node in self.unreachable:
            return Answer(UNREACHABLE, "", "no route")
        _, step, values = arguments
        own = next(other for other in self.nodes if other.name == node)
        return Answer(0, json.dumps(getattr(self, f"_{step}")(own, *values)), "")

    def _watch(self, node: Node, *_: Any) -> Any:
        self.watching.add(node.name)
        self._arrived[node.name], self._rounds[node.name] = {}, 0
        interfaces = {node.address: ["eth0", self.interface_mtu]}
        return {"is_member": node.name not in self.joining, "interfaces": interfaces}

    def _send(self, node: Node, token: str, tests: list[Any], wait: float) -> Any:
        self._rounds[node.name] += 1
        for test in tests:
            receiver = next(other.name for other in self.nodes if other.address == test["address"])
            link = node.name, receiver, f"{test['port']}/{test['protocol']}"
            self.sent.append(link)
            if self.is_blocked(*link) or self._rounds[node.name] <= self.losses:
                continue
            arrived = self._arrived[receiver]
            for size in test["sizes"]:
                on_wire = min(size, self.interface_mtu)
                if on_wire <= self.path_mtu:
                    whole = size if test["may_fragment"] else on_wire
                    arrived[test["number"]] = max(whole, arrived.get(test["number"], 0))
        source = self.sources.get(node.name, node.address)
        return [{"source": source, "route_mtu": self.interface_mtu} for _ in tests]

    def _arrivals(self, node: Node, token: str, stop: bool) -> Any:
        if stop:
            self.watching.remove(node.name)
        return {"datagrams": list(self._arrived[node.name].items()), "connections": []}

    def _find(self, node: Node, *_: Any) -> Any:
        return self.firewalls if self.guarded is None or node.name in self.guarded else []

    def _drops_outgoing(self, node: Node, program: str) -> bool:
        return node.name in self.dropping_outgoing


def node_row(name: str, state: str = "ready") -> dict[str, object]:
    """Return a worker as the Engine's ``/nodes`` lists it."""
    spec = {"Role": "worker", "Availability": "active"}
    return {"ID": name, "Description": {"Hostname": name}, "Spec": spec, "Status": {"State": state}}
