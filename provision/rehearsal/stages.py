"""`provision rehearse`: a trial whose machines take the places of an inventory's servers."""

from dataclasses import replace
from functools import partial
from typing import Protocol

from provision.cluster.cluster import Cluster
from provision.cluster.commands.up.declare import declared
from provision.cluster.inventories import description
from provision.cluster.rehearsal import differences, logins_watch
from provision.commands.up import up_request
from provision.errors import ProvisionError
from provision.inventory.rehearsal import Rehearsal
from provision.inventory.substitutes import Substitutes
from provision.invocation.invocation import Invocation
from provision.machines.releases import DEFAULT_RELEASE, system_name
from provision.machines.store import ClusterStore
from provision.printing import heading
from provision.rehearsal.request import RehearsalRequest, for_rehearsal
from provision.report.record import CommandRecord
from provision.terminal import clean, quantity
from provision.testing import left_out, stages
from provision.testing.stages import Trial
from provision.testing.trial import Passed, run_trial
from provision.testing.verdict import PlaybookRun


class Observer(Protocol):
    """Looks at the machines before and after the first run of the playbook."""

    def before(self, store: ClusterStore, run: PlaybookRun, /) -> None: ...

    def after(self, store: ClusterStore, record: CommandRecord, /) -> None: ...

    def conclude(self) -> None:
        """Raise ProvisionError to fail a rehearsal whose other stages have passed."""


def rehearse(
    request: RehearsalRequest, invocation: Invocation, observer: Observer | None = None
) -> Passed:
    """Create the machines, play twice, run the tests, and remove the machines.

    Raises:
        ProvisionError: a stage has failed. Its exit code is that of `provision test`.
    """

    def run_stages(trial: Trial) -> str:
        try:
            if request.command == "rehearse":
                _announce(trial)
            return stages.run(
                trial, partial(_play_twice, observer), observer.conclude if observer else None
            )
        finally:
            if isinstance(vault := invocation.passwords.vault, Substitutes):
                trial.differences.extend(vault.differences())

    return run_trial(for_rehearsal(request, invocation), invocation, run_stages)


def _announce(trial: Trial) -> None:
    """Print the first line, which names the system. Raises UsageError if `up` would refuse."""
    request, store = up_request(trial.options.up, trial.invocation), trial.invocation.store
    options = replace(request.options, can_resize=True)  # `up` refuses that later, if need be.
    machines = declared(store, store.read(), options, request.variables)[0].machines
    systems = dict.fromkeys(system_name(machine.image or DEFAULT_RELEASE) for machine in machines)
    count = quantity(len(machines), "machine")
    heading(clean(f"Rehearsing {trial.title} on {count} with {' and '.join(systems)}"))


def _play_twice(
    observer: Observer | None, trial: Trial, cluster: Cluster, record: CommandRecord
) -> list[str]:
    """Run the playbook on the machines, and return the result of ``stages.play_again``."""
    rehearsal = description.of_cluster(cluster.store, cluster.declaration)
    given = trial.options.play
    if absent := [f"!{host}" for server in rehearsal.absent for host in server.hosts]:
        trial = trial.playing(limit=",".join([given.limit or "all,localhost", *absent]))
    hosts = [host for server in rehearsal.imitated for host in server.hosts]
    first_run, changes = PlaybookRun(record), []
    try:
        with logins_watch.for_test(
            cluster, rehearsal, given.playbooks, given.user, given.limit or ""
        ) as watch:
            if observer:
                observer.before(cluster.store, first_run)
            stages.play(trial, first_run, hosts)
            watch.require_logins()
            if observer:
                observer.after(cluster.store, record)
            if trial.runs_twice:
                changes = stages.play_again(trial, PlaybookRun(record))
    except ProvisionError as error:
        hints = [hint for run in record.runs for hint in differences.reasons(rehearsal, run)]
        hints += differences.other_system(cluster, first_run)
        error.hint = "; ".join(filter(None, [*hints, error.hint])) or None
        _add_differences(trial, cluster, rehearsal, first_run, record)
        raise
    _add_differences(trial, cluster, rehearsal, first_run, record)
    return changes


def _add_differences(
    trial: Trial, cluster: Cluster, rehearsal: Rehearsal, run: PlaybookRun, record: CommandRecord
) -> None:
    trial.differences.extend(differences.differences(cluster, rehearsal))
    trial.differences.extend([*left_out.plays(run), *left_out.refusals(run)])
    if stages.may_have_skipped_tasks(trial, record):
        trial.differences.append(
            "tasks tagged notest or molecule-notest run only with --run-notest"
        )
