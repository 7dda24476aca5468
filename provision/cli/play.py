"""provision play: run playbooks, with the options of ansible-playbook."""

import functools
import os
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import click

from provision.cli.ansible_cfg import AnsibleSettings, ansible_settings, read_settings
from provision.cli.cluster_inventory import (
    WholeInventory,
    add_clusters_settings,
    guarded,
    job_sources,
    needs_clusters_roles,
    refuse_real_hosts,
    rehearsal_hints,
    rehearsal_logins,
    rehearsals_files,
    rehearsed_inventory,
    report_other_hosts,
)
from provision.cli.connection_options import (
    connection_options,
    passwords,
    remote_sessions,
    scheduler_from,
    scheduler_options,
    ssh_arguments,
)
from provision.cli.console import configured_console
from provision.cli.context import common_options, settings
from provision.cli.html_report import html_option
from provision.cli.inventory import default_sources, sources_option
from provision.cli.isolation import isolation_of, password_store
from provision.cli.rehearsal_vault import playbook_vault
from provision.cli.variables import extra_vars_option, parse_extra_vars
from provision.cli.vault_passwords import vault_options
from provision.errors import DataError, InventoryError, UsageError
lazy from provision import report
lazy from provision.cli.listing import Listing
lazy from provision.cli.playbook_reader import PlaybookReader
lazy from provision.cluster.project.workspace import pending_handlers_file
lazy from provision.inventory import Inventory
lazy from provision.playbook.errors import IgnoredKeyword
lazy from provision.runner.events import Subscriber, Warned
lazy from provision.runner.options import RunOptions
lazy from provision.runner.run import run
lazy from provision.testing import requirements
lazy from provision.testing.tools import environment
lazy from provision.transport.pool import SessionPool
lazy from provision.transport.session import Sessions


def _validate_profile(ctx: click.Context, option: click.Parameter, value: str | None) -> str | None:
    if value and not value.endswith((".json", ".html")):
        raise click.BadParameter(
            f"'{value}' is not a .json or .html file; write --profile=FILE, or put --profile after "
            "the playbooks"
        )
    return value


def _reports_problems(command: Callable[..., int]) -> Callable[..., int]:
    """Add the argument ``problems``: a subscriber that reports error locations to CI, or None.

    The subscriber is active during the whole command, because most errors in playbooks occur before
    the run.
    """

    @click.option(
        "--code-quality",
        type=click.Path(path_type=Path),
        metavar="FILE",
        help="Write a code quality report for GitLab.",
    )
    @functools.wraps(command)
    def with_problems(*arguments: Any, code_quality: Path | None, **options: Any) -> int:
        if code_quality is None and not os.environ.get("GITHUB_ACTIONS"):
            return command(*arguments, problems=None, **options)
        with report.problems(code_quality) as problems:
            return command(*arguments, problems=problems, **options)

    return with_problems


