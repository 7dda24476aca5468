"""Keep GitHub Actions from obeying the text that tasks, nodes and other programs print.

Its runner reads stdout and stderr line by line. It obeys `::NAME::` after leading white space, and
`##[NAME]` anywhere. `start` therefore replaces both file descriptors with pipes, and copies their
content with these two forms broken up. That covers child programs, plugins and pytest too.

`::stop-commands::` is no alternative. The runner reads the two streams independently, so output
could overtake it, and a killed command would leave it in effect.
"""

import os
import re
import select
import sys
import threading
from contextlib import suppress
from pathlib import Path

_STDOUT, _STDERR = 1, 2
_READ_SIZE = 1 << 20
"""The largest capacity of a pipe, so that one read empties it."""

# The runner also trims Unicode spaces, and a carriage return ends its lines.
_INVISIBLE = rb"[^!-~\r\n]*+"
# The name of each command has a character that an IPv6 address such as ::ffff:1.2.3.4 cannot have.
_COMMAND = rb"([\r\n]" + _INVISIBLE + rb":)(?=:[0-9a-fA-F]{0,4}[-_g-zG-Z\x80-\xff])"
_UNDECIDED_END = rb"(?:::[0-9a-fA-F]{0,4}|:|##?)\Z"
_LONGEST_UNDECIDED_END = 6
_STEP_SCRIPT = r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}(\.\w+)?"
"""The name of the file in RUNNER_TEMP to which the runner writes a step's `run`."""


class Escaper:
    """Breaks up the workflow commands in a stream, wherever its chunks end."""

    def __init__(self) -> None:
        self._undecided = b""
        self._is_line_blank = True

    def feed(self, chunk: bytes) -> bytes:
        """Return the escaped chunk, without a few last bytes that could begin a command."""
        data = self._undecided + chunk
        end = re.search(_UNDECIDED_END, data[-_LONGEST_UNDECIDED_END:])
        self._undecided = end[0] if end else b""
        data = data.removesuffix(self._undecided)
        # One byte in front stands for the earlier part of the line.
        data = (b"\n" if self._is_line_blank else b".") + data
        line_start = max(data.rfind(b"\n"), data.rfind(b"\r")) + 1
        self._is_line_blank = re.fullmatch(_INVISIBLE, data[line_start:]) is not None
        # In JSON, `##[` can only be part of a string, whose value this escape keeps.
        return re.sub(_COMMAND, rb"\1 ", data)[1:].replace(b"##[", rb"##\u005b")

    def finish(self) -> bytes:
        """Return the bytes that ``feed`` has held back, and treat the rest as a new line."""
        rest = self._undecided
        self._undecided, self._is_line_blank = b"", True
        return rest


class _Relay:
    """Copies what is written to some descriptors to their former destination, escaped.

    Attributes:
        error: the first error from writing to the destination.
    """

    def __init__(self, descriptors: list[int]) -> None:
        self.descriptors = descriptors
        self.destination = os.dup(descriptors[0])
        self.error: OSError | None = None
        self._escaper = Escaper()
        self._lock = threading.Lock()
        self._is_open = True
        self._is_within_line = False
        self._source, writing = os.pipe()
        os.set_blocking(self._source, False)
        for descriptor in descriptors:
            os.dup2(writing, descriptor)
        os.close(writing)
        threading.Thread(target=self._run, name="workflow-commands", daemon=True).start()

    def write_unescaped(self, lines: bytes) -> None:
        """Write lines after all earlier output, starting on a line of their own."""
        with self._lock:
            self._copy()
            self._write(self._escaper.finish())
            self._write(b"\n" + lines if self._is_within_line else lines)

    def close(self) -> None:
        """Restore the descriptors. Do not wait for programs that have inherited the pipe."""
        with self._lock:
            for descriptor in self.descriptors:
                os.dup2(self.destination, descriptor)
            self._copy()
            self._write(self._escaper.finish())
            self._is_open = False
            os.close(self.destination)

    def _run(self) -> None:
        while self._is_open:
            select.select([self._source], [], [])
            with self._lock:
                self._copy()
        os.close(self._source)  # Writers now learn that the reader, such as `head`, has exited.

    def _copy(self) -> None:
        if not self._is_open:
            return
        with suppress(BlockingIOError):
            chunk = os.read(self._source, _READ_SIZE)
            self._is_open = bool(chunk)
            self._write(self._escaper.feed(chunk))

    def _write(self, data: bytes) -> None:
        if not data or self.error:
            return
        self._is_within_line = not data.endswith(b"\n")
        try:
            while data:
                data = data[os.write(self.destination, data) :]
        except OSError as error:
            self.error = error
            if isinstance(error, BrokenPipeError):
                self._is_open = False


