"""Run the steps of a scenario."""

from __future__ import annotations

import os
import re
import shlex
import sys
import tempfile
from collections import Counter
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from itertools import pairwise, starmap
from pathlib import Path
from xml.etree import ElementTree as ET

from provision import processes
from provision.errors import ProvisionError
from provision.installed_ansible import installed_ansible
from provision.report.record import CheckRecord, CommandRecord
from provision.testing import stages
from provision.testing.checkout import ansible_program
from provision.testing.molecule.scenario import Scenario, Step
from provision.testing.tools import RunnerIn, environment

_REPORTS = {
    "converge": "play",
    "idempotence": "idempotence",
    "verify": "verify",
    "testinfra": "verify",
}
_OUTPUTS = ("--html=", "--json=", "--junit=")


def run(trial: stages.Trial, scenario: Scenario) -> None:
    """Run a scenario. The trial's arguments are only options.

    Raises:
        ProvisionError: a step has failed.
    """
    with stages.reporting(trial) as record:
        with environment(scenario.folder, scenario.variables):
            configured = trial.commands.ansible_config()
        installed = scenario.checkout.install(scenario.requirements, configured)
        paths = scenario.checkout.search_paths(scenario.scratch, installed, configured)
        steps = _Steps(trial, scenario, scenario.variables | paths, record)
        steps.check()
        is_new = not trial.commands.store.state_file.exists()
        cluster = trial.commands.create_cluster(trial.up_options)
        scenario.inventory.connect(cluster, is_new=is_new, for_ansible=trial.uses_ansible)
        try:
            for step in scenario.steps:
                steps.run(step)
        except ProvisionError as error:
            if steps.changes:
                error.message += "\n".join(["\nthe second run also changed:", *steps.changes])
            # Cleanup removes what the scenario has created outside of the nodes.
            if step.name != "cleanup" and scenario.steps[-1].name == "cleanup":
                with suppress(ProvisionError):
                    steps.run(scenario.steps[-1])
            raise
        stages.conclude(trial, steps.changes, [c for c in record.checks if c.outcome == "failed"])


@dataclass
class _Steps:
    trial: stages.Trial
    scenario: Scenario
    variables: dict[str, str]
    record: CommandRecord
    changes: list[str] = field(default_factory=list)
    _runs: Counter[str] = field(default_factory=Counter)

    def check(self) -> None:
        playing = [step for step in self.scenario.steps if step.name != "testinfra"]
        playbooks = [file for step in playing for file in step.files]
        self.scenario.inventory.check(playbooks, self.trial.vault)
        # Later playbooks may use files that earlier ones create.
        for step in [step for step in playing if step.name == "converge"][:1]:
            stages.check_syntax(self._trial_of(step), self._arguments(step))

    def run(self, step: Step) -> None:
        name = _REPORTS.get(step.name, f"step-{step.name}")
        self._runs[name] += 1
        report = f"{name}-{self._runs[name]}".removesuffix("-1") + ".xml"
        trial, arguments = self._trial_of(step), self._arguments(step)
        if step.name == "testinfra":
            self._run_testinfra(trial, step.files, (trial.reports / report).absolute())
        elif step.name == "idempotence":
            if trial.runs_twice:
                self.changes += stages.play_again(trial, arguments, self.record.add_run(), report)
        else:
            hosts = [p.name for p in self.scenario.platforms] if step.name == "converge" else None
            stages.play(trial, arguments, recorder := self.record.add_run(), hosts, report)
            has_run = any(task.outcomes for p in recorder.plays for task in p.tasks.values())
            if step.name == "verify" and not has_run:
                message = (
                    f"{trial.title} has verified nothing; check its `hosts`, or use --no-tests"
                )
                stages.require_success(stages.EXIT_FAILED, message)

    def _trial_of(self, step: Step) -> stages.Trial:
        more = self.scenario.verifier_variables if step.name == "verify" else {}
        runner = RunnerIn(self.trial.runner, self.scenario.folder, self.variables | more)
        title = ", ".join(map(os.path.relpath, step.files))
        mode = " in check mode" if step.name == "check" else ""
        return replace(self.trial, title=title + mode, runner=runner, needs_nodes=True)

    def _arguments(self, step: Step) -> list[str]:
        return [
            *map(str, step.files),
            *("-i", str(self.scenario.inventory.file)),
            *self.scenario.arguments,
            *starmap(_with_absolute_path, pairwise(["", *self.trial.arguments])),
            *(["--check"] if step.name == "check" else []),
        ]

    def _run_testinfra(self, trial: stages.Trial, tests: Sequence[Path], report: Path) -> None:
        """Run pytest with testinfra's own connection, because the tests use its Ansible classes."""
        trial.commands.announce(f"Running {trial.title}")
        command = [
            *(sys.executable, "-m", "pytest", "-p", "no:cacheprovider", "--tb=short"),
            *("--connection=ansible", f"--ansible-inventory={self.scenario.inventory.file}"),
            *self.scenario.pytest_arguments,
            f"--junitxml={report}",
            *map(str, tests),
        ]
        variables = os.environ | self.variables | self.scenario.verifier_variables
        sys.stdout.flush()
        # The path of ssh's socket must be short.
        with tempfile.TemporaryDirectory(dir="/tmp") as folder:  # nosec B108
            variables |= _for_testinfra(Path(folder), variables)
            code = processes.run(command, cwd=self.scenario.folder, env=variables).returncode
        cases = ET.parse(report).iter("testcase") if report.exists() else ()  # nosec B314
        checks = [_check(case) for case in cases]
        self.record.checks += checks
        if code and not any(check.outcome == "failed" for check in checks):
            stages.require_success(stages.EXIT_FAILED, f"pytest could not run {trial.title}")


