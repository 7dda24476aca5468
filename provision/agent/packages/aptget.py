"""Run apt-get without a terminal, and summarize its errors."""

from __future__ import annotations

import fcntl
import os
import re
import struct
import time
from contextlib import contextmanager, suppress
from typing import Dict, Iterable, Iterator, List, NamedTuple, Optional, Tuple

from provision.agent.task import Completed, ModuleFailed, ModuleTask

ENVIRONMENT = {
    "DEBIAN_FRONTEND": "noninteractive",
    "DEBIAN_PRIORITY": "critical",
    "APT_LISTCHANGES_FRONTEND": "none",
    "LC_ALL": "C.UTF-8",
    "LANGUAGE": "C",
}

_PYTHON_APT = "/usr/lib/python3/dist-packages/apt"
LISTS = "/var/lib/apt/lists"
_UPDATE_STAMP_FILE = "/var/lib/apt/periodic/update-success-stamp"
LOCKS = (
    "/var/lib/dpkg/lock-frontend",
    "/var/lib/dpkg/lock",
    LISTS + "/lock",
    "/var/cache/apt/archives/lock",
)
LOCK_TIMEOUT = 600
"""Seconds to wait where users cannot set lock_timeout. unattended-upgrades can take minutes."""
_INSTALL_COMMANDS = ("install", "build-dep", "upgrade", "dist-upgrade")
_POLICY_RC_FILE = "/usr/sbin/policy-rc.d"
_POLICY_RC_HEADER = b"#!/bin/sh\n# Temporary file of provision's apt module.\n"
# These patterns are not precompiled, because a task whose packages are installed never uses them.
# apt says "Unable to lock" to users other than root, too, for whom waiting does not help.
_LOCK_ERROR = r"Could not get lock|is another process using it|locked by another process"
_ERROR_LINE = r"E: |Err:\d|dpkg: error|dpkg-deb: error|subprocess |W: Failed to fetch"
_SIMULATED_STEP = r"(?m)^(Inst|Remv|Purg) (\S+)(?: \[([^\]]*)\])?(?: \((\S+))?"


class Planned(NamedTuple):
    """One step of a simulated run: Inst, Remv or Purg, with the old and new version if any."""

    action: str
    name: str
    old: Optional[str]
    new: Optional[str]


def run(
    task: ModuleTask, words: List[str], lock_timeout: int, options: Tuple[str, ...] = ()
) -> Completed:
    """Run ``apt-get OPTIONS WORDS`` and wait while other programs hold apt's locks.

    If an earlier dpkg was interrupted, complete its work first.

    Parameters:
        lock_timeout: seconds to wait for another apt or dpkg.

    Raises:
        ModuleFailed: apt-get failed. The message contains apt's own error lines, and the result
            contains all output.
    """
    if words[0] in _INSTALL_COMMANDS:
        need_lists(task)
    command = ["apt-get", "-q", "-y", "-o", f"DPkg::Lock::Timeout={lock_timeout}"]
    command += [*options, *words]
    completed = run_when_unlocked(task, command, lock_timeout)
    if completed.rc != 0 and "dpkg was interrupted" in completed.stderr and not task.check:
        _finish_interrupted(task, options, lock_timeout)
        completed = run_when_unlocked(task, command, lock_timeout)
    if completed.rc == 0:
        return completed
    raise task.fail(
        f"apt-get {words[0]} failed: {failure_reason(completed)}",
        **completed._asdict(),
        stdout_lines=completed.stdout.splitlines(),
        stderr_lines=completed.stderr.splitlines(),
    )


def run_when_unlocked(
    task: ModuleTask, command: List[str], lock_timeout: int, stdin: Optional[str] = None
) -> Completed:
    """Run apt or dpkg, and repeat it while another program holds a lock that it needs.

    apt can wait for dpkg's lock, but not for those of its lists and downloads. dpkg never waits.
    """
    deadline = time.monotonic() + lock_timeout
    while True:
        completed = task.run(command, env=ENVIRONMENT, stdin=stdin)
        if not _is_locked_out(completed) or time.monotonic() >= deadline:
            return completed
        time.sleep(1)


def _is_locked_out(completed: Completed) -> bool:
    return completed.rc != 0 and re.search(_LOCK_ERROR, completed.stderr) is not None


