"""Find the services and plain containers that mount each volume and path of a node."""

import re
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass

from provision.access import homes
from provision.agent.cluster.survey.stored import ANONYMOUS
from provision.data.contents import DUMP
from provision.data.snapshot import INCLUDE, DataSnapshot, declared_mounts, included_targets
from provision.docker_types import ServiceSpec
from provision.stacks.snapshot import Container, Mount
from provision.stacks.specs import SCRATCH, mounts


@dataclass(frozen=True, slots=True)
class Use:
    """A mount by a service, or else by a plain container.

    Parameters:
        name: that of the service or container.
        is_included: its label ``provision.backup`` names the mount's target.
        is_disposable: it, or its mount, has the label ``provision.data: disposable``.
        is_shared: the same for ``provision.data: shared``.
        has_dump: it has the label ``provision.dump``.
        is_scratch: the target is a folder such as /tmp.
    """

    name: str
    is_service: bool
    writes: bool
    is_included: bool
    is_disposable: bool
    is_shared: bool
    has_dump: bool
    is_scratch: bool


def uses_by_source(
    snapshot: DataSnapshot, node: str, allowed_nodes: Mapping[str, Sequence[str]]
) -> dict[str, list[Use]]:
    """Return the uses of a node's volumes and paths. Unused anonymous volumes are left out.

    Parameters:
        allowed_nodes: by service, the nodes that meet its constraints.
    """
    uses = defaultdict[str, list[Use]](list)
    for source in snapshot.copies[node]:
        if not ANONYMOUS.fullmatch(source):
            uses[source] = []
    for source, use in _uses_by_containers(snapshot, node):
        uses[source].append(use)
    for service, spec in snapshot.specs.items():
        if node in allowed_nodes[service]:
            for source, use in _uses_by_next_task(snapshot, node, spec):
                uses[source].append(use)
    return uses


def _uses_by_containers(snapshot: DataSnapshot, node: str) -> Iterator[tuple[str, Use]]:
    """Yield the sources that a node's running tasks and its plain containers mount.

    A plain container counts even if it is stopped, because it can be started again.
    """
    for container in snapshot.containers:
        if container.node != node:
            continue
        spec = snapshot.specs.get(container.service)
        for mount in container.mounts:
            if spec and container.is_running:
                yield mount.source, _use_by_service(spec, mount)
            elif not container.service:
                yield mount.source, _use_by_plain_container(container, mount)


def _uses_by_next_task(
    snapshot: DataSnapshot, node: str, spec: ServiceSpec
) -> Iterator[tuple[str, Use]]:
    """Yield the existing sources that a service would mount if its next task started on a node."""
    has_home_elsewhere = homes.has_home(spec) and snapshot.places[spec["Name"]].node != node
    for mount in declared_mounts(spec):
        if has_home_elsewhere and mount.writes:
            continue  # The service writes only to the copy at its home.
        for source in _matching_sources(mount.source, snapshot.copies[node]):
            yield source, _use_by_service(spec, mount)


def _matching_sources(template: str, sources: Collection[str]) -> list[str]:
    """Return the sources that fit a name. A placeholder such as {{.Node.ID}} fits any text."""
    literal_parts = re.split("{{.*?}}", template)
    pattern = ".+".join(re.escape(part) for part in literal_parts)
    return [source for source in sources if re.fullmatch(pattern, source)]


def _use_by_service(spec: ServiceSpec, mount: Mount) -> Use:
    # Docker never changes the labels of a volume, so only the service has the later ones.
    declared = mounts(spec).get(mount.target, {})
    settings = (homes.setting(spec, homes.SETTING), homes.labels_of(declared).get(homes.SETTING))
    return Use(
        name=spec["Name"],
        is_service=True,
        writes=mount.writes,
        is_included=mount.target in included_targets(homes.setting(spec, INCLUDE)),
        is_disposable=homes.DISPOSABLE in settings,
        is_shared=homes.SHARED in settings,
        has_dump=bool(homes.setting(spec, DUMP)),
        is_scratch=bool(SCRATCH.fullmatch(mount.target)),
    )


def _use_by_plain_container(container: Container, mount: Mount) -> Use:
    return Use(
        name=container.name,
        is_service=False,
        writes=mount.writes,
        is_included=mount.target in included_targets(container.labels.get(INCLUDE, "")),
        is_disposable=homes.says_disposable(container.labels),
        is_shared=container.labels.get(homes.SETTING) == homes.SHARED,
        has_dump=False,
        is_scratch=bool(SCRATCH.fullmatch(mount.target)),
    )
