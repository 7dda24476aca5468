"""Play the playbook of `provision test` with provision's runner or with ansible-playbook."""

from __future__ import annotations

import io
import json
import os
import re
import shutil
import sys
import tempfile
import time
from collections.abc import Mapping, Sequence
from contextlib import redirect_stdout
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any
from xml.etree import ElementTree as ET

import click

from provision import processes
from provision.cli import play
from provision.cli.ansible_cfg import read_settings
from provision.cli.context import Settings
from provision.errors import EXIT_ABORTED, UsageError
from provision.inventory.vault import Vault
from provision.report.record import Outcome, PlayRecord, Recorder, TaskRecord
from provision.runner.events import Status
from provision.testing.tools import Runner

ANSIBLE = "ansible-playbook"


def named(name: str, common: Settings, code_quality: Path) -> Runner:
    """Return the runner for a value of --runner. Raises UsageError if it cannot be used."""
    return AnsibleRunner(common) if name == ANSIBLE else OwnRunner(common, code_quality.absolute())


def invoke(common: Settings, command: click.Command, arguments: Sequence[str]) -> int:
    """Run another command of provision, and return its exit code."""
    with command.make_context(f"provision {command.name}", list(arguments), obj=common) as ctx:
        code = int(command.invoke(ctx) or 0)
    if code == EXIT_ABORTED:
        raise KeyboardInterrupt
    return code


@dataclass(frozen=True, slots=True)
class OwnRunner:
    """Runs `provision play` in this process."""

    common: Settings
    code_quality: Path

    def check(self, arguments: Sequence[str]) -> int:
        with redirect_stdout(io.StringIO()):  # Errors and warnings are on stderr.
            return self.play(["--syntax-check", *arguments], Recorder())

    def play(self, arguments: Sequence[str], recorder: Recorder) -> int:
        common = replace(self.common, record=None, subscribers=[recorder])
        common.workspace = self.common.workspace
        return invoke(common, play.command, [f"--code-quality={self.code_quality}", *arguments])


@dataclass(frozen=True, slots=True)
class AnsibleRunner:
    """Runs ansible-playbook, and reads the results from the report of its callback ``junit``."""

    common: Settings

    def __post_init__(self) -> None:
        if shutil.which(ANSIBLE) is None:
            raise UsageError(
                f"{ANSIBLE} is not on the PATH",
                hint="install it with `pipx install --include-deps ansible`, or omit --runner",
            )
        if self.common.passwords.password or self.common.passwords.become_password:
            raise UsageError(
                f"{ANSIBLE} does not get this command's SSH and sudo passwords",
                hint="name their files in ANSIBLE_CONNECTION_PASSWORD_FILE and "
                "ANSIBLE_BECOME_PASSWORD_FILE",
            )

    def check(self, arguments: Sequence[str]) -> int:
        with tempfile.TemporaryFile("w+", errors="replace") as output:
            code = self._run(["--syntax-check", *arguments], {}, stdout=output, stderr=output)
            if code:
                output.seek(0)
                click.echo(output.read(), err=True, nl=False)
        return code

    def play(self, arguments: Sequence[str], recorder: Recorder) -> int:
        configured = read_settings(os.environ, warn=False)
        callbacks = [*configured.get("callbacks_enabled", ()), "ansible.builtin.junit"]
        with tempfile.TemporaryDirectory(prefix="provision-test-") as folder:
            code = self._run(
                ["-v"] * self.common.verbosity + list(arguments),
                {
                    "ANSIBLE_CALLBACKS_ENABLED": ",".join(callbacks),
                    "JUNIT_OUTPUT_DIR": folder,
                    "JUNIT_HIDE_TASK_ARGUMENTS": "true",
                    "JUNIT_FAIL_ON_CHANGE": "false",
                    "JUNIT_FAIL_ON_IGNORE": "false",
                    "JUNIT_INCLUDE_SETUP_TASKS_IN_REPORT": "true",
                    "JUNIT_TASK_CLASS": "false",
                    "JUNIT_TASK_RELATIVE_PATH": "",
                    "JUNIT_TEST_CASE_PREFIX": "",
                },
            )
            for report in sorted(Path(folder).glob("*.xml")):
                # Only ansible-playbook writes to this private folder.
                suites = ET.parse(report).iter("testsuite")  # nosec B314
                recorder.plays += [_play(suite, is_rescued=not code) for suite in suites]
        return code

    def _run(self, arguments: Sequence[str], variables: Mapping[str, str], **streams: Any) -> int:
        vault = self.common.passwords.vault or Vault({})
        color = {"ANSIBLE_NOCOLOR": "1"} if self.common.color is False else {}
        sys.stdout.flush()
        with vault.as_files() as files:
            vault_ids = [f"--vault-id={name}@/dev/fd/{file}" for name, file in files.items()]
            code = processes.run(
                [ANSIBLE, *vault_ids, *arguments],
                env={**os.environ, **color, **variables},
                pass_fds=list(files.values()),
                stdin=processes.INHERIT,
                grace=10,
                **streams,
            ).returncode
        if code == EXIT_ABORTED:
            raise KeyboardInterrupt
        return code if code >= 0 else 1


def _play(suite: ET.Element, *, is_rescued: bool) -> PlayRecord:
    """Return the tasks of a JUnit suite. The report does not say which failures were rescued."""
    played = PlayRecord(suite.get("name", ""), time.time())
    numbers: dict[tuple[str, str], int] = {}
    for case in suite.iter("testcase"):
        match = re.fullmatch(r"\[(.+?)\] (.*)", case.get("name", ""), re.DOTALL)
        if match is None or match[1] == "include":
            continue
        name, location = match[2], case.get("classname", "")
        number = numbers.setdefault((name, location), len(numbers))
        task = played.tasks.setdefault(number, TaskRecord(name, "", played.began, location))
        outcome = Outcome(match[1], Status.OK, time.time(), float(case.get("time", "0")))
        if failures := [*case.iter("failure"), *case.iter("error")]:
            outcome.status, outcome.rescued = Status.FAILED, is_rescued
            outcome.message = failures[0].get("message", "")
        elif case.find("skipped") is not None:
            outcome.status = Status.SKIPPED
        elif json.loads(case.findtext("system-out") or "{}").get("changed"):
            outcome.status = Status.CHANGED
        task.outcomes.append(outcome)
    return played
