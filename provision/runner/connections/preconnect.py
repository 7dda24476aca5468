"""Connect to the hosts of the first play while its playbook is being read.

Logging in and starting Python on the nodes takes as long as reading a playbook and importing the
runner, and needs little of this machine's CPU. Doing both at the same time saves a fifth of the
duration of a run that changes nothing.

The first task, which gathers facts, uses these sessions. Nothing is opened if the playbook and the
inventory need templates to determine the hosts and their connections. No node is changed: the agent
is only installed after the playbook has been read without errors.
"""

import contextlib
import sys
import threading
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from types import SimpleNamespace
from typing import Any

from provision.errors import ProvisionError
from provision.inventory import Inventory
from provision.located import VaultText
from provision.runner.connections import resolver
from provision.runner.connections.confinement import confine
from provision.runner.options import RunOptions
from provision.transport import openssh
from provision.transport.target import Target
lazy from provision.transport import ssh
lazy from provision.transport.payload import payload
lazy from provision.transport.pool import SessionPool

SWITCH_INTERVAL = 0.0005
"""Seconds after which Python switches threads while modules are imported. With the default of 5 ms,
each step of a handshake would wait that long."""


@contextlib.contextmanager
def preconnect(
    path: Path, document: Any, inventory: Inventory, options: RunOptions, pool: SessionPool
) -> Iterator[None]:
    """Open the sessions of the first play while the ``with`` block reads the playbook.

    Parameters:
        path: The playbook's file.
        document: The playbook's parsed YAML.
        pool: The pool for the sessions. It installs no agent until the block has ended.
    """
    connections = list(_connections(path, document, inventory, options))[: options.forks]
    if not connections:
        yield
        return
    interval = sys.getswitchinterval()
    sys.setswitchinterval(SWITCH_INTERVAL)
    try:
        with pool.changing_nothing():
            for connection in connections:
                threading.Thread(target=_open, args=(pool, connection), daemon=True).start()
            if any(_needs_paramiko(connection.target) for connection in connections):
                # Import the SSH library first, because no handshake can start without it.
                ssh.load()
            # Read the agent's 190 files during the handshakes. Later, each read would compete with
            # a thread that imports modules, which delays all hosts by up to 90 ms.
            with contextlib.suppress(OSError):  # raised again for the task that needs it
                payload()
            yield
    finally:
        sys.setswitchinterval(interval)


def _needs_paramiko(target: Target) -> bool:
    with contextlib.suppress(ProvisionError):  # raised again in the play, which reports it
        return target.connection == "ssh" and not openssh.is_used(target)
    return False


def _open(pool: SessionPool, connection: resolver.Connection) -> None:
    with contextlib.suppress(Exception):  # raised again in the play, which reports it
        pool.get(connection.target, connection.become)


def _connections(
    path: Path, document: Any, inventory: Inventory, options: RunOptions
) -> Iterator[resolver.Connection]:
    """Yield the connections of the first play that can be determined without templates."""
    play = document[0] if isinstance(document, list) and document else None
    if not isinstance(play, dict) or not _is_predictable(play, options):
        return
    try:
        inventory.load_adjacent(path.absolute().parent)
        hosts = inventory.match(play["hosts"])
        allowed_hosts = inventory.limit(options.limit) if options.limit else None
    except ProvisionError, TypeError, ValueError:  # raised again in the run, which reports it
        return
    settings: Any = SimpleNamespace(**{name: play.get(name) for name in resolver.KEYWORDS})
    for host in hosts:
        if allowed_hosts is not None and host.name not in allowed_hosts:
            continue
        with contextlib.suppress(ProvisionError, TypeError, ValueError):
            variables = {**inventory.variables(host), **options.extra_vars}
            if _are_plain([variables[name] for name in resolver.NAMES if name in variables]):
                wanted = resolver.resolve(
                    host.name, variables, settings, options, implicit=host.implicit
                )
                yield confine(wanted, inventory.confined_to, inventory.rehearsal)


def _is_predictable(play: Mapping[str, Any], options: RunOptions) -> bool:
    """Return whether a play starts with gathering facts, on hosts that need no template."""
    play_vars = play.get("vars") or {}
    return (
        "hosts" in play
        and _are_plain([play["hosts"], *(play.get(name) for name in resolver.KEYWORDS)])
        and play.get("gather_facts", True) is True
        and not any(
            play.get(name) for name in ("serial", "strategy", "tags", "vars_files", "vars_prompt")
        )
        and isinstance(play_vars, dict)
        and not resolver.NAMES & play_vars.keys()
        and "always" not in options.skip_tags
        and options.step is None
        and options.start_at_task is None
    )


def _are_plain(values: Sequence[Any]) -> bool:
    return not any(isinstance(value, VaultText) or "{{" in str(value) for value in values)
