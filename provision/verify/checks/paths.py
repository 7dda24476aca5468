"""Measure which ports the nodes reach on each other, and the largest packet that gets through.

Each node records what arrives while the others send. The records are read after the senders have
finished, so a busy node makes a measurement slower, but does not change its result.
"""

import secrets
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from ipaddress import ip_address
from typing import Any, NotRequired, TypedDict

from provision.access.ports import SWARM, SWARM_GOSSIP, Port, cluster_ports
from provision.access.swarm_reader import checked
from provision.access.view import ClusterView, Finding, NoAnswer, Node, checked_answer
from provision.agent.cluster import network_probe
from provision.verify.checks.peers import peers

ESP = Port(0, "esp", "encrypted overlay networks", "swarm")
"""IP protocol 50, which has no ports."""

_ACTION = "test the network"

DEFAULT_MTU = 1500
"""The path MTU that Docker assumes. It subtracts 50 bytes for VXLAN over IPv4 by itself."""

MIN_MTU = 576

PAUSES = (0.0, 0.05, 0.1, 0.2, 0.2, 0.5, 1.0)
"""Seconds before each round. A round repeats only the tests that have not passed."""

_MINOR_ROUNDS = 5
"""The rounds for sizes and optional ports, so that a network that works is not tried for long."""

_ASSUMED = "overlay networks of a new swarm"
"""The purpose of a port that no manager has confirmed. An existing swarm may use another one."""

_STEP = 32
_FEW = 7
"""Up to this many managers or servers, each node tries all of them, because it needs all."""


class _ClusterInfo(TypedDict, total=False):
    DataPathPort: int


class _SwarmInfo(TypedDict):
    Cluster: _ClusterInfo


class _Info(TypedDict):
    """The ``/info`` of a manager that has a leader."""

    Swarm: _SwarmInfo


class _Watching(TypedDict):
    """The result of ``network_probe.watch``."""

    is_member: bool
    interfaces: dict[str, tuple[str, int]]
    swarm: NotRequired[str | None]
    data_path: NotRequired[str | None]


class _Sent(TypedDict, total=False):
    """The result of ``network_probe.send`` for one test."""

    source: str
    source_port: int
    route_mtu: int
    is_connected: bool
    error: str


class _Arrivals(TypedDict):
    """The result of ``network_probe.arrivals``."""

    datagrams: list[tuple[int, int]]
    connections: list[tuple[str, int, int]]


@dataclass(frozen=True, slots=True)
class Link:
    """The way from a node to a port of another one."""

    sender: Node
    receiver: Node
    port: Port


@dataclass(slots=True)
class Measurement:
    """What gets through between the nodes.

    Parameters:
        tried: all links that were tested.
        blocked: the links on which nothing arrived, with the sender's error such as ``EPERM``.
        mtus: the largest MTU that an overlay network can have on each link.
        lossy: the links that lose larger packets, instead of carrying them in fragments.
        other_sources: for each node whose overlay packets do not leave from the address that it
            advertises: that address, the one that they have, and their destination.
        addresses: the IP addresses from which the nodes send.
        interfaces: the name and MTU of the interface that each node uses, by node name.
        joining: the names of the nodes that are in no swarm.
        failures: a finding per node that could not take part.
    """

    tried: list[Link] = field(default_factory=list)
    blocked: dict[Link, str] = field(default_factory=dict)
    mtus: dict[Link, int] = field(default_factory=dict)
    lossy: list[Link] = field(default_factory=list)
    other_sources: dict[str, tuple[str, str, str]] = field(default_factory=dict)
    addresses: set[str] = field(default_factory=set)
    interfaces: dict[str, tuple[str, int]] = field(default_factory=dict)
    joining: set[str] = field(default_factory=set)
    failures: list[Finding] = field(default_factory=list)

    @property
    def is_broken(self) -> bool:
        """Return whether a port that the cluster needs is blocked."""
        return any(link.port.is_required for link in self.blocked)

    @property
    def mtu(self) -> int:
        """Return the MTU for overlay networks. A single node has only its interface to go by."""
        mtus = list(self.mtus.values()) or [
            min(DEFAULT_MTU, mtu - max(map(ipv6_overhead, self.addresses), default=0))
            for _, mtu in self.interfaces.values()
            if mtu >= MIN_MTU
        ]
        return min(mtus, default=DEFAULT_MTU)


