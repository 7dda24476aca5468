"""The functions of 0.5.0 for backups and moves, on today's planners and steps."""

from __future__ import annotations

from collections.abc import Collection, Mapping

from provision.access.homes import Home, Homes, Spec
from provision.access.swarm_reader import SwarmReader, rows_of
from provision.cluster.placement import rules
from provision.cluster.steps.operation import Operation
from provision.data import commands
from provision.data.contents import Backup, Part
from provision.data.planning.restore import RestoreRequest
from provision.data.restic import Repository
from provision.data.snapshot import DataSnapshot
from provision.data.steps.placing import Unpack
from provision.data.steps.saving import BackupRun
from provision.old_names.steps import FunctionStep, bound


class Taking(BackupRun):
    """One backup, whose ``missing`` includes the dumps."""

    def steps(self, keep: Mapping[str, int]) -> list[FunctionStep]:
        self.other_gaps = self.missing
        return [bound(step, self) for step in commands.back_up(self, keep)[0]]

    @property
    def failures(self) -> list[str]:
        return self.missing


def steps(
    operation: Operation,
    repository: Repository,
    *,
    named: str | None,
    service: str | None,
    volume: str | None,
    node: str | None,
) -> list[FunctionStep]:
    planned = commands.restore(
        operation, repository, named, RestoreRequest(service, volume, None, node)
    )
    return [bound(step, operation) for step in planned]


def unpack(
    operation: Operation, backup: Backup, part: Part, node: str, sources: Collection[str]
) -> None:
    Unpack(backup, part, node, list(sources)).run(operation)


def places(homes: Homes) -> dict[str, Home]:
    reader = SwarmReader(homes.engine)
    services = [service.row for service in reader.services() if service.name in homes.specs]
    return DataSnapshot(homes, (), (), services, rows_of(reader.tasks())).places


def candidates(homes: Homes, specs: Collection[Spec], planned: Collection[str] = ()) -> list[str]:
    tasks = rows_of(SwarmReader(homes.engine).tasks({"desired-state": ["running"]}))
    return rules.candidates(homes, tasks, specs, planned)
