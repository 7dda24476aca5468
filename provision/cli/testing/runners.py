"""Play the playbook of `provision test` with provision's runner or with ansible-playbook."""

import hashlib
import io
import json
import os
import sys
import tempfile
import time
from collections.abc import Iterable, Mapping, Sequence
from contextlib import ExitStack, redirect_stdout, suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import click

from provision import processes
from provision.cli import play
from provision.cli.ansible_cfg import read_settings
from provision.cli.context import Settings
from provision.cli.testing import pipes
from provision.errors import EXIT_ABORTED, UsageError
from provision.extras import install_command
from provision.installed_ansible import ansible_program
from provision.inventory.vault import Vault
from provision.machines.places import cache_directory
from provision.playbook.collections import DEFAULT_PATH
from provision.report.record import Outcome, PlayRecord, TaskRecord
from provision.resources import shipped_collection
from provision.runner.events import Status
from provision.testing.tools import Runner
from provision.testing.verdict import PlaybookRun
lazy from provision.cli.testing.confined_ansible import checking, playing

ANSIBLE = "ansible-playbook"
_CALLBACK = Path(__file__).with_name("ansible-callback")


def named(name: str, common: Settings, code_quality: Path, *, is_rehearsal: bool = False) -> Runner:
    """Return the runner for a value of --runner. Raises UsageError if it cannot be used."""
    if name == ANSIBLE:
        return AnsibleRunner(common, is_rehearsal)
    return OwnRunner(common, code_quality.absolute())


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
        # Errors and warnings are on stderr. Ansible's plugins expect a stream with a buffer.
        with redirect_stdout(io.TextIOWrapper(io.BytesIO(), "utf-8", "replace")):
            return self.play(["--syntax-check", *arguments], PlaybookRun())

    def play(self, arguments: Sequence[str], recorder: PlaybookRun) -> int:
        common = replace(self.common, record=None, subscribers=[recorder])
        common.workspace = self.common.workspace
        return invoke(common, play.command, [f"--code-quality={self.code_quality}", *arguments])


@dataclass(frozen=True, slots=True)
class AnsibleRunner:
    """Runs ansible-playbook, and gets the results from a callback plugin.

    Parameters:
        is_rehearsal: whether the selected cluster is a rehearsal, or is going to be one.
    """

    common: Settings
    is_rehearsal: bool = False

    def __post_init__(self) -> None:
        if ansible_program(ANSIBLE) is None:
            raise UsageError(
                f"{ANSIBLE} is not on the PATH",
                hint=f"install it with `{install_command('ansible')}`, or omit --runner",
            )
        if self.common.passwords.password or self.common.passwords.become_password:
            raise UsageError(
                f"{ANSIBLE} does not get this command's SSH and sudo passwords",
                hint="name their files in ANSIBLE_CONNECTION_PASSWORD_FILE and "
                "ANSIBLE_BECOME_PASSWORD_FILE",
            )

    def check(self, arguments: Sequence[str]) -> int:
        with ExitStack() as stack:
            output = stack.enter_context(tempfile.TemporaryFile("w+", errors="replace"))
            variables: Mapping[str, str] = {}
            if self.is_rehearsal:
                variables = stack.enter_context(checking())
            words = ["--syntax-check", *arguments]
            code = self._run(words, variables, stdout=output, stderr=output)
            if code:
                output.seek(0)
                click.echo(output.read(), err=True, nl=False)
        return code

    def play(self, arguments: Sequence[str], recorder: PlaybookRun) -> int:
        configured = read_settings(os.environ, warn=False)
        folders = (*configured.plugins("callback_plugins", "callback"), _CALLBACK)
        with ExitStack() as stack:
            results = stack.enter_context(
                tempfile.NamedTemporaryFile("r", prefix="provision-test-")
            )
            variables: Mapping[str, str] = {}
            if self.is_rehearsal:
                arguments, variables = stack.enter_context(playing(self.common, arguments))
            code = self._run(
                ["-v"] * self.common.verbosity + list(arguments),
                {
                    **variables,
                    "ANSIBLE_CALLBACK_PLUGINS": os.pathsep.join(map(str, folders)),
                    "_PROVISION_RESULTS": results.name,
                },
            )
            _record(map(json.loads, results), recorder, is_rescued=not code)
        return code

    def _run(self, arguments: Sequence[str], variables: Mapping[str, str], **streams: Any) -> int:
        vault = self.common.passwords.vault or Vault({})
        color = {"ANSIBLE_NOCOLOR": "1"} if self.common.color is False else {}
        sys.stdout.flush()
        with vault.as_files() as files, pipes.copied(arguments) as (words, copies):
            vault_ids = [f"--vault-id={name}@/dev/fd/{file}" for name, file in files.items()]
            code = processes.run(
                [ansible_program(ANSIBLE) or ANSIBLE, *vault_ids, *words],
                env={**os.environ, **color, **_collections_path(), **variables},
                pass_fds=[*files.values(), *copies],
                stdin=processes.INHERIT,
                grace=10,
                **streams,
            ).returncode
        if code == EXIT_ABORTED:
            raise KeyboardInterrupt
        return code if code >= 0 else 1


def _collections_path() -> dict[str, str]:
    """Return the variable with which an Ansible in any environment finds the shipped collection."""
    # site-packages itself may hold further collections, which would hide those of that Ansible.
    namespace = shipped_collection().parent
    key = hashlib.sha256(os.fsencode(namespace)).hexdigest()[:16]
    folder = cache_directory() / "collections" / key / "ansible_collections"
    folder.mkdir(parents=True, exist_ok=True)
    with suppress(FileExistsError):
        (folder / namespace.name).symlink_to(namespace)
    home = Path(os.environ.get("ANSIBLE_HOME", "~/.ansible"))
    default = (home / "collections", *DEFAULT_PATH[1:])
    configured = read_settings(os.environ, warn=False).get("collections_path", default)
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
