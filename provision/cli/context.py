"""Options that all commands accept, before or after the command's name."""

import os
import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from provision.cli.command_passwords import CommandPasswords
from provision.cli.password_options import password_options
from provision.errors import ProvisionError
from provision.notices import Notice
from provision.terminal import clean
lazy from provision.cli.other_project import applicable_file, declared_workspace, refuse_loss
lazy from provision.cluster.connections.machine_lookup import ClusterMachine, all_machines
lazy from provision.cluster.project.project_file import ProjectFile, read_project_file
lazy from provision.cluster.project.workspace import (
    own_workspace,
    selected_cluster,
    workspace,
    workspaces,
)
lazy from provision.machines.store import ClusterStore

if TYPE_CHECKING:
    from provision.cli.isolation import Isolation
    from provision.report.record import CommandRecord
    from provision.runner.events import Subscriber

DEFAULT_CLUSTER = "swarm"

COMMAND_LINE = "provision.command_line"
"""The key in ``Context.meta`` of all arguments of the program, as the user wrote them."""

CLUSTER_COMMANDS = (
    "snapshot|stop|start|"
    "up|plan|bootstrap|verify|status|ssh|env|scp|consul|swarm|node|deploy|docker|monitoring|"
    "machine|cluster|recover|drill|down|play|run|image|inventory|explain"
)
"""Commands that --cluster applies to."""

_COMMAND = re.compile(rf"(?<![\w-])provision (?=(?:{CLUSTER_COMMANDS})\b)")

_ENVIRONMENT = click.core.ParameterSource.ENVIRONMENT


@dataclass(eq=False, repr=False)
class Settings:
    """The values of the common options.

    Parameters:
        named: the cluster from --cluster or $PROVISION_CLUSTER.
        verbosity: the number of -v options.
        color: whether to print colors. None uses them only on a terminal.
        record: a record of the command for --html, or None without this option.
        ansible_errors: show the error that ends the command as ansible-playbook does.
        passwords: the passwords of servers and vaults.
        subscribers: also get the events of `provision play`, if another command runs it.
        pending_handlers: the file for such a run, whose inventory may be temporary.
        isolation: the places for what such a run stores by host name.
        check: only show the steps of a change.
        yes, delete_volumes: these options, for a command that does not define them itself.
    """

    named: str | None = None
    verbosity: int = 0
    color: bool | None = None
    record: CommandRecord | None = None
    ansible_errors: bool = False
    passwords: CommandPasswords = field(default_factory=CommandPasswords)
    subscribers: Sequence[Subscriber] = ()
    pending_handlers: Path | None = field(default=None, kw_only=True)
    isolation: Isolation | None = field(default=None, kw_only=True)
    check: bool = False
    yes: bool = field(default=False, kw_only=True)
    delete_volumes: bool = field(default=False, kw_only=True)
    _warnings: set[str] = field(default_factory=set, init=False)
    _notices: list[Notice] = field(default_factory=list, kw_only=True)  # Copies share the list.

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
        if self.named is None and self.default == DEFAULT_CLUSTER:
            return workspace()
        if self.is_selected or own_workspace() is None:
            return workspace(self.cluster)
        return declared_workspace(self, self.cluster)

    @cached_property
    def project(self) -> ProjectFile:
        """Return the current folder's provision.yaml, if it declares the selected cluster.

        Raises:
            DataError: the file is not valid.
            UsageError: it would replace the settings of another project's cluster.
        """
        return applicable_file(self)

    @cached_property
    def file(self) -> ProjectFile:
        """Return the current folder's provision.yaml, whichever cluster it declares."""
        file = read_project_file(Path.cwd())
        for warning in file.warnings:
            # No report keeps these warnings, because they quote values that may be passwords.
            click.echo(Notice.warning(clean(warning)), err=True)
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

    def refuse_loss(self, machines: Sequence[ClusterMachine] | None = None) -> None:
        """Refuse another project's cluster as the executor would, for commands that only plan."""
        refuse_loss(self, machines)

    def warn(self, text: str) -> None:
        """Print a warning once. Shell completion prints none."""
        if text not in self._warnings and click.get_current_context(silent=True):
            self._warnings.add(text)
            self.show_warning(text)

    def show_warning(self, text: str) -> None:
        """Print a warning, and keep it for the report. Any thread may call this."""
        notice = Notice.warning(clean(text))
        self.keep(notice)
        click.secho(notice, fg="yellow", err=True)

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


_latest = [Settings()]


def settings(ctx: click.Context) -> Settings:
    """Return the values of the common options for this command line."""
    return ctx.ensure_object(Settings)


def complete_clusters(ctx: click.Context, parameter: click.Parameter, start: str) -> list[str]:
    """Return the cluster names that begin with ``start``, for shell completion."""
    names = {name for folder in workspaces() for name in ClusterStore.names(folder)}
    return sorted(name for name in names if name.startswith(start))


def complete_nodes(ctx: click.Context, parameter: click.Parameter, start: str) -> list[str]:
    """Return the node names that begin with ``start``, for shell completion.

    Without --cluster, this includes the nodes of all clusters.
    """
    try:
        machines = all_machines(settings(ctx).workspace, settings(ctx).named)
    except ProvisionError:
        return []  # An error message would appear in the middle of the user's command line.
    return [machine.name for machine in machines if machine.name.startswith(start)]


def _set_cluster(ctx: click.Context, parameter: click.Parameter, value: str | None) -> None:
    # Click reads the environment again for every subcommand. Ignore all but the first reading, so
    # that an explicit --cluster before the subcommand's name has priority.
    from_environment = ctx.get_parameter_source(parameter.name or "") is _ENVIRONMENT
    if value is not None and not (from_environment and ctx.parent):
        settings(ctx).named = value


def _take_password(ctx: click.Context, option: str, value: Any) -> None:
    settings(ctx).passwords.take(option, value)


def _add_verbosity(ctx: click.Context, _: click.Parameter, value: int) -> None:
    settings(ctx).verbosity += value


def _disable_color(ctx: click.Context, _: click.Parameter, value: bool) -> None:
    # Any text in NO_COLOR turns colors off. click's `envvar` would only accept boolean values.
    if value or os.environ.get("NO_COLOR"):
        settings(ctx).color = False
        ctx.color = False
    _latest[:] = [settings(ctx)]


def color() -> bool | None:
    """Return ``Settings.color``. Unlike click's context, this is available in every thread."""
    return _latest[0].color


def common_options[F: Callable[..., Any]](function: F) -> F:
    """Add --cluster, -v, --no-color and the options for passwords."""
    function = password_options(_take_password)(function)
    for option in (
        click.option(
            "--no-color",
            is_flag=True,
            expose_value=False,
            callback=_disable_color,
            help="Print without colors. [env: NO_COLOR]",
        ),
        click.option(
            "-v",
            "--verbose",
            count=True,
            expose_value=False,
            callback=_add_verbosity,
            help="Print more details; -vvv shows tracebacks.",
        ),
        click.option(
            "--cluster",
            metavar="NAME",
            expose_value=False,
            callback=_set_cluster,
            envvar="PROVISION_CLUSTER",
            shell_complete=complete_clusters,
            help="Name of the cluster. [env: PROVISION_CLUSTER; default: see `provision use`]",
        ),
    ):
        function = option(function)
    return function
