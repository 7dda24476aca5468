"""Ask the driver and the nodes for the facts that `up` and `plan` need. This changes nothing."""

from collections.abc import Mapping
from dataclasses import replace
from functools import partial

from provision.access.view import NoAnswer, Node
from provision.agent.cluster.ownership import has_own_consul
from provision.cluster import servers
from provision.cluster.cluster import Cluster
from provision.cluster.commands.up import inventory_plan
from provision.cluster.commands.up.declare import DeclaredCluster
from provision.cluster.commands.up.smaller import hint_at_smaller_machines
from provision.cluster.commands.up.snapshot import UpSnapshot
from provision.cluster.commands.up.without_consul import ConsulAgents
from provision.cluster.connections import login_choice
from provision.cluster.nodes import resize
from provision.cluster.nodes.creation import drivers_view
from provision.cluster.survey import owner, system
from provision.cluster.survey.look import PARTS, look, split_by_state, surviving_disks
from provision.cluster.survey.model import Survey
from provision.errors import ProvisionError
from provision.machines.driver import Endpoint, Machine, Progress
from provision.transport.session import Sessions

_PARTS_WITHOUT_INSTALLATION = ("engine", "owner", "network")


def observe_cluster(
    declared: DeclaredCluster, sessions: Sessions, progress: Progress = lambda machine, line: None
) -> UpSnapshot:
    """Return what the machines, the nodes and the new servers show.

    Raises:
        UsageError: the requested user cannot log in, the driver cannot give the machines their new
            size, or two names lead to one server. The slow survey has not begun then.
    """
    cluster, present = declared.cluster, declared.present
    machines = machines_of(present, cluster)
    running, _ = split_by_state(cluster.endpoints, machines)
    login_choice.use_requested(cluster, sessions, running)
    if present:
        with hint_at_smaller_machines(cluster.declaration, has_machines=declared.has_machines):
            resize.require_capacity(cluster, machines, declared.options)

    new_servers, failures = servers.find_new_servers(cluster, drivers_view(cluster), progress)
    snapshot = UpSnapshot(declared, Survey(), machines, new_servers, failures)
    survey = _survey(snapshot, sessions, progress)
    if declared.request.install:
        failures = failures | _silent_servers(cluster, survey, new_servers.endpoints)
    snapshot = replace(snapshot, survey=survey, failures=failures)
    if present is None:
        return snapshot
    return replace(
        snapshot,
        used_memory=_used_memory(snapshot, sessions),
        consul_agents=_abandoned_agents(snapshot, present, sessions),
        surviving_disks=set(surviving_disks(present, machines)),
    )


def machines_of(present: Cluster | None, cluster: Cluster) -> list[Machine]:
    """Return the existing machines. Raises UsageError if they belong to another workspace."""
    if present is not None:
        return present.driver.machines(present.spec)
    return cluster.driver.machines(drivers_view(cluster))


def consul_agents(cluster: Cluster, sessions: Sessions) -> ConsulAgents:
    """Ask all nodes whether the cluster's Consul runs or starts at boot."""
    view = cluster.view(sessions)

    def has_agent(node: Node) -> bool:
        return bool(view.call(node, has_own_consul, action="look for Consul"))

    answers, findings = view.ask_each(view.nodes, has_agent)
    active = [node.name for node, is_active in answers.items() if is_active]
    return ConsulAgents(active, unknown=[str(finding) for finding in findings])


def _survey(snapshot: UpSnapshot, sessions: Sessions, progress: Progress) -> Survey:
    """Survey the running nodes and the new servers that were found."""
    cluster, new_servers = snapshot.declared.cluster, snapshot.new_servers.endpoints
    running, stopped = split_by_state(cluster.endpoints, snapshot.machines)
    skip = {name: reason for name, reason in stopped.items() if name not in new_servers}
    skip |= {name: error.message for name, error in snapshot.failures.items()}
    endpoints = {**running, **new_servers}
    preview = snapshot.preview()
    ask_nodes = partial(look, preview, sessions, skip=skip, endpoints=endpoints, new=new_servers)
    if snapshot.declared.request.install:
        survey = system.settled(partial(ask_nodes, parts=PARTS), progress, preview)
    else:
        survey = ask_nodes(parts=_PARTS_WITHOUT_INSTALLATION)
    return _with_unclaimed_servers(survey, cluster)


def _with_unclaimed_servers(survey: Survey, cluster: Cluster) -> Survey:
    """Count stored servers as new until they have a mark, as after ``up --no-install``."""
    if cluster.store.imported.exists():
        return survey
    names = {node.name for node in cluster.declaration.servers}
    unclaimed = {
        name: replace(node, is_new=True)
        for name, node in survey.nodes.items()
        if name in names and owner.mark_of(node) is None
    }
    return replace(survey, nodes={**survey.nodes, **unclaimed})


def _silent_servers(
    cluster: Cluster, survey: Survey, new_servers: Mapping[str, Endpoint]
) -> dict[str, ProvisionError]:
    """Return an error for each new server that has not answered the survey."""
    errors = servers.unknown(cluster, survey)
    return {name: error for name, error in errors.items() if name in new_servers}


def _used_memory(snapshot: UpSnapshot, sessions: Sessions) -> dict[str, int | Exception]:
    """Return the MiB in use on the VMs that would restart with less memory."""
    cluster = snapshot.declared.cluster
    restarting = resize.restarting(cluster, snapshot.machines, snapshot.declared.options)
    answers: dict[str, int | Exception] = {}
    for machine in restarting:
        has_answered = machine.name in snapshot.survey.nodes
        if not has_answered or not resize.loses_memory(cluster, machine):
            continue
        try:
            answers[machine.name] = resize.used_memory(cluster, sessions, machine.name)
        except (NoAnswer, ProvisionError) as error:
            answers[machine.name] = error
    return answers


def _abandoned_agents(
    snapshot: UpSnapshot, present: Cluster, sessions: Sessions
) -> ConsulAgents | Exception | None:
    """Return the Consul agents if the cluster is newly declared without Consul."""
    cluster, old = snapshot.declared.cluster, snapshot.old_declaration
    had_consul = old is not None and old.has_consul
    if cluster.has_consul or not had_consul:
        return None
    try:
        return consul_agents(inventory_plan.carry(present, cluster), sessions)
    except ProvisionError as error:
        return error
