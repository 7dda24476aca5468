"""The stages of a trial: check the syntax, create the cluster, play twice, and verify."""

import fcntl
import json
import os
import re
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager, suppress
from dataclasses import dataclass, field, replace
from itertools import chain
from pathlib import Path
from typing import Any

from provision import grouping, report
from provision.cluster.cluster import Cluster
from provision.cluster.commands.bootstrap.command import bootstrap
from provision.cluster.connections import login_choice
from provision.cluster.rehearsal import controller, real_servers
from provision.cluster.steps.caller import Caller, calling
from provision.commands.play_request import PlayRequest
from provision.commands.up import up
from provision.commands.variables import cluster_extra_vars
from provision.commands.verify import VerifyRequest, own_summary, verify
from provision.errors import EXIT_ABORTED, DataError, Location, ProvisionError
from provision.galaxy import requirements
from provision.galaxy.checkout import Checkout, requirement_files
from provision.invocation.ansible_cfg import read_settings
from provision.invocation.environment import Environment
from provision.invocation.invocation import Invocation
from provision.machines.ssh_greeting import ssh_problem
from provision.notices import Notice
from provision.printing import echo, heading, inform
from provision.report.ci_reports import junit_xml
from provision.report.files import prepare, write_file
from provision.report.record import CheckRecord, CommandRecord, OwnTestRecord, Recorder, TaskRecord
from provision.runner.events import Status
from provision.terminal import clean
from provision.testing import left_out
from provision.testing.request import TrialOptions, TrialRequest
from provision.testing.runners import Runner
from provision.testing.verdict import NO_WORK, Checks, PlaybookRun, tasks_of
from provision.threads import ThreadPool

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
_RELOAD = 5.0
_NOT_IDEMPOTENT = "the task changed something in the second run"


@dataclass(frozen=True, slots=True, kw_only=True)
class Trial:
    """A trial that has its cluster's name and its folder for reports. Stages work on copies.

    Parameters:
        invocation: selects the trial's cluster.
        play: what the current stage plays, and in which environment.
        title: names these playbooks or the role. It is empty if there are none.
        sockets: a folder for the logins of Ansible's programs.
        differences: gets a line for each way in which the test differs from a run on the servers.
        skipped_tags: the tags that ansible.cfg skips, unless the request names others.
        runs_notest: whether tasks tagged ``notest`` or ``molecule-notest`` run.
        has_default_tags: whether Molecule's tags skip tasks at all.
        needs_nodes: whether it is a failure if no task runs on a node.
        runs_checks: whether the cluster's checks and the user's tests run.
        needs_checks: whether it is a failure if all of the user's tests are skipped.
        excused_checks: gets the names of the cluster's checks that a stage has replaced.
    """

    request: TrialRequest
    invocation: Invocation
    runner: Runner
    play: PlayRequest
    title: str
    reports: Path
    sockets: Path
    notes: Sequence[str]
    differences: list[str]
    skipped_tags: Sequence[str]
    runs_notest: bool
    needs_nodes: bool
    has_default_tags: bool = True
    runs_checks: bool = True
    needs_checks: bool = True
    excused_checks: set[str] = field(default_factory=set)

    @property
    def options(self) -> TrialOptions:
        return self.request.options

    @property
    def runs_twice(self) -> bool:
        """Return whether a second run checks idempotence."""
        return not (self.options.no_idempotence or self.options.play.check)

    def playing(self, **fields: Any) -> Trial:
        """Return a trial that plays with other values for some fields of its ``PlayRequest``."""
        return replace(self, play=replace(self.play, **fields))

    def isolated(self, environment: Environment) -> Environment:
        """Add the variables that keep Ansible's programs away from the data of real hosts.

        Use them only once the cluster exists, because Ansible creates the folders that they name.
        """
        if self.play.isolation is None:
            return environment
        with environment.exported():  # ANSIBLE_CONFIG may be a relative path.
            return environment.adding(
                self.play.isolation.for_ansible(self.sockets, environment.complete)
            )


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
            inform(Notice.note(f"another test is running, so reports go to {reports}"))
        except OSError:  # NFS cannot lock a folder.
            pass
        yield reports


