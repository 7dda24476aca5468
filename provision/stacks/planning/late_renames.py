"""Finish a rename that `--prune` confirms only after the new service has started beside the old.

A program such as Redis reads its files when it starts, and overwrites them when it stops. The new
service therefore has to stop before the old one, and to start again after it. A deployment refuses
such a second writer, but a stack of 0.8.0 may still have one.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass

from provision.docker_types import ServiceSpec, replicas, service_labels
from provision.stacks.planning import writers
from provision.stacks.planning.plan import StackPlan
from provision.stacks.snapshot import StackSnapshot
from provision.stacks.specs import STOPPED, started_beside


@dataclass(frozen=True, slots=True)
class LateRename:
    """A service that has run beside its former self, and the data to which both write."""

    new_name: str
    old_name: str
    data: list[str]


def find_late_renames(
    plan: StackPlan, specs: Mapping[str, ServiceSpec], leaving: Collection[str]
) -> list[LateRename]:
    """Return the renames that the removal of some services finishes, and note what that loses.

    Raises:
        UsageError: the node of a service that has to restart does not answer.
    """
    snapshot = plan.snapshot
    renames = []
    for new_name, new in snapshot.running.items():
        is_left_alone = new_name not in specs and new_name not in leaving
        if is_left_alone or writers.is_shared(specs.get(new_name, new)):
            continue
        for old_name in leaving:
            data = _contested_data(snapshot, new, old_name)
            if not data:
                continue
            if new_name in specs:
                writers.require_answer(snapshot, old_name, data)
            elif snapshot.last_node(old_name) in snapshot.silent:
                continue  # A stack can be removed while a node is down.
            problem = (
                f"what {old_name} saves as it stops replaces what service {new_name} has saved "
                f"in the same files of {', '.join(data)}"
            )
            plan.losses[problem] = (
                f"to keep what {new_name} has, run `provision docker service rm {old_name}`, wait "
                f"until it has stopped, and run `provision docker service update --force "
                f"--no-resolve-image {new_name}`"
            )
            renames.append(LateRename(new_name, old_name, data))
    return renames


def _contested_data(snapshot: StackSnapshot, new: ServiceSpec, old_name: str) -> list[str]:
    """Return the data that a service and the one beside which it has started may yet overwrite."""
    if snapshot.services[old_name]["ID"] not in started_beside(new):
        return []
    old = snapshot.running[old_name]
    if replicas(old) == 0 or snapshot.health(new["Name"]).is_done:
        return []
    was_interrupted = STOPPED in service_labels(new)
    if replicas(new) == 0 and not was_interrupted:
        return []
    return writers.common_data(snapshot, new, old)
