"""Name the files that the tasks of a stack may no longer see after a plan has run."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass

from provision.access import homes
from provision.access.swarm import container_of
from provision.agent.cluster.survey.stored import ANONYMOUS
from provision.stacks.planning.plan import Plan
from provision.stacks.planning.volumes import kept_volumes
from provision.stacks.planning.writers import places, written
from provision.stacks.snapshot import Container, Snapshot
from provision.stacks.specs import SCRATCH, Row, file_targets, is_disposable, is_within, mounts

_DISPOSE = f"the label `{homes.SETTING}: {homes.DISPOSABLE}`"


@dataclass(frozen=True, slots=True)
class Outcome:
    """A stack after a plan has run.

    Parameters:
        specs: all of its services.
        renamed: the former names of services.
        nodes: where the next tasks of the deployed services can start.
        rescued: the anonymous volumes whose files get a name, each with that name.
        restarted: the services that lose some of their present tasks, or get new ones.
    """

    specs: Mapping[str, Row]
    renamed: Mapping[str, str]
    nodes: Mapping[str, Collection[str]]
    rescued: Mapping[str, str]
    restarted: Collection[str] = ()

    def successor(self, service: str) -> Row | None:
        successors = {old: new for new, old in self.renamed.items()}
        return self.specs.get(successors.get(service, service))


def name_unused_data(plan: Plan, after: Mapping[str, Row], renamed: Mapping[str, str]) -> None:
    """Warn of the data that services no longer mount. ``after`` has all of the stack's services."""
    snapshot = plan.snapshot
    used = {source for spec in after.values() for source in _mounted(spec)}
    successors = {old: new for new, old in renamed.items()}
    for name, old in snapshot.running.items():
        for source in homes.data_of(old):
            unknown = sorted(places(snapshot, old) - snapshot.copies.keys())
            nodes = snapshot.holders(source) or unknown
            if nodes and not any(snapshot.contains(other, source) for other in used):
                plan.leave(
                    source,
                    nodes,
                    f"{'warning' if after else 'note'}: {source} of service {name} stays behind on "
                    f"{', '.join(nodes)}, and no service of the stack uses it",
                )
        if new := after.get(successors.get(name, name)):
            _name_displaced(plan, old, new, used)
    for spec in after.values() if not snapshot.running else ():
        _name_other_stack(plan, spec)


def _mounted(spec: Row) -> set[str]:
    return {*written(spec), *homes.read_only(spec)}


def _name_displaced(plan: Plan, old: Row, new: Row, used: Collection[str]) -> None:
    snapshot, before, now = plan.snapshot, mounts(old), mounts(new)
    subject = f"warning: service {new['Name']}"
    added = {*now, *file_targets(new)} - {*before, *file_targets(old), *kept_volumes(new)}
    for target, mount in before.items():
        source = homes.real_source(old, mount)
        if source not in homes.data_of(old) or source not in used or not snapshot.holders(source):
            continue
        present = homes.real_source(new, now[target]) if target in now else ""
        if not snapshot.is_same(present, source):
            plan.say(f"{subject} no longer has {source} at {target}")
            if not any(snapshot.contains(other, source) for other in _mounted(new)):
                plan.left_behind.update((node, source) for node in snapshot.holders(source))
        elif hidden := sorted(path for path in added if is_within(path, target)):
            plan.say(f"{subject} no longer sees what {source} has at {', '.join(hidden)}")


def _name_other_stack(plan: Plan, spec: Row) -> None:
    """Name the data that a new stack's service has under another stack's name."""
    snapshot = plan.snapshot
    key = spec["Name"].removeprefix(snapshot.stack)
    for service, home in snapshot.layout.records.items():
        other = service.removesuffix(key)
        for source in homes.data_of(spec) if other not in (service, snapshot.stack) else ():
            twin = (
                source.replace(f"/{snapshot.stack}/", f"/{other}/", 1)
                if source[0] == "/"
                else other + source.removeprefix(snapshot.stack)
            )
            if twin in home.data and snapshot.holders(twin) and not snapshot.holders(source):
                plan.say(
                    f"note: service {spec['Name']} starts with an empty {source}; the data of "
                    f"{service} stays in {twin} on {home.node}"
                )


