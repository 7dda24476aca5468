"""Install and configure Docker with a playbook, and restart the Engines that this outdates."""

from collections.abc import Collection, Mapping, Sequence
from typing import Any

from provision.cluster.steps import late_lock
from provision.cluster.steps.caller import current
from provision.cluster.steps.operation import Operation, convert_no_answer
from provision.cluster.steps.playbooks import run_playbooks
from provision.cluster.survey.restart import (
    in_order,
    is_idle,
)
from provision.cluster.swarm.after_restart import interrupted
from provision.cluster.swarm.drain import DRAIN_TIMEOUT, look_at
from provision.cluster.swarm.restart import (
    finish_restart,
    is_allowed,
    out_of_service,
)
from provision.notices import Notice
from provision.runner.events import Event, HostFinished, Subscriber

NEEDS_RESTART = "docker_needs_restart"
"""The fact with which the role docker says that an Engine runs with an old configuration."""


class Outdated:
    """Collect the hosts of a run whose Engines need a restart.

    Attributes:
        nodes: their names.
    """

    def __init__(self) -> None:
        self.nodes: set[str] = set()

    def __call__(self, event: Event) -> None:
        if isinstance(event, HostFinished):
            facts = event.result.get("ansible_facts")
            if isinstance(facts, Mapping) and facts.get(NEEDS_RESTART) in (True, "True"):
                self.nodes.add(event.host)


def configure(
    operation: Operation,
    playbook: str,
    names: Sequence[str] = (),
    *,
    variables: Mapping[str, Any] | None = None,
    wait: float = DRAIN_TIMEOUT,
    subscribers: Sequence[Subscriber] = (),
) -> None:
    """Run a playbook with the role docker, then restart the Engines that it has outdated.

    Parameters:
        names: the nodes; all by default.
        wait: the same as for ``out_of_service``.
        subscribers: get the playbook's events, besides the caller's.

    Raises:
        MachineError: the playbook or a restart failed. Run the same command again to continue.
    """
    outdated = Outdated()
    may_restart = all(
        is_allowed(operation.cluster, n) for n in names or operation.cluster.endpoints
    )
    run_playbooks(
        operation.cluster,
        [playbook],
        sessions=operation.sessions,
        subscribers=[current().output, *subscribers, outdated],
        variables={**(variables or {}), "docker_restart": False, "docker_write_later": may_restart},
        limit=names,
    )
    if not may_restart:
        for name in sorted(outdated.nodes):
            operation.progress(
                Notice.warning(f"{name} needs a restart of Docker, but docker_restart is off")
            )
        return
    with convert_no_answer():
        # This comes after the playbook, which may repair what kept an Engine from starting.
        for node in interrupted(operation.view, names):
            if node.name not in outdated.nodes:
                late_lock.take()
                finish_restart(operation, node, wait)
    only_docker = {"install": "docker", "monitoring": "tls"}.get(playbook, playbook)
    restart_engines(operation, outdated.nodes, only_docker, wait=wait)


def restart_engines(
    operation: Operation, names: Collection[str], playbook: str, *, wait: float = DRAIN_TIMEOUT
) -> None:
    """Run a playbook that restarts Docker on one node after another.

    Raises:
        MachineError: a restart failed. Later nodes are unchanged.
    """
    if not names:
        return
    survey = look_at(operation, names)
    unfinished = [node.name for node in interrupted(operation.view, names)]
    order = in_order([n.name for n in operation.view.nodes if n.name in names], survey, unfinished)
    if idle := [n for n in order if n not in unfinished and is_idle(survey.nodes.get(n))]:
        operation.play(playbook, limit=idle)
    for node in (operation.cluster.node(name) for name in order if name not in idle):
        with convert_no_answer(), out_of_service(operation, node, wait=wait):
            operation.play(playbook, limit=[node.name])
