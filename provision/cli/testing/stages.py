"""The stages of `provision test`: check the syntax, create the cluster, play twice, and verify."""

from __future__ import annotations

import fcntl
import json
import os
import tempfile
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import click

from provision import grouping, report
from provision.cli import up, verify
from provision.cli.ansible_cfg import ansible_settings
from provision.cli.console import open_output
from provision.cli.context import Settings
from provision.cli.output import heading
from provision.cli.testing.inputs import write_playbook
from provision.cli.testing.runners import AnsibleRunner, Runner, invoke
from provision.cli.variables import cluster_extra_vars
from provision.cluster.cluster import Cluster
from provision.cluster.commands.bootstrap import bootstrap
from provision.errors import Location, ProvisionError
from provision.report.ci_reports import junit_xml
from provision.report.files import prepare, write_file
from provision.report.record import CheckRecord, CommandRecord, Recorder, TaskRecord
from provision.runner.events import Status
from provision.terminal import clean

CODE_QUALITY = "code-quality.json"
_REPORTS = ("play.xml", "idempotence.xml", "verify.xml", CODE_QUALITY, "test.html")

_EXIT_FAILED = 2
_EXIT_CHANGED = 3
_NOT_IDEMPOTENT = "the task changed something in the second run"


@dataclass(frozen=True, slots=True, kw_only=True)
class Trial:
    """One run of `provision test`.

    Parameters:
        common: selects the cluster and its declaration.
        title: names the playbooks or the role. It is empty if there are none.
        arguments: the arguments of `provision play`. The first one may be a role's folder.
        has_inventory: whether the arguments name an inventory, which replaces the cluster's.
        up_options: the values of the options of `provision up`.
        groups: more groups that contain all nodes.
        runs_twice: whether a second run checks idempotence.
        needs_nodes: whether it is a failure if no task runs on a node.
    """

    common: Settings
    runner: Runner
    title: str
    arguments: Sequence[str]
    has_inventory: bool
    up_options: Mapping[str, Any]
    groups: Sequence[str]
    tests: Sequence[Path | str]
    runs_twice: bool
    needs_nodes: bool
    reports: Path

    @property
    def is_plain(self) -> bool:
        """Return whether the nodes are without Docker and Consul."""
        return bool(self.up_options["no_install"])


@contextmanager
def own_folder(reports: Path, cluster: str) -> Iterator[Path]:
    """Reserve the folder for reports. If another test has it, yield a subfolder instead."""
    prepare(reports / _REPORTS[0])
    with ExitStack() as stack:
        try:
            descriptor = os.open(reports, os.O_RDONLY)
            stack.callback(os.close, descriptor)
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            reports /= cluster
            click.echo(
                clean(f"note: another test is running, so reports go to {reports}"), err=True
            )
        except OSError:  # NFS cannot lock a folder.
            pass
        yield reports


def run(trial: Trial) -> None:
    """Run all stages. This changes the environment of the process.

    Raises:
        ProvisionError: a stage has failed.
    """
    for name in _REPORTS:
        prepare(trial.reports / name)
    for name in _REPORTS:  # A stage that does not run must not seem to have passed.
        (trial.reports / name).unlink(missing_ok=True)
    # Programs that the playbook or the tests start must not reach the user's selected cluster.
    os.environ["PROVISION_CLUSTER"] = trial.common.cluster
    with (
        tempfile.TemporaryDirectory(prefix="provision-test-") as folder,
        _html_report(trial) as record,
    ):
        arguments = _with_role(trial.arguments, Path(folder))
        groups = Path(folder, "groups.yml")
        if arguments and not trial.has_inventory:
            _write_groups(groups, trial.groups, ())
            code = trial.runner.check(["-i", str(groups), *arguments])
            _require_success(code, f"{trial.title} is not valid")

        cluster = _create_cluster(trial)
        os.environ["ANSIBLE_INVENTORY"] = str(cluster.store.inventory)
        sources = [] if trial.has_inventory else ["-i", str(cluster.store.inventory)]
        if trial.groups:
            _write_groups(groups, trial.groups, cluster.declaration.names)
            sources += ["-i", str(groups)]

        changes: list[str] = []
        if arguments:
            _play_first(trial, [*sources, *arguments], record.add_run(), cluster)
        if arguments and trial.runs_twice:
            changes = _play_again(trial, [*sources, *arguments], record.add_run())
        # The tests also run after a change, so that one run shows both kinds of mistakes.
        _conclude(trial, changes, _verify(trial, record))


@contextmanager
def _html_report(trial: Trial) -> Iterator[CommandRecord]:
    title = f"provision test {trial.title}".strip()
    with report.html(trial.reports / "test.html", title) as record:
        trial.common.record, record.cluster = record, trial.common.cluster
        try:
            yield record
            record.exit_code = 0
        except ProvisionError as error:
            record.error, record.exit_code = error.render(), error.exit_code
            raise
        finally:
            record.ended = time.time()


def _with_role(arguments: Sequence[str], folder: Path) -> Sequence[str]:
    """Return the arguments with a playbook in place of a role's folder."""
    if not arguments or not (role := Path(arguments[0])).is_dir():
        return arguments
    folders = (role.resolve().parent, *ansible_settings().roles_path)
    os.environ["ANSIBLE_ROLES_PATH"] = os.pathsep.join(map(str, folders))
    return [str(write_playbook(role, folder)), *arguments[1:]]


