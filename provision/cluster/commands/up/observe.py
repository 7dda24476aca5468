"""Look at a cluster, and plan the changes that `up` and `bootstrap` would make.

These are the first two steps of `up`, and all that `plan` does. They change nothing.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

from provision.agent.cluster.survey.stored import may_hold_data
from provision.cluster import servers
from provision.cluster.cluster import Cluster
from provision.cluster.commands.up import inventory_plan, without_consul
from provision.cluster.commands.up.changes import Plan, Proposal, compare, with_changes
from provision.cluster.commands.up.driver_choice import select_driver
from provision.cluster.commands.up.dry_run import with_dry_run
from provision.cluster.connections import login_choice
from provision.cluster.credentials import consul_tls, docker_tls
from provision.cluster.model.changes import Change, Effect, Kind, Verb
from provision.cluster.model.request import ClusterRequest
from provision.cluster.model.shape import request_of
from provision.cluster.nodes import port_restriction, resize
from provision.cluster.nodes.commands import membership_plan
from provision.cluster.nodes.creation import check_prepare, drivers_view
from provision.cluster.nodes.data import saved_volumes
from provision.cluster.nodes.planning import Request
from provision.cluster.project.project_file import FILE, ProjectFile
from provision.cluster.steps.operation import Operation, convert_no_answer
from provision.cluster.survey import (
    addresses,
    effects,
    host_names,
    network,
    owner,
    swarm,
    system,
    versions,
)
from provision.cluster.survey.look import (
    PARTS,
    SECTIONS,
    look,
    split_by_state,
    surviving_disks,
    with_disks,
)
from provision.cluster.survey.model import Survey
from provision.cluster.swarm.drain import DRAIN_TIMEOUT
from provision.errors import ProvisionError
from provision.machines.driver import Machine, MachineSpec, Progress, WarningDriver
from provision.machines.store import ClusterStore
from provision.terminal import quantity
from provision.transport.pool import SessionPool


def plan(
    workspace: Path,
    name: str,
    options: ClusterRequest | Mapping[str, Any],
    project: ProjectFile | None = None,
    *,
    driver: str | None = None,
    driver_options: Mapping[str, str] | None = None,
    install: bool = True,
    variables: Mapping[str, Any] | None = None,
    progress: Progress = lambda machine, line: None,
) -> Plan:
    """Return the changes that `up` would make with the same arguments.

    If all machines stay as they are, the plan also contains the changes of `bootstrap`.

    Raises:
        UsageError: `up` would refuse the request. The errors of ``executable`` become warnings.
    """
    with SessionPool() as sessions, convert_no_answer():
        proposal = propose(
            ClusterStore(workspace, name),
            request_of(options, name),
            sessions,
            driver=driver,
            driver_options=driver_options or {},
            install=install,
            project=project,
            variables=variables,
            progress=progress,
        )
        try:
            proposal = with_driver_warnings(executable(proposal, sessions, install=install))
        except ProvisionError as obstacle:
            proposal = replace(proposal, plan=_despite(proposal, obstacle))
        result = with_dry_run(proposal, sessions) if install else proposal.plan
        return replace(result, failures=proposal.failures)


def propose(
    store: ClusterStore,
    request: ClusterRequest,
    sessions: SessionPool,
    *,
    driver: str | None,
    driver_options: Mapping[str, str],
    install: bool,
    project: ProjectFile | None,
    variables: Mapping[str, Any] | None,
    progress: Progress = lambda machine, line: None,
) -> Proposal:
    """Survey the nodes and the new servers, and plan the way to the declared cluster.

    The parameters are those of ``up``.

    Raises:
        UsageError: the request is impossible, or would do harm.
    """
    state = store.read()
    if store.imported.exists():  # Its machines are servers here, whichever driver created them.
        driver, driver_options = None, {}
    present = Cluster.from_state(store, state) if state else None
    request = replace(request, can_resize=bool(present and resize.resizing_driver(present)))
    declaration, request = inventory_plan.declare(store, state, request)
    servers.require_free(store, declaration.servers)
    choice = select_driver(store, state, declaration, driver, driver_options)
    kept_options = state.driver_options if state and state.driver == choice.driver else {}
    cluster = Cluster.declared(
        store, state, declaration, choice.driver, {**kept_options, **driver_options}
    )
    cluster.use_settings(project, variables)
    without_consul.refuse_dependent_settings(cluster)

    machines = _machines(present, cluster)
    running = split_by_state(cluster.endpoints, machines)[0]
    login_choice.use_requested(cluster, sessions, running)
    resizes = resize.changes(cluster, machines, request) if present else []
    new_servers, failures = servers.find_new(cluster, drivers_view(cluster), progress)
    preview = replace(cluster, endpoints={**cluster.endpoints, **new_servers})
    endpoints, skip = split_by_state(cluster.endpoints, machines)
    skip = {name: reason for name, reason in skip.items() if name not in new_servers}
    survey_nodes = partial(
        look,
        preview,
        sessions,
        parts=PARTS if install else ("engine", "owner", "network"),
        skip=skip | {name: error.message for name, error in failures.items()},
        endpoints=endpoints | new_servers,
        new=new_servers,
    )
    survey = system.settled(survey_nodes, progress, preview) if install else survey_nodes()
    survey = _with_unclaimed_servers(survey, cluster)
    if install:
        failures |= {n: e for n, e in servers.unknown(cluster, survey).items() if n in new_servers}
    host_names.adapt(preview, survey, present)
    swarm.adapt(preview, survey, request)
    owner.refuse(preview, survey)  # The addresses of another cluster's node do not matter.
    server_addresses = addresses.assign(preview, survey, cluster.endpoints, install=install)
    refuse(preview, survey, install=install)
    inventory_plan.refuse(present, preview, survey)
    restarting = {change.node for change in resizes if change.program}
    resize.refuse_too_small(
        preview, sessions, survey, [m for m in machines if m.name in restarting]
    )

    states = {machine.name: machine.state for machine in machines} if present else {}
    before = present.declaration if present and (present.endpoints or states) else None
    cluster.declaration = preview.declaration
    result = compare(before, cluster.declaration, states)
    if present and before and before.has_consul and not cluster.has_consul:
        without_consul.refuse_running_agents(inventory_plan.carry(present, cluster), sessions)
    if present:
        returning = _of_lost_machines(present, machines, survey, result.nodes("create"))
        result = replace(result, effects=list(returning))
    changes = [_with_contents(change, survey) for change in result.changes]
    changes += resizes
    changes += [*_undeclared(cluster, request), *inventory_plan.changes(present, preview)]
    for section in SECTIONS.values() if install else [owner]:
        changes += section.changes(preview, survey)
    changes += addresses.changes(preview, survey, cluster.endpoints)
    if install:
        changes += port_restriction.changes(preview, survey)
        selected = [server for server in server_addresses if server.reason]
        is_restricted = port_restriction.is_on(preview, survey)
        warnings = network.warnings(preview, survey, selected, is_restricted=is_restricted)
        result = replace(result, warnings=list(warnings))
    ignored = [*inventory_plan.warnings(preview, request), *_ignored_sizes(preview, request)]
    result = replace(result, warnings=[*ignored, *result.warnings])
    result = with_changes(replace(result, changes=[], addresses=server_addresses), changes, survey)
    specs = [
        replace(spec, options={**spec.options, "host-key": new_servers[spec.name].host_keys[0]})
        if spec.name in new_servers
        else spec
        for spec in cluster.declaration.specs()
    ]
    specs = [_with_addresses(spec, preview) for spec in specs]
    return Proposal(result, survey, cluster, present, choice, specs, failures)


def executable(
    proposal: Proposal, sessions: SessionPool, *, install: bool, wait: float = DRAIN_TIMEOUT
) -> Proposal:
    """Return a proposal with the nodes' versions, and the steps and effects of its departures.

    Raises:
        ProvisionError: the cluster lacks a quorum or a key, the driver refuses the machines, or
            Consul cannot get the requested version.
    """
    result, present, cluster = proposal.plan, proposal.present, proposal.cluster
    if not cluster.store.imported.exists():
        require_creatable(proposal)
    if install:
        silent = [*result.nodes("create"), *proposal.survey.silent]
        record = versions.prepare(cluster, sessions, skip=silent, check=True)
        proposal = replace(proposal, versions=record)
    if not (present and result.reduces):
        return proposal
    saved = Operation(inventory_plan.carry(present, cluster), sessions, lambda line: None)
    promoted, demoted, removed = map(result.nodes, ("promote", "demote", "remove"))
    request = Request(promoted, demoted, removed, force_cost=True, wait=wait)
    with convert_no_answer():
        departures = membership_plan(saved, request)
    losses = [effect for action in departures for effect in action.effects()]
    result = replace(result, effects=list(dict.fromkeys([*losses, *result.effects])))
    return replace(proposal, plan=result, departures=departures)


def with_driver_warnings(proposal: Proposal) -> Proposal:
    """Add to a dry run the settings that the driver ignores. In a real run, it names them."""
    driver, result = proposal.cluster.driver, proposal.plan
    if not isinstance(driver, WarningDriver):
        return proposal
    warnings = [*result.warnings, *driver.ignored_settings(proposal.specs)]
    return replace(proposal, plan=replace(result, warnings=warnings))


def _ignored_sizes(cluster: Cluster, request: ClusterRequest) -> list[str]:
    if cluster.store.imported.exists() or not all(n.is_server for n in cluster.declaration.nodes):
        return []
    sizes = [name for name in ("cpus", "memory", "disk") if getattr(request, name) is not None]
    return [f"--{name} has no effect: all nodes are existing servers" for name in sizes]


def require_creatable(proposal: Proposal) -> None:
    """Raise UsageError if the machines could not be created, or not get their certificates."""
    if proposal.present:
        refuse_lost_keys(proposal.cluster)
    if not proposal.choice.abandoned:  # Its machines and its network are removed first.
        check_prepare(proposal.cluster, proposal.specs)


def refuse_lost_keys(cluster: Cluster) -> None:
    """Raise UsageError if new machines could not get their certificates."""
    docker_tls.refuse_lost_key(docker_tls.TlsFiles.of(cluster.store))
    consul_tls.require_key(cluster)


def _despite(proposal: Proposal, obstacle: ProvisionError) -> Plan:
    """Return a plan that cannot run yet, with the losses that the nodes and their disks show."""
    result, present, losses = proposal.plan, proposal.present, []
    if present and (leaving := result.nodes("remove")):
        survey = with_disks(proposal.survey, present, _machines(present, present), leaving)
        effects.refuse_stranded(survey, leaving)
        losses = effects.of_removal(survey, leaving)
        losses += saved_volumes.of_removal(present.store, leaving)
    warnings = [*result.warnings, f"`up` would refuse this plan: {obstacle.message}"]
    return replace(result, effects=[*losses, *result.effects], warnings=warnings)


def _of_lost_machines(
    cluster: Cluster, machines: Sequence[Machine], survey: Survey, created: Sequence[str]
) -> Iterator[Effect]:
    """Yield what the machines that are created again have kept and lost."""
    surviving = set(surviving_disks(cluster, machines))
    for name in (name for name in created if name in cluster.endpoints):
        if name in surviving:
            is_container = (
                cluster.declaration.node(name).driver or cluster.driver.name
            ) == "docker"
            details = "its other files, including Consul's data, were lost with its container"
            yield Effect(
                Verb.KEEP, Kind.ALL, "volumes and images", name, details if is_container else ""
            )
            if not is_container:
                continue
        for service in survey.services:
            data = [
                *(() if name in surviving else service.volumes),
                *filter(may_hold_data, service.binds),
            ]
            if data and name in service.ran_on:
                details = f"the new machine lacks its data in {', '.join(data)}"
                yield Effect(
                    Verb.STOP if service.has_home else Verb.RESTART,
                    Kind.SERVICE,
                    service.name,
                    name,
                    details,
                )


def _with_addresses(spec: MachineSpec, preview: Cluster) -> MachineSpec:
    """Return a server's description with the addresses that its driver has to store."""
    endpoint = preview.endpoints.get(spec.name)
    if endpoint is None or not preview.declaration.node(spec.name).is_server:
        return spec
    options = {
        "cluster-address": endpoint.cluster_address,
        "listen-address": endpoint.listen_address,
    }
    return replace(spec, options={**spec.options, **options})