def announce(stage: str) -> None:
    echo()
    heading(clean(stage))


def _play_twice(trial: Trial, cluster: Cluster, record: CommandRecord) -> list[str]:
    """Run the playbook on the nodes, and return the result of ``play_again``."""
    first_run = PlaybookRun(record)
    try:
        play(trial, first_run, cluster.declaration.names)
    finally:
        if cluster.declaration.inventory_machines:
            trial.differences.extend([*left_out.hosts(cluster), *left_out.plays(first_run)])
        trial.differences.extend(left_out.refusals(first_run))
    wait_for_sshd(trial, first_run)
    if not trial.runs_twice:
        login_choice.fall_back(cluster)
        return []
    with tempfile.TemporaryDirectory(prefix="provision-test-") as folder:
        if names := login_choice.fall_back(cluster):  # The playbook has closed root's login.
            hosts = {name: {"ansible_become": True} for name in names}
            file = Path(folder, "become.yml")
            file.write_text(json.dumps({"all": {"hosts": hosts}}), encoding="utf-8")
            trial = trial.playing(sources=(*trial.play.sources, str(file)))
        changes = play_again(trial, second_run := PlaybookRun(record))
    wait_for_sshd(trial, second_run)
    return changes


def wait_for_sshd(trial: Trial, run: PlaybookRun) -> None:
    """Wait for the nodes' SSH servers, which close their port for a moment after a reload."""
    store = trial.invocation.store
    if run.has_changed and store.state_file.exists():
        endpoints = Cluster.open(store.root, store.name).endpoints.values()
        with ThreadPool(8) as pool:  # The next stage reports a server that stays silent.
            list(pool.map(lambda e: ssh_problem(e.address, e.port, retry_for=_RELOAD), endpoints))


def run(
    trial: Trial,
    play_twice: Callable[[Trial, Cluster, CommandRecord], list[str]] = _play_twice,
    last_check: Callable[[], None] | None = None,
) -> str:
    """Run all stages, and return what has passed. Raises ProvisionError if one has failed."""
    with (
        tempfile.TemporaryDirectory(prefix="provision-test-") as folder,
        reporting(trial) as record,
        ExitStack() as stack,
    ):
        groups, names = Path(folder, "groups.yml"), trial.options.groups
        if trial.play.playbooks:
            subject, given = trial.play.playbooks[0], trial.play.environment
            trial = trial.playing(environment=with_requirements(subject, given, Path(folder)))
            trial = _with_role(trial, Path(folder))
            _write_groups(groups, names, ())
            check_syntax(trial.playing(sources=(str(groups),)))
        # Each stage may start Ansible's inventory plugins, which need the project's collections.
        stack.enter_context(trial.play.environment.exported())

        cluster = create_cluster(trial)
        stack.enter_context(guarded(trial, cluster))
        inventory = str(cluster.store.inventory)
        environment = trial.play.environment.adding({"ANSIBLE_INVENTORY": inventory})
        _write_groups(groups, names, cluster.as_machines().declaration.names)
        sources = (inventory, str(groups)) if names else (inventory,)
        trial = trial.playing(sources=sources, environment=trial.isolated(environment))

        changes = play_twice(trial, cluster, record) if trial.play.playbooks else []
        # The tests also run after a change, so that one run shows both kinds of mistakes.
        is_plain = trial.options.up.no_install or not cluster.nodes
        failed = _verify(trial, record, is_plain=is_plain)
        checks, own_checks = Checks(), Checks()
        checks.add_tests(record.checks)
        own_tests = [c for c in record.checks if is_plain or isinstance(c, OwnTestRecord)]
        own_checks.add_tests(own_tests)
        conclude(trial, changes, failed, own_checks.problem() if trial.needs_checks else None)
        if last_check:
            last_check()
        if trial.request.tests and not is_plain:
            return f"{checks.summary()}; {own_summary(test.outcome for test in own_tests)}"
        return checks.summary()