@click.command("play")
@click.argument("playbooks", nargs=-1, required=True, type=click.Path(path_type=Path))
@sources_option
@click.option("-l", "--limit", metavar="PATTERN", help="Run only on these hosts.")
@click.option("-t", "--tags", multiple=True, metavar="TAGS", help="Run only tasks with these tags.")
@click.option("--skip-tags", multiple=True, metavar="TAGS", help="Skip tasks with these tags.")
@click.option("-C", "--check", is_flag=True, help="Show what would change, without changing it.")
@click.option("-D", "--diff", is_flag=True, help="Show the changes in files.")
@click.option("--exit-on-change", is_flag=True, help="Exit with code 3 if something changes.")
@click.option(
    "-f",
    "--forks",
    type=click.IntRange(1),
    metavar="N",
    help="Number of hosts to run on in parallel. [default: 50]",
)
@connection_options
@click.option("--start-at-task", metavar="NAME", help="Skip the tasks before this one.")
@click.option("--force-handlers", is_flag=True, help="Run notified handlers even after a failure.")
@click.option(
    "--resume-handlers/--no-resume-handlers",
    default=True,
    help="Run or discard the pending handlers of a failed or killed run. [default: run]",
)
@click.option("--flush-cache", is_flag=True, help="Delete the cached facts of all hosts.")
@click.option("--syntax-check", is_flag=True, help="Check the playbooks without running them.")
@click.option(
    "--strict",
    is_flag=True,
    help="Treat mistakes that Ansible accepts as errors, such as an unknown tag or a misspelled "
    "parameter of a task that does not run.",
)
@click.option("--list-tasks", is_flag=True, help="List the tasks without running them.")
@click.option("--list-tags", is_flag=True, help="List the tags without running tasks.")
@click.option("--list-hosts", is_flag=True, help="List the hosts without running tasks.")
@click.option("--step", is_flag=True, help="Ask before each task.")
@click.option(
    "--junit", type=click.Path(path_type=Path), metavar="FILE", help="Write a JUnit XML report."
)
@click.option(
    "--json",
    "json_lines",
    type=click.Path(path_type=Path),
    metavar="FILE",
    help="Write events as JSON lines.",
)
@click.option(
    "--profile",
    is_flag=False,
    flag_value="",
    metavar="[=FILE]",
    callback=_validate_profile,
    is_eager=True,
    help="Show how long tasks take, or write the times to a file: .json for Chrome's trace "
    "viewer, or .html.",
)
@scheduler_options
@extra_vars_option
@vault_options
@html_option
@common_options
@click.pass_context
@_reports_problems
def command(
    ctx: click.Context,
    /,
    playbooks: tuple[Path, ...],
    sources: tuple[str, ...],
    flush_cache: bool,
    syntax_check: bool,
    strict: bool,
    list_tasks: bool,
    list_tags: bool,
    list_hosts: bool,
    step: bool,
    vault_files: tuple[str, ...],
    vault_ids: tuple[str, ...],
    ask_vault_pass: bool,
    extra_vars: tuple[str, ...],
    junit: Path | None,
    json_lines: Path | None,
    profile: str | None,
    problems: Subscriber | None,
    scheduler: str | None,
    scheduler_ca: str | None,
    scheduler_cert: str | None,
    scheduler_key: str | None,
    **values: Any,
) -> int:
    """Run Ansible playbooks.

    Options, output, and exit codes are those of `ansible-playbook`: the exit code is 0 if all hosts
    succeed, 2 if a host fails, and 4 if a host is unreachable or a playbook or an inventory is not
    valid. Unlike `ansible-playbook`, it exits with 5 if no play has any hosts because the
    inventory is missing or empty, a pattern names an unknown host, or --limit excludes all hosts.

    \b
    Examples:
      provision play site.yml                 # run on the cluster
      provision play site.yml --check --diff  # show what would change
      provision play site.yml -i hosts.ini    # run on another inventory
    """
    settings(ctx).ansible_errors = True
    dask_cluster = scheduler_from(scheduler, scheduler_ca, scheduler_cert, scheduler_key)
    _use_requirements(ctx, playbooks[0], sources)
    configured = ansible_settings()
    given = settings(ctx).passwords  # from the options before the command's name
    vault = playbook_vault(settings(ctx), sources, vault_files, vault_ids, ask_vault_pass)
    values["extra_vars"] = parse_extra_vars(extra_vars, vault)
    configured.set_defaults(values)
    reader = PlaybookReader(playbooks, vault, configured, values["extra_vars"], strict)
    if syntax_check:
        _check_syntax(reader, playbooks, sources or tuple(configured.get("inventory") or ()))
        return 0
    common = settings(ctx)
    common.verbosity += configured.get("verbosity", 0)
    whole = WholeInventory(as_written=True, job_sources=job_sources(common, sources))
    sources = sources or tuple(default_sources(common))
    is_listing = list_tasks or list_tags or list_hosts
    inventory = _read_inventory(reader, sources, whole, is_optional=is_listing and not strict)
    if is_listing:
        listing = Listing(
            inventory=inventory,
            limit=values["limit"],
            tags=_split(values["tags"]),
            skip_tags=_split(values["skip_tags"]),
            extra_vars=values["extra_vars"],
        )
        listing.show(reader.playbooks(), hosts=list_hosts, tasks=list_tasks, tags=list_tags)
        _show_findings(reader.deferred)
        return 0
    refuse_real_hosts(common, inventory)
    values.update(password=given.password, become_password=given.become_password)
    values.update(passwords(values))
    values["verbosity"] = common.verbosity
    values["strict"] = strict
    values.update(_stored_data(ctx, inventory, sources))
    options = _options(values, vault, _ask_step if step else None, configured)
    if flush_cache:
        _flush_cache(options, inventory)
    with ExitStack() as stack:
        sessions: Sessions
        if dask_cluster is None:
            sessions = stack.enter_context(SessionPool(keep_logins=True))
            loaded_playbooks = reader.playbooks_while_connecting(inventory, options, sessions)
        else:
            loaded_playbooks = reader.playbooks()
            sessions = stack.enter_context(remote_sessions(dask_cluster))
        if needs_clusters_roles(whole, inventory, loaded_playbooks):
            inventory = reader.inventory(sources, WholeInventory(as_written=False))
        stack.enter_context(guarded(inventory, loaded_playbooks))
        reader.use_vars_plugins(inventory)
        add_clusters_settings(common, inventory, loaded_playbooks)

        arguments = _ansible_arguments(playbooks, sources, extra_vars, values)
        subscribers = [stack.enter_context(configured_console(common, configured, arguments))]
        subscribers += common.subscribers
        if problems is not None:
            subscribers.append(problems)
        if inventory.rehearsal and not common.subscribers:  # A test gives the hints in its verdict.
            stack.enter_context(rehearsal_logins(inventory.rehearsal, playbooks, options))
            subscribers.append(stack.enter_context(rehearsal_hints(inventory.rehearsal)))
        reports = [stack.enter_context(kind(file)) for kind, file in _reporters(junit, json_lines)]
        if common.record is not None:
            reports.append(common.record)
        _report_warnings(reader.inventory_warnings, reports)
        subscribers += reports
        if profile is not None:
            profiler = report.profile(Path(profile) if profile else None)
            subscribers.append(stack.enter_context(profiler))
        for deferred in reader.deferred:
            effect = "" if isinstance(deferred, IgnoredKeyword) else "; this task fails if it runs"
            warning = Warned(message=f"{deferred.message}{effect}", location=deferred.at)
            for subscriber in subscribers:
                subscriber(warning)
        _suggest_strict(reader.deferred)
        result = run(
            loaded_playbooks, inventory, options, sessions=sessions, subscribers=subscribers
        )
    report_other_hosts(common, whole, result)
    return result.exit_code


