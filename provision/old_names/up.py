"""Functions of earlier releases that asked the nodes and decided for `up` in one call."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from provision.cluster.cluster import Cluster
from provision.cluster.commands.up.decide import decide
from provision.cluster.commands.up.declare import declare
from provision.cluster.commands.up.differences import of_recreated_machines
from provision.cluster.commands.up.observe import consul_agents, observe_cluster
from provision.cluster.commands.up.proposal import UpProposal
from provision.cluster.commands.up.request import UpRequest
from provision.cluster.commands.up.without_consul import require_stopped
from provision.cluster.model.changes import Change, Effect
from provision.cluster.model.request import ClusterRequest
from provision.cluster.nodes import resize
from provision.cluster.survey.look import surviving_disks
from provision.cluster.survey.model import Survey
from provision.machines.driver import Machine, Progress
from provision.machines.store import ClusterStore
from provision.transport.session import Sessions


def observe(
    store: ClusterStore,
    request: UpRequest,
    sessions: Sessions,
    progress: Progress = lambda machine, line: None,
) -> UpProposal:
    return decide(observe_cluster(declare(store, request), sessions, progress))


def of_lost_machines(
    cluster: Cluster, machines: Sequence[Machine], survey: Survey, created: Sequence[str]
) -> Iterator[Effect]:
    return of_recreated_machines(cluster, set(surviving_disks(cluster, machines)), survey, created)


def refuse_running_agents(cluster: Cluster, sessions: Sessions) -> None:
    require_stopped(cluster.name, consul_agents(cluster, sessions))


def refuse_too_small(
    cluster: Cluster, sessions: Sessions, survey: Survey, machines: Sequence[Machine]
) -> None:
    for machine in machines:
        if machine.name not in survey.nodes:
            continue
        spec = cluster.declaration.node(machine.name).spec()
        resize.refuse_too_few_cpus(spec, survey)
        if resize.loses_memory(cluster, machine):
            used = resize.used_memory(cluster, sessions, machine.name)
            resize.refuse_too_little_memory(spec, survey, used)


def resize_changes(
    cluster: Cluster, machines: Sequence[Machine], request: ClusterRequest
) -> list[Change]:
    resize.require_capacity(cluster, machines, request)
    return resize.differences(cluster, machines, request)
