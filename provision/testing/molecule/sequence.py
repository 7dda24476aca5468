"""Run the steps of a scenario."""

import os
import shlex
import sys
import tempfile
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, suppress
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any
from xml.etree import ElementTree as ET

from provision import grouping, processes
from provision.commands.play_request import PlayRequest
from provision.errors import ProvisionError
from provision.galaxy import requirements
from provision.galaxy.checkout import ansible_program
from provision.installed_ansible import installed_ansible
from provision.invocation.ansible_cfg import read_settings
from provision.invocation.environment import Environment
from provision.machines.docker import guests
from provision.report.record import CheckRecord, CommandRecord
from provision.testing import stages
from provision.testing.discovery import SCENARIO_FILE
from provision.testing.molecule.playbooks import is_empty
from provision.testing.molecule.scenario import Scenario, Step
from provision.testing.verdict import Checks, PlaybookRun, tasks_of

_REPORTS = {
    "converge": "play",
    "idempotence": "idempotence",
    "verify": "verify",
    "testinfra": "verify",
}
_OUTPUTS = ("html", "json_lines", "junit")
_INPUTS = ("private_key", "connection_password_file", "become_password_file", "scheduler_key")
_NO_TESTS = 5
"""The exit code of pytest if it has collected nothing."""


def run(scenario: Scenario, own: Mapping[tuple[str, ...], PlayRequest], trial: stages.Trial) -> str:
    """Run a scenario, and return what has passed on what.

    Parameters:
        own: the meaning of each of the scenario's ``all_arguments``.

    Raises:
        ProvisionError: a step has failed.
    """
    if scenario.replaces_skipped_tags:
        trial = replace(trial, runs_notest=True, has_default_tags=False)
    with stages.reporting(trial) as record, ExitStack() as stack:
        environment = replace(
            trial.play.environment.adding(scenario.variables), folder=scenario.folder
        )
        with environment.exported():
            configured = read_settings(environment.complete, warn=False)
        installed = scenario.checkout.install(scenario.requirements, configured)
        paths = scenario.checkout.search_paths(scenario.scratch, installed, configured)
        environment = environment.adding(paths)
        with environment.exported():
            found = read_settings(environment.complete, warn=False)
        collections = found.get("collections_path", ())
        requirements.require_versions(
            scenario.requirements, scenario.folder, found.roles_path, collections
        )
        for_verifier = environment.adding(scenario.verifier_variables)
        steps = _Steps(trial, scenario, own, environment, for_verifier, record)
        steps.check()
        store = trial.invocation.store
        is_new = not store.state_file.exists()
        is_reused = scenario.platforms and (not is_new or guests.recorded(store))
        if images := {p.name: p.image for p in scenario.platforms if p.own_image}:
            guests.record(store, images)
        if len(images) < len(scenario.platforms):
            cluster = stages.create_cluster(trial)
            scenario.inventory.connect(
                cluster,
                is_new=is_new,
                for_ansible=trial.options.uses_ansible,
                has_own_image=bool(trial.options.up.image),
            )
            stack.enter_context(stages.guarded(trial, cluster))
        elif images:
            stages.announce(f"Starting the containers of {store.name}")
            scenario.inventory.start_containers(store, {})
        steps.isolate()
        remaining = list(scenario.steps)
        try:
            while remaining:
                steps.run(remaining.pop(0))
        except ProvisionError as error:
            if steps.changes:
                error.message += "\n".join(["\nthe second run also changed:", *steps.changes])
            for step in (step for step in scenario.teardown if step in remaining):
                with suppress(ProvisionError):
                    steps.run(step)
            raise
        failed = [check for check in record.checks if check.outcome == "failed"]
        stages.conclude(trial, steps.changes, failed, steps.checks.problem(steps.nodes))
        parts = [steps.checks.summary(), *_limits(scenario)]
        checked = {*steps.checks.ran}
        if checked and "" not in checked and (others := sorted({*steps.nodes} - checked)):
            parts.append(f"no check ran on {grouping.names(others)}")
        if is_reused:
            parts.append(f"{store.name} may have results of earlier runs")
        return "; ".join(parts)


