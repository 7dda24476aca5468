"""Let one command at a time change a stack, from any machine. The lock is a config in the swarm."""

from __future__ import annotations

import hashlib
import os
import socket
import threading
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

from provision.agent.docker.stack_parts import remove
from provision.agent.docker.swarm import find_named, update_object
from provision.agent.engine_api import Engine, EngineError, segment
from provision.agent.task import ModuleFailed
from provision.cluster.connections.engines import engine_errors
from provision.errors import ProvisionError, UsageError
from provision.terminal import clean
from provision.waiting import attempts

RENEWAL, EXPIRY = 3.0, 30.0
"""Seconds between renewals, and without one until the lock is free. No clocks are compared."""


@contextmanager
def locked(engine: Engine, stack: str, progress: Callable[[str], None]) -> Iterator[None]:
    """Hold a stack's lock during the block. Raises UsageError if another command has it."""
    with engine_errors():
        identity = _acquire(engine, stack, progress)
    ended = threading.Event()

    def renew() -> None:
        while not ended.wait(RENEWAL):
            with suppress(ModuleFailed, ProvisionError):  # Any update gives it a new version.
                update_object(engine, f"/configs/{segment(identity)}", lambda row: row["Spec"])

    threading.Thread(target=renew, daemon=True).start()
    try:
        yield
    finally:
        ended.set()
        with suppress(ModuleFailed, ProvisionError):
            remove(engine, "configs", identity)


def _acquire(engine: Engine, stack: str, progress: Callable[[str], None]) -> str:
    name = f"provision-lock-{hashlib.sha256(stack.encode()).hexdigest()[:16]}"
    labels = {"host": socket.gethostname(), "process": str(os.getpid()), "system": _system()}
    while True:
        try:
            return str(
                engine.post("/configs/create", {"Name": name, "Labels": labels, "Data": "Cg=="})[
                    "ID"
                ]
            )
        except EngineError as error:
            if error.status != 409:
                raise
        if lock := find_named(engine, "configs", name):
            other = lock["Spec"].get("Labels") or {}
            holder = clean(f"process {other.get('process')} on {other.get('host')}")
            if not _has_ended(other):
                progress(f"checking whether {holder} still changes stack {stack}")
                if _is_renewed(engine, lock):
                    raise UsageError(
                        f"nothing was changed, because {holder} is changing stack {stack}",
                        hint="run this command again when that one has ended",
                    )
            remove(engine, "configs", lock["ID"])


def _is_renewed(engine: Engine, lock: Mapping[str, Any]) -> bool:
    for _ in attempts(EXPIRY, 0.5):
        now = engine.find(f"/configs/{segment(lock['ID'])}")
        if now is None or now["Version"] != lock["Version"]:
            return now is not None
    return False


def _system() -> str:
    """Return what processes share if they see each other's IDs, or "" if that is unknown."""
    with suppress(OSError):
        boot = Path("/proc/sys/kernel/random/boot_id").read_text(encoding="ascii").strip()
        return f"{boot} {Path('/proc/self/ns/pid').readlink()} {os.getuid()}"
    return ""


def _has_ended(holder: Mapping[str, str]) -> bool:
    is_visible = bool(_system()) and holder.get("system") == _system()
    return is_visible and not Path("/proc", holder.get("process", "")).exists()
