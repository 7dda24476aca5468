"""The stages of `provision test`: check the syntax, create the cluster, play twice, and verify."""

import fcntl
import json
import os
import re
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager, suppress
from dataclasses import dataclass, field, replace
from itertools import chain
from pathlib import Path
from typing import Any

from provision import grouping, report
from provision.cluster.cluster import Cluster
from provision.cluster.connections import login_choice
from provision.cluster.inventories import description
from provision.cluster.rehearsal import controller, differences, logins_watch, real_servers
from provision.errors import DataError, Location, ProvisionError
from provision.inventory.rehearsal import Rehearsal, Server
from provision.inventory.vault import Vault
from provision.notices import Notice
from provision.report.ci_reports import junit_xml
from provision.report.files import prepare, write_file
from provision.report.record import CheckRecord, CommandRecord, Recorder
from provision.runner.events import Status
from provision.testing import left_out, requirements
from provision.testing.checkout import Checkout, requirement_files
from provision.testing.tools import Commands, Observer, Runner, show
from provision.testing.verdict import (
    NO_WORK,
    Checks,
    OwnTestRecord,
    PlaybookRun,
    own_summary,
    tasks_of,
)

CODE_QUALITY = "code-quality.json"
_REPORTS = ("play.xml", "idempotence.xml", "verify.xml", CODE_QUALITY, "test.html")
_SCENARIO_REPORT = re.compile(r"(play|idempotence|verify)-\d|step-[a-z_]+(-\d)?")
_SKIPPED_TAGS = ("molecule-notest", "notest")
_SKIPPED_TAG = re.compile(rf"(?<![\w-])({'|'.join(_SKIPPED_TAGS)})(?![\w-])".encode())
_NO_TASKS = re.compile(r"\..*|node_modules|site-packages|proc|sys")

EXIT_FAILED = 2
_EXIT_CHANGED = 3
_EXIT_INVALID = 4
_EXIT_NO_HOSTS = 5
_NOT_IDEMPOTENT = "the task changed something in the second run"


@dataclass(frozen=True, slots=True, kw_only=True)
class Trial:
    """One run of `provision test`.

    Parameters:
        uses_ansible: whether the runner is ansible-playbook.
        title: names the playbooks or the role. It is empty if there are none.
        arguments: the arguments of `provision play`. The first one may be a role's folder.
        has_inventory: whether the arguments name an inventory, which replaces the cluster's.
        up_options: the values of the options of `provision up`.
        groups: more groups that contain all nodes.
        runs_twice: whether a second run checks idempotence.
        needs_nodes: whether it is a failure if no task runs on a node.
        playbooks: the files or the role's folder among the arguments.
        skipped_tags: the tags that ansible.cfg skips, unless the arguments name others.
        runs_notest: whether tasks tagged ``notest`` or ``molecule-notest`` run.
        has_default_tags: whether Molecule's tags skip tasks at all.
        redirections: see ``isolating``. It is None on a cluster that uses the user's fact cache.
        limit, user: the values of --limit and --user among the arguments.
        differences: gets a line for each way in which the test differs from a run on the servers.
        real_servers: the project's servers, unless the machines are those of an inventory.
        observer: looks at the machines of a rehearsal around the first run.
        command: the command that the user has run, for the title of the report.
    """

    commands: Commands
    runner: Runner
    uses_ansible: bool
    vault: Vault | None
    title: str
    arguments: Sequence[str]
    has_inventory: bool
    up_options: Mapping[str, Any]
    groups: Sequence[str]
    tests: Sequence[Path | str]
    runs_twice: bool
    needs_nodes: bool
    reports: Path
    playbooks: Sequence[Path] = ()
    skipped_tags: Sequence[str] = ()
    runs_notest: bool = False
    has_default_tags: bool = True
    redirections: Callable[[Mapping[str, str]], dict[str, str]] | None = None
    limit: str = ""
    user: str | None = None
    differences: list[str] = field(default_factory=list)
    real_servers: Sequence[Server] | None = None
    observer: Observer | None = None
    command: str = "test"

    def isolating(self, variables: Mapping[str, str]) -> dict[str, str]:
        """Return the variables that keep Ansible's programs away from the data of real hosts.

        Use them only once the cluster exists, because Ansible creates the folders that they name.

        Parameters:
            variables: those that the programs get in addition to the environment.
        """
        return self.redirections({**os.environ, **variables}) if self.redirections else {}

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
            show(Notice.note(f"another test is running, so reports go to {reports}"))
        except OSError:  # NFS cannot lock a folder.
            pass
        yield reports