def name_unseen_files(plan: Plan, outcome: Outcome) -> None:
    """Warn of the files that a container has now, and that its successor may not get."""
    snapshot = plan.snapshot
    for name in snapshot.running:
        left: dict[str, list[str]] = {}
        for container in snapshot.containers_of(name):
            for target, source in _files_at_risk(plan, outcome, container):
                is_declared = mounts(snapshot.running[name]).get(target, {}).get("Source")
                if source in outcome.rescued:
                    text = _stranded(name, outcome.rescued[source], [container.node], outcome)
                    plan.leave(source, [container.node], text)
                elif ANONYMOUS.fullmatch(source) and not is_declared:
                    plan.leave(source, [container.node], _discarded(name, target, outcome))
                elif container.node not in left.setdefault(source, []):
                    left[source].append(container.node)
        for source, nodes in left.items():
            plan.leave(source, nodes, _stranded(name, source, sorted(nodes), outcome))
    for name in outcome.nodes:
        _name_silent_holders(plan, outcome.specs[name])


def _files_at_risk(plan: Plan, outcome: Outcome, container: Container) -> Iterator[tuple[str, str]]:
    """Yield the targets and sources with files that may get out of sight, and have no note yet."""
    snapshot, node = plan.snapshot, container.node
    old, new = snapshot.running[container.service], outcome.successor(container.service)
    for target, source in container.sources.items():
        if not snapshot.has_files(node, source):
            continue
        is_scratch = ANONYMOUS.fullmatch(source) and SCRATCH.fullmatch(target)
        if is_scratch or is_disposable(old, target) or (new and is_disposable(new, target)):
            continue
        if any(n == node and snapshot.contains(other, source) for n, other in plan.left_behind):
            plan.left_behind.add((node, source))
        elif new and _stays(snapshot, outcome, container):
            continue
        elif not any(
            _will_see(snapshot, outcome, spec, node, outcome.rescued.get(source, source))
            for spec in ([new] if new else outcome.specs.values())
            if new or homes.replicas(spec) != 0
        ):
            yield target, source


def _stays(snapshot: Snapshot, outcome: Outcome, container: Container) -> bool:
    """Return whether a container is still its service's latest one after the plan."""
    name = container.service
    if name not in outcome.specs or name in outcome.restarted:
        return False
    health = snapshot.health(name)
    if container.id in map(container_of, (*health.outdated, *health.leaving)):
        return False
    is_done = not container.is_running and health.is_done
    return is_done or container.node in outcome.nodes.get(name, [container.node])


def _will_see(snapshot: Snapshot, outcome: Outcome, spec: Row, node: str, source: str) -> bool:
    """Return whether a service is certain to have a task with a node's source."""
    name = spec["Name"]
    if not any(snapshot.contains(other, source) for other in _mounted(spec)):
        return False
    if name in snapshot.running and name not in outcome.restarted:
        own = (c for c in snapshot.containers_of(name) if c.node == node)
        if any(_stays(snapshot, outcome, container) for container in own):
            return True
    nodes = outcome.nodes.get(name, ())
    if homes.replicas(spec) is None and "ReplicatedJob" not in spec["Mode"]:
        return node in nodes
    return list(nodes) == [node]


def _discarded(service: str, target: str, outcome: Outcome) -> str:
    way = f"; if they are data, mount a named volume there, or else add {_DISPOSE}"
    return (
        f"warning: the files that service {service} has in {target} are lost with its present "
        f"tasks, because that is an anonymous volume{way if outcome.successor(service) else ''}"
    )


def _stranded(service: str, source: str, nodes: list[str], outcome: Outcome) -> str:
    files = f"the files that {source} has on {', '.join(nodes)}"
    new = outcome.successor(service)
    if new is None:
        return f"warning: {files} stay behind, because service {service} is removed"
    if set(nodes).isdisjoint(outcome.nodes.get(new["Name"], nodes)):
        return (
            f"warning: service {new['Name']} starts without {files}, because it may no longer run "
            "there; they stay behind, and come back with its earlier constraints"
        )
    return (
        f"warning: the next tasks of service {new['Name']} may start without {files}, because it "
        f"has no home there; constrain it to its nodes, or add {_DISPOSE}"
    )


def _name_silent_holders(plan: Plan, spec: Row) -> None:
    """Warn if a service begins to use data that only a node that does not answer may have."""
    snapshot, name = plan.snapshot, spec["Name"]
    containers = (c for service in snapshot.running for c in snapshot.containers_of(service))
    in_use = {source for container in containers for source in container.sources.values()}
    is_waiting = homes.has_home(spec) and snapshot.last_node(name) in snapshot.silent
    if name not in plan.diff or is_waiting:
        return
    for source in homes.data_of(spec).keys() - in_use:
        if nodes := snapshot.silent_holders(source):
            plan.leave(
                source,
                nodes,
                f"warning: tasks of service {name} on other nodes do not see the files that "
                f"{source} has on {', '.join(nodes)}, which does not answer",
            )