def _use_requirements(ctx: click.Context, playbook: Path, sources: Sequence[str]) -> None:
    """Let a kept rehearsal find the same roles and collections as `provision rehearse`."""
    is_part_of_test = bool(settings(ctx).subscribers)  # A test has installed the requirements.
    if is_part_of_test or not rehearsed_inventory(settings(ctx), sources):
        return

    variables = requirements.of_project(playbook, read_settings(os.environ, warn=False))
    ctx.with_resource(environment(Path.cwd(), variables))


def _stored_data(
    ctx: click.Context, inventory: Inventory, sources: Sequence[str]
) -> dict[str, Any]:
    """Return the options for data that outlives the run. Redirect callback plugins if needed."""
    common, configured = settings(ctx), ansible_settings()
    if isolation := common.isolation or isolation_of(inventory):
        ctx.with_resource(isolation.for_callbacks())
        pending_handlers = isolation.pending_handlers
        fact_cache = configured.fact_cache_in(isolation.facts)
    else:
        pending_handlers = common.pending_handlers or pending_handlers_file(sources)
        fact_cache = configured.fact_cache
    return {
        "pending_handlers": pending_handlers,
        "fact_cache": fact_cache,
        "rehearsal": rehearsals_files(common, inventory),
        "password_store": password_store(common, inventory),
    }


def _read_inventory(
    reader: PlaybookReader, sources: Sequence[str], whole: WholeInventory, *, is_optional: bool
) -> Inventory:
    try:
        return reader.inventory(sources, whole)
    except InventoryError as error:
        if not is_optional:
            raise
        click.echo(f"[WARNING]: {error.message}; only localhost is listed", err=True)
        _suggest_strict([error])
        return reader.inventory(())


def _ansible_arguments(
    playbooks: Sequence[Path],
    sources: Sequence[str],
    extra_vars: Sequence[str],
    values: Mapping[str, Any],
) -> dict[str, Any]:
    """Return the command-line options under Ansible's names, without passwords."""
    names = ("check", "diff", "tags", "skip_tags", "forks", "timeout", "start_at_task", "verbosity")
    return {
        **{name: values[name] for name in names},
        "args": tuple(map(str, playbooks)),
        "connection": values["connection"] or "ssh",
        "extra_vars": tuple(text for text in extra_vars if "_pass" not in text),
        "inventory": sources,
        "private_key_file": values["private_key"],
        "remote_user": values["user"],
        "subset": values["limit"],
    }


