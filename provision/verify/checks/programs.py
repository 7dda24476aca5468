"""Find out why Docker or Consul does not start on a node, and whether its disks have room."""

import re
import shlex
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace

from provision.access import repairs, snapshot
from provision.access.repairs import Repair
from provision.access.snapshot import NodeState
from provision.access.swarm import members
from provision.access.view import ClusterView, Finding, NoAnswer, Node
from provision.agent.cluster.start_files import OUTSIDE_CAUSE, blames_log
from provision.terminal import quantity
from provision.verify.checks import consul_api, deliberate, start_errors
from provision.verify.checks.base import check
from provision.verify.checks.deliberate import AREAS

PARTS: dict[str, snapshot.Part] = {"docker": "dockerd", "consul": "consul_agent"}

_FULL_MIB = 16
"""With less than this, repairs fail."""

FATAL_UPDATE = "a stored update of a service has no placement, which crashes the swarm's leader"
CORRECT_UPDATE = repairs.provision(
    "bootstrap", to="correct that update, and keep all services, secrets and volumes"
)


@dataclass(frozen=True, slots=True)
class Trouble:
    """A program, ``docker`` or ``consul``, that fails on a node. See ``snapshot.Program``.

    Parameters:
        answers: whether Docker runs, and only its swarm mode does not.
        obstacle: a masked or frozen unit, which only its operator may release.
    """

    node: Node
    program: str
    folder: str
    files: Mapping[str, str]
    reason: str
    is_off: bool
    answers: bool = False
    faults: Mapping[str, str] = field(default_factory=dict)
    obstacle: Finding | None = None
    has_fatal_update: bool = False
    has_expired_certificate: bool = False

    @property
    def is_expired(self) -> bool:
        is_reported = bool(re.search("not valid after|has expired", self.reason))
        return self.has_expired_certificate or (self.program == "docker" and is_reported)

    @property
    def is_too_old(self) -> bool:
        return "offline for more than" in self.reason

    @property
    def has_lost_state(self) -> bool:
        """Return whether the node needs the cluster's state from other nodes."""
        if self.files:  # They explain the error.
            return "peers" in self.files.values()
        return blames_log(self.reason)

    def can_rejoin(self, view: ClusterView) -> bool:
        """Return whether the others have a quorum. A swarm also has to list the node.

        Otherwise its state could be the only copy, or that of another swarm.
        """
        for other in self._others(view):
            with suppress(NoAnswer):
                if self.program == "docker":
                    return self.node.name in {entry.name for entry in members(view, other)}
                if consul_api.leader(view, other):
                    return True
        return False

    def _others(self, view: ClusterView) -> list[Node]:
        peers = view.managers if self.program == "docker" else view.servers
        return [node for node in peers if node != self.node]

    def finding(self, view: ClusterView) -> Finding:
        if self.obstacle:
            return self.obstacle
        if self.has_fatal_update:
            return Finding(
                self.node.name,
                "cannot keep Docker running",
                self.reason,
                repair=CORRECT_UPDATE,
                is_final=True,
                is_cause=True,
                explains=AREAS["docker"],
            )
        if (reason := start_errors.behind(view, self.node, self.reason)) != self.reason:
            return replace(self, reason=reason).finding(view)
        problem = (
            "cannot start swarm mode" if self.answers else f"cannot start {self.program.title()}"
        )
        faults = self.faults or ({self.folder: "damaged"} if self.has_lost_state else {})
        reasons = [self.reason] + [
            f"{fault}: {', '.join(path for path in faults if faults[path] == fault)}"
            for fault in sorted(set(faults.values()))
        ]
        choices = tuple(self._choices(view))
        return Finding(
            self.node.name,
            problem,
            "; ".join(filter(None, reasons)),
            repair=None if choices else repairs.BOOTSTRAP,
            choices=choices,
            is_final=True,
            is_cause=True,
            explains=AREAS[self.program],
        )

    def _known_remedy(self, view: ClusterView) -> Repair | None:
        if self.files or self.has_lost_state:
            return None
        return start_errors.remedy(view, self.node, self.program, self.folder, self.reason)

    def _choices(self, view: ClusterView) -> Iterator[Repair]:
        name, part = self.node.name, "swarm" if self.program == "docker" else "consul"
        if "unreadable" in self.faults.values():
            yield repairs.by_hand(
                "check the disk and its file system, then run `provision bootstrap`"
            )
            yield repairs.provision("node replace", name, to="give up that machine")
        elif paths := [path for path, cure in self.files.items() if cure == "person"]:
            yield repairs.by_hand(
                f"correct {', '.join(paths)} or put a copy back, then run `provision bootstrap`"
            )
        elif self.has_lost_state and not self.can_rejoin(view):
            if self._others(view):
                yield repairs.provision("start", to="start the other nodes, if they are stopped")
                yield repairs.provision(
                    "recover", part, to="continue with the others, if they lack a quorum"
                )
            units = "docker.socket docker" if part == "swarm" else "consul"
            folder = shlex.quote(self.folder)
            script = (
                f"systemctl stop {units}; mv -T --backup=t {folder} {folder}.damaged; "
                f"systemctl reset-failed {units}; systemctl start {units}"
            )
            after = (
                "`provision swarm restore FILE` restores a backup, or `provision bootstrap` "
                "forms an empty swarm"
                if part == "swarm"
                else "`provision bootstrap` forms an empty Consul, and "
                "`provision consul restore FILE` fills it"
            )
            if self._others(view):
                after = "`provision bootstrap` lets it join the others once they have a quorum"
            yield repairs.on_node(
                name, "sh", "-c", script, to=f"set its state aside, after which {after}"
            )
            yield repairs.by_hand(f"put a copy of {self.folder} back")
        elif known := self._known_remedy(view):
            yield known
        elif part == "swarm" and not (self.files or self.has_lost_state or self.is_expired):
            if self.answers and self._others(view):
                return  # It can leave and join again.
            yield repairs.by_hand("correct what Docker reports, then run `provision bootstrap`")
            yield repairs.provision("up", to="write provision's settings for Docker again")
        elif not (self.files or self.has_lost_state) and (
            OUTSIDE_CAUSE.search(self.reason) or self.reason.startswith(("panic:", "fatal error:"))
        ):
            yield repairs.by_hand("correct what Consul reports, then run `provision bootstrap`")


