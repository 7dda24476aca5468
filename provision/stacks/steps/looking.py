"""The steps with which a deployment remembers, and finally checks, where its data is."""

import base64
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field, replace

from provision.access import homes
from provision.access.swarm_reader import SwarmReader, rows_of
from provision.access.usage import Usage
from provision.agent.docker.stack_parts import remove
from provision.cluster.placement.updates import update
from provision.docker_types import Mode, Service, ServiceSpec, TaskSpec
from provision.notices import Notice
from provision.stacks import final_look
from provision.stacks.final_look import Sight
from provision.stacks.nodes import Nodes
from provision.stacks.observe import read_container
from provision.stacks.snapshot import Container, StackSnapshot
from provision.stacks.specs import stack_of
from provision.stacks.steps import QuietStep


@dataclass(frozen=True)
class RecordUsage(QuietStep):
    """Store a stack's ``Usage``, or remove its record if it is empty."""

    usage: Usage

    def run(self, nodes: Nodes) -> None:
        usage, engine = self.usage, nodes.manager
        name, labels = usage.config_name, usage.labels
        if not (usage.nodes or usage.files or usage.folders):
            remove(engine, "configs", name)
        elif engine.get("/configs", {"filters": {"name": [name]}}):
            update(engine, "configs", name, lambda spec: {**spec, "Labels": labels})
        else:
            text = f"What stack {usage.stack} has used is in this config's label."
            data = base64.b64encode(text.encode()).decode()
            engine.post("/configs/create", {"Name": name, "Labels": labels, "Data": data})


@dataclass(frozen=True)
class LookAgain(QuietStep):
    """Fail if the stack's tasks no longer see files that the user has not given up.

    Parameters:
        named: the nodes and sources that the tasks need not see.
        accepts_losses: the user does without the files that tasks save only as they stop.
        renamed: the new names of anonymous volumes, to which their tasks have gone on writing.
    """

    before: StackSnapshot = field(repr=False)
    named: Collection[tuple[str, str]]
    accepts_losses: bool = False
    renamed: Mapping[str, str] = field(default_factory=dict)

    def run(self, nodes: Nodes) -> None:
        snapshot = self.before
        earlier = [c for name in snapshot.running for c in snapshot.containers_of(name)]
        earlier = [self._with_new_names(container) for container in earlier]
        before = Sight(earlier, snapshot.copies, _specs(snapshot.objects.services, nodes.stack))
        after = _look(nodes, final_look.still_empty(before))
        for node in sorted(
            {c.node for c in earlier} & (before.copies.keys() - after.copies.keys())
        ):
            nodes.progress(
                Notice.warning(f"cannot check the data on {node}, which no longer answers")
            )
        names = {*before.specs, *after.specs}
        changed = {name for name in names if _tasks(before, name) != _tasks(after, name)}
        holders = {
            source: snapshot.silent_holders(source)
            for source in final_look.sources_of(after.containers)
        }
        unseen = [
            *final_look.abandoned(before, after, changed),
            *final_look.out_of_reach(before, after, changed, holders),
        ]
        late = final_look.saved_late(before, after, changed)
        for files in sorted(set(late), key=str):
            # The files of a removed service are meant to stay behind.
            is_needed = final_look.goes_on(before, after, files.service) and not self.accepts_losses
            if is_needed:
                unseen.append(files)
            elif (files.node, files.source) not in self.named:
                nodes.progress(Notice.warning(f"files stay behind in {files}"))
        final_look.require_none(
            [files for files in unseen if (files.node, files.source) not in self.named],
            "copy them to a safe place, or mount them again, before you deploy anything else",
        )

    def _with_new_names(self, container: Container) -> Container:
        """Return a container whose empty volumes have the names under which they may get files."""
        mounts = []
        for mount in container.mounts:
            is_empty = not self.before.has_files(container.node, mount.source)
            name = self.renamed.get(mount.source) if is_empty else None
            mounts.append(replace(mount, source=name) if name else mount)
        return replace(container, mounts=mounts)


def _tasks(sight: Sight, service: str) -> tuple[TaskSpec, Mode] | None:
    """Return the settings that decide about a service's tasks."""
    spec = sight.specs.get(service)
    return (spec["TaskTemplate"], spec["Mode"]) if spec else None


def _specs(services: Iterable[Service], stack: str) -> dict[str, ServiceSpec]:
    return {row["Spec"]["Name"]: row["Spec"] for row in services if stack_of(row["Spec"]) == stack}


def _look(nodes: Nodes, earlier_sources: Collection[str]) -> Sight:
    reader = SwarmReader(nodes.manager)
    specs = _specs(rows_of(reader.services()), nodes.stack)
    rows = nodes.ask_engines(lambda engine: engine.get("/containers/json", {"all": True}))
    containers = [read_container(node, row) for node, own in rows.items() for row in own]
    staying = final_look.without_leaving(containers, rows_of(reader.tasks()))
    own = [container for container in staying if container.service in specs]
    # The last path makes a node without any data answer too.
    sources = {*final_look.sources_of(own), *earlier_sources, "/.none"}
    copies = homes.find_copies(nodes.view, sources, partly=True)
    return Sight(own, {node: copies[node] for node in rows if node in copies}, specs)
