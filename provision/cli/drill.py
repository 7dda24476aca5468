"""provision drill: cause faults on a cluster, and print how long the recovery takes."""

import json
from pathlib import Path
from typing import Any
lazy from collections.abc import Sequence

import click

from provision.cli.context import complete_nodes, extra_vars_option, settings
from provision.cli.html_report import html_option
from provision.cli.json_output import print_json
from provision.cli.operation import gated
from provision.cli.output import table
from provision.cli.repository import open_repository, password_option, repository_option
from provision.commands.variables import cluster_extra_vars
from provision.errors import UsageError, did_you_mean
from provision.printing import heading
lazy from provision.cluster.commands.drills.drill import Drill, Moment, Report
lazy from provision.cluster.commands.drills.run import DRILLS, Observer, run_drills
lazy from provision.cluster.nodes.data.last_backup import without
lazy from provision.cluster.steps.caller import changed, current, diverting
lazy from provision.data.drill import drill_restore
lazy from provision.data.rebuilding import START_TIMEOUT
lazy from provision.report.record import CheckRecord, CommandRecord, DrillRecord

ALL, RESTORE = "all", "restore"
_RESTORE_SUMMARY = "rebuild the latest backup on an isolated throwaway cluster"


@click.command("drill")
@click.argument("name", required=False, metavar="[DRILL|all]")
@click.option(
    "--list", "listing", is_flag=True, help="List the drills. Add `--json -` to print JSON."
)
@click.option(
    "--node",
    shell_complete=complete_nodes,
    metavar="NAME",
    help="Target node for node-loss, node-reboot, and partition.",
)
@click.option(
    "--json",
    "report",
    type=click.Path(dir_okay=False, path_type=Path),
    help="Write the report to this file, or to standard output if it is '-'.",
)
@click.option("--backup", "named", metavar="ID", help="Backup to restore. [default: the latest]")
@repository_option
@password_option
@click.option(
    "--timeout",
    type=click.FloatRange(min=1),
    metavar="SECONDS",
    help="Time limit for the restored services to become healthy. [default: 300]",
)
@click.option(
    "--ignore",
    "ignored",
    multiple=True,
    metavar="SERVICE",
    help="Do not wait for this restored service, which needs other servers. Can be repeated.",
)
@extra_vars_option
@html_option
@gated
def command(
    ctx: click.Context,
    /,
    name: str | None,
    listing: bool,
    node: str | None,
    report: Path | None,
    **restore: Any,
) -> int:
    """Cause a fault and measure the recovery.

    A drill checks that the cluster recovers and that Consul loses no acknowledged write. It does
    not check the data in volumes. It repairs what it breaks, even if it is interrupted.

    Without DRILL, this command lists the drills. `all` runs all drills but `restore`, and stops at
    the first failure. They run only on clusters with `variables: {drills: allowed}` in
    provision.yaml.

    `restore` leaves the cluster alone. It rebuilds a backup in isolated containers on this machine,
    waits until the services are healthy, and removes the containers.

    The exit code is 2 if a check fails.
    """
    if name is None or listing:
        rows = [(drill.name, drill.summary) for drill in DRILLS.values()]
        rows.append((RESTORE, _RESTORE_SUMMARY))
        if str(report) == "-":  # A file is for reports, which a list must not replace.
            print_json([{"name": drill, "summary": summary} for drill, summary in rows])
        else:
            table(("DRILL", ""), rows)
        return 0
    drills = list(DRILLS.values()) if name == ALL else [] if name == RESTORE else [_find(name)]
    if name == RESTORE and node is not None:
        raise UsageError("the drill restore rebuilds all nodes", hint="omit --node")
    if name != RESTORE and any(restore.values()):
        raise UsageError(
            "--backup, --repository, --password-file, --timeout, --ignore and -e apply only to "
            "the drill restore",
            hint="omit them, or run `provision drill restore`",
        )
    is_json_output = str(report) == "-"
    observer = Observer() if is_json_output else Observer(_show_title, _show_moment, _show_report)
    if record := settings(ctx).record:
        observer = _recording_observer(observer, record)
    if name == RESTORE:
        reports = [_restore(ctx, observer, is_quiet=is_json_output, **restore)]
    else:
        common = settings(ctx)
        with diverting(lambda machine, line: click.echo(line, err=True)):
            reports = run_drills(
                common.workspace, common.cluster, drills, node=node, observer=observer
            )
    passed = all(result.passed for result in reports)
    documents = [result.document() for result in reports]
    document = {"drills": documents, "passed": passed} if name == ALL else documents[0]
    text = json.dumps(document, indent=2)
    if is_json_output:
        click.echo(text)
    elif report is not None:
        report.parent.mkdir(parents=True, exist_ok=True)
        report.write_text(text + "\n", encoding="utf-8")
    if name == ALL and not is_json_output:
        _show_summary(reports, drills)
    return 0 if passed else 2