def ipv6_overhead(address: str) -> int:
    """Return the bytes by which packets to an address exceed the size that Docker allows for."""
    return 20 if ":" in address else 0


def is_overlay(port: Port) -> bool:
    """Return whether a port carries the packets of overlay networks."""
    return (port.part, port.protocol) == ("swarm", "udp") and port.number != SWARM_GOSSIP


def ports_in_use(view: ClusterView) -> list[Port]:
    """Return the cluster's ports. That of the overlay networks comes from a manager, if any."""
    numbers: list[int] = []

    def ask(manager: Node) -> None:
        engine = view.engine(manager, "ask its Docker Engine", timeout=5)
        info = checked(engine, "/info", _Info, engine.get("/info"))
        numbers.append(info["Swarm"]["Cluster"].get("DataPathPort", 0) % 65536)

    view.ask_each(view.managers[:_FEW], ask)
    if numbers:
        return cluster_ports(data_path_port=max(numbers))
    if view.managers:
        with suppress(TypeError, ValueError):
            declared = view.variables(view.managers[0].name).get("swarm_data_path_port", 0)
            numbers.append(int(declared) % 65536)
    ports = cluster_ports(data_path_port=max(numbers, default=0))
    return [replace(port, purpose=_ASSUMED) if is_overlay(port) else port for port in ports]


def measure(
    view: ClusterView,
    ports: Sequence[Port],
    *,
    mtu: int = 0,
    variables: Mapping[str, Mapping[str, Any]] | None = None,
) -> Measurement:
    """Try ports between the nodes.

    Parameters:
        mtu: the largest MTU to try at the port of the overlay networks; 0 to try none.
        variables: the variables of each node, which may give it other addresses in a new swarm.
    """
    run = _Run(view)
    try:
        run.watch(ports, variables or {})
        run.plan(ports, mtu)
        for number, pause in enumerate(PAUSES):
            tests = run.pending(include_minor=number < _MINOR_ROUNDS)
            if not tests:
                break
            time.sleep(pause)
            run.send(tests, max(pause, 0.1))
            run.collect({test.link.receiver.name for test in tests})
    finally:
        run.stop()
    return run.conclude()


