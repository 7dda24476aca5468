"""Play the playbook of a trial with provision's runner or with ansible-playbook."""

import hashlib
import io
import json
import os
import sys
import tempfile
import time
from abc import ABC, abstractmethod
from collections.abc import Iterable, Iterator, Mapping
from contextlib import redirect_stdout, suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from provision import processes
from provision.commands import pipes
from provision.commands.play import play
from provision.commands.play_request import PlayRequest
from provision.errors import EXIT_ABORTED, UsageError
from provision.extras import install_command
from provision.installed_ansible import ansible_program
from provision.inventory.vault import Vault
from provision.invocation.ansible_cfg import read_settings
from provision.invocation.invocation import Invocation
from provision.machines.places import cache_directory
from provision.playbook.collections import DEFAULT_PATH
from provision.printing import echo
from provision.report.record import Outcome, PlayRecord, TaskRecord
from provision.resources import shipped_collection
from provision.runner.events import Status
from provision.testing.verdict import PlaybookRun

ANSIBLE = "ansible-playbook"
_CALLBACK = Path(__file__).with_name("ansible-callback")

_NO_OPTIONS = (
    "playbooks", "verbosity", "environment", "isolation", "pending_handlers", "is_supervised",
    "vault_files", "vault_ids", "ask_vault_pass", "stand_ins",
)  # fmt: skip
"""The fields of a request that ansible-playbook gets in another way, or does not need."""
_OPTIONS = {
    "sources": "--inventory",
    "json_lines": "--json",
    "resume_handlers": "--no-resume-handlers",
}
"""The options that are not named like their fields."""


@dataclass(frozen=True, slots=True)
class Runner(ABC):
    """A program that plays. Both methods return its exit code.

    Parameters:
        code_quality: the file for GitLab's report.
    """

    invocation: Invocation
    code_quality: Path

    @abstractmethod
    def check(self, request: PlayRequest) -> int:
        """Check the syntax, and print only what is wrong."""

    @abstractmethod
    def play(self, request: PlayRequest, recorder: PlaybookRun) -> int:
        """Run the playbooks, and record the result of each task."""


class OwnRunner(Runner):
    """Plays in this process."""

    def check(self, request: PlayRequest) -> int:
        # Errors and warnings are on stderr. Ansible's plugins expect a stream with a buffer.
        with redirect_stdout(io.TextIOWrapper(io.BytesIO(), "utf-8", "replace")):
            return self.play(replace(request, syntax_check=True), PlaybookRun())

    def play(self, request: PlayRequest, recorder: PlaybookRun) -> int:
        invocation = replace(self.invocation, record=None, root=self.invocation.workspace)
        request = replace(request, code_quality=request.code_quality or self.code_quality)
        return _unless_aborted(play(request, invocation, recorder).exit_code)


class AnsibleRunner(Runner):
    """Runs ansible-playbook, and gets the results from a callback plugin.

    Its methods take more variables, which only ansible-playbook gets.

    Raises:
        UsageError: it cannot be used.
    """

    def __init__(self, invocation: Invocation, code_quality: Path) -> None:
        super().__init__(invocation, code_quality)
        if ansible_program(ANSIBLE) is None:
            raise UsageError(
                f"{ANSIBLE} is not on the PATH",
                hint=f"install it with `{install_command('ansible')}`, or omit --runner",
            )
        if invocation.passwords.password or invocation.passwords.become_password:
            raise UsageError(
                f"{ANSIBLE} does not get this command's SSH and sudo passwords",
                hint="name their files in ANSIBLE_CONNECTION_PASSWORD_FILE and "
                "ANSIBLE_BECOME_PASSWORD_FILE",
            )

    def check(self, request: PlayRequest, variables: Mapping[str, str] = {}) -> int:
        with tempfile.TemporaryFile("w+", errors="replace") as output:
            request = replace(request, syntax_check=True)
            code = self._run(request, variables, stdout=output, stderr=output)
            if code:
                output.seek(0)
                echo(output.read().removesuffix("\n"), error=True)
        return code

    def play(
        self, request: PlayRequest, recorder: PlaybookRun, variables: Mapping[str, str] = {}
    ) -> int:
        with request.environment.exported():
            configured = read_settings(request.environment.complete, warn=False)
        folders = (*configured.plugins("callback_plugins", "callback"), _CALLBACK)
        with tempfile.NamedTemporaryFile("r", prefix="provision-test-") as results:
            code = self._run(
                replace(request, verbosity=request.verbosity + self.invocation.verbosity),
                {
                    **variables,
                    "ANSIBLE_CALLBACK_PLUGINS": os.pathsep.join(map(str, folders)),
                    "_PROVISION_RESULTS": results.name,
                },
            )
            _record(map(json.loads, results), recorder, is_rescued=not code)
        return code

    def _run(self, request: PlayRequest, variables: Mapping[str, str], **streams: Any) -> int:
        vault = self.invocation.passwords.vault or Vault({})
        color = {"ANSIBLE_NOCOLOR": "1"} if self.invocation.color is False else {}
        sys.stdout.flush()
        with (
            request.environment.exported(),
            vault.as_files() as files,
            pipes.copied(list(_arguments(request))) as (words, copies),
        ):
            vault_ids = [f"--vault-id={name}@/dev/fd/{file}" for name, file in files.items()]
            environment = request.environment.complete
            code = processes.run(
                [ansible_program(ANSIBLE) or ANSIBLE, *vault_ids, *words],
                env={**environment, **color, **_collections_path(environment), **variables},
                pass_fds=[*files.values(), *copies],
                stdin=processes.INHERIT,
                grace=10,
                **streams,
            ).returncode
        return _unless_aborted(code) if code >= 0 else 1


