"""Connect pytest and testinfra to a cluster: fixtures, parallel checks, and results."""

import os
import re
import sys
from collections import Counter
from collections.abc import Callable, Generator, Mapping, Sequence
from concurrent.futures import Future
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from provision.access.consul_tokens import ConsulTokens
from provision.access.view import ClusterView, Finding, Node
from provision.errors import ProvisionError
from provision.notices import Notice
from provision.terminal import clean
from provision.verify.backend import NodeBackend
from provision.verify.checks.base import Check
from provision.verify.failures import shown_path
from provision.verify.hosts import NodeInventory, explain_comparison
from provision.verify.modules import NodeHost
from provision.verify.parallel import ParallelChecks, host_of, run_node_tests
from provision.verify.results import (
    SUITE,
    CheckResult,
    area_of,
    result_of_import,
    result_of_stop,
    result_of_test,
    with_teardown,
)
from provision.verify.stops import forget_modules
lazy from provision.inventory import Inventory

CLEANUP_TIMEOUT = 15.0
"""Seconds to wait for checks to clean up after an interruption."""


@dataclass(frozen=True, slots=True)
class Plan:
    """The value of the fixture ``plan``.

    Parameters:
        cluster: the cluster's name.
        ssh_config: the file with which `ssh -F` reaches each node by its name.
        consul: the ACL tokens; None if Consul runs without TLS and ACLs.
    """

    cluster: str
    nodes: Sequence[Node]
    ssh_config: Path
    consul: ConsulTokens | None = None


_VIEW = pytest.StashKey[ClusterView]()
_CHECKS = pytest.StashKey[ParallelChecks]()
_PLAN = pytest.StashKey[Plan]()


@pytest.fixture(scope="module")
def host(request: pytest.FixtureRequest) -> Any:
    """Return testinfra's host. A test that uses this fixture runs once per node."""
    return request.param


@pytest.fixture(scope="session")
def cluster(pytestconfig: pytest.Config) -> ClusterView:
    """Return the declared nodes and access to them, for tests across nodes."""
    return pytestconfig.stash[_VIEW]


@pytest.fixture(scope="session")
def checks(pytestconfig: pytest.Config) -> ParallelChecks:
    """Return the checks of the whole cluster, which are already running."""
    return pytestconfig.stash[_CHECKS]


@pytest.fixture(scope="session")
def plan(pytestconfig: pytest.Config) -> Plan:
    """Return the cluster's name, its nodes, its ssh_config and Consul's tokens."""
    return pytestconfig.stash[_PLAN]


@pytest.fixture(scope="module")
def _testinfra_host(host: Any) -> Any:
    """Return the host under the name that testinfra's own plugin offers, too."""
    return host


@pytest.hookimpl(tryfirst=True)
def pytest_assertrepr_compare(op: str, left: object, right: object) -> list[str] | None:
    """Replace pytest's comparison of a node's variables, which would show secrets."""
    return explain_comparison(op, left, right)


def _is_substitute(item: pytest.Item) -> bool:
    return item.path.parent == SUITE and item.name == "test_formed"