def run(trial: Trial) -> str:
    """Run all stages, and return what has passed. This changes the environment of the process.

    Raises:
        ProvisionError: a stage has failed.
    """
    with (
        tempfile.TemporaryDirectory(prefix="provision-test-") as folder,
        reporting(trial) as record,
        ExitStack() as stack,
    ):
        _use_checkout(trial, Path(folder))
        arguments = _with_role(trial, Path(folder))
        groups = Path(folder, "groups.yml")
        if arguments and not trial.has_inventory:
            _write_groups(groups, trial.groups, ())
            check_syntax(trial, ["-i", str(groups), *arguments])

        cluster = trial.commands.create_cluster(trial.up_options)
        stack.enter_context(guarded(trial, cluster))
        os.environ["ANSIBLE_INVENTORY"] = str(cluster.store.inventory)
        os.environ.update(trial.isolating({}))
        sources = [] if trial.has_inventory else ["-i", str(cluster.store.inventory)]
        if trial.groups:
            _write_groups(groups, trial.groups, cluster.as_machines().declaration.names)
            sources += ["-i", str(groups)]
        if not cluster.nodes:
            trial = replace(trial, up_options={**trial.up_options, "no_install": True})

        changes: list[str] = []
        if arguments and cluster.declaration.is_rehearsal:
            changes = _rehearse(trial, cluster, [*sources, *arguments], record)
        elif arguments:
            changes = _play_twice(trial, cluster, sources, arguments, record, Path(folder))
        # The tests also run after a change, so that one run shows both kinds of mistakes.
        failed = _verify(trial, record)
        checks, own_checks = Checks(), Checks()
        checks.add_tests(record.checks)
        own_tests = [c for c in record.checks if trial.is_plain or isinstance(c, OwnTestRecord)]
        own_checks.add_tests(own_tests)
        conclude(trial, changes, failed, own_checks.problem())
        if trial.observer:
            trial.observer.conclude()
        if trial.tests and not trial.is_plain:
            return f"{checks.summary()}; {own_summary(test.outcome for test in own_tests)}"
        return checks.summary()


def guarded(trial: Trial, cluster: Cluster) -> AbstractContextManager[None]:
    """Keep this process and its programs from the project's real servers."""
    servers = real_servers.apart_from(cluster, trial.real_servers) if trial.real_servers else None
    return controller.kept_from(cluster, servers)


def _play_twice(
    trial: Trial,
    cluster: Cluster,
    sources: Sequence[str],
    arguments: Sequence[str],
    record: CommandRecord,
    folder: Path,
) -> list[str]:
    """Run the playbook on the nodes, and return the result of ``play_again``."""
    first_run = PlaybookRun(record)
    try:
        play(trial, [*sources, *arguments], first_run, cluster.declaration.names)
    finally:
        if cluster.declaration.inventory_machines:
            trial.differences.extend([*left_out.hosts(cluster), *left_out.plays(first_run)])
        trial.differences.extend(left_out.refusals(first_run))
    if not trial.has_inventory:
        sources = [*sources, *_stay_root(cluster, folder / "become.yml")]
    if not trial.runs_twice:
        return []
    return play_again(trial, [*sources, *arguments], PlaybookRun(record))


