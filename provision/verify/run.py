"""Run the verification suite against a cluster."""

import json
import os
from collections.abc import Callable, Mapping, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path

import pytest

from provision.access.view import ClusterView, Finding
from provision.errors import UsageError
from provision.notices import Notice
from provision.terminal import clean
from provision.verify import plugin as fixtures
from provision.verify import remedies
from provision.verify.failures import shown_path
from provision.verify.parallel import SETTLE_TIMEOUT as SETTLE_TIMEOUT
from provision.verify.plugin import Plan, VerifyPlugin
from provision.verify.project import ProjectTests
from provision.verify.results import SUITE, CheckResult, findings_of
from provision.verify.stops import Stops
lazy from provision.inventory import Inventory

AREAS = ("machine", "docker", "consul", "swarm")

PYTEST_OPTIONS = (
    # ProjectTests applies the project's configuration, and only to the project's tests.
    f"--rootdir={SUITE}",
    *("-c", os.devnull),
    *("-p", "no:cacheprovider"),
    *("-p", "no:terminal"),
    *("-p", "no:warnings"),
    *("-p", "no:unraisableexception"),  # it would run ten garbage collections
    *("-p", "no:pytest11.testinfra"),  # VerifyPlugin provides `host`
    "--import-mode=importlib",
)


@dataclass(frozen=True, slots=True)
class Verdict:
    """The results of all checks. ``exit_code`` is 0 if none failed, else 2.

    ``own_results`` are those among them that belong to the project's tests. ``notices`` are
    the warnings and notes about those tests, and ``left_out`` is a clause that counts the tests
    which the project's pytest configuration leaves out.
    """

    exit_code: int
    results: Sequence[CheckResult]
    own_results: Sequence[CheckResult] = ()
    notices: Sequence[Notice] = ()
    left_out: str = ""


class _Notices:
    """Collects the warnings and notes of a run, and adds them to pytest's JUnit report.

    Attributes:
        sources: the lists to which other plugins add their notices.
    """

    def __init__(self, *sources: Sequence[Notice]) -> None:
        self.sources = list(sources)

    @property
    def notices(self) -> list[Notice]:
        return [notice.rewritten(clean) for source in self.sources for notice in source]

    @pytest.hookimpl(tryfirst=True)
    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        # pytest offers its writer only to fixtures, and none runs if all files are skipped.
        for plugin in session.config.pluginmanager.get_plugins():
            if add_property := getattr(plugin, "add_global_property", None):
                for notice in self.notices:
                    add_property(notice.severity.value, notice.message)


def verify(
    cluster: str,
    view: ClusterView,
    *,
    areas: Sequence[str] = AREAS,
    settle: float = SETTLE_TIMEOUT,
    prepare: Callable[[], list[Finding]] = list,
    started: Callable[[Mapping[str, int]], None] = lambda sizes: None,
    report: Callable[[CheckResult], None] = lambda result: None,
    keyword: str | None = None,
    junit: Path | None = None,
    json_report: Path | None = None,
    paths: Sequence[Path | str] = (),
    tracebacks: bool = False,
    ssh_config: Path = Path(os.devnull),
    inventory: Callable[[], Inventory] | None = None,
    hosts: ClusterView | None = None,
) -> Verdict:
    """Check a cluster with pytest-testinfra.

    Parameters:
        cluster: the cluster's name, for reports.
        prepare: called before a check that starts containers; returns findings that block it.
        started: called with the number of checks per area before they run.
        report: called with each result.
        keyword: pytest's ``-k`` expression.
        junit, json_report: files to write; their folders are created.
        paths: the user's own test files, folders or ``FILE::TEST``, which get the same fixtures.
        tracebacks: put whole tracebacks into messages.
        ssh_config: the cluster's file for `ssh -F`, which users' tests get as ``plan.ssh_config``.
        inventory: loads the inventory, for ``testinfra_hosts`` and the nodes' variables.
        hosts: the values of ``host`` in the user's own tests, if they differ from the nodes.

    Raises:
        UsageError: no check matches the keyword, a path does not exist, no test in the paths would
            run, or a report cannot be written.
        KeyboardInterrupt: Ctrl-C was pressed; the checks have removed what they created.
    """
    for file in (junit, json_report):
        if file is not None:
            _require_writable(file)
    arguments = _arguments(cluster, areas, keyword, junit, paths)
    plan = Plan(cluster, view.nodes, ssh_config, view.consul)
    plugin = VerifyPlugin(
        view,
        settle,
        prepare,
        started,
        report,
        tracebacks=tracebacks,
        plan=plan,
        inventory=inventory,
        hosts=hosts,
    )
    stops = Stops()
    collected = _Notices(plugin.notices)
    plugins = [plugin, stops, fixtures, collected]
    project = ProjectTests(paths) if paths else None
    if project:
        collected.sources.append(project.notices)
        arguments += project.configuration.arguments()
        # In this order, `plugin` wraps the hooks of `project`, and `stops` those of the imports.
        plugins = [project, *plugins, project.imports]
    try:
        code = pytest.main(arguments, plugins=plugins)
    except (Exception, SystemExit) as error:  # pytest does not guard the hooks that end a session.
        if not paths:
            raise
        stops.note(error)
    if plugin.interrupted:
        raise KeyboardInterrupt
    if stops.error:
        plugin.add_stop(stops.error)
        code = pytest.ExitCode.TESTS_FAILED if paths else pytest.ExitCode.INTERNAL_ERROR
    _require_found(plugin)
    if project and project.refusal and not stops.error:
        raise project.refusal
    if code == pytest.ExitCode.NO_TESTS_COLLECTED and not keyword and plugin.skipped_files:
        code = pytest.ExitCode.OK
    if code == pytest.ExitCode.NO_TESTS_COLLECTED:
        note = (
            ""
            if view.has_consul or not areas
            else " in this cluster, which is declared without Consul"
        )
        raise UsageError(
            f"no check matches -k '{keyword}'{note}",
            hint="run `provision verify -v` to list the names of all checks",
        )
    if code == pytest.ExitCode.USAGE_ERROR:
        raise _refusal(keyword, paths)
    if json_report is not None:
        _write_json(json_report, cluster, plugin.results, collected.notices)
    exit_code, left_out = _EXIT_CODES.get(code, 1), project.left_out if project else ""
    return Verdict(exit_code, plugin.results, plugin.own_results, collected.notices, left_out)


