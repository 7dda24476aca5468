"""The lock that holds between all machines that use a cluster. It consists of configs in the swarm.

A command locks one stack or the whole cluster. Each creates its config before it looks for those
that conflict, so at least one of two sees the other, and the stack's lock gives way.

Without a quorum there is no lock. Nobody can deploy then, and the lock of the cluster's directory
keeps repairs apart.
"""

import hashlib
import math
import os
import secrets
import socket
import threading
import uuid
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from datetime import datetime
from pathlib import Path
from typing import Any

from provision.access.swarm import names_by_id
from provision.access.swarm_reader import SwarmReader
from provision.access.view import NoAnswer
from provision.agent.cluster.swarm_lock import PREFIX, STEPS
from provision.agent.docker.engine_api import Engine
from provision.agent.task import ModuleFailed
from provision.cluster.cluster import Cluster
from provision.cluster.connections.engines import engine_errors, manager_of
from provision.cluster.steps.caller import current
from provision.errors import ProvisionError, UsageError
from provision.notices import Notice
from provision.terminal import clean
from provision.waiting import attempts

RENEWAL, EXPIRY = 3.0, 30.0
"""Seconds between renewals, and without one until the lock is free. No clocks are compared."""

_OUTAGE = 300.0
"""Seconds for which a waiting command bears errors, because the holder may restart a manager."""

_CLUSTER = f"{PREFIX}cluster"

_PARENT = "PROVISION_PARENT"

_threads: dict[str, int] = {}
"""Maps the token of each lock of this process to the thread that has it."""


class Lock:
    """The lock of a stack, or of the whole cluster if ``stack`` is None.

    Parameters:
        call: runs a function of ``provision.agent.cluster.swarm_lock`` for a manager.

    Attributes:
        has_waited: whether another command was in the way.
    """

    def __init__(
        self, call: Callable[..., Any], stack: str | None, progress: Callable[[str], None]
    ) -> None:
        self._request, self._stack, self._progress = call, stack, progress
        digest = hashlib.sha256((stack or "").encode()).hexdigest()[:16]
        self._name = _CLUSTER if stack is None else PREFIX + digest
        self._labels = {
            "host": socket.gethostname(),
            "process": str(os.getpid()),
            "system": _system(),
            "command": current().command,
            "token": secrets.token_hex(8),
        }
        self._mutex, self._ended = threading.RLock(), threading.Event()
        self._renewer = threading.Thread(target=self._renew, daemon=True)
        self._is_claimed, self._since, self.has_waited = False, "", False

    def acquire(self) -> None:
        """Wait until no other command conflicts. A further call regains a lock that was lost.

        Raises:
            NoAnswer, TaskFailed: no manager with a quorum answers.
            UsageError: another command is changing the same stack, or waits for this one.
        """
        _threads.setdefault(self._labels["token"], threading.get_ident())
        while True:
            rows = self._call("claim", self._name, self._labels)
            own = next((row for row in rows if _holder(row) == self._labels), None)
            others = [row for row in rows if row is not own and self._conflicts(row)]
            self._is_claimed = True
            if others and self._stack is not None:
                self._call("release", self._labels)
            elif own and not self._renewer.ident:
                self._renewer.start()
            if others:
                self._wait_for(others[0])
            elif own:
                self._since = own["UpdatedAt"]
                return

    @contextmanager
    def held(self) -> Iterator[Lock]:
        try:
            self.acquire()
            yield self
        finally:
            self.release()

    def has_missed_changes(self, seconds: float) -> bool:
        """Return whether services may have changed since some seconds before ``acquire`` ended."""
        began = datetime.fromisoformat(self._since).timestamp() - seconds
        with suppress(NoAnswer, ProvisionError):
            times = map(datetime.fromisoformat, self._call("last_updates"))
            return self.has_waited or any(time.timestamp() > began for time in times)
        return True

    def release(self) -> None:
        """Give the lock up. If no manager answers, it expires."""
        self._ended.set()
        with suppress(NoAnswer, ProvisionError):
            if self._is_claimed:
                self._is_claimed = False
                self._call("release", self._labels)
        _threads.pop(self._labels["token"], None)
        if self._renewer.is_alive():
            self._renewer.join()

    def _call(self, *arguments: Any) -> Any:
        with self._mutex, engine_errors():
            return self._request(*arguments)

    def _renew(self) -> None:
        while not self._ended.wait(RENEWAL):
            with self._mutex, suppress(NoAnswer, ProvisionError):
                if not self._ended.is_set():
                    self._call("claim", self._name, self._labels)

    def _conflicts(self, row: Mapping[str, Any]) -> bool:
        names = {row["Spec"]["Name"], self._name}
        is_enclosing = _threads.get(_holder(row).get("token", "")) == threading.get_ident()
        return len(names) == 1 or (_CLUSTER in names and not is_enclosing)

    def _wait_for(self, row: Mapping[str, Any]) -> None:
        """Wait until another lock is released, or remove it once its holder is dead."""
        holder, self.has_waited = _holder(row), True
        who = describe(holder)
        renewed = answered = 0.0
        for elapsed in attempts(math.inf):
            if has_ended(holder):
                break
            if os.environ.get(_PARENT) == f"{holder.get('process')}@{holder.get('host')}":
                raise UsageError(
                    f"nothing was changed, because {who} has the lock and waits for this command",
                    hint="remove this command from the playbook, and run it afterward",
                )
            if not elapsed:
                self._progress(Notice.note(f"waiting for {who}, which has the lock"))
            try:
                now = next((r for r in self._call("locks") if r["ID"] == row["ID"]), None)
            except NoAnswer, ProvisionError:
                if elapsed - answered > _OUTAGE:
                    raise
                renewed = elapsed  # The holder may be unable to renew it.
                continue
            if now is None:
                return
            answered = elapsed
            if now["Version"] != row["Version"]:
                if self._stack is not None and row["Spec"]["Name"] == self._name:
                    raise UsageError(
                        f"nothing was changed, because {who} is changing stack {self._stack}",
                        hint="run this command again when that one has ended",
                    )
                row, renewed = now, elapsed
            elif elapsed - renewed >= EXPIRY:
                break
        self._call("release", holder)