def _limits(scenario: Scenario) -> Iterator[str]:
    """Yield what the scenario's platforms have run on."""
    if own := dict.fromkeys(p.image for p in scenario.platforms if p.own_image):
        yield f"used the real {'images' if len(own) > 1 else 'image'} {grouping.names(own)}"
    for system in dict.fromkeys(scenario.stand_ins.values()):
        platforms = [p for p in scenario.platforms if scenario.stand_ins.get(p.name) == system]
        images = dict.fromkeys(platform.image or platform.name for platform in platforms)
        yield f"{system} was a stand-in for {grouping.names(images)}"
    if untested := scenario.untested_platforms:
        yield f"not tested: {grouping.names(untested)}"


@dataclass
class _Steps:
    trial: stages.Trial
    scenario: Scenario
    own: Mapping[tuple[str, ...], PlayRequest]
    environment: Environment
    for_verifier: Environment
    record: CommandRecord
    changes: list[str] = field(default_factory=list)
    checks: Checks = field(default_factory=Checks)
    _runs: Counter[str] = field(default_factory=Counter)

    @property
    def nodes(self) -> list[str]:
        """Return the platforms that converge is meant for."""
        return [] if self.scenario.is_for_localhost else [p.name for p in self.scenario.platforms]

    def check(self) -> None:
        playing = [step for step in self.scenario.steps if step.name != "testinfra"]
        playbooks = [file for step in playing for file in step.files]
        self._check_inventory(playbooks)
        # Later playbooks may use files that earlier ones create.
        for step in [step for step in playing if step.name == "converge"][:1]:
            stages.check_syntax(self._trial_of(step))

    def isolate(self) -> None:
        """Keep the following steps away from the data of real hosts with the platforms' names."""
        self.environment = self.trial.isolated(self.environment)
        self.for_verifier = self.trial.isolated(self.for_verifier)

    def run(self, step: Step) -> None:
        if step.name != "testinfra" and len(step.files) > 1:  # They must not share their facts.
            for file in step.files:
                self.run(Step(step.name, [file]))
            return
        if step.name != "destroy":  # It must be able to remove the hosts that `create` has added.
            is_playbook = step.name != "testinfra"
            self._check_inventory(
                step.files if is_playbook else [self.scenario.folder / SCENARIO_FILE]
            )
        name = _REPORTS.get(step.name, f"step-{step.name}")
        self._runs[name] += 1
        report = f"{name}-{self._runs[name]}".removesuffix("-1") + ".xml"
        trial = self._trial_of(step)
        if step.name == "testinfra":
            self._run_testinfra(trial, step.files, (trial.reports / report).absolute())
        elif step.name == "idempotence":
            if trial.runs_twice:
                self.changes += stages.play_again(trial, run := PlaybookRun(self.record), report)
                stages.wait_for_sshd(trial, run)
        else:
            nodes = self.nodes if step.name == "converge" else None
            stages.play(trial, run := PlaybookRun(self.record), nodes or None, report)
            stages.wait_for_sshd(trial, run)
            if step.name == "verify" and not is_empty(step.files[0]):
                self.checks.add_playbook(trial.title, run)
            if step.name == "converge" and not any(task.outcomes for task in tasks_of(run)):
                raise stages.failure(
                    f"{trial.title} ran no task",
                    stages.EXIT_FAILED,
                    "add its hosts to platforms or to the scenario's inventory, and check the tags",
                )

    def _check_inventory(self, playbooks: Sequence[Path]) -> None:
        with self.environment.exported():
            self.scenario.inventory.check(playbooks, self.trial.invocation.passwords.vault)

    def _trial_of(self, step: Step) -> stages.Trial:
        title = ", ".join(
            file.name if step.name == "create" else os.path.relpath(file) for file in step.files
        )
        mode = " in check mode" if step.name == "check" else ""
        return replace(self.trial, title=title + mode, play=self._request(step), needs_nodes=True)

    def _request(self, step: Step) -> PlayRequest:
        """Return a step's run with the scenario's options, which the user's override."""
        folder, *others = self.scenario.inventory.sources
        own = self.own[self.scenario.arguments_of(step)]
        request = own.followed_by(_with_absolute_paths(self.trial.play))
        return replace(
            request,
            playbooks=tuple(step.files),
            sources=(folder, *own.sources, *others[-1:]),
            check=request.check or step.name == "check",
            environment=self.for_verifier if step.name == "verify" else self.environment,
        )

    def _run_testinfra(self, trial: stages.Trial, tests: Sequence[Path], report: Path) -> None:
        """Run pytest with testinfra's own connection, because the tests use its Ansible classes."""
        stages.announce(f"Running {trial.title}")
        sources = self.scenario.inventory.sources
        command = [
            *(sys.executable, "-m", "pytest", "-p", "no:cacheprovider", "--tb=short"),
            "--connection=ansible",
            # This option takes only one source, and the variable below takes several.
            *([f"--ansible-inventory={sources[0]}"] if len(sources) == 1 else []),
            *self.scenario.pytest_arguments,
            f"--junitxml={report}",
            *map(str, tests),
        ]
        variables = self.for_verifier.complete
        variables["ANSIBLE_INVENTORY"] = ",".join(_as_paths(sources, self.scenario.scratch))
        sys.stdout.flush()
        # The path of ssh's socket must be short.
        with tempfile.TemporaryDirectory(dir="/tmp") as folder:  # nosec B108
            variables |= _for_testinfra(Path(folder), variables)
            code = processes.run(command, cwd=self.scenario.folder, env=variables).returncode
        cases = ET.parse(report).iter("testcase") if report.exists() else ()  # nosec B314
        checks = [_check(case) for case in cases]
        self.record.checks += checks
        names = [platform.name for platform in self.scenario.platforms]
        self.checks.add_tests(replace(check, node=_host_of(check, names)) for check in checks)
        if code and not any(check.outcome == "failed" for check in checks):
            problem = "found no test in" if code == _NO_TESTS else "could not run"
            stages.require_success(stages.EXIT_FAILED, f"pytest {problem} {trial.title}")