def _finish_interrupted(task: ModuleTask, options: Tuple[str, ...], lock_timeout: int) -> None:
    """Complete the work of a dpkg that was killed or whose node lost power."""
    dpkg_options = [
        word.partition("=")[2] for word in options if word.startswith("Dpkg::Options::=")
    ]
    completed = run_when_unlocked(task, ["dpkg", *dpkg_options, "--configure", "-a"], lock_timeout)
    if completed.rc != 0:
        raise task.fail(
            "dpkg was interrupted earlier, and dpkg --configure -a fails: "
            + failure_reason(completed),
            **completed._asdict(),
        )


def failure_reason(completed: Completed) -> str:
    """Return the lines of apt's and dpkg's output that explain the failure."""
    lines = (completed.stdout + "\n" + completed.stderr).splitlines()
    errors: List[str] = []
    in_unmet_dependencies = False
    for line in lines:
        text = line.strip()
        if "unmet dependencies" in text:
            in_unmet_dependencies = True
        elif in_unmet_dependencies and line.startswith(" "):
            errors.append(text)
        else:
            in_unmet_dependencies = False
            if re.match(_ERROR_LINE, text):
                errors.append(text)
    errors = list(dict.fromkeys(errors)) or [line for line in lines if line.strip()][-3:]
    reason = "; ".join(errors[:12]) or f"exit status {completed.rc}, without output"
    hint = _hint(reason)
    return f"{reason} ({hint})" if hint else reason


def _hint(text: str) -> str:
    if re.search(r"Unable to locate package|has no installation candidate", text):
        return (
            "the node's package lists do not contain it: set update_cache=true, "
            "and check the name and the repositories"
        )
    if re.search(r"Version '.*' for '.*' was not found", text):
        return "run `apt-cache policy NAME` on the node to list the available versions"
    if re.search(r"(not have|no longer has) a Release file|Release file .* is expired", text):
        return (
            "correct or remove this entry in /etc/apt on the node; Debian moves releases whose "
            "support has ended to its archive"
        )
    if re.search(r"404 +Not Found|Failed to fetch", text):
        return "the package lists may be out of date: set update_cache=true; or the mirror is down"
    if re.search(_LOCK_ERROR, text):
        holder = lock_holder(LOCKS) or "another apt or dpkg is running"
        return f"{holder}; try again when it has ended, or raise lock_timeout of your apt task"
    return ""


def parse_simulation(output: str) -> List[Planned]:
    """Return the steps in the output of ``apt-get --simulate``."""
    steps = []
    for action, name, old, new in re.findall(_SIMULATED_STEP, output):
        steps.append(Planned(action, name, old or None, new or None))
    return steps


def fetched_at() -> int:
    """Return when the package lists were last fetched, in seconds since the epoch, or 0."""
    for path in (_UPDATE_STAMP_FILE, LISTS):
        try:
            if path == LISTS and not has_lists():
                continue
            return int(os.stat(path).st_mtime)
        except OSError:
            continue
    return 0


def has_lists() -> bool:
    """Return whether this node has package lists. New machines and images often have none."""
    return any("_" in name for name in _lists())


def need_lists(task: ModuleTask) -> None:
    """Fetch the package lists if there are none. Errors are left to the next apt command."""
    if task.as_ansible and os.path.isdir(_PYTHON_APT):
        return  # Ansible fetches them unasked only to install that library.
    if not task.check and not has_lists():
        with suppress(ModuleFailed):
            update(task, retries=2, max_delay=2, lock_timeout=task.args["lock_timeout"])


def _lists() -> Dict[str, int]:
    """Return the files of the package lists with their modification times."""
    try:
        with os.scandir(LISTS) as entries:
            files = [entry for entry in entries if entry.is_file() and entry.name != "lock"]
            return {entry.name: entry.stat().st_mtime_ns for entry in files}
    except OSError:
        return {}


