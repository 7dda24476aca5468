"""The state of a stack after a plan has run, and what both searches ask about its sources."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass

from provision.access import homes
from provision.docker_types import ServiceSpec
from provision.stacks.planning.known_data import is_part_of_any
from provision.stacks.planning.plan import StackPlan
from provision.stacks.planning.writers import written
from provision.stacks.snapshot import AskProgram, Container


@dataclass(frozen=True, slots=True)
class Outcome:
    """A stack after a plan has run.

    Parameters:
        specs: all of its services.
        renamed: the former names of services.
        nodes: where the next tasks of the deployed services can start.
        rescued: the anonymous volumes whose files get a name, each with that name.
        renewed: the volumes that take the place of those with an earlier image's program.
        restarted: the services that lose some of their present tasks, or get new ones.
    """

    specs: Mapping[str, ServiceSpec]
    renamed: Mapping[str, str]
    nodes: Mapping[str, Collection[str]]
    rescued: Mapping[str, str]
    renewed: Collection[str] = ()
    restarted: Collection[str] = ()

    def successor(self, service: str) -> ServiceSpec | None:
        """Return what a running service becomes, under whatever name, or None if it is removed."""
        new_names = {old: new for new, old in self.renamed.items()}
        return self.specs.get(new_names.get(service, service))


def mounted(spec: ServiceSpec) -> set[str]:
    """Return the volumes and paths that a service reads or writes."""
    return {*written(spec), *homes.read_only(spec)}


def has_only_program(plan: StackPlan, task: Container, target: str) -> bool:
    """Return whether a running task has copied its program to a volume, and added nothing later."""
    targets = tuple(mount.target for mount in task.mounts)
    program = plan.ask(AskProgram(task.node, task.id, task.sources[target], targets))
    return bool(program) and not program.later_file


def is_already_named(plan: StackPlan, node: str, source: str) -> bool:
    """Return whether a note already says that a node's source, or one around it, is left behind."""
    named = [named_source for named_node, named_source in plan.left_behind if named_node == node]
    return is_part_of_any(plan.snapshot, source, named)
