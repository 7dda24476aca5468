"""Name the hosts and plays of an inventory on which a test has not run."""

from collections.abc import Iterator

from provision import grouping
from provision.agent.guard import refusal
from provision.cluster.cluster import Cluster
from provision.cluster.inventories.machines import hosts_without_machines
from provision.testing.verdict import PlaybookRun, tasks_of


def plays(run: PlaybookRun) -> Iterator[str]:
    """Yield a line with the plays that had no host."""
    if run.empty_plays:
        yield f"these plays had no host: {', '.join(dict.fromkeys(run.empty_plays))}"


def refusals(run: PlaybookRun) -> Iterator[str]:
    """Yield a line with the tasks that were kept from a server, although the play went on."""
    names = [
        task.path or task.module
        for task in tasks_of(run)
        for outcome in task.outcomes
        if (outcome.ignored or outcome.rescued)
        and refusal.MARK in outcome.message + outcome.details
    ]
    if names:
        yield f"these tasks were kept from the real servers: {', '.join(dict.fromkeys(names))}"


def hosts(cluster: Cluster) -> Iterator[str]:
    """Yield a line with the hosts for which `up --create` has created no machine."""
    if names := hosts_without_machines(cluster.store, cluster.declaration):
        yield (
            f"no machine for {grouping.names(names)}; `provision rehearse` creates one for each "
            "host of the inventory"
        )
