"""`provision play`: run playbooks as ansible-playbook does."""

import os
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from provision.commands.cluster_inventory import (
    WholeInventory,
    add_clusters_settings,
    default_sources,
    guarded,
    job_sources,
    needs_clusters_roles,
    refuse_real_hosts,
    rehearsal_hints,
    rehearsal_logins,
    rehearsed_inventory,
    report_other_hosts,
)
from provision.commands.isolation import isolation_of
from provision.commands.play_request import PlayRequest
from provision.commands.variables import parse_extra_vars
from provision.commands.vaults import playbook_vault
from provision.errors import DataError, InventoryError, UsageError
from provision.invocation.ansible_cfg import read_settings
from provision.invocation.environment import Environment
from provision.invocation.invocation import Invocation
from provision.notices import Notice
from provision.printing import echo
lazy from provision import report
lazy from provision.commands.console import configured_console
lazy from provision.commands.html_report import recorded
lazy from provision.commands.listing import Listing
lazy from provision.commands.playbook_reader import PlaybookReader
lazy from provision.commands.run_options import run_options, split_tags
lazy from provision.galaxy import requirements
lazy from provision.inventory import Inventory
lazy from provision.playbook.errors import IgnoredKeyword
lazy from provision.report.record import notice_of
lazy from provision.runner.events import Event, Subscriber, Warned
lazy from provision.runner.run import run
lazy from provision.transport.dask.scheduler import Scheduler, dask_sessions
lazy from provision.transport.pool import SessionPool
lazy from provision.transport.session import Sessions


@dataclass(frozen=True, slots=True)
class Played:
    """The result of `play`.

    Parameters:
        exit_code: as that of ansible-playbook.
        changed: the number of changed tasks of each host that has any.
        notices: the warnings of the run.
    """

    exit_code: int = 0
    changed: Mapping[str, int] = field(default_factory=dict)
    notices: Sequence[Notice] = ()


def play(request: PlayRequest, invocation: Invocation, *subscribers: Subscriber) -> Played:
    """Run, check or list playbooks.

    Parameters:
        subscribers: also get the events of the run.

    Raises:
        ProvisionError: an option, a playbook or the inventory is not valid.
    """
    scheduler = _scheduler(request)
    with ExitStack() as stack:
        stack.enter_context(request.environment.exported())
        if request.html:
            page = stack.enter_context(recorded(request.html, "provision play", invocation))
        # Most errors in playbooks occur before the run, so CI's report covers the whole command.
        if request.code_quality or os.environ.get("GITHUB_ACTIONS"):
            subscribers += (stack.enter_context(report.problems(request.code_quality)),)
        environment = _with_requirements(request, invocation)
        own = stack.enter_context(invocation.within(environment, is_strict=request.strict))
        own.verbosity += request.verbosity
        played = _play(request.with_defaults(own.ansible), own, scheduler, subscribers)
        if request.html:
            page.exit_code = played.exit_code
        return played


def _play(
    request: PlayRequest,
    invocation: Invocation,
    scheduler: Scheduler | None,
    subscribers: Sequence[Subscriber],
) -> Played:
    configured, sources = invocation.ansible, request.sources
    vault = playbook_vault(
        invocation, sources, request.vault_files, request.vault_ids, request.ask_vault_pass
    )
    variables = parse_extra_vars(request.extra_vars, vault)
    reader = PlaybookReader(request.playbooks, vault, configured, variables, request.strict)
    if request.syntax_check:
        _check_syntax(reader, request.playbooks, sources or configured.get("inventory") or ())
        return Played()
    invocation.verbosity += configured.get("verbosity", 0)
    whole = WholeInventory(as_written=True, job_sources=job_sources(invocation, sources))
    request = replace(request, sources=sources or tuple(default_sources(invocation)))
    if request.list_tasks or request.list_tags or request.list_hosts:
        _list(request, reader, whole, variables, hides_secrets=configured.hides_secrets)
        return Played()
    if configured.decisive:
        raise UsageError(
            f"nothing has run, because provision cannot follow {', '.join(configured.decisive)}",
            hint="remove the setting if the playbook does not need it, or use ansible-playbook",
        )
    inventory = reader.inventory(request.sources, whole)
    refuse_real_hosts(invocation, inventory)
    isolation = request.isolation or isolation_of(inventory)
    with ExitStack() as stack:
        if isolation:
            stack.enter_context(isolation.for_callbacks().exported())
        options = run_options(request, invocation, inventory, isolation, vault, variables)
        if request.flush_cache and options.fact_cache is not None:
            for host in (*inventory.hosts, "localhost"):
                options.fact_cache.remove(host)
        sessions: Sessions
        if scheduler is None:
            sessions = stack.enter_context(SessionPool(keep_logins=True))
            playbooks = reader.playbooks_while_connecting(inventory, options, sessions)
        else:
            playbooks = reader.playbooks()
            sessions = stack.enter_context(dask_sessions(scheduler))
        if needs_clusters_roles(whole, inventory, playbooks):
            inventory = reader.inventory(request.sources, WholeInventory(as_written=False))
        stack.enter_context(guarded(inventory, playbooks))
        reader.use_vars_plugins(inventory)
        add_clusters_settings(invocation, inventory, playbooks)

        console = configured_console(invocation, _ansible_arguments(request, invocation))
        subscribers = [stack.enter_context(console), *subscribers]
        if inventory.rehearsal and not request.is_supervised:
            stack.enter_context(rehearsal_logins(inventory.rehearsal, request.playbooks, options))
            subscribers.append(stack.enter_context(rehearsal_hints(inventory.rehearsal)))
        notices: list[Notice] = []
        subscribers += stack.enter_context(_reports(request, invocation, reader, notices))
        _warn_of_deferred(reader, subscribers)
        finished = run(playbooks, inventory, options, sessions=sessions, subscribers=subscribers)
    report_other_hosts(invocation, whole, finished)
    changed = {str(host): tally.changed for host, tally in finished.recap.items() if tally.changed}
    return Played(finished.exit_code, changed, notices)