def _write_groups(file: Path, groups: Sequence[str], nodes: Sequence[str]) -> None:
    inventory = {group: {"hosts": dict.fromkeys(nodes)} for group in ("all", *groups)}
    file.write_text(json.dumps(inventory), encoding="utf-8")


def _create_cluster(trial: Trial) -> Cluster:
    common = trial.common
    with click.Context(up.command, obj=common) as ctx:
        cluster = up.bring_up(ctx, trial.up_options).cluster
        if not trial.is_plain:
            with open_output(ctx) as output:
                bootstrap(
                    common.workspace,
                    common.cluster,
                    output=output,
                    project=common.project,
                    variables=cluster_extra_vars(trial.up_options["extra_vars"]),
                )
    return cluster


def _announce(text: str) -> None:
    click.echo()
    heading(clean(text))


def _play_first(
    trial: Trial, arguments: Sequence[str], recorder: Recorder, cluster: Cluster
) -> None:
    _announce(f"Running {trial.title}")
    try:
        code = trial.runner.play(arguments, recorder)
    finally:
        write_file(trial.reports / "play.xml", junit_xml(recorder))
    if code and isinstance(trial.runner, AnsibleRunner):
        _annotate(trial, recorder)
    _require_success(code, f"{trial.title} failed", recorder)
    hosts = {outcome.host for task in _tasks(recorder) for outcome in task.outcomes}
    # ansible-playbook counts a run that has tested nothing as a success.
    if trial.needs_nodes and hosts.isdisjoint(cluster.declaration.names):
        raise _failure(
            f"{trial.title} ran no task on a node",
            _EXIT_FAILED,
            "add --group NAME for each group in the playbook's `hosts`",
        )


def _play_again(trial: Trial, arguments: Sequence[str], recorder: Recorder) -> list[str]:
    """Run the playbook for the second time, and return a line per task that changed something."""
    _announce(f"Running {trial.title} again, which must change nothing")
    code = trial.runner.play(arguments, recorder)
    if not code:  # For the reports, each change is a failure.
        for task in _tasks(recorder):
            task.outcomes = [
                replace(outcome, status=Status.FAILED, message=_NOT_IDEMPOTENT)
                if outcome.status is Status.CHANGED
                else outcome
                for outcome in task.outcomes
            ]
    write_file(trial.reports / "idempotence.xml", junit_xml(recorder))
    if not code or isinstance(trial.runner, AnsibleRunner):
        _annotate(trial, recorder)
    _require_success(code, f"{trial.title} failed in the second run", recorder)
    return _failed_tasks(recorder)


def _annotate(trial: Trial, recorder: Recorder) -> None:
    """Show the lines of failed tasks to the CI system, as `provision play` does for its own."""
    with report.problems(trial.reports / CODE_QUALITY) as problems:
        for task in _tasks(recorder):
            for outcome in (outcome for outcome in task.outcomes if outcome.failed):
                message = f"{outcome.host}: {outcome.message}"
                problems.add_error(ProvisionError(message, at=Location.parse(task.location)))


def _tasks(recorder: Recorder) -> Iterator[TaskRecord]:
    return (task for played in recorder.plays for task in played.tasks.values())


def _failed_tasks(recorder: Recorder) -> list[str]:
    """Return a line for each task that failed, with its place and its nodes."""
    lines = []
    for task in _tasks(recorder):
        if hosts := sorted({outcome.host for outcome in task.outcomes if outcome.failed}):
            place = task.location.removeprefix(f"{Path.cwd()}{os.sep}")
            lines.append(f"  {task.path or task.module} ({place}) on {grouping.names(hosts)}")
    return lines


def _failure(message: str, exit_code: int, hint: str | None = None) -> ProvisionError:
    error = ProvisionError(message, hint=hint)
    error.exit_code = exit_code
    return error


def _require_success(code: int, message: str, recorder: Recorder | None = None) -> None:
    if code:
        raise _failure("\n".join([message, *_failed_tasks(recorder or Recorder())]), code)


def _verify(trial: Trial, record: CommandRecord) -> list[CheckRecord]:
    """Run the cluster's checks and the user's tests, and return those that failed."""
    if trial.is_plain and not trial.tests:
        return []
    _announce(f"Running {', '.join(map(str, trial.tests)) or 'the checks of the cluster'}")
    options = [f"--junit={trial.reports / 'verify.xml'}"]
    options += [f"--group={group}" for group in trial.groups]
    if trial.is_plain:
        options.append("--no-builtin")
    code = invoke(trial.common, verify.command, [*options, "--", *map(str, trial.tests)])
    failed = [check for check in record.checks if check.outcome == "failed"]
    if not failed:
        _require_success(code, "the tests could not run")
    return failed


def _conclude(trial: Trial, changes: Sequence[str], failed: Sequence[CheckRecord]) -> None:
    lines, hint = [], None
    if changes:
        lines += [f"{trial.title} is not idempotent; the second run changed:", *changes]
        hint = "give a command `creates` or `changed_when`, or use a module that compares first"
    nodes_by_check: dict[str, list[str]] = {}
    for check in failed:
        nodes_by_check.setdefault(f"{check.area}: {check.name}", []).append(check.node)
    if failed:
        lines.append("these tests failed:")
    for name, nodes in nodes_by_check.items():
        lines.append(f"  {name} on {grouping.names(nodes)}" if all(nodes) else f"  {name}")
    if lines:
        raise _failure("\n".join(lines), _EXIT_FAILED if failed else _EXIT_CHANGED, hint)