def trouble(view: ClusterView, node: Node, program: str) -> Trouble | None:
    """Like ``diagnose``, but read the state first. Raises NoAnswer."""
    return diagnose(node, program, snapshot.of(view, node, PARTS[program]))


def diagnose(node: Node, program: str, state: NodeState) -> Trouble | None:
    """Return what is wrong with a program, or None if it answers."""
    facts = state.docker if program == "docker" else state.consul
    if facts.has_fatal_update:
        return Trouble(node, program, "", {}, FATAL_UPDATE, False, has_fatal_update=True)
    if not facts.folder:
        return None
    return Trouble(
        node,
        program,
        facts.folder,
        facts.files,
        facts.reason,
        facts.is_off,
        bool(facts.info),
        facts.faults,
    )


@check("machine.programs", "Docker and Consul have not failed to start", repair=repairs.READ_LOGS)
def started(view: ClusterView) -> Iterator[Finding]:
    def check_node(node: Node) -> Iterator[Finding]:
        state = snapshot.of(view, node, *PARTS.values())
        for program in PARTS:
            fault = diagnose(node, program, state)
            if fault and (obstacles := deliberate.obstacles(view, node, program)):
                yield from obstacles
            elif fault and (fault.reason or fault.files):
                yield fault.finding(view)

    yield from view.for_each(view.nodes, check_node)


@check(
    "machine.disk",
    f"the disks of the system, Docker and Consul have {snapshot.MIN_FREE_MIB} MiB free",
    repair=repairs.READ_LOGS,
)
def disk(view: ClusterView) -> Iterator[Finding]:
    yield from view.for_each(view.nodes, lambda node: full_disks(view, node))


def full_disks(view: ClusterView, node: Node) -> Iterator[Finding]:
    """Yield a finding per full disk. Whatever frees space deletes something, so people decide."""
    for row in snapshot.of(view, node, "disks").full_disks:
        lack = f"only {row['free']} MiB of free space" if row["has_inodes"] else "no free inodes"
        largest = ", ".join(f"{path} takes {size} MiB" for size, path in row["largest"])
        choices = (
            *(_unused_images(view, node) if row["has_images"] else ()),
            repairs.by_hand("move files away that you do not need there"),
            repairs.by_hand("enlarge the disk"),
        )
        is_full = row["free"] < _FULL_MIB or not row["has_inodes"]
        yield Finding(
            node.name,
            f"has {lack} on {row['mount']}",
            largest,
            choices=choices,
            is_final=True,
            is_cause=is_full,
            explains=(*AREAS["docker"], *AREAS["consul"]) if is_full else (),
        )


def _unused_images(view: ClusterView, node: Node) -> Iterator[Repair]:
    with suppress(NoAnswer):
        engine = view.engine(node, "list its images")
        used = {row["ImageID"] for row in engine.get("/containers/json", {"all": True})}
        sizes = [row["Size"] for row in engine.get("/images/json") if row["Id"] not in used]
        if (mib := sum(sizes) >> 20) >= _FULL_MIB:
            purpose = (
                f"free up to {mib} MiB, if you can pull or push the "
                f"{quantity(len(sizes), 'image')} "
                "without a container again"
            )
            yield repairs.on_node(
                node.name, "docker", "image", "prune", "--all", "--force", to=purpose
            )
