"""Show what the runner does: output on the terminal, and reports in files.

Everything here subscribes to the runner's events. ``console`` and ``command_output`` write to the
terminal. The functions below are context managers for reports. Each returns a subscriber and
writes the file when its block ends, even if the run was interrupted.
"""

import os
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

from provision import workflow_commands
from provision.errors import ProvisionError
from provision.printing import echo
from provision.runner.events import Subscriber
lazy from provision.report.ci_reports import Problems, junit_xml
lazy from provision.report.files import prepare, write_file
lazy from provision.report.html_page import page
lazy from provision.report.json_reports import EventLog
lazy from provision.report.profile import Profile
lazy from provision.report.record import CommandRecord, Recorder


@contextmanager
def junit(path: Path) -> Iterator[Subscriber]:
    """Write JUnit XML. Raises ProvisionError if the file cannot be written."""
    prepare(path)
    recorder = Recorder()
    try:
        yield recorder
    finally:
        write_file(path, junit_xml(recorder))


@contextmanager
def html(path: Path, title: str = "provision") -> Iterator[CommandRecord]:
    """Write a web page about a command.

    Parameters:
        title: the command, such as ``provision up``.

    Raises:
        ProvisionError: the file cannot be written.
    """
    prepare(path)
    record = CommandRecord(title)
    try:
        yield record
    finally:
        write_file(path, page(record))


@contextmanager
def problems(code_quality: Path | None) -> Iterator[Problems]:
    """Report the lines of playbooks that failed, including an error that ends the block.

    On GitHub Actions, print annotations. ``code_quality`` is the path of GitLab's report.

    Raises:
        ProvisionError: the report cannot be written.
    """
    if code_quality is not None:
        prepare(code_quality)
    folders = (os.environ.get(name) for name in ("GITHUB_WORKSPACE", "CI_PROJECT_DIR"))
    report = Problems(root=next(filter(None, folders), "."))
    try:
        yield report
    except ProvisionError as error:
        report.add_error(error)
        raise
    finally:
        if os.environ.get("GITHUB_ACTIONS"):
            workflow_commands.send(report.github_commands())
        if code_quality is not None:
            write_file(code_quality, report.code_quality())


@contextmanager
def json_lines(path: Path) -> Iterator[Subscriber]:
    """Write one JSON object per event. Raises ProvisionError if the file cannot be written."""
    with closing(EventLog(path)) as log:
        yield log


@contextmanager
def profile(path: Path | None) -> Iterator[Subscriber]:
    """Print how long tasks took, and write a trace or timeline if there is a path.

    Raises:
        ProvisionError: the file cannot be written.
    """
    with closing(Profile(echo, path)) as report:
        yield report
