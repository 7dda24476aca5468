"""The cluster that a command has selected, its passwords, and where it shows its progress."""

import os
import re
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import KW_ONLY, dataclass, field, replace
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING, Any, TextIO

from provision import grouping
from provision.cluster.inventories import passwords
from provision.errors import ProvisionError
from provision.invocation.command_passwords import CommandPasswords
from provision.invocation.environment import Environment
from provision.notices import Notice, kept_by
from provision.printing import echo, next_steps
from provision.terminal import clean
lazy from provision.cluster.executor.other_project import guard
lazy from provision.cluster.project.project_file import ProjectFile, read_project_file
lazy from provision.cluster.project.workspace import own_workspace, selected_cluster, workspace
lazy from provision.invocation.ansible_cfg import (
    AnsibleSettings,
    read_settings,
    tolerating_duplicate_keys,
)
lazy from provision.invocation.other_project import applicable_file, declared_workspace
lazy from provision.machines.store import ClusterStore
lazy from provision.report.command_output import CommandOutput, command_output

if TYPE_CHECKING:
    from provision.report.console import Screen
    from provision.report.record import CommandRecord

type _NewScreen = Callable[[CommandOutput], Screen]

DEFAULT_CLUSTER = "swarm"

CLUSTER_COMMANDS = (
    "snapshot|stop|start|"
    "up|plan|bootstrap|verify|status|ssh|env|scp|consul|swarm|node|deploy|docker|monitoring|"
    "machine|cluster|recover|drill|down|play|run|image|inventory|explain"
)
"""Commands that --cluster applies to."""

_COMMAND = re.compile(rf"(?<![\w-])provision (?=(?:{CLUSTER_COMMANDS})\b)")