def _rehearse(
    trial: Trial, cluster: Cluster, arguments: Sequence[str], record: CommandRecord
) -> list[str]:
    """Run the playbook on the machines of a rehearsal, and return the result of ``play_again``."""
    rehearsal = description.of_cluster(cluster.store, cluster.declaration)
    arguments = [*arguments, *_without_absent_hosts(trial, rehearsal)]
    hosts = [host for server in rehearsal.imitated for host in server.hosts]
    first_run, changes = PlaybookRun(record), []
    try:
        with logins_watch.for_test(
            cluster, rehearsal, trial.playbooks, trial.user, trial.limit
        ) as watch:
            if trial.observer:
                trial.observer.before(first_run)
            play(trial, arguments, first_run, hosts)
            watch.require_logins()
            if trial.observer:
                trial.observer.after(record)
            if trial.runs_twice:
                changes = play_again(trial, arguments, PlaybookRun(record))
    except ProvisionError as error:
        hints = [hint for run in record.runs for hint in differences.reasons(rehearsal, run)]
        hints += differences.other_system(cluster, first_run)
        error.hint = "; ".join(filter(None, [*hints, error.hint])) or None
        _add_differences(trial, cluster, rehearsal, first_run, record)
        raise
    _add_differences(trial, cluster, rehearsal, first_run, record)
    return changes


def _without_absent_hosts(trial: Trial, rehearsal: Rehearsal) -> list[str]:
    """Return the option that keeps plays away from the hosts without a machine."""
    exclusions = [f"!{host}" for server in rehearsal.absent for host in server.hosts]
    if not exclusions:
        return []
    return [f"--limit={','.join([trial.limit or 'all,localhost', *exclusions])}"]


def _add_differences(
    trial: Trial, cluster: Cluster, rehearsal: Rehearsal, run: PlaybookRun, record: CommandRecord
) -> None:
    trial.differences.extend(differences.differences(cluster, rehearsal))
    trial.differences.extend([*left_out.plays(run), *left_out.refusals(run)])
    if not trial.runs_notest and _mentions_skipped_tags(trial, record):
        trial.differences.append(
            "tasks tagged notest or molecule-notest run only with --run-notest"
        )


@contextmanager
def reporting(trial: Trial) -> Iterator[CommandRecord]:
    """Replace the reports of an earlier test, and select the trial's cluster."""
    for name in _REPORTS:
        prepare(trial.reports / name)
    for name in _REPORTS:  # A stage that does not run must not seem to have passed.
        (trial.reports / name).unlink(missing_ok=True)
    for file in trial.reports.glob("*.xml"):
        if _SCENARIO_REPORT.fullmatch(file.stem):
            file.unlink()
    # Programs that the playbook or the tests start must not reach the user's selected cluster.
    os.environ["PROVISION_CLUSTER"] = trial.commands.store.name
    title = f"provision {trial.command} {trial.title}".strip()
    with report.html(trial.reports / "test.html", title) as record:
        trial.commands.record_in(record)
        try:
            yield record
            record.exit_code = 0
        except ProvisionError as error:
            if isinstance(error, DataError):  # `provision play` exits with 1 for a missing role.
                error.exit_code = _EXIT_INVALID
            may_need_tasks = error.exit_code in (EXIT_FAILED, _EXIT_CHANGED) and record.runs
            if may_need_tasks and not trial.runs_notest and _mentions_skipped_tags(trial, record):
                hint = "add --run-notest to run the skipped tasks tagged notest or molecule-notest"
                error.hint = f"{error.hint}; or {hint}" if error.hint else hint
            record.error, record.exit_code = error.render(), error.exit_code
            raise
        finally:
            record.ended = time.time()


def _use_checkout(trial: Trial, folder: Path) -> None:
    checkout = Checkout.around(trial.playbooks[0]) if trial.playbooks else Checkout()
    if checkout.folders:
        configured = trial.commands.ansible_config()
        installed = checkout.install(requirement_files(checkout.folders), configured)
        os.environ.update(checkout.search_paths(folder, installed, configured))
    if trial.playbooks:
        configured = trial.commands.ansible_config()
        done = requirement_files(checkout.folders)
        os.environ.update(requirements.of_project(trial.playbooks[0], configured, done))