def _with_absolute_path(previous: str, argument: str) -> str:
    """Keep an option's file reachable from the scenario's folder, in which playbooks run."""
    match = re.fullmatch(r"((?:--[\w-]+=|-e)?(?:\w*@)?)(.+)", argument)
    if not match:
        return argument
    option = match[1] if argument.startswith("-") else f"{previous}={match[1]}"
    is_input = option.endswith(("@", "-file=", "-key=", "--vault-id="))
    if option in _OUTPUTS or (is_input and os.path.isfile(match[2])):  # noqa: PTH113 - it may be any text
        return f"{match[1]}{Path(match[2]).absolute()}"
    return argument


def _for_testinfra(folder: Path, variables: Mapping[str, str]) -> dict[str, str]:
    """Return the variables with which tests find Ansible, or else provision in its place."""
    if ansible := installed_ansible():
        (folder / "ansible").symlink_to(ansible.core)
    if not (program := ansible_program("ansible-inventory")):
        script = folder / "ansible-inventory"
        python = shlex.quote(sys.executable)
        script.write_text(f'#!/bin/sh\nexec {python} -m provision inventory "$@"\n', "utf-8")
        script.chmod(0o700)
        program = str(script)

    def extended(name: str, path: Path) -> str:
        return os.pathsep.join(filter(None, [variables.get(name), str(path)]))

    return {
        "PATH": extended("PATH", Path(program).parent),
        "PYTHONPATH": extended("PYTHONPATH", folder),
        "PYTHONDONTWRITEBYTECODE": "1",
        "ANSIBLE_SSH_EXTRA_ARGS": f"-o ControlPath={folder}/%C",
    }


def _check(case: ET.Element) -> CheckRecord:
    failures = [*case.iter("failure"), *case.iter("error")]
    outcome = "failed" if failures else "passed" if case.find("skipped") is None else "skipped"
    area = case.get("classname", "").rpartition(".")[2] or "tests"
    message = failures[0].get("message", "") if failures else ""
    return CheckRecord(area, case.get("name", ""), "", outcome, message, float(case.get("time", 0)))