def variables_for_children() -> dict[str, str]:
    """Return what makes a program fail instead of waiting for this process's lock."""
    return {_PARENT: f"{os.getpid()}@{socket.gethostname()}"}


@contextmanager
def stack_locked(
    cluster: Cluster, stack: str, progress: Callable[[str], None]
) -> Iterator[tuple[Cluster, Engine]]:
    """Hold a stack's lock, and yield the cluster and a manager as they are after any wait."""
    engine = manager_of(cluster)[1]
    members = _members(cluster, engine) if cluster.store.imported.exists() else {}

    def reconnect() -> None:  # The other command may have removed or replaced nodes.
        nonlocal cluster, engine
        cluster = Cluster.open(cluster.store.root, cluster.name)
        engine = manager_of(cluster)[1]

    def call(step: str, *arguments: Any) -> Any:
        try:
            return STEPS[step](engine, *arguments)
        except ModuleFailed:
            if step == "locks":
                reconnect()
            raise

    with Lock(call, stack, progress).held() as lock:
        if lock.has_waited:
            reconnect()
            if members:
                _follow_members(cluster, members, _members(cluster, engine), progress)
        yield cluster, engine


@contextmanager
def nodes_locked(cluster: Cluster) -> Iterator[Cluster]:
    """Keep changes of nodes out if a swarm works, and yield the cluster as it is after any wait."""
    with ExitStack() as cleanup:
        with suppress(ProvisionError):
            cluster, _ = cleanup.enter_context(
                stack_locked(cluster, secrets.token_hex(8), current().narrate)
            )
        yield cluster


def _members(cluster: Cluster, engine: Engine) -> dict[str, str]:
    with engine_errors():
        return names_by_id(cluster.nodes, SwarmReader(engine).nodes())


def _follow_members(
    cluster: Cluster, before: dict[str, str], now: dict[str, str], progress: Callable[[str], None]
) -> None:
    """Leave out an imported cluster's former nodes. Only an export has the keys of new ones."""
    for name in {*before.values()} - {*now.values()}:
        cluster.endpoints.pop(name, None)
    if changed := sorted({clean(name) for _, name in before.items() ^ now.items()}):
        progress(
            Notice.warning(
                f"these nodes have joined or left meanwhile: {', '.join(changed)}; run "
                "`provision cluster import` with a new export, so that new nodes get your images"
            )
        )


def _holder(row: Mapping[str, Any]) -> dict[str, str]:
    return dict(row["Spec"].get("Labels") or {})


def _system() -> str:
    """Return what processes share if they see each other's IDs."""
    try:
        boot = Path("/proc/sys/kernel/random/boot_id").read_text(encoding="ascii").strip()
        return f"{boot} {Path('/proc/self/ns/pid').readlink()} {os.getuid()}"
    except OSError:
        return f"{socket.gethostname()} {uuid.getnode()} {os.getuid()}"


def describe(holder: Mapping[str, str]) -> str:
    """Return a phrase that names the command with a lock."""
    who = f"process {holder.get('process')} on {holder.get('host')}"
    return clean(f"`{holder['command']}` ({who})" if holder.get("command") else who)


def has_ended(holder: Mapping[str, str]) -> bool:
    if holder.get("system") != _system():
        return False
    if holder.get("process") == str(os.getpid()):
        return holder.get("token") not in _threads
    try:
        os.kill(int(holder["process"]), 0)
    except OSError, LookupError, ValueError, OverflowError:
        return True
    return False