def _stay_root(cluster: Cluster, file: Path) -> list[str]:
    """Return the arguments with which a playbook runs again after it has closed root's login."""
    names = login_choice.fall_back(cluster)
    hosts = {name: {"ansible_become": True} for name in names}
    file.write_text(json.dumps({"all": {"hosts": hosts}}), encoding="utf-8")
    return ["-i", str(file)] if names else []


def check_syntax(trial: Trial, arguments: Sequence[str]) -> None:
    """Raise an error with the same exit code for every mistake, unlike ansible-playbook."""
    code = trial.runner.check(arguments)
    require_success(_EXIT_INVALID if code == 1 else code, f"{trial.title} is not valid")


def _with_role(trial: Trial, folder: Path) -> Sequence[str]:
    """Return the arguments with a playbook in place of a role's folder."""
    arguments = trial.arguments
    if not arguments or not (role := Path(arguments[0])).is_dir():
        return arguments
    folders = (role.resolve().parent, *trial.commands.ansible_config().roles_path)
    os.environ["ANSIBLE_ROLES_PATH"] = os.pathsep.join(map(str, folders))
    return [str(write_playbook(role, folder)), *arguments[1:]]


def _write_groups(file: Path, groups: Sequence[str], nodes: Sequence[str]) -> None:
    inventory = {group: {"hosts": dict.fromkeys(nodes)} for group in ("all", *groups)}
    file.write_text(json.dumps(inventory), encoding="utf-8")


def write_playbook(role: Path, folder: Path) -> Path:
    """Write a playbook that applies a role to all nodes. It needs the role in the roles path."""
    name = role.resolve().name
    only_play = {"name": name, "hosts": "all", "become": True, "roles": [{"role": name}]}
    playbook = folder / "role.yml"
    playbook.write_text(json.dumps([only_play], ensure_ascii=False), encoding="utf-8")
    return playbook


def _skipping(trial: Trial, *tags: str) -> list[str]:
    defaults = [*(() if trial.runs_notest else _SKIPPED_TAGS), *tags]
    skipped = [*trial.skipped_tags, *(defaults if trial.has_default_tags else ())]
    return [f"--skip-tags={','.join(skipped)}"] if skipped else []


def _mentions_skipped_tags(trial: Trial, record: CommandRecord) -> bool:
    """Return whether the playbooks or their roles have a tag that the test skips.

    Neither runner reports the tasks that tags leave out, so this searches the YAML files around
    the playbooks and around the tasks that ran.
    """
    places = [Location.parse(task.location) for run in record.runs for task in tasks_of(run)]
    paths = [*trial.playbooks, *(Path(place.file) for place in places if place)]
    folders = {path if path.is_dir() else path.parent for path in paths}
    for folder, subfolders, names in chain.from_iterable(map(os.walk, {Path(), *folders})):
        subfolders[:] = [name for name in subfolders if not _NO_TASKS.fullmatch(name)]
        for file in (Path(folder, name) for name in names if name.endswith((".yml", ".yaml"))):
            with suppress(OSError):
                if file.is_file() and _SKIPPED_TAG.search(file.read_bytes()):
                    return True
    return False


def play(
    trial: Trial,
    arguments: Sequence[str],
    recorder: PlaybookRun,
    nodes: Sequence[str] | None,
    junit: str = "play.xml",
) -> None:
    """Run a playbook. It must have a task for one of the ``nodes``, unless they are None."""
    trial.commands.announce(f"Running {trial.title}")
    try:
        code = trial.runner.play([*_skipping(trial), *arguments], recorder)
    finally:
        write_file(trial.reports / junit, junit_xml(recorder))
    if code and trial.uses_ansible:
        _annotate(trial, recorder)
    elif nodes is None and code == _EXIT_NO_HOSTS:
        return
    cause = f": no host matches {', '.join(recorder.unmatched)}" if code == _EXIT_NO_HOSTS else ""
    require_success(code, f"{trial.title} failed{cause}", recorder)
    tasks = [t for t in tasks_of(recorder) if any(o.host in (nodes or ()) for o in t.outcomes)]
    work = [t for t in tasks if t.module not in NO_WORK]
    if work and all(o.status is Status.SKIPPED for task in work for o in task.outcomes):
        show(Notice.warning(f"{trial.title} has skipped every task"))
    # ansible-playbook counts a run that has tested nothing as a success.
    if trial.needs_nodes and nodes and not work:
        raise failure(
            f"{trial.title} ran no task on a node",
            EXIT_FAILED,
            "check the tags, and that each role's name leads to a folder with tasks/main.yml"
            if tasks
            else "add --group NAME for each group in the playbook's `hosts`",
        )


