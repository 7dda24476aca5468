"""The stages of `provision test`: check the syntax, create the cluster, play twice, and verify."""

from __future__ import annotations

import io
import itertools
import json
import os
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, redirect_stdout
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

import click

from provision import report
from provision.cli import play, verify
from provision.cli.ansible_cfg import ansible_settings
from provision.cli.console import open_output
from provision.cli.context import Settings
from provision.cli.output import heading
from provision.cli.shape_options import request_from
from provision.cli.throwaway.inputs import playbook_for
from provision.cli.variables import cluster_extra_vars
from provision.cluster.bootstrap import bootstrap
from provision.cluster.up import up
from provision.errors import ProvisionError
from provision.machines.store import ClusterStore
from provision.report.ci_reports import junit_xml
from provision.report.files import write_file
from provision.report.record import CheckRecord, CommandRecord, Recorder
from provision.runner.events import Status

REPORTS = ("play.xml", "idempotence.xml", "verify.xml", "test.html")

_EXIT_FAILED = 2
_EXIT_CHANGED = 3
_NOT_IDEMPOTENT = "the task changed something in the second run"


@dataclass(frozen=True, slots=True, kw_only=True)
class Trial:
    """One run of `provision test`.

    Parameters:
        common: selects the throwaway cluster and its declaration.
        subject: a playbook, or the folder of a role.
        groups: more groups that contain all nodes.
        releases: the Debian releases, which the nodes get in turn.
        plain: whether the nodes are without Docker and Consul.
        scratch: a private folder for temporary files.
    """

    common: Settings
    subject: Path
    tests: Sequence[Path]
    extra_vars: Sequence[str]
    groups: Sequence[str]
    releases: Sequence[str]
    plain: bool
    reports: Path
    scratch: Path

    @property
    def store(self) -> ClusterStore:
        return ClusterStore(self.common.workspace, self.common.cluster)

    @property
    def numbers(self) -> range:
        return range(1, self.common.file.shape["nodes"] + 1)


def run(trial: Trial) -> None:
    """Run all stages. This changes the environment, so it needs a process of its own.

    Raises:
        ProvisionError: a stage has failed.
    """
    # Programs that the playbook or the tests start must not reach the user's selected cluster.
    os.environ["PROVISION_CLUSTER"] = trial.common.cluster
    os.environ["ANSIBLE_INVENTORY"] = str(trial.store.inventory)
    configured = ansible_settings()
    if trial.subject.is_dir():  # The role may include itself or its neighbors by name.
        folders = (trial.subject.resolve().parent, *configured.roles_path)
        os.environ["ANSIBLE_ROLES_PATH"] = os.pathsep.join(map(str, folders))
    runner = partial(_play, trial)
    variables = [f"--extra-vars={text}" for text in trial.extra_vars]
    arguments = [*variables, "--", str(playbook_for(trial.subject, trial.scratch))]
    groups = ["-i", str(_write_groups(trial))]

    with _html_report(trial) as record:
        with redirect_stdout(io.StringIO()):  # Errors and warnings are on stderr.
            code = runner(["--syntax-check", *groups, *arguments], Recorder())
        _require_success(code, f"{trial.subject} is not valid")
        _create_cluster(trial)
        arguments = [
            "-i",
            str(trial.store.inventory),
            *(groups if trial.groups else ()),
            *arguments,
        ]

        _announce(f"Running {trial.subject}")
        first = record.add_run()
        try:
            code = runner(arguments, first)
        finally:
            write_file(trial.reports / "play.xml", junit_xml(first))
        _require_success(code, f"{trial.subject} failed", first)
        _require_nodes(trial, first)

        _announce(f"Running {trial.subject} again, which must change nothing")
        second = record.add_run()
        code = runner(arguments, second)
        changes = _fail_changes(second)
        write_file(trial.reports / "idempotence.xml", junit_xml(second))
        _require_success(code, f"{trial.subject} failed in the second run", second)

        # The tests also run after a change, so that one run shows both kinds of mistakes.
        failed_checks = _verify(trial, record)
        _conclude(trial, changes, failed_checks)


def _invoke(common: Settings, command: click.Command, arguments: Sequence[str]) -> int:
    """Run another command of provision, and return its exit code."""
    with command.make_context(f"provision {command.name}", list(arguments), obj=common) as ctx:
        return int(command.invoke(ctx) or 0)


def _play(trial: Trial, arguments: Sequence[str], recorder: Recorder) -> int:
    record, verbosity = trial.common.record, trial.common.verbosity
    trial.common.record = _RunRecord(recorder)
    try:
        return _invoke(trial.common, play.command, arguments)
    finally:
        trial.common.record, trial.common.verbosity = record, verbosity


class _RunRecord(CommandRecord):
    """Passes the events of `provision play` to a given recorder."""

    def __init__(self, recorder: Recorder) -> None:
        super().__init__()
        self._run = recorder