@dataclass(eq=False, repr=False)
class Invocation:
    """The values of the common options, and what follows from them and the current folder.

    Parameters:
        named: the cluster from --cluster or $PROVISION_CLUSTER.
        verbosity: the number of -v options.
        color: whether to print colors. None uses them only on a terminal.
        record: a record of the command for --html, or None without this option.
        ansible_errors: show the error that ends the command as ansible-playbook does.
        passwords: the passwords of servers and vaults.
        root: the folder with the cluster's state, if the caller has chosen one.
        environment: decides Ansible's settings.
        is_strict: the value of --strict; None if the command has no such option.
        is_quiet: print no warnings.
        screen: gets the phases in place of the terminal.
    """

    named: str | None = None
    verbosity: int = 0
    color: bool | None = None
    record: CommandRecord | None = None
    ansible_errors: bool = False
    passwords: CommandPasswords = field(default_factory=CommandPasswords)
    _: KW_ONLY
    root: Path | None = None
    environment: Environment = field(default_factory=Environment)
    is_strict: bool | None = None
    is_quiet: bool = False
    screen: _NewScreen | None = None
    _warnings: set[str] = field(default_factory=set, init=False)
    _notices: list[Notice] = field(default_factory=list)  # Copies share the list.
    _resources: ExitStack = field(default_factory=ExitStack)

    @contextmanager
    def running(self) -> Iterator[None]:
        """Use the passwords and keep the notices, until the command ends."""
        with kept_by(self.keep), passwords.using(self.passwords), self._resources:
            yield

    @contextmanager
    def within(
        self, environment: Environment, *, is_strict: bool | None = None
    ) -> Iterator[Invocation]:
        """Yield a copy that reads its settings in another environment."""
        with environment.exported(), ExitStack() as resources:
            copy = replace(self, environment=environment, is_strict=is_strict, _resources=resources)
            copy._warnings = self._warnings
            yield copy

    @cached_property
    def ansible(self) -> AnsibleSettings:
        """Return the settings of ansible.cfg and the environment, and apply the one for YAML."""
        configured = read_settings(self.environment.complete)
        reaction = configured.get("duplicate_yaml_dict_key", "warn")
        if reaction in ("warn", "ignore") and not self.is_strict:
            hint = "" if self.is_strict is None else "; use --strict to treat this as an error"
            self._resources.enter_context(tolerating_duplicate_keys(reaction, hint))
        return configured

    @property
    def store(self) -> ClusterStore:
        """Return the state of the selected cluster, which need not exist."""
        return ClusterStore(self.workspace, self.cluster)

    @property
    def cluster(self) -> str:
        """Return the name of the cluster that commands use."""
        return self.named or self.default

    @cached_property
    def workspace(self) -> Path:
        """Return the folder with the cluster's state.

        A cluster in another workspace is only used if it is selected by name. In a project with its
        own ``.provision``, the name in provision.yaml is not enough for that.

        Raises:
            UsageError: the folder is not trusted.
        """
        if self.root:
            return self.root
        if self.named is None and self.default == DEFAULT_CLUSTER:
            return workspace()
        if self.is_selected or own_workspace() is None:
            return workspace(self.cluster)
        return declared_workspace(self, self.cluster)

    def project(self, switches: Mapping[str, Any]) -> ProjectFile:
        """Return the current folder's provision.yaml, if it declares the selected cluster.

        Parameters:
            switches: the command's options that change the cluster's settings, such as autolock.

        Raises:
            DataError: the file is not valid.
            UsageError: it would replace the settings of another project's cluster.
        """
        return applicable_file(self, switches)

    @cached_property
    def file(self) -> ProjectFile:
        """Return the current folder's provision.yaml, whichever cluster it declares."""
        file = read_project_file(Path.cwd())
        for warning in file.warnings:
            # No report keeps these warnings, because they quote values that may be passwords.
            echo(Notice.warning(clean(warning)), error=True)
        return file

    @property
    def has_declared_machines(self) -> bool:
        """Return whether provision.yaml declares the selected cluster, and with ``machines``."""
        return (self.file.name or DEFAULT_CLUSTER) == self.cluster and bool(self.file.machines)

    @cached_property
    def default(self) -> str:
        """Return the name of the cluster that commands use without --cluster."""
        return self.file.name or selected_cluster() or DEFAULT_CLUSTER

    @property
    def is_selected(self) -> bool:
        """Return whether --cluster, PROVISION_CLUSTER or `provision use` names the cluster."""
        return self.named is not None or (self.file.name is None and bool(selected_cluster()))

    def refuse_loss(self) -> None:
        """Refuse another project's cluster as the executor would, for commands that only plan."""
        guard(self, self.store)

    def warn(self, text: str) -> None:
        """Print a warning once."""
        if text not in self._warnings and not self.is_quiet:
            self._warnings.add(text)
            self.show_warning(text)

    def show_warning(self, text: str) -> None:
        """Print a warning, and keep it for the report. Any thread may call this."""
        notice = Notice.warning(clean(text))
        self.keep(notice)
        echo(notice, "yellow", error=True)

    def record_in(self, record: CommandRecord) -> None:
        """Record the command for a report, beginning with the warnings that it has printed."""
        self.record = record
        record.notices += self._notices

    def keep(self, notice: Notice) -> None:
        """Keep a notice for the report, which may begin later."""
        self._notices.append(notice)
        if self.record:
            self.record.notices.append(notice)

    def with_cluster(self, text: str) -> str:
        """Add --cluster to the ``provision`` commands in a text, if the user named a cluster."""
        if self.named in (None, DEFAULT_CLUSTER):
            return text
        return _COMMAND.sub(f"provision --cluster {self.named} ", text)

    def suggest(self, commands: Sequence[tuple[str, str]]) -> None:
        """Print the next commands for the selected cluster, each with its purpose."""
        next_steps([(self.with_cluster(command), purpose) for command, purpose in commands])

    def error_text(self, error: ProvisionError) -> str:
        """Return the message that ends the command, with its label."""
        message = error.render(ansible_layout=self.ansible_errors)
        if not self.verbosity:
            message = grouping.condensed_error(message)
        return f"{'[ERROR]:' if self.ansible_errors else 'error:'} {self.with_cluster(message)}"

    @contextmanager
    def open_output(self) -> Iterator[CommandOutput]:
        """Show the phases of a command and the playbooks that it runs, until the block ends."""
        with _uncaptured(sys.stdout) as stream, _uncaptured(sys.stderr) as errors:
            if self.screen:
                output = CommandOutput(self.verbosity, record=self.record)
                output.show_on(self.screen(output))
            else:
                output = command_output(
                    stream,
                    errors=errors,
                    color=self.color,
                    verbosity=self.verbosity,
                    record=self.record,
                )
            output.with_cluster = self.with_cluster
            try:
                yield output
            finally:
                output.close()


@contextmanager
def _uncaptured(stream: TextIO) -> Iterator[TextIO]:
    """Yield a copy of a standard stream, because pytest redirects the original during a check."""
    if not stream or stream not in (sys.__stdout__, sys.__stderr__):
        yield stream
        return
    copy = os.fdopen(os.dup(stream.fileno()), "w", encoding=stream.encoding, errors=stream.errors)
    try:
        yield copy
    finally:
        with suppress(BrokenPipeError):
            copy.close()
