"""Find the files that a container has now, and that the next tasks may not get."""

from collections.abc import Collection

from provision.access import homes
from provision.access.swarm import container_of
from provision.agent.cluster.survey.stored import ANONYMOUS
from provision.docker_types import ServiceSpec, placement_of, replicas, starts_first
from provision.notices import Notice
from provision.stacks.planning.known_data import is_part_of_any
from provision.stacks.planning.left_behind.outcome import (
    Outcome,
    has_only_program,
    is_already_named,
    mounted,
)
from provision.stacks.planning.losses import DISPOSE
from provision.stacks.planning.plan import StackPlan
from provision.stacks.planning.programs import renewed_targets
from provision.stacks.planning.volumes import has_only_files_of_image
from provision.stacks.snapshot import Container, StackSnapshot
from provision.stacks.specs import SCRATCH, is_disposable, mounts


def name_unseen_files(plan: StackPlan, outcome: Outcome) -> None:
    """Note the files that a container has now, and that its successor may not get."""
    for name in plan.snapshot.running:
        _name_unseen_files_of(plan, outcome, name)
    for name in outcome.nodes:
        _name_silent_holders(plan, outcome, outcome.specs[name])
        _name_distant_files(plan, outcome, outcome.specs[name])


def _name_unseen_files_of(plan: StackPlan, outcome: Outcome, service: str) -> None:
    """Note the files in a service's containers that may get out of sight, once per source."""
    snapshot = plan.snapshot
    old_mounts = mounts(snapshot.running[service])
    nodes_by_source: dict[str, set[str]] = {}
    for container in snapshot.containers_of(service):
        node = container.node
        for target, source in container.sources.items():
            if not _has_files_that_matter(snapshot, outcome, container, target):
                continue
            if _was_left_earlier(snapshot, container, source):
                plan.left_behind.add((node, source))
                continue
            if is_already_named(plan, node, source):
                plan.left_behind.add((node, source))  # The note may have used another name for it.
                continue
            if _stays_in_sight(snapshot, outcome, container, source):
                continue

            is_named_in_spec = bool(old_mounts.get(target, {}).get("Source"))
            if source in outcome.rescued:
                plan.leave(source, [node])
                nodes_by_source.setdefault(outcome.rescued[source], set()).add(node)
            elif is_named_in_spec or not ANONYMOUS.fullmatch(source):
                nodes_by_source.setdefault(source, set()).add(node)
            elif _is_filled_anew(plan, outcome, container, target):
                plan.leave(source, [node])
            else:
                _name_anonymous_files(plan, outcome, container, target)
    for source, nodes in nodes_by_source.items():
        _name_left_files(plan, outcome, service, source, sorted(nodes))


def _is_filled_anew(plan: StackPlan, outcome: Outcome, container: Container, target: str) -> bool:
    """Return whether an anonymous volume has only what the next task gets from its image."""
    new = outcome.successor(container.service)
    if target in renewed_targets(new or plan.snapshot.running[container.service]):
        return True
    if has_only_files_of_image(plan, container, target):
        return True
    return container.is_running and has_only_program(plan, container, target)


def _has_files_that_matter(
    snapshot: StackSnapshot, outcome: Outcome, container: Container, target: str
) -> bool:
    """Return whether a container's mount has files that are neither scratch nor disposable."""
    source = container.sources[target]
    if not snapshot.has_files(container.node, source):
        return False
    if ANONYMOUS.fullmatch(source) and SCRATCH.fullmatch(target):
        return False
    if is_disposable(snapshot.running[container.service], target):
        return False
    new = outcome.successor(container.service)
    return new is None or not is_disposable(new, target)


def _was_left_earlier(snapshot: StackSnapshot, container: Container, source: str) -> bool:
    """Return whether an ended container has a copy that its service no longer uses.

    The last container of a service without replicas outlasts moves and other mounts.
    """
    spec = snapshot.running[container.service]
    if container.is_running or ANONYMOUS.fullmatch(source):
        return False
    if not is_part_of_any(snapshot, source, mounted(spec)):
        return replicas(spec) == 0
    if not homes.has_home(spec):
        return False
    home = snapshot.layout.records[container.service]
    return home.node != container.node and is_part_of_any(snapshot, source, home.data)