def create_cluster(trial: Trial) -> Cluster:
    """Create or update the cluster, and bootstrap it unless its nodes are plain."""
    options, invocation = trial.options.up, trial.invocation
    cluster = up(options, invocation).cluster
    if cluster.nodes and not options.no_install:
        with calling(Caller(open_output=invocation.open_output)):
            bootstrap(
                invocation.workspace,
                invocation.cluster,
                project=invocation.project({}),
                variables=cluster_extra_vars(options.extra_vars),
            )
    return cluster


def guarded(trial: Trial, cluster: Cluster) -> AbstractContextManager[None]:
    """Keep this process and its programs from the project's real servers."""
    servers = trial.request.real_servers
    return controller.kept_from(
        cluster, real_servers.apart_from(cluster, servers) if servers else None
    )


@contextmanager
def reporting(trial: Trial) -> Iterator[CommandRecord]:
    """Show the trial's notes, and replace the reports of an earlier one."""
    for note in trial.notes:
        inform(Notice.note(note))
    for name in _REPORTS:
        prepare(trial.reports / name)
    remove_reports(trial.reports)
    title = f"provision {trial.request.command} {trial.title}".strip()
    with report.html(trial.reports / "test.html", title) as record:
        trial.invocation.record_in(record)
        record.cluster = trial.invocation.cluster
        try:
            yield record
            record.exit_code = 0
        except ProvisionError as error:
            if isinstance(error, DataError):  # `provision play` exits with 1 for a missing role.
                error.exit_code = _EXIT_INVALID
            may_need_tasks = error.exit_code in (EXIT_FAILED, _EXIT_CHANGED) and record.runs
            if may_need_tasks and may_have_skipped_tasks(trial, record):
                hint = "add --run-notest to run the skipped tasks tagged notest or molecule-notest"
                error.hint = f"{error.hint}; or {hint}" if error.hint else hint
            record.error, record.exit_code = error.render(), error.exit_code
            raise
        finally:
            record.ended = time.time()


def remove_reports(folder: Path) -> None:
    """Remove those of an earlier trial, because a stage that does not run must not seem to pass."""
    for name in _REPORTS:
        for file in (folder / name, *folder.glob(f"turn-*/{name}")):
            file.unlink(missing_ok=True)
    for file in folder.glob("*.xml"):
        if _SCENARIO_REPORT.fullmatch(file.stem):
            file.unlink()


def with_requirements(subject: Path, environment: Environment, folder: Path) -> Environment:
    """Install what a playbook's checkout and its project require, and return where to find that."""
    checkout = Checkout.around(subject)
    files = requirement_files(checkout.folders)
    if checkout.folders:
        configured = read_settings(environment.complete, warn=False)
        installed = checkout.install(files, configured)
        environment = environment.adding(checkout.search_paths(folder, installed, configured))
    configured = read_settings(environment.complete, warn=False)
    paths = requirements.of_project(subject, configured, files)
    return environment.adding(paths)


def check_syntax(trial: Trial) -> None:
    """Raise an error with the same exit code for every mistake, unlike ansible-playbook."""
    code = trial.runner.check(trial.play)
    require_success(_EXIT_INVALID if code == 1 else code, f"{trial.title} is not valid")


def _with_role(trial: Trial, folder: Path) -> Trial:
    """Return a trial with a playbook in place of a role's folder."""
    (role, *others), environment = trial.play.playbooks, trial.play.environment
    if not role.is_dir():
        return trial
    folders = (role.resolve().parent, *read_settings(environment.complete, warn=False).roles_path)
    environment = environment.adding({"ANSIBLE_ROLES_PATH": os.pathsep.join(map(str, folders))})
    return trial.playing(playbooks=(write_playbook(role, folder), *others), environment=environment)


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


def _skipping(trial: Trial, *tags: str) -> PlayRequest:
    defaults = [*(() if trial.runs_notest else _SKIPPED_TAGS), *tags]
    skipped = [*trial.skipped_tags, *(defaults if trial.has_default_tags else ())]
    return replace(trial.play, skip_tags=(*skipped, *trial.play.skip_tags))


