"""Show the events of `play` according to Ansible's settings."""

import datetime as dt
import getpass
import io
import os
import sys
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Any, BinaryIO

from provision.errors import UsageError
from provision.invocation.invocation import Invocation
from provision.printing import echo
lazy from provision.invocation.ansible_cfg import AnsibleSettings
lazy from provision.report.callback_plugins import find_callbacks
lazy from provision.report.console import make_console
lazy from provision.report.json_reports import JsonDocument
lazy from provision.report.narration import Display
lazy from provision.runner.events import Event, Subscriber
lazy from provision.templating.plugins import PLUGINS

_FORMATS = ("json", "yaml")
_OWN_CALLBACKS = ("default", "json", "yaml")


@contextmanager
def configured_console(common: Invocation, arguments: Mapping[str, Any]) -> Iterator[Subscriber]:
    """Show playbook events according to Ansible's settings, and pass them to callback plugins.

    Parameters:
        arguments: the command line as plugins see it.

    Raises:
        UsageError: a setting is not valid, or the log file cannot be written.
    """
    configured = common.ansible
    with _console(common, configured) as console:
        stdout = configured.get("stdout_callback", "default")
        stdout = "" if stdout.rpartition(".")[2] in _OWN_CALLBACKS else stdout
        enabled = configured.get("callbacks_enabled", ())
        if not (stdout or enabled or PLUGINS.folders("callback")):
            yield console
            return
        yield find_callbacks(console, enabled, stdout, arguments) or console


@contextmanager
def _console(common: Invocation, configured: AnsibleSettings) -> Iterator[Subscriber]:

    callback = configured.get("stdout_callback", "default").rpartition(".")[2]
    if callback == "json":
        custom_stats = configured.get("show_custom_stats", False)
        yield JsonDocument(
            sys.stdout,
            sys.stderr,
            custom_stats=custom_stats,
            deprecations=configured.get("deprecation_warnings", True),
        )
        return
    result_format = configured.get("callback_result_format", "json")
    if result_format not in _FORMATS:
        raise UsageError(f"callback_result_format is '{result_format}', not json or yaml")
    display = Display(
        result_format="yaml" if callback == "yaml" else result_format,
        pretty=configured.get("callback_format_pretty"),
        ok_hosts=configured.get("display_ok_hosts", True),
        skipped_hosts=configured.get("display_skipped_hosts", True),
        failed_stderr=configured.get("display_failed_stderr", False),
        custom_stats=configured.get("show_custom_stats", True),
        trace=configured.get("debug", False),
        deprecations=configured.get("deprecation_warnings", True),
    )
    color = common.color
    if color is None and (configured.get("nocolor") or configured.get("force_color")):
        color = not configured.get("nocolor")
    console = make_console(
        sys.stdout, errors=sys.stderr, color=color, verbosity=common.verbosity, display=display
    )
    if common.verbosity and configured.file:
        echo(f"Using {configured.file} as config file")
    try:
        if not configured.get("log_path"):
            yield console
            return
        with _Log(_open_log(configured.get("log_path")), encoding="utf-8") as stream:
            verbosity = max(common.verbosity, configured.get("log_verbosity", 0))
            log = make_console(stream, color=False, verbosity=verbosity, display=display)

            def show_and_log(event: Event) -> None:
                console(event)
                log(event)

            try:
                yield show_and_log
            finally:
                log.close()
    finally:
        console.close()


class _Log(io.TextIOWrapper):
    """A log file that prefixes each message in the same format as Ansible's log."""

    def write(self, text: str) -> int:
        if not text.strip():
            return 0
        now = dt.datetime.now().isoformat(" ", "milliseconds").replace(".", ",")  # noqa: DTZ005
        level = "WARNING" if text.startswith("[WARNING]") else "INFO"
        start = f"{now} p={os.getpid()} u={getpass.getuser()} n=ansible {level}| "
        return super().write(start + text)


def _open_log(path: str) -> BinaryIO:
    """Open a file for appending. Only its owner can read a new file."""
    try:
        return os.fdopen(os.open(path, os.O_APPEND | os.O_CREAT | os.O_WRONLY, 0o600), "ab")
    except OSError as error:
        raise UsageError(f"cannot write the log {path}: {error.strerror}") from None
