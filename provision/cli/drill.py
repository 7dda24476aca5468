"""provision drill: cause faults on a cluster, and print how long the recovery takes."""

from __future__ import annotations

import json
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from provision.cli.context import common_options, complete_nodes, settings
from provision.cli.deprecated.json_keys import with_old_keys
from provision.cli.html_report import html_option
from provision.cli.operation import gated
from provision.cli.output import heading, table
from provision.errors import UsageError, did_you_mean

if TYPE_CHECKING:
    from collections.abc import Sequence

    from provision.cluster.drills.drill import Drill, Moment, Report
    from provision.cluster.drills.run import Observer
    from provision.report.record import CommandRecord

ALL = "all"


@click.command("drill")
@click.argument("name", required=False, metavar="[DRILL|all]")
@click.option("--list", "listing", is_flag=True, help="List the drills.")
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
@html_option
@common_options
@click.pass_context
@gated
def command(
    ctx: click.Context, /, name: str | None, listing: bool, node: str | None, report: Path | None
) -> int:
    """Cause a fault and measure the recovery.

    A drill checks that no data is lost, and repairs what it breaks, even if it is interrupted.
    Without DRILL, this command lists the drills. `all` runs all drills, and stops at the first
    failure.

    Drills run only on clusters with `variables: {drills: allowed}` in provision.yaml. The exit code
    is 2 if a check fails.
    """
    from provision.cluster.drills.run import DRILLS, Observer, run_drills

    if name is None or listing:
        table(("DRILL", ""), [(drill.name, drill.summary) for drill in DRILLS.values()])
        return 0
    drills = list(DRILLS.values()) if name == ALL else [_find(name, DRILLS)]
    is_json_output = str(report) == "-"
    observer = Observer() if is_json_output else Observer(_show_title, _show_moment, _show_report)
    if record := settings(ctx).record:
        observer = _recording_observer(observer, record)
    reports = run_drills(
        settings(ctx).workspace, settings(ctx).cluster, drills, node=node, observer=observer
    )
    passed = all(result.passed for result in reports)
    documents = [with_old_keys("drill", result.document()) for result in reports]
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


def _find(name: str, drills: Any) -> Drill:
    if name not in drills:
        hint = did_you_mean(name, drills) or f"use one of: {', '.join(drills)}, {ALL}"
        raise UsageError(f"there is no drill '{name}'", hint=hint)
    drill: Drill = drills[name]
    return drill


def _recording_observer(observer: Observer, record: CommandRecord) -> Observer:
    """Return an observer that also records everything for --html."""
    from provision.cluster.drills.run import Observer
    from provision.report.record import CheckRecord, DrillRecord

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
    table(("MEASURED", "TIME", "MINIMUM", "REASON FOR THE MINIMUM"), rows)
    click.echo()
    for check in report.checks:
        failed = bool(check.findings)
        mark = click.style("FAIL", fg="red") if failed else click.style("ok  ", fg="green")
        click.echo(f"{mark}  {check.description}")
        for finding in check.findings:
            click.echo(f"      {finding}")
    click.echo()
    verdict = "passed" if report.passed else "failed"
    heading(
        f"drill {report.drill} on cluster {report.cluster}: {verdict} in {report.seconds:.0f} s"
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