def refuse(cluster: Cluster, survey: Survey, *, install: bool = True) -> None:
    """Raise an error if the surveyed nodes must not become, or stay, part of the cluster."""
    owner.refuse(cluster, survey)
    if install:
        host_names.refuse(cluster, survey)
        for section in SECTIONS.values():
            if section is not owner:
                section.refuse(cluster, survey)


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


def _machines(present: Cluster | None, cluster: Cluster) -> list[Machine]:
    """Return the existing machines. Raises UsageError if they belong to another workspace."""
    if present is not None:
        return present.driver.machines(present.spec)
    return cluster.driver.machines(drivers_view(cluster))


def _with_contents(change: Change, survey: Survey) -> Change:
    """Return a change that says what a server holds, if it adopts one."""
    node = survey.nodes.get(change.node)
    if change.verb != "adopt":
        return change
    if reason := survey.why_unknown(change.node):
        return replace(change, details=f"{change.details}; its contents are unknown: {reason}")
    counts = {"container": len(node.containers), "volume": len(node.volumes)} if node else {}
    if texts := [quantity(count, kind) for kind, count in counts.items() if count]:
        return replace(change, details=f"{change.details}; keeps its {' and '.join(texts)}")
    return change


def _undeclared(cluster: Cluster, request: ClusterRequest) -> Iterator[Change]:
    """Yield the cluster's servers that are missing among the servers of ``provision.yaml``."""
    declared_names = {node.name for node in request.named}
    for name in servers.names(cluster) if cluster.project.servers and declared_names else ():
        if name not in declared_names:
            yield Change(
                "undeclared",
                name,
                f"is no longer in {FILE}, but stays a member; run `provision node remove {name}` "
                "to remove it",
            )
