"""Reports that CI systems show: JUnit XML, GitHub's annotations and GitLab's code quality."""

import hashlib
import json
import os
import re
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import PurePath
from xml.etree import ElementTree as ET

from provision.errors import Location, ProvisionError
from provision.notices import Severity
from provision.report.record import Outcome, PlayRecord, Recorder, TaskRecord
from provision.report.results import failure_message
from provision.runner.events import Event, HostFinished, Status, TaskStarted
from provision.terminal import clean

# Characters that XML 1.0 does not allow even if escaped: https://www.w3.org/TR/xml/#charsets
_FORBIDDEN_IN_XML = re.compile("[^\t\n\r\u0020-\ud7ff\ue000-\ufffd\U00010000-\U0010ffff]")


def junit_xml(recorder: Recorder) -> str:
    """Return a run as JUnit XML, with a suite per play and a case per host and task.

    The warnings of a play are properties of its suite.

    Format: https://github.com/testmoapp/junitxml
    """
    root = junit_document(recorder)
    ET.indent(root)
    return f'<?xml version="1.0" encoding="utf-8"?>\n{ET.tostring(root, encoding="unicode")}\n'


def junit_document(recorder: Recorder) -> ET.Element:
    """Return the report as an element tree."""
    root = ET.Element("testsuites", name="provision")
    suites = [_suite(play) for play in recorder.plays]
    for name in ("tests", "failures", "errors", "skipped"):
        root.set(name, str(sum(int(suite.get(name, "0")) for suite in suites)))
    root.set("time", f"{sum(float(suite.get('time', '0')) for suite in suites):.3f}")
    root.extend(suites)
    return root


def _suite(play: PlayRecord) -> ET.Element:
    suite = ET.Element("testsuite", name=_text(play.name))
    suite.set("timestamp", datetime.fromtimestamp(play.began, UTC).isoformat(timespec="seconds"))
    cases = [_case(task, outcome) for task in play.tasks.values() for outcome in task.outcomes]
    suite.set("tests", str(len(cases)))
    for name, tag in (("failures", "failure"), ("errors", "error"), ("skipped", "skipped")):
        suite.set(name, str(sum(case.find(tag) is not None for case in cases)))
    suite.set("time", f"{sum(float(case.get('time', '0')) for case in cases):.3f}")
    if play.warnings:
        properties = ET.SubElement(suite, "properties")
        for warning in play.warnings:
            ET.SubElement(properties, "property", name=Severity.WARNING.value, value=_text(warning))
    suite.extend(cases)
    return suite


def _case(task: TaskRecord, outcome: Outcome) -> ET.Element:
    case = ET.Element(
        "testcase",
        name=_text(task.path or task.module),
        classname=_text(outcome.host),
        time=f"{outcome.duration:.3f}",
    )
    if task.location:
        case.set("file", _text(task.location))
    if outcome.failed:
        tag = "error" if outcome.status is Status.UNREACHABLE else "failure"
        failure = ET.SubElement(case, tag, message=_text(outcome.message))
        failure.set("type", outcome.status.value)
        failure.text = _text("\n".join(filter(None, [outcome.message, outcome.details])))
    elif outcome.status is Status.SKIPPED:
        ET.SubElement(case, "skipped", message=_text(outcome.message))
    elif outcome.message:
        reason = "ignored" if outcome.ignored else "rescued"
        output = ET.SubElement(case, "system-out")
        output.text = _text(f"failed, {reason}: {outcome.message}\n{outcome.details}".rstrip())
    return case


def _text(text: str) -> str:
    return _FORBIDDEN_IN_XML.sub("\N{REPLACEMENT CHARACTER}", clean(text))


class Problems:
    """Collects failures with the lines of the playbooks where they happened.

    Parameters:
        root: the folder of the repository. Paths in reports are relative to it.
    """

    def __init__(self, root: str) -> None:
        self._root = root
        self._locations: dict[int, Location] = {}
        self._messages: dict[Location, dict[str, None]] = {}

    def __call__(self, event: Event) -> None:
        if isinstance(event, TaskStarted) and event.location:
            self._locations[event.task_id] = event.location
        elif isinstance(event, HostFinished) and event.task_id in self._locations:
            failed = event.status in (Status.FAILED, Status.UNREACHABLE)
            if failed and not (event.ignored or event.rescued):
                message = f"{event.host}: {failure_message(event.result)}"
                self._add(self._locations[event.task_id], message)

    def add_error(self, error: ProvisionError) -> None:
        """Add an error that ended the run, and the other errors that it carries."""
        for entry in (error, *getattr(error, "others", ())):
            if entry.at:
                self._add(entry.at, entry.message)

    def github_commands(self) -> str:
        """Return workflow commands that annotate the lines.

        Format: https://docs.github.com/actions/reference/workflow-commands-for-github-actions
        """
        return "".join(
            f"::error file={_escape_property(path)},line={location.line or 1}::{_escape(message)}\n"
            for path, location, message in self._problems()
        )

    def code_quality(self) -> str:
        """Return a code quality report.

        Format: https://docs.gitlab.com/ci/testing/code_quality/#code-quality-report-format
        """
        entries = [
            {
                "description": message,
                "check_name": "provision",
                "fingerprint": hashlib.sha256(
                    f"{path}\0{location.line}\0{message}".encode()
                ).hexdigest(),
                "severity": "major",
                "location": {"path": path, "lines": {"begin": location.line or 1}},
            }
            for path, location, message in self._problems()
        ]
        return json.dumps(entries, indent=2) + "\n"

    def _add(self, location: Location, message: str) -> None:
        self._messages.setdefault(location, {})[clean(message)] = None

    def _problems(self) -> Iterator[tuple[str, Location, str]]:
        for location, messages in self._messages.items():
            path = PurePath(os.path.relpath(location.file, self._root)).as_posix()
            yield path, location, "\n".join(messages)


def _escape(text: str) -> str:
    """Escape a message of a workflow command."""
    return text.replace("%", "%25").replace("\r", "%0D").replace("\n", "%0A")


def _escape_property(text: str) -> str:
    return _escape(text).replace(":", "%3A").replace(",", "%2C")
