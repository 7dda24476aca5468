"""Run programs for a task, and kill them all when the agent ends."""

from __future__ import annotations

import contextlib
import os
import selectors
import signal
import subprocess
import threading
import time
from typing import Callable, Dict, Iterator, List, Mapping, Optional, Set, Tuple, Union

from provision.agent import other_agents

CHUNK = 65536
POLL_FIRST, POLL_LAST = 0.01, 0.2
"""The first and the longest interval, in seconds, for polling whether the program has exited."""
DRAIN_TIMEOUT = 0.05
"""Seconds without output after which the pipes of a program that has exited are closed.

A background process may keep them open.
"""

SHOW_PROGRAM_AFTER = 2.0
"""Seconds without output after which the program's name appears in the live output."""
_MAX_SHOWN_LENGTH = 200

GRACE = 1.5
"""Seconds for which a program may clean up after SIGTERM. The controller waits a little longer."""

_running: Set[int] = set()
# Re-entrant, because a signal handler may need it while the interrupted code holds it.
_lock = threading.RLock()
_closing = False
_ending: List[int] = []
_ending_groups: List[int] = []
_ending_until: Optional[float] = None


def run(
    command: Union[str, List[str]],
    cwd: Optional[str] = None,
    stdin: Optional[str] = None,
    env: Mapping[str, str] = {},
    executable: Optional[str] = None,
    emit: Callable[[str], None] = lambda text: None,
) -> Tuple[int, str, str]:
    """Run a program, and return (exit status, stdout, stderr). Raises OSError if it cannot start.

    Whole lines go to ``emit`` as they arrive. The function does not wait for background processes
    that inherit the pipes, and does not read what they write later.
    """
    name = command if isinstance(command, str) else " ".join(command)
    program = executable or ("/bin/sh" if isinstance(command, str) else "".join(command[:1]))
    folders = [""] if "/" in program else env.get("PATH", os.environ.get("PATH", "")).split(":")
    candidates = (os.path.join(cwd or "", folder, program) for folder in folders)
    with other_agents.ended_on_demand(name, candidates):
        child = _start(command, cwd, stdin is not None, env, executable)
        return _finish(child, stdin, emit, name)


def _start(
    command: Union[str, List[str]],
    cwd: Optional[str],
    has_stdin: bool,
    env: Mapping[str, str],
    executable: Optional[str],
) -> subprocess.Popen[bytes]:
    shell = isinstance(command, str)
    environment: Dict[str, str] = dict(os.environ, **env)
    if environment.get("LC_ALL") == "":  # It means the same, but some programs test for the name.
        del environment["LC_ALL"]
    with _lock:
        if _closing:
            raise OSError("the agent is closing")
        child = subprocess.Popen(
            command,
            shell=shell,  # nosec B602 # what the module `shell` is for
            executable=executable or ("/bin/sh" if shell else None),
            cwd=cwd,
            env=environment,
            stdin=subprocess.PIPE if has_stdin else subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            bufsize=0,
            start_new_session=True,
        )
        _running.add(child.pid)
    return child


def _finish(
    child: subprocess.Popen[bytes], stdin: Optional[str], emit: Callable[[str], None], name: str
) -> Tuple[int, str, str]:
    try:
        data = (stdin or "").encode("utf-8", "surrogateescape")
        stdout, stderr = _communicate(child, data, emit, name)
        child.wait()
    except BaseException:
        kill_tree(child.pid)
        child.wait()
        raise
    finally:
        with _lock:
            _running.discard(child.pid)
        for pipe in (child.stdin, child.stdout, child.stderr):
            if pipe is not None:
                pipe.close()
    return child.returncode, stdout.text(), stderr.text()


@contextlib.contextmanager
def supervised(pid: int) -> Iterator[None]:
    """Kill a process group that another process has started, if the block or the agent fails."""
    with _lock:
        _running.add(pid)
    try:
        yield
    except BaseException:
        kill_tree(pid)
        raise
    finally:
        with _lock:
            _running.discard(pid)


class _Capture:
    """A buffer for one output stream that also passes each complete line to ``emit``."""

    def __init__(self, emit: Callable[[str], None]) -> None:
        self.emit = emit
        self.parts: List[bytes] = []
        self.line = b""

    def feed(self, data: bytes) -> None:
        self.parts.append(data)
        whole, newline, rest = data.rpartition(b"\n")
        if newline:
            self.emit(_text(self.line + whole + newline))
            self.line = rest
        else:
            self.line += data

    def finish(self) -> None:
        if self.line:
            self.emit(_text(self.line))

    def text(self) -> str:
        return _text(b"".join(self.parts))


def _communicate(
    child: subprocess.Popen[bytes], stdin: bytes, emit: Callable[[str], None], name: str
) -> Tuple[_Capture, _Capture]:
    captures = (_Capture(emit), _Capture(emit))
    quiet_until: Optional[float] = time.monotonic() + SHOW_PROGRAM_AFTER
    with selectors.DefaultSelector() as selector:
        for pipe, capture in zip((child.stdout, child.stderr), captures):
            assert pipe is not None
            selector.register(pipe, selectors.EVENT_READ, capture)
        if child.stdin is not None:
            os.set_blocking(child.stdin.fileno(), False)
            selector.register(child.stdin, selectors.EVENT_WRITE, None)
        pause, ended = POLL_FIRST, False
        # Do not wait for stdin alone: a program may exit without reading all of it.
        while any(key.data is not None for key in selector.get_map().values()):
            ready = selector.select(DRAIN_TIMEOUT if ended else pause)
            for key, _ in ready:
                if key.data is None:
                    stdin = _feed(selector, child, stdin)
                    continue
                data = os.read(key.fd, CHUNK)
                if data:
                    key.data.feed(data)
                else:
                    selector.unregister(key.fileobj)
            if ended and not any(key.data for key, _ in ready):
                break
            if quiet_until is not None and any(capture.parts for capture in captures):
                quiet_until = None
            elif quiet_until is not None and time.monotonic() >= quiet_until:
                emit(f"running: {_shortened(name)}\n")
                quiet_until = None
            pause = POLL_FIRST if ready else min(pause * 2, POLL_LAST)
            ended = ended or (not ready and child.poll() is not None)
    for capture in captures:
        capture.finish()
    return captures