def update(task: ModuleTask, retries: int, max_delay: int, lock_timeout: int) -> bool:
    """Fetch the package lists, and retry if that fails.

    Parameters:
        retries: further attempts after the first.
        max_delay: the longest pause between attempts in seconds. Pauses double from one second.
        lock_timeout: seconds to wait for another apt. Waiting uses up no attempt.

    Returns:
        Whether the lists have changed.

    Raises:
        ModuleFailed: every attempt failed.
    """
    before = _lists()
    failure = f"failed {retries + 1} times"
    for attempt in range(retries + 1):
        completed = run_when_unlocked(task, ["apt-get", "-q", "update"], lock_timeout)
        if _is_locked_out(completed):
            failure = f"waited {lock_timeout} seconds for a lock"
            break
        # apt-get succeeds even if a repository did not answer, and only prints a warning.
        if completed.rc == 0 and "W: Failed to fetch" not in completed.stderr:
            # cache_valid_time reads this time, and apt-get does not update it if nothing changed.
            os.utime(LISTS)
            if os.path.exists(_UPDATE_STAMP_FILE):
                os.utime(_UPDATE_STAMP_FILE)
            return _lists() != before
        if attempt < retries:
            time.sleep(min(2**attempt, max_delay))
    raise task.fail(
        f"apt-get update {failure}: {failure_reason(completed)}",
        **completed._asdict(),
    )


@contextmanager
def temporary_policy_rc(status: Optional[int]) -> Iterator[None]:
    """Install a temporary policy-rc.d, which decides whether packages may start services.

    Parameters:
        status: the exit status of policy-rc.d (101: start no service), or None to leave it alone.
    """
    if status is None:
        yield
        return
    _restore_policy_rc()
    if os.path.lexists(_POLICY_RC_FILE):
        os.rename(_POLICY_RC_FILE, _POLICY_RC_FILE + ".provision")
    try:
        handle = os.open(_POLICY_RC_FILE, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o755)
        os.write(handle, _POLICY_RC_HEADER + b"exit %d\n" % status)
        os.fchmod(handle, 0o755)  # nosec B103 # programs run it
        os.close(handle)
        yield
    finally:
        _restore_policy_rc()


def _restore_policy_rc() -> None:
    """Replace a temporary policy-rc.d with the original, even if a killed task left it."""
    with suppress(FileNotFoundError), open(_POLICY_RC_FILE, "rb") as file:
        if not file.read().startswith(_POLICY_RC_HEADER):
            return
        os.unlink(_POLICY_RC_FILE)
    with suppress(FileNotFoundError):
        os.rename(_POLICY_RC_FILE + ".provision", _POLICY_RC_FILE)


def known_names(task: ModuleTask) -> List[str]:
    """Return the names of all packages that apt knows."""
    need_lists(task)
    return task.run(["apt-cache", "pkgnames"], env=ENVIRONMENT).stdout.split()


def deb_fields(task: ModuleTask, path: str) -> Dict[str, str]:
    """Return Package, Version, Architecture and Replaces of a .deb file. Raises ModuleFailed."""
    completed = task.run(["dpkg-deb", "-f", path, "Package", "Version", "Architecture", "Replaces"])
    rows = (line.partition(":") for line in completed.stdout.replace("\n ", " ").splitlines())
    fields = {key: value.strip() for key, _, value in rows}
    if completed.rc != 0 or "Package" not in fields:
        raise task.fail(f"{path} is not a Debian package: {completed.stderr.strip()}")
    return fields


_FLOCK = struct.Struct("hhqqi4x")


def lock_holder(paths: Iterable[str]) -> Optional[str]:
    """Return a text such as ``process 1842 (apt-get) holds /var/lib/dpkg/lock``, or None.

    F_GETLK (see fcntl(2)) reports the process without taking the lock.
    """
    for path in paths:
        pid = _pid_of_holder(path)
        if pid:
            return f"process {pid}{_process_name(pid)} holds {path}"
    return None


def _pid_of_holder(path: str) -> int:
    query = _FLOCK.pack(fcntl.F_WRLCK, 0, 0, 0, 0)
    try:
        with open(path, "rb") as file:
            kind, _, _, _, pid = _FLOCK.unpack(fcntl.fcntl(file, fcntl.F_GETLK, query))
    except (OSError, struct.error):
        return 0
    return 0 if kind == fcntl.F_UNLCK else int(pid)


def _process_name(pid: int) -> str:
    try:
        with open(f"/proc/{pid}/comm") as file:
            return f" ({file.read().strip()})"
    except OSError:
        return ""
