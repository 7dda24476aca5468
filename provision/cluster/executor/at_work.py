"""Find the command that is changing a cluster, whose passing states need no repair."""

import fcntl
import os
import socket
from contextlib import suppress
from datetime import datetime

from provision.access import snapshot
from provision.access.swarm import has_leader
from provision.access.view import ClusterView, NoAnswer
from provision.agent.cluster import swarm_lock
from provision.cluster.executor import lock
from provision.machines.store import ClusterStore


def command_at_work(store: ClusterStore, view: ClusterView | None) -> str:
    """Return a phrase that names another process's command, or "" if there is none."""
    with suppress(NoAnswer, LookupError, ValueError):
        if view and (holder := _holder_in_swarm(view)):
            return holder
    pid = _holder_of_folder(store)
    return f"another provision command (process {pid})" if pid else ""


def _holder_in_swarm(view: ClusterView) -> str:
    states = snapshot.of_all(view, "dockerd")
    for manager in (node for node in view.managers if node.name in states):
        docker = states[manager.name].docker
        if not has_leader(docker.swarm):
            continue
        for row in swarm_lock.locks(view.engine(manager, "list the locks")):
            holder, renewed = row["Spec"]["Labels"], datetime.fromisoformat(row["UpdatedAt"])
            age = datetime.fromisoformat(docker.info["SystemTime"]) - renewed
            is_own = (holder["host"], holder["process"]) == (socket.gethostname(), str(os.getpid()))
            if age.total_seconds() < lock.EXPIRY and not is_own and not lock.has_ended(holder):
                return lock.describe(holder)
        break
    return ""


def _holder_of_folder(store: ClusterStore) -> int | None:
    with suppress(OSError, ValueError), (store.directory / "lock").open() as file:
        pid = int(file.read())
        # Testing the lock takes it for a moment, which would refuse a command that begins then.
        os.kill(pid, 0)
        try:
            fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except BlockingIOError:
            return None if pid == os.getpid() else pid
    return None
