"""Name what a rehearsal leaves out or only simulates, and the failures that this causes."""

import re
from collections.abc import Iterator

from provision import grouping
from provision.cluster.cluster import Cluster
from provision.cluster.rehearsal import logins, network, simulation
from provision.errors import ProvisionError
from provision.inventory.rehearsal import Rehearsal
from provision.machines.releases import DEFAULT_RELEASE, system_name
from provision.report.record import Recorder
from provision.transport.pool import SessionPool

_NO_PACKAGE = re.compile(
    r"no installation candidate|No package matching|Unable to locate package"
    r"|required executable \W*ufw\b|\bufw: (command )?not found"
    r"|Python library \((cryptography|PyYAML|requests)\b"
)


def differences(cluster: Cluster, rehearsal: Rehearsal) -> list[str]:
    """Return a line for each way in which the machines now differ from new servers."""
    machines = cluster.as_machines()
    with SessionPool() as sessions:
        return [
            *absences(rehearsal),
            *logins.differences(machines, rehearsal, sessions),
            *network.differences(machines, rehearsal, sessions),
            *simulation.differences(machines, sessions),
        ]


def absences(rehearsal: Rehearsal) -> Iterator[str]:
    """Yield the hosts without a machine, by their reason."""
    hosts: dict[str, list[str]] = {}
    for server in rehearsal.absent:
        hosts.setdefault(server.absence, []).extend(server.hosts)
    for reason, names in hosts.items():
        yield f"no machine for {grouping.names(names)}: {reason}"


def reasons(rehearsal: Rehearsal, run: Recorder) -> list[str]:
    """Return a hint for each failure of a run that a server might not have had."""
    failures = list(_failures(run))
    has_containers = bool(failures) and _has_containers(rehearsal)
    hints = (
        network.reason(rehearsal, text) or (simulation.reason(text) if has_containers else None)
        for text in failures
    )
    return list(dict.fromkeys(filter(None, hints)))


def _has_containers(rehearsal: Rehearsal) -> bool:
    workspace, name = rehearsal.folder.parent.parent, rehearsal.folder.name
    try:
        return Cluster.open(workspace, name).capabilities.shares_kernel
    except ProvisionError:  # A hint must not hide the failure of the run.
        return False


def other_system(cluster: Cluster, run: Recorder) -> list[str]:
    """Return a hint if a task lacks a package, and nobody has chosen the machines' system."""
    has_chosen_system = any(machine.image for machine in cluster.declaration.machines)
    if has_chosen_system or not any(map(_NO_PACKAGE.search, _failures(run))):
        return []
    fix = "if your servers have another system, name it, as in `--release noble`"
    return [f"the machines have {system_name(DEFAULT_RELEASE)}; {fix}"]


def _failures(run: Recorder) -> list[str]:
    outcomes = (
        outcome for play in run.plays for task in play.tasks.values() for outcome in task.outcomes
    )
    return [f"{outcome.message}\n{outcome.details}" for outcome in outcomes if outcome.failed]