def may_have_skipped_tasks(trial: Trial, record: CommandRecord) -> bool:
    """Return whether the playbooks or their roles have a tag that the test skips.

    Neither runner reports the tasks that tags leave out, so this searches the YAML files around
    the playbooks and around the tasks that ran.
    """
    if trial.runs_notest:
        return False
    places = [Location.parse(task.location) for run in record.runs for task in tasks_of(run)]
    paths = [*trial.options.play.playbooks, *(Path(place.file) for place in places if place)]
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
    recorder: PlaybookRun,
    nodes: Sequence[str] | None,
    junit: str = "play.xml",
) -> None:
    """Run a playbook. It must have a task for one of the ``nodes``, unless they are None."""
    announce(f"Running {trial.title}")
    try:
        code = trial.runner.play(_skipping(trial), recorder)
    finally:
        recorder.before_report()
        write_file(trial.reports / junit, junit_xml(recorder))
    if code and trial.options.uses_ansible:
        _annotate(trial, recorder)
    elif nodes is None and code == _EXIT_NO_HOSTS:
        return
    cause = f": no host matches {', '.join(recorder.unmatched)}" if code == _EXIT_NO_HOSTS else ""
    require_success(code, f"{trial.title} failed{cause}", recorder)
    tasks = [t for t in tasks_of(recorder) if any(o.host in (nodes or ()) for o in t.outcomes)]
    work = [t for t in tasks if t.module not in NO_WORK]
    # ansible-playbook counts a run that has tested nothing as a success.
    if work and all(o.status is Status.SKIPPED for task in work for o in task.outcomes):
        message = f"{trial.title} has skipped every task"
        if trial.needs_nodes and not trial.play.check:
            hint = "set the variables that its conditions need, or choose another --release"
            raise failure(message, EXIT_FAILED, hint)
        inform(Notice.warning(message))
    if trial.needs_nodes and nodes and not work:
        raise failure(
            f"{trial.title} ran no task on a node",
            EXIT_FAILED,
            "check the tags, and that each role's name leads to a folder with tasks/main.yml"
            if tasks
            else "add --group NAME for each group in the playbook's `hosts`",
        )


def play_again(
    trial: Trial,
    recorder: PlaybookRun,
    junit: str = "idempotence.xml",
    excuses: Callable[[TaskRecord, str], bool] = lambda task, host: False,
) -> list[str]:
    """Run the playbook for the second time, and return a line per task that changed something.

    Parameters:
        excuses: returns whether a task may change a host.
    """
    announce(f"Running {trial.title} again, which must change nothing")
    code = trial.runner.play(_skipping(trial, "molecule-idempotence-notest"), recorder)
    recorder.before_report()
    if not code:  # For the reports, each change is a failure.
        for task in tasks_of(recorder):
            task.outcomes = [
                replace(outcome, status=Status.FAILED, message=_NOT_IDEMPOTENT, ignored=False)
                if recorder.is_change(outcome) and not excuses(task, outcome.host)
                else outcome
                for outcome in task.outcomes
            ]
    write_file(trial.reports / junit, junit_xml(recorder))
    if not code or trial.options.uses_ansible:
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


def _verify(trial: Trial, record: CommandRecord, *, is_plain: bool) -> list[CheckRecord]:
    """Run the cluster's checks and the user's tests, and return those that failed."""
    tests = trial.request.tests
    if (is_plain and not tests) or not trial.runs_checks:
        return []
    announce(f"Running {', '.join(map(str, tests)) or 'the checks of the cluster'}")
    request = VerifyRequest(
        paths=tuple(map(str, tests)),
        keyword=" and ".join(f"not {name}" for name in trial.excused_checks) or None,
        junit=trial.reports / "verify.xml",
        groups=trial.options.groups,
        no_builtin=is_plain,
        environment=trial.play.environment,
    )
    code = verify(request, trial.invocation).exit_code
    if code == EXIT_ABORTED:
        raise KeyboardInterrupt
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