def _unless_aborted(exit_code: int) -> int:
    if exit_code == EXIT_ABORTED:
        raise KeyboardInterrupt
    return exit_code


def _arguments(request: PlayRequest) -> Iterator[str]:
    """Yield a request as the arguments of ansible-playbook, which refuses those that it lacks."""
    yield from ["-v"] * request.verbosity
    for name, value in request.given.items():
        if name in _NO_OPTIONS:
            continue
        option = _OPTIONS.get(name, f"--{name.replace('_', '-')}")
        if isinstance(value, bool):
            yield option
        elif isinstance(value, float):
            yield f"{option}={value:g}"
        else:
            yield from (
                f"{option}={item}" for item in (value if isinstance(value, tuple) else [value])
            )
    yield from ("--", *map(str, request.playbooks))


def _collections_path(environment: Mapping[str, str]) -> dict[str, str]:
    """Return the variable with which an Ansible in any environment finds the shipped collection."""
    # site-packages itself may hold further collections, which would hide those of that Ansible.
    namespace = shipped_collection().parent
    key = hashlib.sha256(os.fsencode(namespace)).hexdigest()[:16]
    folder = cache_directory() / "collections" / key / "ansible_collections"
    folder.mkdir(parents=True, exist_ok=True)
    with suppress(FileExistsError):
        (folder / namespace.name).symlink_to(namespace)
    home = Path(environment.get("ANSIBLE_HOME", "~/.ansible"))
    default = (home / "collections", *DEFAULT_PATH[1:])
    configured = read_settings(environment, warn=False).get("collections_path", default)
    return {"ANSIBLE_COLLECTIONS_PATH": os.pathsep.join(map(str, (*configured, folder.parent)))}


def _record(entries: Iterable[dict[str, Any]], run: PlaybookRun, *, is_rescued: bool) -> None:
    """Record what the callback plugin has written. It cannot tell which failures were rescued."""
    numbers: dict[tuple[str, str], int] = {}
    for entry in entries:
        if "playbook" in entry:
            run.plays.append(PlayRecord(entry["playbook"], time.time()))
        elif "unmatched" in entry:
            run.unmatched.append(entry["unmatched"])
            run.empty_plays.append(entry["play"])
        else:
            outcome = Outcome(status=Status[entry["status"]], **entry["outcome"])
            outcome.rescued = is_rescued and outcome.failed
            began = outcome.ended - outcome.duration
            task = TaskRecord(entry["name"], entry["module"], began, entry["location"])
            number = numbers.setdefault((task.path, task.location), len(numbers))
            run.plays[-1].began = min(run.plays[-1].began, began)
            run.plays[-1].tasks.setdefault(number, task).outcomes.append(outcome)
            if outcome.ignored and entry["changed"]:
                run.ignored_changes.append(outcome)
            if entry["has_condition"]:
                run.conditions.add(task.location)