def _scheduler(request: PlayRequest) -> Scheduler | None:
    certificates = (request.scheduler_ca, request.scheduler_cert, request.scheduler_key)
    if request.scheduler is not None:
        return Scheduler(request.scheduler, *certificates)
    if any(certificates):
        raise UsageError("--scheduler-ca, --scheduler-cert, and --scheduler-key need --scheduler")
    return None


def _with_requirements(request: PlayRequest, invocation: Invocation) -> Environment:
    """Let a kept rehearsal find the same roles and collections as `provision rehearse`."""
    environment = Environment(variables=request.environment.variables)
    if request.is_supervised or not rehearsed_inventory(invocation, request.sources):
        return environment
    configured = read_settings(environment.complete, warn=False)
    return environment.adding(requirements.of_project(request.playbooks[0], configured))


@contextmanager
def _reports(
    request: PlayRequest, invocation: Invocation, reader: PlaybookReader, notices: list[Notice]
) -> Iterator[list[Subscriber]]:
    """Yield the subscribers that write the run's reports, and collect its warnings."""

    def keep(event: Event) -> None:
        if isinstance(event, Warned) and (notice := notice_of(event)):
            notices.append(notice)

    for file in (request.junit, request.json_lines):
        if file is not None and file.is_dir():
            raise UsageError(f"cannot write a report to {file}, because it is a folder")
    with ExitStack() as stack:
        reports: list[Subscriber] = [keep]
        if request.junit:
            reports.append(stack.enter_context(report.junit(request.junit)))
        if request.json_lines:
            reports.append(stack.enter_context(report.json_lines(request.json_lines)))
        if invocation.record is not None:
            reports.append(invocation.record)
        for text in reader.inventory_warnings:  # The terminal has shown them already.
            for subscriber in reports:
                subscriber(Warned(message=text))
        if request.profile is not None:
            file = Path(request.profile) if request.profile else None
            reports.append(stack.enter_context(report.profile(file)))
        yield reports


def _warn_of_deferred(reader: PlaybookReader, subscribers: Sequence[Subscriber]) -> None:
    for deferred in reader.deferred:
        effect = "" if isinstance(deferred, IgnoredKeyword) else "; this task fails if it runs"
        for subscriber in subscribers:
            subscriber(Warned(message=f"{deferred.message}{effect}", location=deferred.at))
    _suggest_strict(reader.deferred)


def _ansible_arguments(request: PlayRequest, invocation: Invocation) -> dict[str, Any]:
    """Return the command-line options under Ansible's names, without passwords."""
    names = ("check", "diff", "tags", "skip_tags", "forks", "timeout", "start_at_task")
    return {
        **{name: getattr(request, name) for name in names},
        "verbosity": invocation.verbosity,
        "args": tuple(map(str, request.playbooks)),
        "connection": request.connection or "ssh",
        "extra_vars": tuple(text for text in request.extra_vars if "_pass" not in text),
        "inventory": request.sources,
        "private_key_file": request.private_key,
        "remote_user": request.user,
        "subset": request.limit,
    }


def _list(
    request: PlayRequest,
    reader: PlaybookReader,
    whole: WholeInventory,
    variables: Mapping[str, Any],
    *,
    hides_secrets: bool,
) -> None:
    inventory: Inventory
    try:
        inventory = reader.inventory(request.sources, whole)
    except InventoryError as error:
        if request.strict:
            raise
        echo(f"[WARNING]: {error.message}; only localhost is listed", error=True)
        _suggest_strict([error])
        inventory = reader.inventory(())
    listing = Listing(
        inventory=inventory,
        limit=request.limit,
        tags=split_tags(request.tags),
        skip_tags=split_tags(request.skip_tags),
        extra_vars=variables,
        hides_secrets=hides_secrets,
    )
    playbooks = reader.playbooks()
    listing.show(
        playbooks, hosts=request.list_hosts, tasks=request.list_tasks, tags=request.list_tags
    )
    _show_findings(reader.deferred)


def _check_syntax(
    reader: PlaybookReader, playbooks: Sequence[Path], sources: Sequence[str]
) -> None:
    if sources:
        reader.inventory(sources)  # The names of imported files may depend on its groups.
    _show_findings(reader.check_syntax())
    for path in playbooks:
        echo(f"{path}: no errors found")


def _show_findings(findings: Sequence[DataError]) -> None:
    for finding in findings:
        echo(f"[WARNING]: {finding.render(ansible_layout=True)}\n", error=True)
    _suggest_strict(findings)


def _suggest_strict(findings: Sequence[DataError]) -> None:
    if not all(isinstance(finding, IgnoredKeyword) for finding in findings):
        echo("hint: use --strict to treat these warnings as errors", error=True)