def play_again(
    trial: Trial, arguments: Sequence[str], recorder: PlaybookRun, junit: str = "idempotence.xml"
) -> list[str]:
    """Run the playbook for the second time, and return a line per task that changed something."""
    trial.commands.announce(f"Running {trial.title} again, which must change nothing")
    code = trial.runner.play(
        [*_skipping(trial, "molecule-idempotence-notest"), *arguments], recorder
    )
    if not code:  # For the reports, each change is a failure.
        for task in tasks_of(recorder):
            task.outcomes = [
                replace(outcome, status=Status.FAILED, message=_NOT_IDEMPOTENT, ignored=False)
                if outcome.status is Status.CHANGED or outcome in recorder.ignored_changes
                else outcome
                for outcome in task.outcomes
            ]
    write_file(trial.reports / junit, junit_xml(recorder))
    if not code or trial.uses_ansible:
        _annotate(trial, recorder)
    require_success(code, f"{trial.title} failed in the second run", recorder)
    return _failed_tasks(recorder)


def _annotate(trial: Trial, recorder: Recorder) -> None:
    """Show the lines of failed tasks to the CI system, as `provision play` does for its own."""
    with report.problems(trial.reports / CODE_QUALITY) as problems:
        for task in tasks_of(recorder):
            for outcome in (outcome for outcome in task.outcomes if outcome.failed):
                message = f"{outcome.host}: {outcome.message}"
                problems.add_error(ProvisionError(message, at=Location.parse(task.location)))


def _failed_tasks(recorder: Recorder) -> list[str]:
    """Return a line for each task that failed, with its place and its nodes."""
    lines = []
    for task in tasks_of(recorder):
        if hosts := sorted({outcome.host for outcome in task.outcomes if outcome.failed}):
            place = task.location.removeprefix(f"{Path.cwd()}{os.sep}")
            lines.append(f"  {task.path or task.module} ({place}) on {grouping.names(hosts)}")
    return lines


def failure(message: str, exit_code: int, hint: str | None = None) -> ProvisionError:
    error = ProvisionError(message, hint=hint)
    error.exit_code = exit_code
    return error


def require_success(code: int, message: str, recorder: Recorder | None = None) -> None:
    if code:
        raise failure("\n".join([message, *_failed_tasks(recorder or Recorder())]), code)


def _verify(trial: Trial, record: CommandRecord) -> list[CheckRecord]:
    """Run the cluster's checks and the user's tests, and return those that failed."""
    if trial.is_plain and not trial.tests:
        return []
    trial.commands.announce(
        f"Running {', '.join(map(str, trial.tests)) or 'the checks of the cluster'}"
    )
    options = [f"--junit={trial.reports / 'verify.xml'}"]
    options += [f"--group={group}" for group in trial.groups]
    if trial.is_plain:
        options.append("--no-builtin")
    code = trial.commands.verify([*options, "--", *map(str, trial.tests)])
    failed = [check for check in record.checks if check.outcome == "failed"]
    if not failed:
        require_success(code, "the tests could not run")
    return failed


def conclude(
    trial: Trial,
    changes: Sequence[str],
    failed: Sequence[CheckRecord],
    unverified: str | None = None,
) -> None:
    """Raise an error with all faults of a test. ``unverified`` says why no check has run."""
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
    if unverified:
        lines.append(f"{trial.title or 'the test'} has verified nothing: {unverified}")
        hint = "correct the hosts, conditions or tags of the checks, or use --no-tests"
    if lines:
        raise failure(
            "\n".join(lines), EXIT_FAILED if failed or unverified else _EXIT_CHANGED, hint
        )