def _with_absolute_paths(request: PlayRequest) -> PlayRequest:
    """Keep the options' files reachable from the scenario's folder, in which playbooks run."""

    def located(text: str) -> str:
        return str(Path(text).absolute()) if os.path.isfile(text) else text  # noqa: PTH113 - it may be any text

    given = request.given
    files: dict[str, Any] = {name: given[name].absolute() for name in _OUTPUTS if name in given}
    files |= {name: located(given[name]) for name in _INPUTS if name in given}
    variables = (
        f"@{located(text[1:])}" if text.startswith("@") else text for text in request.extra_vars
    )
    return replace(request, extra_vars=tuple(variables), **files)


def _as_paths(sources: Sequence[str], folder: Path) -> Iterator[str]:
    """Yield inventories without commas, by writing each list of hosts to a file."""
    for number, source in enumerate(sources):
        if Path(source).is_absolute():
            yield source
        else:
            (file := folder / f"hosts-{number}.ini").write_text(source.replace(",", "\n"), "utf-8")
            yield str(file)


def _for_testinfra(folder: Path, variables: Mapping[str, str]) -> dict[str, str]:
    """Return the variables with which tests find Ansible, or else provision in its place."""
    if ansible := installed_ansible():
        (folder / "ansible").symlink_to(ansible.core)
    if not (program := ansible_program("ansible-inventory")):
        script = folder / "ansible-inventory"
        python = shlex.quote(sys.executable)
        command = f'unset PROVISION_CLUSTER; exec {python} -m provision inventory "$@"'
        script.write_text(f"#!/bin/sh\n{command}\n", "utf-8")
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


def _host_of(check: CheckRecord, names: Sequence[str]) -> str:
    """Return the platform in a test's ID, such as test_port[ansible://web-1-80], or ""."""
    return max((name for name in names if f"://{name}" in check.name), key=len, default="")


def _check(case: ET.Element) -> CheckRecord:
    failures = [*case.iter("failure"), *case.iter("error")]
    outcome = "failed" if failures else "passed" if case.find("skipped") is None else "skipped"
    area = case.get("classname", "").rpartition(".")[2] or "tests"
    message = failures[0].get("message", "") if failures else ""
    return CheckRecord(area, case.get("name", ""), "", outcome, message, float(case.get("time", 0)))
