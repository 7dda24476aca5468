"""Check that the overlay network carries traffic between nodes.

A global service runs one task on each node. Each task finds all others by name and asks them over
HTTP on which node they run.
"""

from __future__ import annotations

import time
from collections.abc import Iterator
from dataclasses import replace

from provision.access.swarm import answering_manager
from provision.access.view import ClusterView, Finding, NoAnswer, Node
from provision.verify.checks.base import Check, check
from provision.verify.checks.swarm import ready_nodes
from provision.verify.checks.workload import IMAGE, NO_TASK, UNREACHED, Workload

START_TIMEOUT = 180.0
"""Seconds to wait for the tasks to run on every node and to find each other."""

RETURN_TIMEOUT = 30.0
"""Seconds to wait for nodes that the swarm does not list as ready. No task starts on them."""

INTERVAL = 0.2
"""Minimum number of seconds between two attempts."""

_ATTEMPTS = 60
"""If attempts are slow, as on emulated VMs, the timeout is extended to allow this many."""


@check(
    "swarm.overlay",
    "containers on any two nodes reach each other by name on the overlay network",
    slow=True,
)
def overlay(view: ClusterView) -> Iterator[Finding]:
    manager = answering_manager(view)
    workload = Workload.named("probe")
    try:
        workload.create(view, manager)
        findings = view.for_each(
            view.working, lambda node: _wait_until_connected(view, manager, workload, node)
        )
        errors = workload.errors(view, manager) if findings else {}
        # A node without a task cannot answer, whatever its ports are.
        idle = {finding.node for finding in findings if finding.problem == NO_TASK}
        for finding in findings:
            if not (finding.node in idle and finding.problem.startswith(UNREACHED)):
                yield _with_task_error(finding, errors)
    finally:
        workload.remove(view, manager)


def without_image(view: ClusterView) -> list[Finding]:
    """Return a finding for each active node that lacks the image of the test service."""

    def check_node(node: Node) -> Iterator[Finding]:
        view.engine(node, "find the test service's image").get(f"/images/{IMAGE}/json")
        return iter(())

    return view.for_each(view.working, check_node)


def _wait_until_connected(
    view: ClusterView, manager: Node, workload: Workload, node: Node
) -> list[Finding]:
    """Wait until a node's task reaches all other tasks. Return the findings that remain."""
    began = time.monotonic()
    slowest = 0.0
    while True:
        attempt_began = time.monotonic()
        findings = workload.unreached(view, node)
        duration = time.monotonic() - attempt_began
        slowest = max(slowest, duration)
        if not findings or time.monotonic() > began + max(START_TIMEOUT, _ATTEMPTS * slowest):
            return findings
        if attempt_began > began + RETURN_TIMEOUT and not _all_ready(view, manager):
            return findings
        # A slow node needs the time between two attempts to start its task.
        if view.given_up.wait(max(INTERVAL, duration)):
            return findings


def _all_ready(view: ClusterView, manager: Node) -> bool:
    """Return whether all active nodes are ready. Assume they are if the manager does not answer."""
    try:
        return {node.name for node in view.working} <= ready_nodes(view, manager)
    except NoAnswer:
        return True


def _with_task_error(finding: Finding, errors: dict[str, str]) -> Finding:
    if finding.problem != NO_TASK:
        return finding
    error = errors.get(finding.node) or errors.get("")  # the latter if no node was suitable
    hint = "read `journalctl -u docker` on the node" if finding.node in errors else ""
    return replace(finding, reason=error, hint=hint) if error else finding


CHECKS: tuple[Check, ...] = (overlay,)
