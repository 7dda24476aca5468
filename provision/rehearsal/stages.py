"""`provision rehearse`: a trial whose machines take the places of an inventory's servers."""

from dataclasses import replace
from functools import partial

from provision import grouping
from provision.cluster.cluster import Cluster
from provision.cluster.commands.up.declare import declared
from provision.cluster.inventories import description
from provision.cluster.rehearsal import differences, logins_watch
from provision.commands.up import up_request
from provision.errors import ProvisionError
from provision.inventory.substitutes import Substitutes
from provision.invocation.invocation import Invocation
from provision.machines.releases import DEFAULT_RELEASE, system_name
from provision.printing import echo, heading
from provision.rehearsal.choice.stand_ins import Absentees
from provision.rehearsal.choosing import choose
from provision.rehearsal.observer import Observer
from provision.rehearsal.request import RehearsalRequest, for_rehearsal, require_playbook
from provision.rehearsal.schedule import Schedule
from provision.report.record import CommandRecord
from provision.terminal import clean, quantity
from provision.testing import left_out, stages
from provision.testing.stages import Trial
from provision.testing.trial import Passed, run_trial


def rehearse(request: RehearsalRequest, invocation: Invocation) -> Passed:
    """Rehearse all hosts, or one of each kind if they are many.

    Raises:
        ProvisionError: a stage has failed. Its exit code is that of `provision test`.
    """
    require_playbook(request)
    is_chosen = request.command == "rehearse" and not request.all_hosts
    choice = choose(request, invocation) if is_chosen else None
    if choice is None:
        return rehearse_turn(request, invocation)
    schedule = Schedule(request, choice, has_revision=False)
    echo(clean(schedule.headline), "bold")
    named = invocation.named

    def run(own: RehearsalRequest) -> Passed:
        invocation.named = named  # A trial leaves the name of its cluster there, for hints.
        return rehearse_turn(own, invocation)

    try:
        return schedule.run(run)
    except ProvisionError:
        if hosts := schedule.unfinished:
            echo(clean(f"not rehearsed, because an earlier turn failed: {grouping.names(hosts)}"))
        raise


def rehearse_turn(
    request: RehearsalRequest, invocation: Invocation, observer: Observer | None = None
) -> Passed:
    """Create the machines, play twice, run the tests, and remove the machines.

    Raises:
        ProvisionError: as for ``rehearse``.
        NeedsMoreHosts: the request has a turn, which lacks machines.
    """
    observer = observer or Observer()

    def run_stages(trial: Trial) -> str:
        try:
            if request.command == "rehearse":
                _announce(trial)
            if request.choice and request.turn and not request.choice.has_all_kinds(request.turn):
                # The tasks and the tests may all be for other hosts.
                trial = replace(trial, needs_nodes=False, needs_checks=False)
            play_twice = partial(_play_twice, request, observer)
            return stages.run(observer.adjusted(trial), play_twice, observer.conclude)
        except ProvisionError as error:
            observer.suggest_shell(error)
            raise
        finally:
            trial.differences.extend(
                line for line in _of_vault(trial) if line not in trial.differences
            )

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
    request: RehearsalRequest,
    observer: Observer,
    trial: Trial,
    cluster: Cluster,
    record: CommandRecord,
) -> list[str]:
    """Run the playbook on the machines, and return the result of ``stages.play_again``."""
    rehearsal = description.of_cluster(cluster.store, cluster.declaration)
    given = trial.options.play
    if request.choice and request.turn:
        absentees = observer.absentees = Absentees(request.choice, request.turn, rehearsal)
        servers = (replace(own, absence=absentees.absence(own)) for own in rehearsal.servers)
        rehearsal = replace(rehearsal, servers=tuple(servers))
        trial = trial.playing(stand_ins=absentees)
    without_machine = (host for server in rehearsal.absent for host in server.hosts)
    if absent := [f"!{host}" for host in without_machine if host not in (observer.absentees or ())]:
        trial = trial.playing(limit=",".join([given.limit or "all,localhost", *absent]))
    hosts = [host for server in rehearsal.imitated for host in server.hosts]
    changes = []
    with observer.observing(trial, rehearsal, record):
        try:
            with logins_watch.for_test(
                cluster, rehearsal, given.playbooks, given.user, given.limit or ""
            ) as watch:
                stages.play(trial, observer.new_run(record), hosts)
                observer.require_machines()
                _require_substitutes(trial)
                watch.require_logins()
                observer.after_first_run()
                observer.require_machines()
                if trial.runs_twice:
                    second_run = observer.new_run(record)
                    changes = stages.play_again(trial, second_run, excuses=observer.excuses)
                    if second_run.has_changed:  # It may have restarted sshd.
                        watch.require_logins()
                    observer.after_second_run()
        except ProvisionError as error:
            observer.require_machines()
            hints = [hint for run in record.runs for hint in differences.reasons(rehearsal, run)]
            hints += [
                h for run in observer.runs[:1] for h in differences.other_system(cluster, run)
            ]
            error.hint = "; ".join(filter(None, [*hints, error.hint])) or None
            _add_differences(observer, cluster, record)
            raise
        _add_differences(observer, cluster, record)
    return changes


def _add_differences(observer: Observer, cluster: Cluster, record: CommandRecord) -> None:
    lines = observer.trial.differences
    lines.extend(differences.differences(cluster, observer.rehearsal))
    if observer.absentees:
        lines.extend(observer.absentees.differences())
    for run in observer.runs[:1]:
        lines.extend([*left_out.plays(run), *left_out.refusals(run)])
    if stages.may_have_skipped_tasks(observer.trial, record):
        lines.append("tasks tagged notest or molecule-notest run only with --run-notest")
    lines.extend(_of_vault(observer.trial))


def _of_vault(trial: Trial) -> list[str]:
    vault = trial.invocation.passwords.vault
    return vault.differences() if isinstance(vault, Substitutes) else []


def _require_substitutes(trial: Trial) -> None:
    if isinstance(vault := trial.invocation.passwords.vault, Substitutes):
        vault.require_complete()
