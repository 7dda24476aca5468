"""Serve the controller's requests, one after another, until the channel closes.

A thread reads frames in advance. This way, the agent answers pings and notices the end of the
channel while a module runs. The main thread runs modules, because signals can interrupt it.

If the connection is lost, no further request starts. The running one ends too, unless it asks to
outlive the connection, as a playbook's task does: it may be a migration or an upgrade.
"""

from __future__ import annotations

import collections
import contextlib
import gc
import os
import pwd
import queue
import signal
import sys
import threading
import time
from types import FrameType
from typing import Any, Callable, Deque, Dict, Iterator, Optional, Tuple, Union

from provision.agent import catalog, facts, other_agents, process, protocol, temporary_files
from provision.agent.guard.refusal import Refused
from provision.agent.incoming import CHUNK, STREAMED_SIZE, IncomingContent
from provision.agent.login_state import LoginState, ProcessState
from provision.agent.spec import ArgumentError
from provision.agent.task import ModuleFailed, ModuleTask, collect_warnings

_F_SETPIPE_SZ = 1031
"""Python names this constant only since 3.10."""
FLUSH_DELAY = 0.005
"""Seconds that a frame may wait for the next one."""
FLUSH_SIZE = 32768
"""The number of buffered bytes at which frames are sent without waiting."""


class Outbox:
    """Send frames to the controller, and combine those of quick tasks.

    Each write becomes a packet, which costs more than most small tasks. Combining turns 48 replies
    into about a dozen packets.

    Parameters:
        channel: the file descriptor to write to.
        on_closed: called when the controller has closed the channel.
    """

    def __init__(self, channel: int, on_closed: Callable[[], None]) -> None:
        self._channel = channel
        self._on_closed = on_closed
        self._lock = threading.Lock()
        self._buffer = bytearray()
        self._flush_needed = threading.Event()
        threading.Thread(target=self._flush, daemon=True).start()

    def send(self, frame: bytes, more: bool = False) -> None:
        """Write a frame after any buffered frames.

        Parameters:
            more: another frame follows soon, so this one may wait for it.
        """
        with self._lock:
            if len(self._buffer) + len(frame) >= FLUSH_SIZE:
                self._write()
                self._write_out(memoryview(frame))
                return
            self._buffer += frame
            if more:
                self._flush_needed.set()
            else:
                self._write()

    def _flush(self) -> None:
        while True:
            self._flush_needed.wait()
            time.sleep(FLUSH_DELAY)
            self._flush_needed.clear()
            with self._lock:
                self._write()

    def _write(self) -> None:
        frames, self._buffer = self._buffer, bytearray()
        self._write_out(memoryview(frames))

    def _write_out(self, data: memoryview) -> None:
        try:
            while data:
                data = data[os.write(self._channel, data) :]
        except OSError:
            self._on_closed()


SBIN = ("/usr/local/sbin", "/usr/sbin", "/sbin")
_RUN_USERS_PROGRAMS = ("command", "shell", "foreign")
_LOCALE_CATEGORIES = (
    "ADDRESS COLLATE CTYPE IDENTIFICATION MEASUREMENT MESSAGES MONETARY NAME NUMERIC PAPER "
    "TELEPHONE TIME"
)
MAX_BROKEN_CHAINS = 256
"""How many broken chains are remembered. Delegated tasks of several hosts can interleave."""
END_OTHERS_TIMEOUT = 30.0
"""Seconds to wait until the controller has ended the agents of other users."""
ALARM_INTERVAL = 5.0
"""Seconds after which the alarm is repeated, in case a module has caught the first one."""


Blob = Union[bytes, IncomingContent]


class TaskTimeout(BaseException):
    """Raised in a module at its timeout. It is not an Exception, so modules do not catch it."""


class Alarm:
    """Interrupt the running module, but never in the middle of a frame."""

    def __init__(self) -> None:
        self._is_deferred = False
        self._rang = False

    def ring(self, number: int, frame: Optional[FrameType]) -> None:
        if self._is_deferred:
            self._rang = True
        else:
            raise TaskTimeout

    @contextlib.contextmanager
    def deferred(self) -> Iterator[None]:
        self._is_deferred, self._rang = True, False
        try:
            yield
        finally:
            self._is_deferred = False
        if self._rang:
            raise TaskTimeout