def _stays_in_sight(
    snapshot: StackSnapshot, outcome: Outcome, container: Container, source: str
) -> bool:
    """Return whether a container's successor is certain to see a source on the container's node.

    If its service is removed, any service of the stack that has tasks counts as a successor.
    """
    new = outcome.successor(container.service)
    if new and _outlasts_plan(snapshot, outcome, container):
        return True
    with_tasks = [spec for spec in outcome.specs.values() if replicas(spec) != 0]
    successors = [new] if new else with_tasks
    final_source = outcome.rescued.get(source, source)
    return any(
        _will_see(snapshot, outcome, spec, container.node, final_source) for spec in successors
    )


def _outlasts_plan(snapshot: StackSnapshot, outcome: Outcome, container: Container) -> bool:
    """Return whether a container is still its service's latest one after the plan."""
    name = container.service
    if name not in outcome.specs or name in outcome.restarted:
        return False
    health = snapshot.health(name)
    ending = [container_of(task) for task in (*health.outdated, *health.leaving)]
    if container.id in ending:
        return False
    if not container.is_running and health.is_done:
        return True
    if name not in outcome.nodes:  # The plan leaves this service alone.
        return True
    return container.node in outcome.nodes[name]


def _will_see(
    snapshot: StackSnapshot, outcome: Outcome, spec: ServiceSpec, node: str, source: str
) -> bool:
    """Return whether a service is certain to have a task with a node's source."""
    name = spec["Name"]
    if not is_part_of_any(snapshot, source, mounted(spec)):
        return False
    if name in snapshot.running:
        for container in snapshot.containers_of(name):
            if container.node == node and _outlasts_plan(snapshot, outcome, container):
                return True
    next_nodes = list(outcome.nodes.get(name, ()))
    is_global = replicas(spec) is None and "ReplicatedJob" not in spec["Mode"]
    if is_global:
        return node in next_nodes
    return node in _certain_nodes(spec, next_nodes)


def _certain_nodes(spec: ServiceSpec, nodes: Collection[str]) -> Collection[str]:
    """Return the nodes that get a task of a replicated service which can run on these."""
    if len(nodes) == 1:
        return nodes
    # Swarm gives each new task the node with the fewest, which is the one that a task has left.
    stops_first = not starts_first(spec)
    has_preferences = bool(placement_of(spec).get("Preferences"))
    fills_all_nodes = (replicas(spec) or 0) >= len(nodes)
    return nodes if fills_all_nodes and stops_first and not has_preferences else ()


def _name_anonymous_files(
    plan: StackPlan, outcome: Outcome, container: Container, target: str
) -> None:
    """Note the loss of an anonymous volume that Swarm deletes with its task."""
    service, source = container.service, container.sources[target]
    problem = (
        f"the files that service {service} has in {target} are lost with its present tasks, "
        "because that is an anonymous volume"
    )
    new = outcome.successor(service)
    if new and new["Name"] not in plan.diff:  # Swarm ends that task, whatever this plan does.
        plan.leave(source, [container.node], Notice.warning(problem))
        return
    remedy = ""
    if new and replicas(plan.snapshot.running[service]) == 1:
        remedy = f"if they are data, mount a named volume at {target}, or else {DISPOSE}"
    elif new:
        remedy = f"if they are no data, {DISPOSE}"
    plan.lose(source, [container.node], problem, remedy)


def _name_left_files(
    plan: StackPlan, outcome: Outcome, service: str, source: str, nodes: list[str]
) -> None:
    """Note the files that stay on their nodes, where no task may see them."""
    files = f"the files that {source} has on {', '.join(nodes)}"
    new = outcome.successor(service)
    if new is None:
        text = f"{files} stay behind, because service {service} is removed"
        plan.leave(source, nodes, Notice.warning(text))
        return
    name = new["Name"]
    if replicas(new) == 0:  # ``_name_distant_files`` decides when it starts again.
        plan.leave(source, nodes)
        return

    if not is_part_of_any(plan.snapshot, source, mounted(new)):
        problem = f"service {name} no longer has {files}"
        remedy = f"to keep them, mount {source} again"
    elif set(nodes).isdisjoint(outcome.nodes.get(name, nodes)):
        problem = f"service {name} starts without {files}, because it may no longer run there"
        remedy = "to keep them, undo the edit"
    else:
        problem, remedy = _may_start_elsewhere(name, files)
    # Without a change, Swarm ends those tasks whatever this plan does.
    if name in plan.diff and not _has_chosen_copy(plan.snapshot, outcome, new, source, nodes):
        plan.lose(source, nodes, problem, remedy)
    else:
        plan.leave(source, nodes, Notice.warning(problem))


