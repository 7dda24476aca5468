"""Wait until the units, containers and services of the machines work, or turn out to be broken."""

import time
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace

from provision import grouping
from provision.access.view import Node
from provision.agent.record import health
from provision.agent.record.health import DOWN, FAILED, STARTING, UNTRIED, Suspect
from provision.cluster.cluster import Cluster
from provision.errors import MachineError, ProvisionError
from provision.printing import echo
from provision.report.changes import CLUSTER
from provision.terminal import clean
from provision.transport.pool import SessionPool
from provision.waiting import attempts

PATIENCE = 20.0
"""Seconds for which a program may crash once nothing is starting, as it waits for a database."""
LONGEST_START = 180.0

_INTERVAL, _QUIET_SECONDS = 0.5, 4.0
_OF_CLUSTER = ("Consul", "service")

type Key = tuple[str, str, str]


@dataclass(frozen=True, slots=True)
class Problem:
    """Something that is broken on a machine, or in ``CLUSTER``."""

    host: str
    kind: str
    name: str
    text: str
    log: Sequence[str] = ()

    @property
    def key(self) -> Key:
        return self.host, self.kind, self.name


class Unhealthy(ProvisionError):
    """A playbook has passed, but has left something broken."""

    exit_code = 2

    def __init__(self, title: str, problems: Sequence[Problem], hint: str) -> None:
        names = grouping.names(dict.fromkeys(problem.name for problem in problems))
        hosts: dict[str, list[Problem]] = {}
        for problem in problems:
            hosts.setdefault(problem.text, []).append(problem)
        lines = [f"{title} has left {names} broken"]
        for text, same in hosts.items():
            lines.append(f"  {grouping.names([problem.host for problem in same])}: {text}")
            lines += [f"      {line}" for line in same[0].log]
        super().__init__(clean("\n".join(lines)), hint=hint)
        self.hosts = [problem.host for problem in problems]


@dataclass
class Watch:
    """Decides from repeated looks when to stop waiting.

    Attributes:
        broken: what has failed for good, or crashes after its time.
        awaited: what the last look could not decide.
    """

    broken: dict[Key, Suspect] = field(default_factory=dict)
    awaited: dict[Key, Suspect] = field(default_factory=dict)
    _crashes: dict[Key, str] = field(default_factory=dict)
    _last_start: float = 0.0

    def add(self, suspects: Mapping[Key, Suspect], elapsed: float) -> None:
        if any(suspect.state == STARTING for suspect in suspects.values()):
            self._last_start = elapsed
        is_late, is_over = elapsed - self._last_start >= PATIENCE, elapsed >= LONGEST_START
        earlier, self.broken, self.awaited = self.broken, {}, {}
        for key, suspect in suspects.items():
            if suspect.state == UNTRIED and elapsed >= PATIENCE:
                continue
            has_crashed = suspect.crash != self._crashes.get(key, suspect.crash)
            self._crashes[key] = suspect.crash
            is_down = suspect.state == DOWN or has_crashed or key in earlier
            has_no_time_left = is_over or (is_late and is_down)
            if suspect.state == FAILED or has_no_time_left:
                self.broken[key] = suspect
            else:
                self.awaited[key] = suspect


def problems(
    cluster: Cluster, played: Collection[str], began: float, is_ignored: Callable[[Key], bool]
) -> list[Problem]:
    """Return what is broken, with the last lines of its log, which may have secrets.

    Parameters:
        played: the machines that have to answer. Others of a kept rehearsal may be stopped.
        began: the monotonic time at which the playbook began.

    Raises:
        MachineError: a machine cannot be asked.
    """
    watch, shown = Watch(), ""
    reporters: dict[Key, Node] = {}

    def look(node: Node) -> list[Suspect]:
        asks_consul = node.name not in cluster.declaration.names  # `verify` knows its own Consul.
        arguments = (time.monotonic() - began, asks_consul, not elapsed)
        rows = view.call(node, health.look, *arguments, action="list its failed services")
        return [Suspect(*row) for row in rows]

    with SessionPool() as sessions:
        view = cluster.as_machines().view(sessions)
        for elapsed in attempts(LONGEST_START, _INTERVAL):
            answers, failures = view.ask_each(view.nodes, look)
            if any(node.name in played for node in view.nodes if node not in answers):
                lines = "".join(f"\n  {failure}" for failure in failures)
                raise MachineError(f"cannot tell whether the services work:{lines}")
            suspects = {}
            for node, own in answers.items():
                for suspect in own:
                    host = CLUSTER if suspect.kind in _OF_CLUSTER else node.name
                    if not is_ignored(key := (host, suspect.kind, suspect.name)):
                        suspects[key], reporters[key] = suspect, node
            watch.add(suspects, elapsed)
            if not watch.awaited:
                break
            names = grouping.names(dict.fromkeys(name for *_, name in watch.awaited))
            if elapsed > _QUIET_SECONDS and len(names) > len(shown):
                echo(clean(f"waiting to see whether these work: {(shown := names)}"))
        found = [Problem(*key, suspect.text) for key, suspect in watch.broken.items()]
        return [
            replace(
                problem,
                log=view.call(
                    reporters[problem.key],
                    health.last_lines,
                    problem.kind,
                    problem.name,
                    action="read a log",
                ),
            )
            for problem in found
        ]