class Agent:
    """The agent's main loop.

    Parameters:
        requests, replies: file descriptors of the channel.
        scratch: a directory to remove at the end, if the code could not be cached.
    """

    def __init__(self, requests: int, replies: int, scratch: Optional[str] = None) -> None:
        self._stream = os.fdopen(requests, "rb", 65536)
        self._outbox = Outbox(replies, self._on_lost_connection)
        self._scratch = scratch
        self._alarm = Alarm()
        self._queue: queue.Queue[Tuple[Dict[str, Any], Blob]] = queue.Queue()
        self._broken_chains: Deque[int] = collections.deque(maxlen=MAX_BROKEN_CHAINS)
        self._login = LoginState()
        self._process = ProcessState()
        self._is_closing = False
        self._is_connected = True
        self._outliving_request: Optional[int] = None
        self._arriving_request: Optional[int] = None
        self._others_ended = threading.Event()

    def serve(self) -> None:
        """Send the hello, then serve requests until the channel closes. Does not return."""
        for number in (signal.SIGTERM, signal.SIGHUP, signal.SIGINT):
            signal.signal(number, self._on_signal)
        signal.signal(signal.SIGALRM, self._alarm.ring)
        self.send({"hello": facts.hello()})
        gc.freeze()
        gc.enable()
        threading.Thread(target=self._read, daemon=True).start()
        while True:
            message, blob = self._queue.get()
            self._outliving_request = message["id"] if "outlives_connection" in message else None
            if self._is_closing or not self._is_connected:
                self.close()
            if "id" not in message:
                self._outbox.send(b"")  # Flush the buffered replies.
                _reap_children()
                self.close()
            try:
                self._answer(message, blob)
            finally:
                if isinstance(blob, IncomingContent):
                    blob.drop()
            self._outliving_request = None
            if message.get("last") or not self._is_connected:
                self.close()

    def send(self, message: Dict[str, Any], blob: bytes = b"", more: bool = False) -> None:
        """Send one frame to the controller. It is dropped if the controller is gone.

        Parameters:
            more: another frame follows soon, so this one may wait for it.
        """
        self._outbox.send(protocol.encode(message, blob), more)

    def close(self) -> None:
        """End all programs, remove temporary files and exit. Does not return."""
        self._is_closing = True
        process.ask_to_end()
        process.kill_all(closing=True)
        if self._scratch:
            with contextlib.suppress(ImportError):  # A task has removed Python's library.
                import shutil  # takes 5 ms, and few agents need it

                shutil.rmtree(self._scratch, ignore_errors=True)
        temporary_files.remove_all()  # last, because the module still runs
        os._exit(0)

    def _on_signal(self, number: int, frame: Optional[FrameType]) -> None:
        if number == signal.SIGHUP:
            self._on_lost_connection()
        else:
            self.close()

    def _on_lost_connection(self) -> None:
        """End the agent, unless the main thread does that after its request."""
        self._is_connected = False
        self._others_ended.set()
        request = self._outliving_request
        if request is None or request == self._arriving_request:
            self.close()

    def _read(self) -> None:
        read_exactly = protocol.reader(self._stream)
        try:
            while True:
                message, size = protocol.decode_head(read_exactly)
                if "ping" in message:
                    self.send({"pong": message["ping"]})
                elif "stop" in message:
                    self.close()
                elif "others_ended" in message:
                    self._others_ended.set()
                elif size > STREAMED_SIZE:
                    self._pass_on(message, IncomingContent(size), read_exactly)
                else:
                    self._queue.put((message, read_exactly(size) if size else b""))
                if message.get("last"):
                    return
        except (EOFError, OSError, protocol.FrameError):
            self._on_lost_connection()

    def _pass_on(
        self, message: Dict[str, Any], blob: IncomingContent, read_exactly: Callable[[int], bytes]
    ) -> None:
        self._arriving_request = message["id"]
        self._queue.put((message, blob))
        _enlarge_pipe(self._stream.fileno())
        remaining = blob.size
        while remaining:
            chunk = read_exactly(min(remaining, CHUNK))
            remaining -= len(chunk)
            # Pings wait behind these bytes, so send pongs to show that the agent is alive.
            blob.feed(chunk, waiting=lambda: self.send({"pong": 0}))
        self._arriving_request = None

    def _answer(self, message: Dict[str, Any], blob: Blob) -> None:
        number, chain = message["id"], message.get("chain")
        if chain in self._broken_chains:
            self.send({"id": number, "dropped": True}, more=not self._queue.empty())
            return
        if self._is_outdated(message):
            self.send({"id": number, "outdated": True}, more=not self._queue.empty())
            return
        emit = None
        if message.get("stream"):

            def emit(text: str) -> None:
                with self._alarm.deferred():
                    self.send({"id": number, "output": text})

        start_time = time.monotonic()
        try:
            reply, data = self._run(message, blob, emit)
            if chain is not None and failed(reply):
                self._broken_chains.append(chain)
            seconds = round(time.monotonic() - start_time, 6)
            more = not self._queue.empty()
            self.send(dict(reply, id=number, seconds=seconds), data, more)
        except (TypeError, ValueError, RecursionError, protocol.FrameError) as error:
            if chain is not None:
                self._broken_chains.append(chain)
            text = "the module's result cannot be sent: {}".format(error)
            self.send({"id": number, "error": {"kind": "crash", "message": text}})

    def _is_outdated(self, message: Dict[str, Any]) -> bool:
        if self._process.is_outdated(looks_again="as_new_login" in message):
            return True
        return "become" in message and self._login.is_outdated(message["become"]["profiles"])

    def _run(
        self, message: Dict[str, Any], blob: Blob, emit: Optional[Callable[[str], None]]
    ) -> Tuple[Dict[str, Any], bytes]:
        if "guard" in message:  # This agent runs on the controller of a rehearsal.
            from provision.agent.guard.hooks import guarded_request

            with guarded_request(message) as request:
                return self._run(request, blob, emit)

        def end_others() -> None:
            self._others_ended.clear()
            self.send({"id": message["id"], "end_others": True})
            if self._is_connected:
                self._others_ended.wait(END_OTHERS_TIMEOUT)

        if "job_directory" in message:
            if "others" in message:  # A job cannot reach the controller later.
                end_others()
            return begin_job(message, blob), b""
        with other_agents.present(end_others) if "others" in message else contextlib.nullcontext():
            return execute(message, blob, emit)


