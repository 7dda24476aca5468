"""Describe the result of a check, from what pytest reports about its test."""

import traceback
from collections.abc import Iterable, Sequence
from dataclasses import astuple, dataclass, replace
from pathlib import Path

import pytest

from provision.access.repairs import READ_LOGS
from provision.access.view import CLUSTER, Finding, NoAnswer
from provision.errors import Location, Unreachable
from provision.terminal import clean
from provision.verify import failures
from provision.verify.checks.base import Check

SUITE = Path(__file__).parent / "suite"


@dataclass(frozen=True, slots=True)
class CheckResult:
    """The result of one check.

    Parameters:
        area: ``machine``, ``docker``, ``consul``, ``swarm``, or the name of a user's test file.
        name: the property that was checked.
        node: the node that was checked; "" for the whole cluster.
        outcome: ``passed``, ``failed`` or ``skipped``.
        message: what is wrong, one line for each finding; "" unless the check failed.
        seconds: how long it took.
    """

    area: str
    name: str
    node: str
    outcome: str
    message: str
    seconds: float


class Failure(CheckResult):
    """A failure of a built-in check, with its findings."""

    findings: Sequence[Finding]

    def __init__(self, result: CheckResult, findings: Sequence[Finding]) -> None:
        super().__init__(*astuple(result))
        vars(self).update(findings=findings)


def findings_of(results: Iterable[CheckResult]) -> list[tuple[str, Finding]]:
    """Return the findings of the built-in checks, each with the name of its check."""
    failures = (result for result in results if isinstance(result, Failure))
    return [(f"{r.area}.{r.name}", finding) for r in failures for finding in r.findings]


class OwnFailure(CheckResult):
    """A failure of a user's own test. Reports get only the fields of CheckResult.

    Attributes:
        test: the test as ``FILE::TEST``, or a note that the run stopped; "" if a file cannot be
            imported.
        at: the line that failed.
        findings: that of a node that cannot be reached.
        output: the end of the message, with the captured output.
    """

    test: str
    at: Location
    findings: Sequence[Finding]
    output: str

    def __init__(
        self,
        result: CheckResult,
        test: str,
        at: Location,
        findings: Sequence[Finding] = (),
        output: str = "",
    ) -> None:
        super().__init__(*astuple(result))
        vars(self).update(test=test, at=at, findings=findings, output=output)

    @property
    def title(self) -> str:
        """Return the node and the test, such as "web-1: tests/test_web.py::test_port"."""
        test = self.test or f"cannot load the tests of {self.at.file}"
        return clean(f"{self.node}: {test}" if self.node else test)


def result_of_test(
    item: pytest.Item,
    report: pytest.TestReport,
    *,
    tracebacks: bool,
    error: BaseException | None = None,
) -> CheckResult:
    """Return the result of a test.

    Parameters:
        tracebacks: put whole tracebacks into the message, not only the failed line.
        error: the exception that made the test fail.
    """
    callspec = getattr(item, "callspec", None)
    parameters = callspec.params if callspec else {}
    host, check = parameters.get("host"), parameters.get("check")
    name = getattr(item, "originalname", item.name).removeprefix("test_").replace("_", " ")
    if isinstance(check, Check):
        name = check.name.partition(".")[2]
    result = CheckResult(
        area=area_of(item),
        name=name,
        node=host.backend.get_hostname() if host is not None and hasattr(host, "backend") else "",
        outcome=report.outcome,
        message="",
        seconds=round(report.duration, 3),
    )
    if report.outcome != "failed":
        return result
    at, reason = failures.describe_test(item, report, error)
    if item.path.parent == SUITE:
        findings = [f.with_remedy(READ_LOGS) for f in _findings(error, result.node, reason)]
        message = report.longreprtext if tracebacks else "\n".join(map(str, findings))
        return Failure(replace(result, message=message), findings)
    if report.when == "teardown":
        reason += "\n  (in the teardown of a fixture)"
    names = [node.name for node in item.listchain() if isinstance(node, pytest.Class)]
    # The title names the node already.
    test = "::".join([failures.shown_path(item.path), *names, item.name])
    test = test.removesuffix(f"[{result.node}]")
    result = replace(result, message=_own_message(reason, report, tracebacks))
    findings = getattr(error, "findings", []) if isinstance(error, Unreachable) else []
    return OwnFailure(result, test, at, findings, "" if tracebacks else _output(report))


def _findings(error: BaseException | None, node: str, reason: str) -> Sequence[Finding]:
    """Return the findings behind the exception of a built-in test."""
    if isinstance(error, NoAnswer):
        return [error.finding]
    return getattr(error, "findings", [Finding(node or CLUSTER, "fails the check", reason)])


def with_teardown(earlier: CheckResult, later: CheckResult) -> CheckResult:
    """Return one result for a test and its teardown, or for its subtests."""
    if later.outcome != "failed":
        return later if earlier.outcome == "skipped" else earlier
    # The later message ends with the captured output of both.
    reasons = [earlier.message.removesuffix(getattr(earlier, "output", "")), later.message]
    first = earlier if earlier.outcome == "failed" else later
    result = replace(
        CheckResult(*astuple(first)),
        message="\n".join(filter(None, reasons)),
        seconds=round(earlier.seconds + later.seconds, 3),
    )
    if isinstance(first, OwnFailure):
        return OwnFailure(
            result, first.test, first.at, first.findings, getattr(later, "output", "")
        )
    return Failure(result, [finding for _, finding in findings_of([earlier, later])])


def result_of_import(
    collector: pytest.Collector,
    report: pytest.CollectReport,
    *,
    tracebacks: bool,
    error: BaseException | None = None,
) -> CheckResult:
    """Return the result of a test file that cannot be imported; see ``result_of_test``."""
    at, reason = Location(failures.shown_path(collector.path)), report.longreprtext
    if error is not None:
        at, reason = failures.describe_import(collector.path, error)
    message = _own_message(reason, report, tracebacks)
    return OwnFailure(CheckResult(area_of(collector), "import", "", "failed", message, 0.0), "", at)


def result_of_stop(error: BaseException, *, tracebacks: bool) -> CheckResult:
    """Return the result for an exception that ended the run early."""
    at, reason = failures.describe_stop(error)
    lines = (
        [reason, "".join(traceback.format_exception(error)).rstrip()] if tracebacks else [reason]
    )
    result = CheckResult("pytest", "run", "", "failed", clean("\n".join(lines)), 0.0)
    return OwnFailure(result, "the tests stopped early", at)


def _own_message(
    reason: str, report: pytest.TestReport | pytest.CollectReport, tracebacks: bool
) -> str:
    if tracebacks:
        output = [f"{title}:\n{text.rstrip()}" for title, text in report.sections]
        return clean("\n".join([reason, report.longreprtext, *output]))
    return clean(reason) + _output(report)


def _output(report: pytest.TestReport | pytest.CollectReport) -> str:
    return clean("\n".join(["", *failures.captured_output(report)]))


def area_of(node: pytest.Item | pytest.Collector) -> str:
    """Return the area that a test or a test file belongs to."""
    return node.path.stem.removeprefix("test_")