_relays: list[_Relay] = []


def start() -> None:
    """Under GitHub Actions, escape all output of this process and its children until ``stop``."""
    if not os.environ.get("GITHUB_ACTIONS") or _relays:
        return
    if None in (sys.__stdin__, sys.__stdout__, sys.__stderr__):
        _open_closed_descriptors()
    if os.path.sameopenfile(_STDOUT, _STDERR):  # One pipe keeps the order of their lines.
        _relays.append(_Relay([_STDOUT, _STDERR]))
    else:
        _relays.extend((_Relay([_STDOUT]), _Relay([_STDERR])))


def stop() -> None:
    """Write the remaining output, and stop escaping. Raises OSError if stdout was not writable."""
    if not _relays:
        return
    _flush()
    relays = list(_relays)
    _relays.clear()
    for relay in relays:
        relay.close()
    for relay in relays:
        if relay.error and _STDOUT in relay.descriptors:
            raise relay.error


def pass_data() -> None:
    """Leave stdout unchanged for the script or file that gets it, unless it is the job's log."""
    relay = _relay_of(_STDOUT)
    if relay is not None and not _is_job_log(relay.destination):
        _flush()
        _relays.remove(relay)
        relay.close()


def send(commands: str) -> None:
    """Write provision's own workflow commands to stderr."""
    relay = _relay_of(_STDERR)
    if relay is None:
        sys.stderr.write(commands)
    elif commands:
        _flush()
        relay.write_unescaped(commands.encode(errors="replace"))


def _relay_of(descriptor: int) -> _Relay | None:
    return next((relay for relay in _relays if descriptor in relay.descriptors), None)


def _flush() -> None:
    for stream in filter(None, (sys.stdout, sys.stderr)):
        with suppress(BrokenPipeError, ValueError):  # The reader has exited, or it is closed.
            stream.flush()


def _open_closed_descriptors() -> None:
    """Keep a new pipe from getting the number of a standard stream that the caller has closed."""
    while (descriptor := os.open(os.devnull, os.O_RDWR)) <= _STDERR:
        os.set_inheritable(descriptor, True)
    os.close(descriptor)


def _is_job_log(descriptor: int) -> bool:
    """Return whether a descriptor is a pipe that the runner gave to the step. This needs /proc."""
    step = _step_process()
    if step is None:
        return False
    try:
        pipe = Path(f"/proc/self/fd/{descriptor}").readlink()
        logs = [(step / "fd" / str(number)).readlink() for number in (_STDOUT, _STDERR)]
    except OSError:
        return False
    return pipe in logs and pipe.name.startswith("pipe:")


def _step_process() -> Path | None:
    """Return the outermost ancestor that runs the step's script, since subshells look the same."""
    folder = os.environ.get("RUNNER_TEMP")
    if not folder:
        return None
    script = re.compile(f"{re.escape(folder)}/{_STEP_SCRIPT}")
    step, process_id = None, os.getppid()
    with suppress(OSError):
        while process_id:
            process = Path(f"/proc/{process_id}")
            if script.search(os.fsdecode((process / "cmdline").read_bytes())):
                step = process
            # The parent follows the name, which can contain anything, and the state.
            process_id = int((process / "stat").read_bytes().rpartition(b")")[2].split()[1])
    return step