def _reap_children() -> None:
    """End the servers of foreign modules, and leave no zombies, which userdel would count."""
    process.kill_all(closing=True)
    with contextlib.suppress(ChildProcessError):
        while True:
            os.wait()


def _enlarge_pipe(descriptor: int) -> None:
    """Let sshd write a whole chunk at once, which saves a quarter of a node's CPU time."""
    import fcntl

    if sys.platform == "linux":
        with contextlib.suppress(OSError):  # The channel is a socket, or a limit is reached.
            fcntl.fcntl(descriptor, _F_SETPIPE_SZ, CHUNK)


def failed(reply: Dict[str, Any]) -> bool:
    """Return whether the controller will treat this as a failure, as far as the node can tell."""
    result = reply.get("result")
    if result is None or "failed" in result:
        return result is None or bool(result["failed"])
    return not result.get("skipped") and result.get("rc", 0) not in (0, "0", None)


def execute(
    message: Dict[str, Any], blob: Blob, emit: Optional[Callable[[str], None]]
) -> Tuple[Dict[str, Any], bytes]:
    """Run the requested module, and return the reply without its id. Never raises."""
    timeout = message.get("timeout")
    try:
        try:
            if timeout:
                signal.setitimer(signal.ITIMER_REAL, timeout, ALARM_INTERVAL)
            with _environment(message.get("env") or {}):
                return _run_module(message, blob, emit)
        finally:
            signal.setitimer(signal.ITIMER_REAL, 0)
    except TaskTimeout:
        signal.setitimer(signal.ITIMER_REAL, 0)
        process.kill_all()
        text = "Timed out after {:g} second(s)".format(timeout or 0)
        return _error("timeout", text, result={"timedout": {"period": int(timeout or 0)}}), b""
    except ModuleFailed as error:
        return _error("failed", error.message, result=error.result), b""
    except Refused as error:
        return _error("failed", str(error)), b""
    except ArgumentError as error:
        hint = " ({})".format(error.hint) if error.hint else ""
        return _error("arguments", error.message + hint), b""
    except BaseException as error:  # noqa: BLE001 - a module's bug must not end the session
        import traceback  # takes 2 ms, and only a bug needs it

        text = "Task failed: Module failed: {} ({} in {})".format(
            error, type(error).__name__, message.get("module")
        )
        return _error("crash", text, traceback=traceback.format_exc()), b""


def begin_job(message: Dict[str, Any], blob: Blob) -> Dict[str, Any]:
    """Run the requested module in a separate process. Never raises."""
    # A child process has no thread that receives content.
    content = blob.whole() if isinstance(blob, IncomingContent) else blob

    def work() -> Dict[str, Any]:
        reply, _ = execute(message, content, None)
        error = reply.get("error")
        if error is None:
            return dict(reply["result"])
        if error["kind"] == "timeout":
            return {"failed": True, "msg": "Timeout exceeded", "child_pid": os.getpid()}
        return dict(error.get("result") or {}, failed=True, msg=error["message"])

    try:
        catalog.load_module(message["module"])
        from provision.agent import jobs  # most agents start no jobs

        return {"result": jobs.start(message["job_directory"], work)}
    except (OSError, ModuleFailed) as error:
        return _error("failed", "the job cannot be started: {}".format(error))