_EXIT_CODES: dict[int, int] = {
    pytest.ExitCode.OK: 0,
    pytest.ExitCode.TESTS_FAILED: 2,
    pytest.ExitCode.INTERRUPTED: 2,  # a test file that cannot be imported
}


def _require_found(plugin: VerifyPlugin) -> None:
    """Raise UsageError if a path leads to no test, unless a failed import explains it."""
    has_failed = any(result.outcome == "failed" for result in plugin.results)
    if plugin.not_found and not has_failed:
        test_file, separator, test = plugin.not_found[0].partition("::")
        if any(map(Path(test_file).is_relative_to, plugin.skipped_files)):
            raise UsageError(
                f"cannot select tests of {shown_path(test_file)}, because the file is skipped",
                hint="remove the reason in the warning above, or leave out the file",
            )
        raise UsageError(
            f"{shown_path(test_file)} has no test" + (f" '{test}'" if separator else "s"),
            hint="name a Python file, a folder, FILE::FUNCTION or FILE::CLASS::METHOD",
        )


def _refusal(keyword: str | None, paths: Sequence[Path | str]) -> UsageError:
    """Return the error for a usage error of pytest, which has printed its own message."""
    tests = ", ".join(map(str, paths)) or "the suite"
    if keyword:
        return UsageError(
            f"pytest cannot run -k {keyword!r} on {tests}",
            hint="use an expression of pytest, such as 'consul and not dns'",
        )
    if os.environ.get("PYTEST_ADDOPTS"):
        return UsageError(
            "pytest refuses its options, which include those in PYTEST_ADDOPTS",
            hint="unset PYTEST_ADDOPTS for this command",
        )
    return UsageError(
        f"pytest refuses to run {tests}", hint="correct the error that pytest has printed above"
    )


def _arguments(
    cluster: str,
    areas: Sequence[str],
    keyword: str | None,
    junit: Path | None,
    paths: Sequence[Path | str],
) -> list[str]:
    arguments = [
        *(str(SUITE / f"test_{area}.py") for area in areas),
        *map(_test_argument, paths),
        *PYTEST_OPTIONS,
    ]
    if not paths:  # only users' own tests may need other plugins, whose import takes time
        arguments.append("--disable-plugin-autoload")
        # Otherwise -k would also match the names of the folders in which provision is installed.
        arguments.append(f"--confcutdir={SUITE}")
    if keyword:
        arguments += ["-k", keyword]
    if junit is not None:
        arguments += [f"--junitxml={junit.resolve()}", "-o", f"junit_suite_name={cluster}"]
    return arguments


def _test_argument(path: Path | str) -> str:
    """Return a path or ``FILE::TEST`` for pytest. Raises UsageError if the file is missing."""
    file, separator, test = str(path).partition("::")
    if not Path(file).exists():
        raise UsageError(f"there is no test file {file}", hint="check the path")
    if separator and Path(file).is_dir():
        raise UsageError(f"{file} is a folder", hint="name a test as FILE::TEST")
    return f"{Path(file).resolve()}{separator}{test}"


def _require_writable(file: Path) -> None:
    """Create the file's folder. Raises UsageError if a report cannot be written there."""
    hint = "use another file"
    try:
        file.parent.mkdir(parents=True, exist_ok=True)
    except OSError as error:
        reason = error.strerror or str(error)
        raise UsageError(f"cannot write {file}: {reason}", hint=hint) from None
    if file.is_dir():
        raise UsageError(f"cannot write {file}: it is a folder", hint=hint)
    if not os.access(file if file.exists() else file.parent, os.W_OK):
        raise UsageError(f"cannot write {file}: permission denied", hint=hint)


def _write_json(
    file: Path, cluster: str, results: Sequence[CheckResult], notices: Sequence[Notice]
) -> None:
    outcomes = [result.outcome for result in results]
    document = {
        "cluster": cluster,
        "passed": outcomes.count("passed"),
        "failed": outcomes.count("failed"),
        "checks": [asdict(result) for result in results],
        "findings": [remedies.document(cluster, *entry) for entry in findings_of(results)],
        "notices": [notice.document() for notice in notices],
    }
    file.write_text(json.dumps(document, indent=2) + "\n", encoding="utf-8")
