"""List how the surveyed nodes differ from their declaration. This asks no node."""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace

from provision.agent.cluster.survey.stored import may_hold_data
from provision.cluster import servers
from provision.cluster.cluster import Cluster
from provision.cluster.commands.up import inventory_plan, inventory_warnings
from provision.cluster.commands.up.changes import UpPlan, with_changes
from provision.cluster.model.changes import Change, Effect, Kind, Verb
from provision.cluster.model.declaration import Declaration
from provision.cluster.model.request import ClusterRequest
from provision.cluster.nodes import port_restriction
from provision.cluster.project.project_file import FILE
from provision.cluster.survey import addresses, network, owner
from provision.cluster.survey.look import SECTIONS
from provision.cluster.survey.model import Survey
from provision.terminal import quantity


def with_differences(
    plan: UpPlan,
    cluster: Cluster,
    preview: Cluster,
    present: Cluster | None,
    survey: Survey,
    *,
    request: ClusterRequest,
    resizes: Sequence[Change],
    install: bool,
) -> UpPlan:
    """Add the changes of settings to a plan that has those of machines and roles.

    Parameters:
        cluster, present: as in ``UpProposal``.
        preview: ``cluster`` with the endpoints that it is about to get.
    """
    changes = [_with_contents(change, survey) for change in plan.changes]
    changes += resizes
    changes += _undeclared(cluster, request)
    changes += inventory_plan.changes(present, preview)
    sections = list(SECTIONS.values()) if install else [owner]
    for section in sections:
        changes += section.changes(preview, survey)
    changes += addresses.changes(preview, survey, cluster.endpoints)
    exposures: list[str] = []
    if install:
        changes += port_restriction.changes(preview, survey)
        selected = [server for server in plan.addresses if server.reason]
        exposures += network.warnings(preview, survey, selected)
    ignored = [*inventory_warnings.warnings(preview, request), *_ignored_sizes(preview, request)]
    without_changes = replace(plan, changes=[], warnings=[*ignored, *exposures])
    return with_changes(without_changes, changes, survey)


def of_recreated_machines(
    present: Cluster, surviving_disks: Collection[str], survey: Survey, created: Sequence[str]
) -> Iterator[Effect]:
    """Yield what the machines that are created again have kept and lost."""
    for name in created:
        if name not in present.endpoints:
            continue
        if name not in surviving_disks:
            yield from _of_lost_data(survey, name, keeps_volumes=False)
            continue
        if present.capabilities_of(name).uses_node_images:
            details = "its other files, including Consul's data, were lost with its container"
            yield Effect(Verb.KEEP, Kind.ALL, "volumes and images", name, details)
            yield from _of_lost_data(survey, name, keeps_volumes=True)
        else:
            yield Effect(Verb.KEEP, Kind.ALL, "volumes and images", name, "")


def _of_lost_data(survey: Survey, name: str, *, keeps_volumes: bool) -> Iterator[Effect]:
    """Yield an effect for each service whose data was on a lost machine."""
    for service in survey.services:
        volumes = () if keeps_volumes else service.volumes
        folders = filter(may_hold_data, service.binds)
        data = [*volumes, *folders]
        if data and name in service.ran_on:
            verb = Verb.STOP if service.has_home else Verb.RESTART
            details = f"the new machine lacks its data in {', '.join(data)}"
            yield Effect(verb, Kind.SERVICE, service.name, name, details)


def _with_contents(change: Change, survey: Survey) -> Change:
    """Return a change that says what a server holds, if it adopts one."""
    if change.verb != "adopt":
        return change
    if reason := survey.why_unknown(change.node):
        return replace(change, details=f"{change.details}; its contents are unknown: {reason}")
    node = survey.nodes.get(change.node)
    if node is None:
        return change
    counts = {"container": len(node.containers), "volume": len(node.volumes)}
    if texts := [quantity(count, kind) for kind, count in counts.items() if count]:
        return replace(change, details=f"{change.details}; keeps its {' and '.join(texts)}")
    return change


def _undeclared(cluster: Cluster, request: ClusterRequest) -> Iterator[Change]:
    """Yield the nodes that are missing from ``provision.yaml`` or from their inventory."""
    declared_names = {node.name for node in (*request.named, *request.plain_machines)}
    program = "provision"
    if request.machines:
        program += f" --cluster {cluster.name}"  # The real hosts have the same names.
        members = [node.name for node in cluster.declaration.inventory_machines]
        place = "the inventory or --limit" if cluster.declaration.limit else "the inventory"
    elif cluster.project.servers and declared_names:
        members, place = list(servers.names(cluster)), FILE
    else:
        return
    declaration = cluster.declaration
    for name in members:
        if name in declared_names:
            continue
        if declaration.machine(name).is_plain:
            state = f"is no longer in {place}, but keeps its machine"
        elif declaration.is_rehearsal:
            state = f"is no longer a node in {place}, but stays a member"
        else:
            state = f"is no longer in {place}, but stays a member"
        command = f"{program} {removal_of(declaration, name)}"
        yield Change("undeclared", name, f"{state}; run `{command}` to remove it")


def removal_of(declaration: Declaration, name: str) -> str:
    """Return the arguments of the command that removes a machine."""
    is_last_node = bool(declaration.plain_machines) and declaration.names == [name]
    if is_last_node or declaration.machine(name).is_plain:
        return f"machine rm {name}"
    return f"node remove {name}"


def _ignored_sizes(cluster: Cluster, request: ClusterRequest) -> list[str]:
    has_only_servers = all(machine.is_server for machine in cluster.declaration.machines)
    if cluster.store.imported.exists() or not has_only_servers:
        return []
    sizes = [name for name in ("cpus", "memory", "disk") if getattr(request, name) is not None]
    return [f"--{name} has no effect: all nodes are existing servers" for name in sizes]