def _run_module(
    message: Dict[str, Any], blob: Blob, emit: Optional[Callable[[str], None]]
) -> Tuple[Dict[str, Any], bytes]:
    module = catalog.load_module(message["module"])
    check = bool(message.get("check"))
    if check and not module.SPEC.check_mode:
        text = "{} does not support check mode, so it was skipped".format(module.SPEC.name)
        return {"result": {"changed": False, "skipped": True, "msg": text}}, b""
    task = ModuleTask(
        module.SPEC.validate(message.get("args") or {}, on_node=True),
        check=check,
        diff=bool(message.get("diff")),
        blob=blob,
        env=_with_locale(message["module"], message.get("env") or {}),
        emit=emit,
        as_ansible="as_ansible" in message,
        nothing_pending="nothing_pending" in message,
    )
    with collect_warnings() as warnings:
        if protocol.OPEN_FILES in task.env:
            with _open_files_limit(int(task.env.pop(protocol.OPEN_FILES))):
                result = module.run(task)
        else:
            result = module.run(task)
    if not isinstance(result, dict):
        raise TypeError("the module returned {} instead of a dict".format(type(result).__name__))
    if check and "mode" in task.args and (task.args.get("owner") or task.args.get("group")):
        from provision.agent.filesystem import permissions

        if task.nothing_pending and task.args.get("state") not in ("absent", "link"):
            permissions.ids(task.args)
        warnings += permissions.missing_accounts(task.args)
    if warnings:
        result = dict(result, warnings=[*result.get("warnings", ()), *warnings])
    return {"result": result}, task.reply_blob


def _with_locale(module: str, variables: Dict[str, str]) -> Dict[str, str]:
    """Let the user's own programs choose their locale, which LC_ALL would overrule.

    The other modules keep it, because they read the messages of the programs that they run.
    """
    return {"LC_ALL": "", **variables} if module in _RUN_USERS_PROGRAMS else variables


@contextlib.contextmanager
def _environment(variables: Dict[str, str]) -> Iterator[None]:
    """Set a task's variables in this process, for $NAME and ~ in paths, and for NETRC or PATH."""
    variables = {name: value for name, value in variables.items() if name != protocol.OPEN_FILES}
    previous = {name: os.environ.get(name) for name in variables}
    try:
        _forget_temporary_folder(variables)
        for name, value in variables.items():
            with contextlib.suppress(ValueError, OSError):  # Starting a program reports it.
                os.environ[name] = value
        yield
    finally:
        for name, old_value in previous.items():
            if old_value is None:
                os.environ.pop(name, None)
            else:
                os.environ[name] = old_value
        _forget_temporary_folder(variables)


def _forget_temporary_folder(variables: Dict[str, str]) -> None:
    if variables.keys() & {"TMPDIR", "TEMP", "TMP"}:
        import tempfile  # few tasks need it

        tempfile.tempdir = None


@contextlib.contextmanager
def _open_files_limit(limit: int) -> Iterator[None]:
    """Set the soft limit of open files, capped at the hard limit, until the block ends."""
    import resource  # few tasks need it

    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if hard != resource.RLIM_INFINITY:
        limit = min(limit, hard)
    resource.setrlimit(resource.RLIMIT_NOFILE, (limit, hard))
    try:
        yield
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))


def _error(kind: str, message: str, **more: Any) -> Dict[str, Any]:
    return {"error": dict(more, kind=kind, message=message)}


def claim_stdio() -> Tuple[int, int]:
    """Reserve stdin and stdout for frames. Other reads and writes go to /dev/null."""
    requests, replies = os.dup(0), os.dup(1)
    null = os.open(os.devnull, os.O_RDWR)
    for number in (0, 1, 2):
        os.dup2(null, number)
    os.close(null)
    return requests, replies


def prepare_process() -> None:
    """Set up what modules rely on: working directory, umask, locale, and a complete PATH.

    The working directory is where the login or the local agent started, or the user's home if that
    directory is not accessible.
    """
    os.umask(os.umask(0o022) | 0o022)  # keeps a stricter umask of the login
    try:
        if not os.access(os.getcwd(), os.R_OK | os.X_OK):
            os.chdir(pwd.getpwuid(os.geteuid()).pw_dir)
    except (KeyError, OSError):
        os.chdir("/")
    # The login's own locale would apply to the programs that run without LC_ALL. Other names that
    # begin with LC_ stay: sshd accepts them by default, so people pass their own values in them.
    for category in _LOCALE_CATEGORIES.split():
        os.environ.pop("LC_" + category, None)
    os.environ.update(LC_ALL="C.UTF-8", LANG="C.UTF-8")
    path = [part for part in os.environ.get("PATH", "/usr/bin:/bin").split(":") if part]
    missing = [part for part in (*SBIN, "/usr/local/bin") if part not in path]
    os.environ["PATH"] = ":".join(path + missing)


def main(scratch: Optional[str] = None) -> None:
    requests, replies = claim_stdio()
    prepare_process()
    Agent(requests, replies, scratch).serve()


if __name__ == "__main__":
    main(sys.argv[1] if len(sys.argv) > 1 else None)
