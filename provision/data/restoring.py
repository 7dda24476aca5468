"""Restore the data of one service, or one of its volumes, in a running cluster."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace
from functools import partial

from provision.access.homes import Home, Homes
from provision.cluster.act.steps import Step
from provision.cluster.data import archives
from provision.cluster.operation import Operation
from provision.cluster.survey.changes import Effect
from provision.data.contents import Backup, Part
from provision.data.moving import Household, places, switch
from provision.data.restic import Repository
from provision.errors import UsageError
from provision.terminal import clean


def unpack(
    operation: Operation, backup: Backup, part: Part, node: str, sources: Collection[str]
) -> None:
    """Unpack volumes and folders beside the present ones, which do not change."""
    for source in sources:
        operation.progress(clean(f"{node}: unpacking {source}"))
        receive = partial(
            archives.unpack,
            operation.cluster,
            node,
            source,
            part.labels[source],
            part.paths[source],
        )
        archives.pipe(partial(backup.fetch, part), receive)


def steps(
    operation: Operation,
    repository: Repository,
    *,
    named: str | None,
    service: str | None,
    volume: str | None,
    node: str | None,
) -> list[Step]:
    """Return the steps that restore a service or a volume, from the named or the latest backup."""
    homes = Homes.read(operation.view)
    known, volume = places(homes), volume and volume.rstrip("/")
    users = [home for home in known.values() if volume in home.data]
    if service is None and len({home.node for home in users}) == 1:
        service = users[0].service
    backup = Backup.open(repository, operation.cluster.store, named, service)
    parts = [
        p
        for p in backup.parts("data")
        if service in (None, *p.services) and volume in (None, *p.paths)
    ]
    if len(parts) != 1:
        saved = "; ".join(
            f"{', '.join(p.paths)} of {', '.join(p.services)}" for p in backup.parts("data")
        )
        raise UsageError(
            f"{backup.entry} has {'several volumes' if parts else 'no volume'} {volume}",
            hint=f"use --service and --volume to name one of: {saved or 'none'}",
        )
    part = parts[0]
    service = service or next(iter(part.services))
    if service in homes.specs and service not in known:
        raise UsageError(
            f"service {service} no longer is a single replica with local data",
            hint="deploy it as it was, and run the same command again",
        )
    home = known.get(service)
    if home is None or not home.data:
        home = Home(service, home.node if home else "", "", list(part.paths))
    household = Household.of(operation, homes, home)
    sources = [s for s in household.sources if s in part.paths and volume in (None, s)]
    target = household.destination(node)
    others = [source for source in household.sources if source not in sources]
    is_at_home = target == household.node and replace(
        home, data=[s for s in home.data if s in others]
    ).is_on(target, household.copies)
    if not sources or (volume and others and not is_at_home):
        raise UsageError(
            f"nothing was changed, because service {service} needs {', '.join(others)} on {target}",
            hint=f"use --service {service} without --volume, and a backup that has its data",
        )
    household.refuse_other_writers(target)
    emptied = [] if is_at_home else others
    lacking = f"without {', '.join(emptied)}, which the backup lacks" if emptied else ""

    def fill() -> None:
        switch(operation, target, emptied, empty=True)
        switch(operation, target, sources)

    details = [str(backup.entry)]
    if backup.entry.cluster_id != operation.cluster.store.read_identity():
        details.append("warning: it is from another cluster, or from before a rebuild")
    effects = [Effect("restart", "service", h.service, target, lacking) for h in household.members]
    return [
        Step(
            f"unpack {', '.join(sources)} on {target}",
            partial(unpack, operation, backup, part, target, sources),
            (),
            details,
        ),
        Step(
            f"restart {household.names} with the restored files",
            partial(household.resettle, target, fill),
            [*effects, *household.displaced(target, [*sources, *emptied])],
            question=f"Return {', '.join(sources)} to the state of {backup.entry.time}?",
        ),
    ]