def _shortened(command: str) -> str:
    """Return a command in one line of whole words. A part of a secret would not be hidden."""
    line = " ".join(command.split())
    if len(line) <= _MAX_SHOWN_LENGTH:
        return line
    return line[:_MAX_SHOWN_LENGTH].rpartition(" ")[0] + " ..."


def _feed(selector: selectors.BaseSelector, child: subprocess.Popen[bytes], data: bytes) -> bytes:
    assert child.stdin is not None
    try:
        written = os.write(child.stdin.fileno(), data[:CHUNK])
    except BlockingIOError:
        return data
    except BrokenPipeError:
        written = len(data)
    if written >= len(data):
        selector.unregister(child.stdin)
        child.stdin.close()
    return data[written:]


def ask_to_end() -> None:
    """Send SIGTERM to the running programs and their descendants, and wait a moment for them.

    No more programs start afterward. A second call sends no signal, which would cancel a cleanup.
    """
    global _closing, _ending_until
    with _lock:
        _closing = True
        if _ending_until is None:
            _ending_until = time.monotonic() + GRACE
            _ending_groups.extend(_running)
            _ending.extend(_descendants(os.getpid()) if _ending_groups else ())
            for group in _ending_groups:
                with contextlib.suppress(OSError):
                    os.killpg(group, signal.SIGTERM)
            for pid in _ending:
                with contextlib.suppress(OSError):
                    if os.getpgid(pid) not in _ending_groups:
                        os.kill(pid, signal.SIGTERM)
    while any(map(_is_running, _ending)) and time.monotonic() < _ending_until:
        time.sleep(POLL_FIRST)
    # Those whose parents have ended are no descendants any more.
    for group in _ending_groups:
        kill_group(group)
    _kill([pid for pid in _ending if _is_running(pid)])


def _is_running(pid: int) -> bool:
    try:
        os.kill(pid, 0)
    except OSError:
        return False
    try:
        with open("/proc/{}/stat".format(pid), "rb") as file:
            return file.read().rpartition(b")")[2].split()[0] != b"Z"
    except (OSError, IndexError):  # The system has no /proc.
        return True


def kill_all(closing: bool = False) -> None:
    """Kill all running programs and their descendants, even in other process groups.

    Parameters:
        closing: do not start any more programs.
    """
    global _closing
    with _lock:
        _closing = _closing or closing
        pids = list(_running)
    descendants = list(_descendants(os.getpid()))
    for pid in pids:
        kill_group(pid)
    _kill(descendants)


def kill_tree(pid: int) -> None:
    """Kill a program's process group, and its descendants in other groups."""
    descendants = list(_descendants(pid))  # list them first: killing the parent reparents them
    kill_group(pid)
    _kill(descendants)


def kill_group(pid: int) -> None:
    with contextlib.suppress(ProcessLookupError, PermissionError):
        os.killpg(pid, signal.SIGKILL)


def _kill(pids: List[int]) -> None:
    for pid in pids:
        with contextlib.suppress(ProcessLookupError, PermissionError):
            os.kill(pid, signal.SIGKILL)


def _descendants(root: int) -> Iterator[int]:
    """Yield the descendants of a process, including those in other process groups."""
    children: Dict[int, List[int]] = {}
    for pid, parent in _parents_from_proc() if os.path.isdir("/proc/self") else _parents_from_ps():
        children.setdefault(parent, []).append(pid)
    pending = list(children.get(root, ()))
    while pending:
        pid = pending.pop()
        yield pid
        pending.extend(children.get(pid, ()))


def _parents_from_proc() -> Iterator[Tuple[int, int]]:
    """Yield the ID of each process and that of its parent."""
    for entry in os.listdir("/proc"):
        if not entry.isdigit():
            continue
        try:
            with open("/proc/" + entry + "/stat", "rb") as file:
                # The name in parentheses may contain parentheses and spaces.
                parent = int(file.read().rpartition(b")")[2].split()[1])
        except (OSError, ValueError, IndexError):
            continue
        yield int(entry), parent


def _parents_from_ps() -> Iterator[Tuple[int, int]]:
    """Yield the same as ``_parents_from_proc`` on systems without /proc, such as macOS."""
    try:
        listing = subprocess.check_output(
            ["ps", "-A", "-o", "pid=", "-o", "ppid="], stderr=subprocess.DEVNULL, timeout=5
        )
    except (OSError, subprocess.SubprocessError):
        return
    for line in listing.splitlines():
        pid, parent = line.split()
        yield int(pid), int(parent)


def _text(data: bytes) -> str:
    return data.decode("utf-8", "surrogateescape")


def which(program: str, path: Optional[str] = None) -> Optional[str]:
    """Return the first executable file with this name in PATH, or in ``path``.

    shutil.which would import bz2 and lzma, which takes 4 ms at each start of an agent.
    """
    for folder in (path or os.environ.get("PATH", os.defpath)).split(":"):
        candidate = os.path.join(folder, program)
        if os.access(candidate, os.X_OK) and os.path.isfile(candidate):
            return candidate
    return None
