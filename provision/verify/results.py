"""Describe the result of a check, from what pytest reports about its test."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

import pytest

from provision.errors import Unreachable
from provision.verify.checks.base import Check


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


def result_of_test(
    item: pytest.Item, report: pytest.TestReport, *, tracebacks: bool
) -> CheckResult:
    """Return the result of a test.

    Parameters:
        tracebacks: put whole tracebacks into the message, not only the failed line.
    """
    callspec = getattr(item, "callspec", None)
    parameters = callspec.params if callspec else {}
    host, check = parameters.get("host"), parameters.get("check")
    name = getattr(item, "originalname", item.name).removeprefix("test_").replace("_", " ")
    if isinstance(check, Check):
        name = check.name.partition(".")[2]
    return CheckResult(
        area=area_of(item),
        name=name,
        node=host.backend.get_hostname() if host else "",
        outcome=report.outcome,
        message=_message(report, tracebacks) if report.outcome == "failed" else "",
        seconds=round(report.duration, 3),
    )


def result_of_import(
    collector: pytest.Collector, report: pytest.CollectReport, *, tracebacks: bool
) -> CheckResult:
    """Return the result of a test file that cannot be imported; see ``result_of_test``."""
    return CheckResult(
        area_of(collector), "import", "", "failed", _message(report, tracebacks), 0.0
    )


def area_of(node: pytest.Item | pytest.Collector) -> str:
    """Return the area that a test or a test file belongs to."""
    return node.path.stem.removeprefix("test_")


def _message(report: pytest.TestReport | pytest.CollectReport, tracebacks: bool) -> str:
    longrepr: Any = report.longrepr
    crash = getattr(longrepr, "reprcrash", None)
    if crash is None or tracebacks:
        return report.longreprtext
    text = str(crash.message)
    if text.startswith(_UNREACHABLE):
        return text.removeprefix(_UNREACHABLE)
    place = f"{crash.path}:{crash.lineno}: "
    if text.startswith(_FAILED):
        # provision's own tests fail with pytrace=False. Such messages need no location.
        is_complete = longrepr.reprtraceback.reprentries[0].style == "value"
        return ("" if is_complete else place) + text.removeprefix(_FAILED)
    return _failed_line(longrepr, text) or place + text


_FAILED = "Failed: "
"""The prefix of the message of pytest.fail."""

_UNREACHABLE = f"{Unreachable.__module__}.{Unreachable.__qualname__}: "
"""The prefix of the message for a node that cannot be reached."""


def _failed_line(longrepr: Any, text: str) -> str:
    """Return the line of the test that failed and the reason; "" if the line is unknown."""
    entry = longrepr.reprtraceback.reprentries[0]
    place = getattr(entry, "reprfileloc", None)
    source = next((line[1:].strip() for line in entry.lines if line.startswith(">")), "")
    if place is None or not source:
        return ""
    reason = text.partition("\n")[0].removeprefix("AssertionError: ")
    reason = reason.partition(" for CommandResult(")[0]
    # For an assert without a message, pytest's reason may only repeat the source line, or contain
    # the representation of an object.
    is_useless = reason in {"assert False", "assert not True", source} or "<" in reason
    return f"{place.path}:{place.lineno}: {source}" + ("" if is_useless else f" ({reason})")
