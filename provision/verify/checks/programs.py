"""Find out why Docker or Consul does not start on a node, and whether its disks have room."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

from provision.access import repairs
from provision.access.repairs import Repair
from provision.access.swarm import swarm_of
from provision.access.view import ClusterView, Finding, NoAnswer, Node
from provision.terminal import quantity
from provision.verify.checks import consul_api
from provision.verify.checks.base import Check, check

MIN_FREE_MIB = 256
"""Minimum free disk space in MiB for images, logs and Raft."""

_FULL_MIB = 16
"""With less than this, repairs fail."""

_DAMAGED_LOG = re.compile(r"(?i)\bwal(pb)?\b|raft|snapshot|crc mismatch")
_OTHER_CAUSE = re.compile(
    r"(?i)no space|read-only|denied|in use|too many open|config|rpc error|deadline|timeout|removed"
)


def ask(view: ClusterView, node: Node, step: str, *arguments: Any) -> Any:
    """Call a function of ``provision.agent.health`` on a node. Raises NoAnswer."""
    return view.probe(node, "health", step, arguments, action="examine itself")


@dataclass(frozen=True, slots=True)
class Trouble:
    """A program, ``docker`` or ``consul``, that does not work on a node.

    Parameters:
        folder: the node's copy of the cluster's state.
        files: the cure of each damaged file; see ``provision.agent.start_files``.
        reason: the program's own error, if it has failed.
        is_off: whether it neither runs nor is about to.
        answers: whether Docker runs, and only its swarm mode does not.
    """

    node: Node
    program: str
    folder: str
    files: Mapping[str, str]
    reason: str
    is_off: bool
    answers: bool = False

    @property
    def is_expired(self) -> bool:
        return self.program == "docker" and bool(
            re.search("not valid after|has expired", self.reason)
        )

    @property
    def is_too_old(self) -> bool:
        return "offline for more than" in self.reason

    @property
    def has_lost_state(self) -> bool:
        """Return whether the node needs the cluster's state from other nodes."""
        if self.files:  # They explain the error.
            return "peers" in self.files.values()
        return bool(_DAMAGED_LOG.search(self.reason)) and not _OTHER_CAUSE.search(self.reason)

    def others_have_quorum(self, view: ClusterView) -> bool:
        for other in view.managers if self.program == "docker" else view.servers:
            with suppress(NoAnswer):
                if other != self.node and (
                    view.engine(other, "list the swarm's nodes").get("/nodes")
                    if self.program == "docker"
                    else consul_api.json(view, other, "/v1/status/leader", action="find the leader")
                ):
                    return True
        return False

    def finding(self, view: ClusterView) -> Finding:
        problem = (
            "cannot start swarm mode" if self.answers else f"cannot start {self.program.title()}"
        )
        reasons = [self.reason, f"damaged: {', '.join(self.files)}" if self.files else ""]
        choices = tuple(self._choices(view))
        return Finding(
            self.node.name,
            problem,
            "; ".join(filter(None, reasons)),
            repair=None if choices else repairs.BOOTSTRAP,
            choices=choices,
            is_final=True,
            is_cause=True,
        )

    def _choices(self, view: ClusterView) -> Iterator[Repair]:
        name, part = self.node.name, "swarm" if self.program == "docker" else "consul"
        if paths := [path for path, cure in self.files.items() if cure == "person"]:
            yield repairs.by_hand(
                f"correct {', '.join(paths)} or put a copy back, then run `provision bootstrap`"
            )
        elif self.has_lost_state and not self.others_have_quorum(view):
            if any(n != self.node for n in (view.managers if part == "swarm" else view.servers)):
                yield repairs.provision("up", to="start the other nodes, if they are stopped")
                yield repairs.provision("recover", part, to="continue with the state of the others")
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
            yield repairs.on_node(
                name, "sh", "-c", script, to=f"set its state aside, after which {after}"
            )
            yield repairs.by_hand(f"put a copy of {self.folder} back")
        elif part == "swarm" and not (self.files or self.has_lost_state or self.is_expired):
            if self.answers and self.others_have_quorum(view):
                return  # It can leave and join again.
            yield repairs.by_hand("correct what Docker reports, then run `provision bootstrap`")
            yield repairs.provision("up", to="write provision's settings for Docker again")


def trouble(view: ClusterView, node: Node, program: str) -> Trouble | None:
    """Return what is wrong with a program, or None if it answers. Raises NoAnswer."""
    error = ""
    if program == "docker":
        with suppress(NoAnswer):
            swarm = swarm_of(view, node)
            if swarm.get("LocalNodeState") != "error":
                return None
            error = str(swarm.get("Error") or "its state is 'error'")
    elif not node.consul or consul_api.request(view, node, "/v1/status/leader").status:
        return None
    facts = ask(view, node, "examine", program)
    return Trouble(
        node,
        program,
        facts["folder"],
        facts["files"],
        error or facts["reason"],
        facts["is_off"],
        bool(error),
    )


@check("machine.programs", "Docker and Consul have not failed to start")
def started(view: ClusterView) -> Iterator[Finding]:
    def check_node(node: Node) -> Iterator[Finding]:
        for program in ("docker", "consul"):
            if (fault := trouble(view, node, program)) and (fault.reason or fault.files):
                yield fault.finding(view)

    yield from view.for_each(view.nodes, check_node)


@check("machine.disk", f"the disks of the system, Docker and Consul have {MIN_FREE_MIB} MiB free")
def disk(view: ClusterView) -> Iterator[Finding]:
    yield from view.for_each(view.nodes, lambda node: full_disks(view, node))


def full_disks(view: ClusterView, node: Node) -> Iterator[Finding]:
    """Yield a finding per full disk. Whatever frees space deletes something, so people decide."""
    for row in ask(view, node, "full_disks", MIN_FREE_MIB):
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


CHECKS: tuple[Check, ...] = (disk, started)
