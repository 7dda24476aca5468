"""Name the tasks whose effects on servers no comparison of machines shows."""

import fnmatch
from collections.abc import Collection, Iterator

from provision.rehearsal.evidence import Evidence
from provision.runner.events import Status
from provision.testing.verdict import PlaybookRun, tasks_of

_MOST_SKIPPED_TASKS = 8
_UNMEASURED_MODULES = (
    "mysql_*",
    "mariadb_*",
    "postgresql_*",
    "mongodb_*",
    "rabbitmq_*",
    "docker_container_copy_into",
    "docker_*_exec",
)
"""What these modules change is in a database's files, or in those of a container."""


def hidden_by_containers(run: PlaybookRun, evidence: Evidence) -> Iterator[str]:
    """Yield notes on the tasks that may change only servers, which no measurement shows."""
    if units := ", ".join(sorted(evidence.masked_units)):
        yield (
            "tasks name these units, which containers have masked from the start, so servers may "
            f"get more changes: {units}"
        )
    names = list(dict.fromkeys(task.path or task.module for task in run.skipped_by_machine))
    if len(names) > _MOST_SKIPPED_TASKS:
        names[_MOST_SKIPPED_TASKS:] = [f"and {len(names) - _MOST_SKIPPED_TASKS} more"]
    if names:
        yield (
            "a condition on the virtualization has skipped these tasks on containers, so servers "
            f"may get more changes: {'; '.join(names)}"
        )


def changed_tasks(run: PlaybookRun, hosts_with_effects: Collection[str]) -> Iterator[str]:
    """Yield a note on the changed tasks of other hosts, and those for databases or containers."""
    names = []
    for task in tasks_of(run):
        module = task.module.rpartition(".")[2]
        hosts = {o.delegate or o.host for o in task.outcomes if o.status is Status.CHANGED}
        is_unmeasured = any(fnmatch.fnmatch(module, pattern) for pattern in _UNMEASURED_MODULES)
        if hosts and (is_unmeasured or not hosts.issubset(hosts_with_effects)):
            names.append(task.path or task.module)
    if tasks := "; ".join(dict.fromkeys(names)):
        yield f"these tasks say that they have changed something that is not measured: {tasks}"