class VerifyPlugin:
    """A pytest plugin that runs the suite against one cluster. Its fixtures are in this module.

    Parameters:
        settle, prepare: see ParallelChecks.
        started: called with the number of checks per area before they run.
        report: called with each result.
        tracebacks: put whole tracebacks into messages, not only the failed line.
        plan: the value of the fixture ``plan``; by default, it has no name and no SSH settings.
        inventory: loads the inventory, for ``testinfra_hosts`` and the nodes' variables.
        hosts: the values of ``host`` in the project's tests, if they differ from the nodes.

    Attributes:
        own_results: the results of the project's tests, which are in ``results`` too.
        interrupted: whether Ctrl-C was pressed.
        not_found: the ``FILE::TEST`` arguments that name no test.
        skipped_files: the files and folders that are skipped as a whole, with their results.
        notices: the warnings about test files.
    """

    def __init__(
        self,
        view: ClusterView,
        settle: float,
        prepare: Callable[[], list[Finding]],
        started: Callable[[Mapping[str, int]], None],
        report: Callable[[CheckResult], None],
        *,
        tracebacks: bool = False,
        plan: Plan | None = None,
        inventory: Callable[[], Inventory] | None = None,
        hosts: ClusterView | None = None,
    ) -> None:
        self._view = view
        self._plan = plan or Plan("", view.nodes, Path(os.devnull), view.consul)
        self._checks = ParallelChecks(view, settle, prepare)
        self._started = started
        self._report = report
        self._tracebacks = tracebacks
        self._inventory = NodeInventory([node.name for node in (hosts or view).nodes], inventory)
        self._nodes = self._hosts_of(view)
        self._hosts = self._hosts_of(hosts) if hosts else self._nodes
        self._node_tests: dict[pytest.Item, Future[None]] = {}
        self.results: list[CheckResult] = []
        self.own_results: list[CheckResult] = []
        self.interrupted = False
        self.not_found: list[str] = []
        self.skipped_files: dict[Path, CheckResult] = {}
        self._own_files: set[str] = set()
        self._pending: CheckResult | None = None
        self._is_pending_own = False
        self.notices: list[Notice] = []

    def _hosts_of(self, view: ClusterView) -> dict[str, NodeHost]:
        ssh_config, variables = self._plan.ssh_config, self._inventory.variables
        backends = (NodeBackend(node.name, view, ssh_config, variables) for node in view.nodes)
        return {backend.hostname: NodeHost(backend) for backend in backends}

    @pytest.hookimpl(wrapper=True)
    def pytest_collection(self) -> Generator[None, Any, Any]:
        """Keep pytest from printing its own error about arguments that lead to no test."""
        try:
            return (yield)
        except pytest.UsageError as error:
            matches = [
                re.match("(?:not found:|found no collectors for) (.*)", a) for a in error.args
            ]
            if not any(matches):
                raise
            self.not_found = [match[1] for match in matches if match]
            return True

    def pytest_configure(self, config: pytest.Config) -> None:
        config.stash[_VIEW], config.stash[_CHECKS] = self._view, self._checks
        config.stash[_PLAN] = self._plan

    def pytest_generate_tests(self, metafunc: pytest.Metafunc) -> None:
        if "host" in metafunc.fixturenames:
            is_builtin = metafunc.definition.path.parent == SUITE
            names = list(self._nodes) if is_builtin else self._nodes_of(metafunc)
            hosts = [(self._nodes if is_builtin else self._hosts)[name] for name in names]
            metafunc.parametrize("host", hosts, ids=names, indirect=True, scope="module")
        if metafunc.definition.path.parent == SUITE and "check" in metafunc.fixturenames:
            checks = metafunc.module.cluster_checks(self._view)
            metafunc.parametrize("check", checks, ids=[check.name for check in checks])

    def _nodes_of(self, metafunc: pytest.Metafunc) -> list[str]:
        """Return the nodes on which the tests of a file run."""
        selection = getattr(metafunc.module, "testinfra_hosts", None)
        if selection is None:
            return list(self._hosts)
        try:
            return self._inventory.select(selection, partial(self._warn, metafunc.definition))
        except ProvisionError as error:
            hint = f"; {error.hint}" if error.hint else ""
            reason = f"cannot select the nodes of testinfra_hosts: {error.message}{hint}"
        pytest.fail(reason, pytrace=False)

    def _warn(self, node: pytest.Item | pytest.Collector, text: str) -> None:
        """Warn once about a file, after the collection or in pytest's own summary."""
        warning = Notice.warning(clean(f"{shown_path(node.path)}: {text}"))
        if warning not in self.notices:
            self.notices.append(warning)
            if node.config.pluginmanager.has_plugin("warnings"):
                node.warn(pytest.PytestWarning(text))

    def pytest_collection_finish(self) -> None:
        sys.stderr.writelines(f"{warning}\n" for warning in self.notices)

    @pytest.hookimpl(wrapper=True, tryfirst=True)
    def pytest_collection_modifyitems(self, items: list[pytest.Item]) -> Generator[None, Any, Any]:
        """Replace the selected checks of a part that was never formed with its ``test_formed``."""
        substitutes = {item.path: item for item in items if _is_substitute(item)}
        unformed = {SUITE / f"test_{part}.py" for part in self._view.unformed}
        items[:] = [item for item in items if item.path in unformed or not _is_substitute(item)]
        result = yield  # pytest applies -k
        items[:] = dict.fromkeys(
            substitutes[item.path] if item.path in unformed else item for item in items
        )
        return result

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtestloop(self, session: pytest.Session) -> None:
        """Start all checks in parallel, unless a file cannot be imported."""
        if session.testsfailed:
            return
        skipped = self.skipped_files.values()
        self._started(Counter([*map(area_of, session.items), *(file.area for file in skipped)]))
        for result in skipped:
            self._add(result)
        parameters = [getattr(item, "callspec", None) for item in session.items]
        checks = [spec.params.get("check") for spec in parameters if spec]
        self._checks.start(check for check in checks if isinstance(check, Check))
        # Users' own tests run in pytest's thread, because they may not be thread-safe.
        self._node_tests = run_node_tests(
            [
                item
                for item in session.items
                if isinstance(item, pytest.Function) and item.path.parent == SUITE and host_of(item)
            ],
            self._checks.shared_view,
        )

    @pytest.hookimpl(tryfirst=True)
    def pytest_pyfunc_call(self, pyfuncitem: pytest.Function) -> bool | None:
        """Return the outcome of a test that runs in another thread; leave others to pytest."""
        outcome = self._node_tests.get(pyfuncitem)
        if outcome is None:
            return None
        outcome.result()
        return True

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_makereport(
        self, item: pytest.Item, call: pytest.CallInfo[None]
    ) -> Generator[None, Any, Any]:
        report = yield
        if report.when == "call" or report.outcome != "passed":
            error = call.excinfo.value if call.excinfo else None
            result = result_of_test(item, report, tracebacks=self._tracebacks, error=error)
            self._pending = with_teardown(self._pending, result) if self._pending else result
            self._is_pending_own = item.path.parent != SUITE
        # A test has one result, as announced to ``started``, so it must wait for the teardown.
        if report.when == "teardown":
            self._add_pending()
        return report

    # With tryfirst, pytest has stopped capturing the output when the result is printed.
    @pytest.hookimpl(wrapper=True, tryfirst=True)
    def pytest_make_collect_report(self, collector: pytest.Collector) -> Generator[None, Any, Any]:
        if isinstance(collector, pytest.Module) and collector.path.parent != SUITE:
            self._own_files.add(str(collector.path))
        report = yield
        if isinstance(collector, pytest.Directory) and report.outcome != "passed":
            self._own_files.add(str(collector.path / "conftest.py"))
        if report.outcome == "failed":
            call = getattr(report, "call", None)
            error = call.excinfo.value if call and call.excinfo else None
            self._add(result_of_import(collector, report, tracebacks=self._tracebacks, error=error))
        elif report.outcome == "skipped":
            self._warn(collector, f"skipped: {report.longrepr[2].removeprefix('Skipped: ')}")
            result = CheckResult(area_of(collector), "import", "", "skipped", "", 0.0)
            self.skipped_files[collector.path] = result
        return report

    def add_stop(self, error: BaseException) -> None:
        """Report the exception that ended the run early as a failed check."""
        self._add_pending()
        self._add(result_of_stop(error, tracebacks=self._tracebacks))

    def _add_pending(self) -> None:
        result, self._pending = self._pending, None
        if result:
            self._add(result, is_own=self._is_pending_own)

    def _add(self, result: CheckResult, *, is_own: bool = True) -> None:
        if is_own:
            self.own_results.append(result)
        self.results.append(result)
        self._report(result)

    def pytest_keyboard_interrupt(self, excinfo: pytest.ExceptionInfo[BaseException]) -> None:
        # pytest also calls this for files that cannot be imported.
        self.interrupted = excinfo.type is KeyboardInterrupt

    def pytest_sessionfinish(self) -> None:
        self._checks.stop(CLEANUP_TIMEOUT)
        self._add_pending()
        # A program may verify again, after the user has edited the tests.
        forget_modules(self._own_files)