def _has_chosen_copy(
    snapshot: StackSnapshot,
    outcome: Outcome,
    spec: ServiceSpec,
    source: str,
    others: Collection[str],
) -> bool:
    """Return whether the user has chosen a service's home, or it has the other nodes' files."""
    name = spec["Name"]
    if not homes.has_home(spec) or source not in homes.data_of(spec):
        return False
    (home_node,) = outcome.nodes[name]
    record = snapshot.layout.records.get(name)
    if record and not record.data and record.node == home_node:
        return True
    copies = [snapshot.copies.get(node, {}).get(source) for node in (home_node, *others)]
    digests = {copy.digest if copy else "" for copy in copies}
    return len(digests) == 1 and "" not in digests


def _may_start_elsewhere(service: str, files: str) -> tuple[str, str]:
    """Return the problem of a service whose nodes Swarm chooses, and its remedy."""
    problem = (
        f"the next tasks of service {service} may start without {files}, because it has no home "
        "there"
    )
    return problem, f"constrain it to its nodes, or {DISPOSE}"


def _name_distant_files(plan: StackPlan, outcome: Outcome, spec: ServiceSpec) -> None:
    """Note a loss if replicas without a home start anew, and may all miss a node with files."""
    snapshot = plan.snapshot
    name = spec["Name"]
    has_replicas_without_home = (replicas(spec) or 0) > 1 and not homes.has_home(spec)
    if name not in plan.diff or not has_replicas_without_home:
        return
    old = snapshot.running.get(outcome.renamed.get(name, name))
    if old and replicas(old) != 0:
        return
    certain_nodes = _certain_nodes(spec, outcome.nodes[name])
    for source in sorted(homes.data_of(spec).keys() - _sources_in_use(snapshot)):
        in_use = {
            c.node for c in snapshot.containers if c.is_running and source in c.sources.values()
        }
        nodes = sorted({*snapshot.holders(source)} - {*certain_nodes} - in_use)
        if nodes:
            files = f"the files that {source} has on {', '.join(nodes)}"
            plan.lose(source, nodes, *_may_start_elsewhere(name, files))


def _name_silent_holders(plan: StackPlan, outcome: Outcome, spec: ServiceSpec) -> None:
    """Note a loss if a service begins to use data that only a silent node may have."""
    snapshot = plan.snapshot
    name = spec["Name"]
    if name not in plan.diff:  # The plan does not change this service.
        return
    last_node = snapshot.last_node(name)
    stays = homes.has_home(spec) or list(outcome.nodes[name]) == [last_node]
    if stays and last_node in snapshot.silent:  # It waits for that node.
        return
    record = snapshot.layout.records.get(name)
    returns_to_home = homes.has_home(spec) and record and record.node in outcome.nodes[name]
    for source in homes.data_of(spec).keys() - _sources_in_use(snapshot):
        nodes = snapshot.silent_holders_for(spec, source)
        if not nodes:
            continue
        problem = (
            f"tasks of service {name} on other nodes do not see the files that {source} has on "
            f"{', '.join(nodes)}, which does not answer"
        )
        if not returns_to_home:
            plan.lose(source, nodes, problem, "run `provision status` to repair that node")
        elif set(nodes).isdisjoint(outcome.nodes[name]):
            plan.leave(source, nodes, Notice.warning(problem))


def _sources_in_use(snapshot: StackSnapshot) -> set[str]:
    """Return the volumes and paths to which the stack's present containers can write."""
    sources: set[str] = set()
    for service in snapshot.running:
        for container in snapshot.containers_of(service):
            sources.update(container.sources.values())
    return sources