def _check_syntax(
    reader: PlaybookReader, playbooks: Sequence[Path], sources: Sequence[str]
) -> None:
    if sources:
        reader.inventory(sources)  # The names of imported files may depend on its groups.
    _show_findings(reader.check_syntax())
    for path in playbooks:
        click.echo(f"{path}: no errors found")


def _show_findings(findings: Sequence[DataError]) -> None:
    for finding in findings:
        click.echo(f"[WARNING]: {finding.render(ansible_layout=True)}\n", err=True)
    _suggest_strict(findings)


def _suggest_strict(findings: Sequence[DataError]) -> None:
    if not all(isinstance(finding, IgnoredKeyword) for finding in findings):
        click.echo("hint: use --strict to treat these warnings as errors", err=True)


def _flush_cache(options: RunOptions, inventory: Inventory) -> None:
    if options.fact_cache is not None:
        for host in (*inventory.hosts, "localhost"):
            options.fact_cache.remove(host)


def _ask_step(task: str) -> str:
    """Ask whether to run a task, for --step. Return y(es), n(o) or c(ontinue without asking)."""
    answer: str = click.prompt(
        f"Perform task: {task} (N)o/(y)es/(c)ontinue", default="n", show_default=False
    )
    return answer.strip().lower()[:1]


def _options(values: dict[str, Any], vault: Any, step: Any, configured: AnsibleSettings) -> Any:
    """Return the options of the run, from the command line and from Ansible's settings."""
    verbosity = max(values["verbosity"], configured.get("log_verbosity", 0))
    return RunOptions(
        vault=vault,
        step=step,
        check=values["check"],
        diff=values["diff"],
        tags=_split(values["tags"]),
        skip_tags=_split(values["skip_tags"]),
        limit=values["limit"],
        extra_vars=values["extra_vars"],
        forks=values["forks"] or 50,
        timeout=values["timeout"],
        task_timeout=configured.get("task_timeout"),
        open_files_limit=configured.get("python_module_rlimit_nofile", 0),
        trace=configured.get("debug", False) or verbosity > 2,
        no_log=configured.get("no_log", False),
        roles_path=configured.roles_path,
        host_key_checking=configured.get("host_key_checking", True),
        connection_variables=ssh_arguments(values, configured.variables),
        private_role_vars=configured.get("private_role_vars"),
        any_errors_fatal=configured.get("any_errors_fatal", False),
        strategy=configured.strategy,
        unknown_names=configured.get("host_pattern_mismatch", "warning"),
        allow_broken_conditionals=configured.get("allow_broken_conditionals", False),
        ansible_managed=configured.get("managed", "Ansible managed"),
        gather_facts=configured.get("gathering") != "explicit",
        smart_gathering=configured.get("gathering") == "smart",
        facts_modules=configured.get("facts_modules", ()),
        fact_cache=values["fact_cache"],
        rehearsal=values["rehearsal"],
        password_store=values["password_store"],
        start_at_task=values["start_at_task"],
        force_handlers=values["force_handlers"],
        error_on_missing_handler=configured.get("error_on_missing_handler", True),
        pending_handlers=values["pending_handlers"],
        resume_handlers=values["resume_handlers"],
        exit_on_change=values["exit_on_change"],
        remote_user=values["user"],
        private_key=values["private_key"],
        become=values["become"],
        become_user=values["become_user"],
        become_method=values["become_method"],
        password=values.get("password"),
        become_password=values.get("become_password") or configured.get("become_pass"),
        connection=values["connection"],
        verbosity=values["verbosity"],
        strict=values["strict"],
        as_ansible=configured.as_ansible,
        inject_facts=configured.get("inject_fact_vars", True),
        remote_tmp=configured.get("remote_tmp"),
        config_file=configured.file,
        hides_secrets=configured.hides_secrets,
    )


def _split(values: tuple[str, ...]) -> tuple[str, ...]:
    return tuple(tag.strip() for value in values for tag in value.split(",") if tag.strip())


def _report_warnings(warnings: Sequence[str], reports: Sequence[Subscriber]) -> None:
    """Add warnings that have been printed already to the reports."""
    for text in warnings:
        for subscriber in reports:
            subscriber(Warned(message=text))


def _reporters(junit: Path | None, json_lines: Path | None) -> list[Any]:
    files = [(report.junit, junit), (report.json_lines, json_lines)]
    for _, file in files:
        if file is not None and file.is_dir():
            raise UsageError(f"cannot write a report to {file}, because it is a folder")
    return [(reporter, file) for reporter, file in files if file is not None]