def _restore(
    ctx: click.Context,
    observer: Observer,
    *,
    is_quiet: bool,
    named: str | None,
    repository: str | None,
    password_file: str | None,
    timeout: float | None,
    ignored: tuple[str, ...],
    extra_vars: tuple[str, ...],
) -> Report:

    options, place = settings(ctx), open_repository(ctx, repository, password_file)
    if not current().check:
        observer.on_begin(Drill(RESTORE, _RESTORE_SUMMARY, lambda run: None))
    with changed(open_output=options.open_output if options.verbosity and not is_quiet else None):
        report = drill_restore(
            options.workspace,
            options.cluster,
            place,
            named=named,
            ignored=ignored,
            timeout=timeout or START_TIMEOUT,
            variables=cluster_extra_vars(extra_vars),
            on_moment=observer.on_moment,
        )
    observer.on_end(report)
    return report


def _find(name: str) -> Drill:
    if name not in DRILLS:
        names = [*DRILLS, RESTORE]
        hint = did_you_mean(name, names) or f"use one of: {', '.join(names)}, {ALL}"
        raise UsageError(f"there is no drill '{name}'", hint=hint)
    return DRILLS[name]


def _recording_observer(observer: Observer, record: CommandRecord) -> Observer:
    """Return an observer that also records everything for --html."""

    def begin(drill: Drill) -> None:
        record.title += f" {drill.name}"
        record.drills.append(DrillRecord(drill.name))
        observer.on_begin(drill)

    def add(moment: Moment) -> None:
        record.drills[-1].moments.append((moment.seconds, moment.text))
        observer.on_moment(moment)

    def end(report: Report) -> None:
        record.drills[-1].measurements.extend(report.measurements)
        for check in report.checks:
            outcome, message = "failed" if check.findings else "passed", "\n".join(check.findings)
            record.checks.append(CheckRecord(report.drill, check.description, "", outcome, message))
        observer.on_end(report)

    return Observer(begin, add, end)


def _show_title(drill: Drill) -> None:
    heading(f"drill {drill.name}")


def _show_moment(moment: Moment) -> None:
    click.echo(f"{moment.seconds:6.1f} s  {moment.text}")


def _show_report(report: Report) -> None:
    click.echo()
    rows = []
    for measurement in report.measurements:
        minimum = f"{measurement.minimum:.1f} s" if measurement.minimum is not None else ""
        rows.append((measurement.name, f"{measurement.seconds:.1f} s", minimum, measurement.reason))
    width = 2 if report.drill == RESTORE else 4
    titles = ("MEASURED", "TIME", "MINIMUM", "REASON FOR THE MINIMUM")
    table(titles[:width], [row[:width] for row in rows])
    click.echo()
    for check in report.checks:
        failed = bool(check.findings)
        mark = click.style("FAIL", fg="red") if failed else click.style("ok  ", fg="green")
        click.echo(f"{mark}  {check.description}")
        for finding in check.findings:
            click.echo(f"      {finding}")
    not_saved = getattr(report, "not_saved", ())  # Only a restore drill has it.
    for line in not_saved:
        click.echo(f"{click.style('warn', fg='yellow')}  not saved: {line}")
    click.echo()
    verdict = "passed" if report.passed else "failed"
    heading(
        f"drill {report.drill} on cluster {report.cluster}: {verdict} in {report.seconds:.0f} s"
        + without(not_saved)
    )


def _show_summary(results: Sequence[Report], drills: Sequence[Drill]) -> None:
    reports = {report.drill: report for report in results}
    rows = []
    for drill in drills:
        report = reports.get(drill.name)
        verdict = "not run" if report is None else "passed" if report.passed else "failed"
        rows.append((drill.name, verdict, f"{report.seconds:.0f} s" if report else ""))
    click.echo()
    table(("DRILL", "", "TIME"), rows)