@contextmanager
def _html_report(trial: Trial) -> Iterator[CommandRecord]:
    with report.html(trial.reports / "test.html", f"provision test {trial.subject}") as record:
        trial.common.record, record.cluster = record, trial.common.cluster
        try:
            yield record
            record.exit_code = 0
        except ProvisionError as error:
            record.error, record.exit_code = error.render(), error.exit_code
            raise
        finally:
            record.ended = time.time()


def _write_groups(trial: Trial) -> Path:
    hosts = {f"{trial.common.cluster}-node-{number}": None for number in trial.numbers}
    file = trial.scratch / "groups.yml"
    groups = {group: {"hosts": hosts} for group in ("all", *trial.groups)}
    file.write_text(json.dumps(groups), encoding="utf-8")
    return file


def _create_cluster(trial: Trial) -> None:
    ctx, common = click.get_current_context(), trial.common
    project = replace(common.file, folder=Path.cwd())
    releases = zip(trial.numbers, itertools.cycle(trial.releases), strict=False)
    request = request_from({"node_releases": [f"{n}={name}" for n, name in releases]}, project)
    variables = cluster_extra_vars(tuple(trial.extra_vars))
    with open_output(click.Context(ctx.command, obj=common)) as output:
        up(
            common.workspace,
            common.cluster,
            request,
            driver=project.driver,
            driver_options=project.driver_options,
            output=output,
            install=not trial.plain,
            project=project,
            variables=variables,
        )
        if not trial.plain:
            bootstrap(
                common.workspace,
                common.cluster,
                ("consul", "swarm"),
                output=output,
                project=project,
                variables=variables,
            )


def _announce(text: str) -> None:
    click.echo()
    heading(text)


def _failure(message: str, exit_code: int, hint: str | None = None) -> ProvisionError:
    error = ProvisionError(message, hint=hint)
    error.exit_code = exit_code
    return error


def _require_success(code: int, message: str, recorder: Recorder | None = None) -> None:
    if code:
        raise _failure("\n".join([message, *_tasks(recorder or Recorder(), changed=False)]), code)


def _require_nodes(trial: Trial, recorder: Recorder) -> None:
    """Fail a run that has tested nothing, which ansible-playbook counts as a success."""
    tasks = (task for played in recorder.plays for task in played.tasks.values())
    hosts = {outcome.host for task in tasks for outcome in task.outcomes}
    if not any(host.startswith(f"{trial.common.cluster}-") for host in hosts):
        raise _failure(
            f"{trial.subject} ran no task on a node",
            _EXIT_FAILED,
            "add --group NAME for each group in the playbook's `hosts`",
        )


def _tasks(recorder: Recorder, *, changed: bool) -> list[str]:
    """Return a line for each task that changed, or for each that failed, with its nodes."""
    lines = []
    for task in (task for played in recorder.plays for task in played.tasks.values()):
        hosts = {
            outcome.host
            for outcome in task.outcomes
            if (outcome.message == _NOT_IDEMPOTENT) == changed and outcome.failed
        }
        if hosts:
            place = task.location.removeprefix(f"{Path.cwd()}{os.sep}")
            lines.append(f"  {task.path or task.module} ({place}) on {', '.join(sorted(hosts))}")
    return lines


def _fail_changes(recorder: Recorder) -> list[str]:
    """Turn the changes of the second run into failures for the reports, and describe them."""
    for task in (task for played in recorder.plays for task in played.tasks.values()):
        for number, outcome in enumerate(task.outcomes):
            if outcome.status is Status.CHANGED:
                failed = replace(outcome, status=Status.FAILED, message=_NOT_IDEMPOTENT)
                task.outcomes[number] = failed
    return _tasks(recorder, changed=True)


def _verify(trial: Trial, record: CommandRecord) -> list[CheckRecord]:
    """Run the cluster's checks and the user's tests, and return those that failed."""
    if trial.plain and not trial.tests:
        return []
    _announce(f"Running {', '.join(map(str, trial.tests)) or 'the checks of the cluster'}")
    options = [f"--junit={trial.reports / 'verify.xml'}"]
    if trial.plain:
        options.append("--no-builtin")
    code = _invoke(trial.common, verify.command, [*options, "--", *map(str, trial.tests)])
    failed = [check for check in record.checks if check.outcome == "failed"]
    if not failed:
        _require_success(code, "the tests could not run")
    return failed


def _conclude(trial: Trial, changes: Sequence[str], failed: Sequence[CheckRecord]) -> None:
    lines, hint = [], None
    if changes:
        lines += [f"{trial.subject} is not idempotent; the second run changed:", *changes]
        hint = "give a command `creates` or `changed_when`, or use a module that compares first"
    if failed:
        lines.append("these tests failed:")
    for check in failed:
        lines.append(f"  {check.area}: {check.name}" + (f" on {check.node}" if check.node else ""))
    if lines:
        raise _failure("\n".join(lines), _EXIT_FAILED if failed else _EXIT_CHANGED, hint)
