"""Run the shipped playbooks on a cluster."""

import logging
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from provision.cluster.cluster import Cluster
from provision.cluster.inventories import logins
from provision.cluster.project.project_roles import copies_for
from provision.errors import EXIT_ABORTED, MachineError
from provision.inventory import Inventory
from provision.machines import rehearsal_passwords
from provision.notices import Notice
from provision.playbook import load_playbook
from provision.report.command_output import CommandOutput, PhaseOutput
from provision.report.results import failure_message
from provision.resources import resource
from provision.runner.catalog import catalog
from provision.runner.connections import resolver
from provision.runner.events import (
    Event,
    HostFinished,
    RunFinished,
    Status,
    Subscriber,
    TaskStarted,
)
from provision.runner.options import RunOptions
from provision.runner.run import run
from provision.terminal import clean
from provision.transport.payload import payload
from provision.transport.session import Sessions
lazy from provision.transport import ssh

TASK_TIMEOUT = 3600.0
"""Timeout per task in seconds, so that one stuck node does not block the others forever."""
CONTROLLER_FILES = (
    "consul_remembered",
    "consul_tls_files",
    "docker_tls_clients",
    "docker_tls_files",
    "registry_tls_files",
)
"""Inventory variables with paths on this machine. Playbooks copy these files to the nodes."""

_announced_copies: set[Path] = set()


@dataclass(eq=False)
class PlaybookFailed(MachineError):
    """A shipped playbook failed on at least one node. The exit code is the playbook's.

    Parameters:
        run: the result of the playbook on all nodes.
    """

    run: RunFinished = field(kw_only=True)

    def __post_init__(self) -> None:
        self.exit_code = self.run.exit_code


def run_playbooks(
    cluster: Cluster,
    names: Sequence[str],
    *,
    sessions: Sessions | None = None,
    subscribers: Sequence[Subscriber] = (),
    check: bool = False,
    variables: Mapping[str, Any] | None = None,
    limit: Sequence[str] = (),
    hint: str = "",
    roles: Mapping[str, Path] | None = None,
    inventory: Inventory | None = None,
) -> RunFinished:
    """Run ``playbooks/NAME.yml`` for each name, over the cluster's inventory.

    Parameters:
        sessions: open SSH sessions, which stay open. By default, the run opens its own.
        limit: names of the nodes on which to run; empty for all.
        hint: an additional hint for failures.
        roles: copies that replace shipped roles. The default is those of the cluster's project.
        inventory: another one than the cluster's.

    Raises:
        PlaybookFailed: a task failed on a node. The message contains the task and its error.
        ProvisionError: a playbook or the inventory cannot be loaded.
        KeyboardInterrupt: the user stopped the run.
    """
    modules = catalog()
    roles = copies_for(cluster.store, cluster.project.folder) if roles is None else roles
    playbooks = [
        load_playbook(resource("playbooks", f"{name}.yml"), modules, replaced_roles=roles)
        for name in names
    ]
    inventory = inventory or cluster.inventory()
    if not roles:  # The shipped roles hide their tokens, so their events need no search for them.
        inventory.consul = None
    extra = {**_controller_files(inventory), **cluster.variables, **(variables or {})}
    machines = cluster.declaration.machines
    extra["provision_created_machines"] = [m.name for m in machines if not m.is_server]
    if cluster.declaration.is_rehearsal:  # The logins of -e are those of the user's playbooks.
        extra = {name: value for name, value in extra.items() if name not in resolver.NAMES}
        for name in cluster.endpoints.keys() & inventory.hosts.keys():
            inventory.add_host(name, vars=logins.become_variables(cluster.become(name)))
    access: dict[str, Any] = {"vault": inventory.vault}
    if cluster.declaration.is_rehearsal:
        access["password_store"] = rehearsal_passwords.store_in(cluster.store.directory)
    access |= logins.run_options(cluster.declaration, cluster.endpoints)
    options = RunOptions(
        check=check,
        extra_vars=extra,
        limit=",".join(limit) or None,
        pending_handlers=cluster.store.pending_handlers,
        task_timeout=TASK_TIMEOUT,
        replaced_roles=roles,
        outlives_connection=False,  # The cluster's lock does not outlive it either.
        **access,
    )
    failures = _Failures()
    if roles:
        subscribers = [*subscribers, _CopyNotes(roles, subscribers)]
    finished = run(
        playbooks, inventory, options, sessions=sessions, subscribers=[*subscribers, failures]
    )
    if finished.exit_code == EXIT_ABORTED:
        raise KeyboardInterrupt
    if finished.exit_code:
        retry_hint = "fix the cause and run the same command again; it continues from there"
        raise PlaybookFailed(
            f"the playbook {' and '.join(names)} failed{failures.by_host(finished)}",
            hint=f"{retry_hint}; {hint}" if hint else retry_hint,
            run=finished,
        )
    return finished


def read_ahead(name: str) -> None:
    """Fill the caches that the first logins and a playbook need, while new machines boot."""
    ssh.load()
    payload().zipped()
    load_playbook(resource("playbooks", f"{name}.yml"), catalog())


def _controller_files(inventory: Inventory) -> dict[str, Any]:
    """Return the variables that hold paths on this machine, for use as extra variables.

    Extra variables have the highest precedence, so no node can make this machine read another file.
    """
    host = next(iter(inventory.hosts.values()), None)
    variables = inventory.variables(host) if host is not None else {}
    return {name: variables[name] for name in CONTROLLER_FILES if name in variables}


class _CopyNotes:
    """Say once per command that a copy of a role runs."""

    def __init__(self, roles: Mapping[str, Path], others: Sequence[Subscriber]) -> None:
        self._copies = set(roles.values())
        self._outputs = [s for s in others if isinstance(s, CommandOutput | PhaseOutput)]

    def __call__(self, event: Event) -> None:
        role = event.task.role if isinstance(event, TaskStarted) and event.task else None
        if role and role.path in self._copies and role.path not in _announced_copies:
            _announced_copies.add(role.path)
            note = Notice.note(
                f"using the project's copy of the role {role.path.name}: {role.path}"
            )
            if self._outputs:
                self._outputs[0].progress("", note)
            else:
                logging.getLogger(__name__).warning("%s", clean(note))


class _Failures:
    """Collect the last task that failed on each host during a run."""

    def __init__(self) -> None:
        self._paths: dict[int, str] = {}
        self._last_failure: dict[str, str] = {}

    def __call__(self, event: Event) -> None:
        if isinstance(event, TaskStarted):
            self._paths[event.task_id] = event.path
        elif isinstance(event, HostFinished) and event.status in (
            Status.FAILED,
            Status.UNREACHABLE,
        ):
            path = self._paths.get(event.task_id, "a task")
            self._last_failure[event.host] = f"{path}: {failure_message(event.result)}"

    def by_host(self, finished: RunFinished) -> str:
        """Return a line for each host that did not complete the run."""
        failed_hosts = [
            n for n, tally in finished.recap.items() if tally.failed or tally.unreachable
        ]
        return "".join(
            f"\n  {name}: {self._last_failure.get(name, 'unknown reason')}" for name in failed_hosts
        )