@dataclass(slots=True)
class _Test:
    """A link, and what is known about it.

    Parameters:
        goal: the size of the IP packet that should arrive; 0 for any.
        size: the largest size that has arrived; -1 if nothing has.
        rounds: how often it was sent.
    """

    number: int
    link: Link
    address: str
    goal: int = 0
    may_fragment: bool = False
    size: int = -1
    rounds: int = 0
    error: str = ""
    source: str = ""
    source_ports: set[int | None] = field(default_factory=set)

    def request(self) -> dict[str, Any]:
        sizes = [self.goal]
        if self.goal and self.rounds and not self.may_fragment:
            # Coarse steps find the range, and the next round finds the size within it.
            known = max(self.size, MIN_MTU - 1)
            step = max(_STEP, (self.goal - known) // _STEP)
            sizes += range(known + 1, min(known + _STEP, self.goal))
            sizes += range(known + _STEP, self.goal, step)
        return {
            "number": self.number,
            "protocol": self.link.port.protocol,
            "address": self.address,
            "port": self.link.port.number,
            "sizes": sizes,
            "may_fragment": self.may_fragment,
        }


class _Run:
    """One measurement. A node that fails to answer is left out from then on."""

    def __init__(self, view: ClusterView) -> None:
        self._view = view
        self._token = secrets.token_hex(8)
        self._result = Measurement()
        self._watching: dict[str, _Watching] = {}
        self._tests: list[_Test] = []

    def watch(self, ports: Sequence[Port], variables: Mapping[str, Mapping[str, Any]]) -> None:
        numbers = sorted({port.number for port in ports if port.protocol == "tcp"})

        def begin(node: Node) -> None:
            own = variables.get(node.name, {})
            declared = {
                "swarm": str(own.get("swarm_advertise_address") or ""),
                "data_path": str(own.get("swarm_data_path_address") or ""),
            }
            arguments = self._token, numbers, declared
            result = self._view.call(node, network_probe.watch, *arguments, action=_ACTION)
            answer = checked_answer(node, _ACTION, _Watching, result)
            self._watching[node.name] = answer
            self._note_address(node, node.address)
            if not answer["is_member"]:
                self._result.joining.add(node.name)

        self._on_each(self._view.nodes, begin)

    def plan(self, ports: Sequence[Port], mtu: int) -> None:
        has_swarm = any(node.name not in self._result.joining for node in self._nodes)
        for port in ports:
            if has_swarm and port.purpose == _ASSUMED:
                continue
            for sender, receiver in self._pairs(port):
                address, number = self._destination(receiver, port)
                link = Link(sender, receiver, replace(port, number=number))
                variants = [(0, False)]
                if mtu and is_overlay(port):
                    goal = min(mtu + ipv6_overhead(address), 65535)
                    variants += [(goal, False), (goal, True)]
                for goal, may_fragment in variants:
                    self._tests.append(_Test(len(self._tests), link, address, goal, may_fragment))

    def pending(self, *, include_minor: bool) -> list[_Test]:
        return [
            test
            for test in self._tests
            if test.size < test.goal
            and self._takes_part(test.link)
            and (include_minor or (test.link.port.is_required and not test.goal))
        ]

    def send(self, tests: Sequence[_Test], wait: float) -> None:
        by_sender: dict[Node, list[_Test]] = {}
        for test in tests:
            by_sender.setdefault(test.link.sender, []).append(test)

        def send_from(node: Node) -> None:
            own = by_sender[node]
            arguments = self._token, [test.request() for test in own], wait
            result = self._view.call(node, network_probe.send, *arguments, action=_ACTION)
            answers = checked_answer(node, _ACTION, list[_Sent], result)
            if len(answers) != len(own):
                reason = f"its answer cannot be read: {len(answers)} results for {len(own)} tests"
                raise NoAnswer.for_action(_ACTION, node, reason)
            for test, answer in zip(own, answers, strict=True):
                test.rounds += 1
                test.error, test.source = answer.get("error", ""), answer.get("source", "")
                test.source_ports.add(answer.get("source_port"))
                self._note_address(node, test.source)
                if answer.get("is_connected"):
                    test.size = 0
                if test.goal and not test.may_fragment:
                    test.goal = min(test.goal, max(MIN_MTU, answer.get("route_mtu", test.goal)))

        self._on_each(list(by_sender), send_from)

    def collect(self, names: set[str]) -> None:
        by_receiver: dict[Node, list[_Test]] = {}
        for test in self._tests:
            if test.link.receiver.name in names and self._takes_part(test.link):
                by_receiver.setdefault(test.link.receiver, []).append(test)

        def read(node: Node) -> None:
            answer = self._arrivals(node, stop=False)
            sizes = dict(answer["datagrams"])
            for test in by_receiver[node]:
                test.size = max(test.size, min(test.goal, sizes.get(test.number, -1)))
                # NAT between the nodes changes the source address or the source port.
                if test.link.port.protocol == "tcp" and any(
                    port == test.link.port.number
                    and (source == test.source or source_port in test.source_ports)
                    for source, source_port, port in answer["connections"]
                ):
                    test.size = 0

        self._on_each(list(by_receiver), read)

    def stop(self) -> None:
        self._view.ask_each(self._nodes, lambda node: self._arrivals(node, stop=True))

    def _arrivals(self, node: Node, *, stop: bool) -> _Arrivals:
        result = self._view.call(node, network_probe.arrivals, self._token, stop, action=_ACTION)
        return checked_answer(node, _ACTION, _Arrivals, result)

    def conclude(self) -> Measurement:
        result = self._result
        for test in (test for test in self._tests if self._takes_part(test.link)):
            if not test.goal:
                result.tried.append(test.link)
                if test.size < 0:
                    result.blocked[test.link] = test.error
                elif is_overlay(test.link.port):
                    self._compare_source(test)
            elif test.link in result.blocked:
                continue
            elif not test.may_fragment:
                result.mtus[test.link] = max(test.size, MIN_MTU) - ipv6_overhead(test.address)
            elif test.size < 0:
                result.lossy.append(test.link)
        return result

    @property
    def _nodes(self) -> list[Node]:
        return [node for node in self._view.nodes if node.name in self._watching]

    def _takes_part(self, link: Link) -> bool:
        return link.sender.name in self._watching and link.receiver.name in self._watching

    def _pairs(self, port: Port) -> list[tuple[Node, Node]]:
        """Return the senders and receivers for a port. Their number is linear in the nodes."""
        nodes = self._nodes
        listeners = [node for node in nodes if port.listens_on(node)]
        is_central = port.listeners != "all" and len(listeners) <= _FEW
        pairs = [
            (sender, receiver)
            for sender in nodes
            for receiver in (listeners if is_central else peers(self._view, sender, listeners))
        ]
        # Every member's firewall may admit only the earlier nodes.
        if joining := [node for node in nodes if node.name in self._result.joining]:
            members = [node for node in listeners if node.name not in self._result.joining]
            pairs += [(joining[index % len(joining)], node) for index, node in enumerate(members)]
        return [(sender, node) for sender, node in dict.fromkeys(pairs) if sender != node]

    def _destination(self, node: Node, port: Port) -> tuple[str, int]:
        """Return the address and the number at which the other nodes expect a port."""
        if port.part != "swarm":
            return node.address, port.number
        answer = self._watching[node.name]
        address, number = _ip_and_port(answer.get("swarm"))
        if port == ESP or is_overlay(port):
            return _ip_and_port(answer.get("data_path"))[0] or address or node.address, port.number
        return address or node.address, (port.number == SWARM and number) or port.number

    def _compare_source(self, test: _Test) -> None:
        sender = test.link.sender
        own, source = self._destination(sender, test.link.port)[0], _ip_and_port(test.source)[0]
        # Behind NAT, the advertised address is on no interface, and the router sets it.
        if own in self._watching[sender.name]["interfaces"] and source not in ("", own):
            self._result.other_sources[sender.name] = (own, source, test.address)

    def _note_address(self, node: Node, text: str) -> None:
        if address := _ip_and_port(text)[0]:
            self._result.addresses.add(address)
            if interface := self._watching[node.name]["interfaces"].get(address):
                self._result.interfaces[node.name] = (interface[0], interface[1])

    def _on_each(self, nodes: Sequence[Node], action: Callable[[Node], None]) -> None:
        def run_on(node: Node) -> Iterator[Finding]:
            try:
                action(node)
            except NoAnswer as error:
                self._watching.pop(node.name, None)
                yield error.finding

        self._result.failures += self._view.for_each(nodes, run_on)


def _ip_and_port(text: object) -> tuple[str, int]:
    """Split a node's ``IP`` or ``IP:PORT``. Return "" and 0 for anything else."""
    if not isinstance(text, str) or "%" in text:  # The name of an IPv6 scope can be any text.
        return "", 0
    with suppress(ValueError):
        return str(ip_address(text)), 0
    host, _, port = text.rpartition(":")
    with suppress(ValueError):
        return str(ip_address(host.strip("[]"))), int(port) % 65536
    return "", 0
