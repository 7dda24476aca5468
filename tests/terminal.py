"""Run a program on a pseudo-terminal that controls its session, as a shell in a window does."""

import os
import pty
import re
import select
import subprocess
import termios
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

from provision.waiting import attempts

CTRL_C = "\x03"
_HIDE_CURSOR, _SHOW_CURSOR = b"\x1b[?25l", b"\x1b[?25h"


class Terminal:
    """The screen and the keyboard of a running program."""

    def __init__(self, process: subprocess.Popen[bytes], descriptor: int, mark: str) -> None:
        self.process = process
        self._descriptor = descriptor
        self._mark = mark
        self._output = b""
        self._matched = 0

    @property
    def text(self) -> str:
        """Return all output so far, without control sequences."""
        return re.sub(r"\x1b\[[0-9;?]*[A-Za-z]|\r", "", self._output.decode(errors="replace"))

    @property
    def lines(self) -> list[str]:
        """Return the lines that remain visible. Fail if the program has erased earlier ones."""
        lines = [""]
        for part in re.split(r"(\x1b\[[0-9;?]*[A-Za-z]|\n)", self._output.decode(errors="replace")):
            if part == "\n":
                lines.append("")
            elif part == "\x1b[1A":
                lines.pop()
                assert lines, f"the cursor has moved above the first line: {self.text[:3000]}"
            elif part == "\x1b[2K":
                lines[-1] = ""
            elif not part.startswith("\x1b"):
                lines[-1] += part.replace("\r", "")
        return lines

    def type(self, keys: str) -> None:
        os.write(self._descriptor, keys.encode())

    def wait_for(self, pattern: str, timeout: float = 900) -> None:
        """Read until the output after the previous match has a pattern."""
        deadline = time.monotonic() + timeout
        while not (match := re.compile(pattern).search(self.text, self._matched)):
            assert self._read() and time.monotonic() < deadline, f"{pattern}: {self.text[-3000:]}"
        self._matched = match.end()

    def answer(self, question: str, keys: str) -> None:
        """Wait for a question, check that nothing is drawn over it, and type."""
        self.wait_for(question + r"[^\n]*: $")
        shown = self._output
        self._read()
        assert self._output == shown, f"the question was overwritten: {self.text[-3000:]}"
        self.type(keys)

    def finish(self, expect: int = 0, timeout: float = 900) -> str:
        """Wait for the end, check that it leaves no process and a usable terminal."""
        deadline = time.monotonic() + timeout
        while self._read():
            assert time.monotonic() < deadline, f"the program hangs: {self.text[-3000:]}"
        assert self.process.wait() == expect, self.text[-3000:]
        assert self._output.rfind(_SHOW_CURSOR) >= self._output.rfind(_HIDE_CURSOR)
        assert not re.search("[\u2800-\u28ff]", "".join(self.lines)) or expect, "a spinner remains"
        assert termios.tcgetattr(self._descriptor)[3] & termios.ECHO
        assert any(not self.descendants() for _ in attempts(30, 0.1)), self.descendants()
        return self.text

    def descendants(self) -> dict[int, bytes]:
        """Return the command lines of all processes that have the program's environment."""
        commands = {}
        for folder in Path("/proc").glob("[0-9]*"):
            with suppress(OSError):
                if self._mark.encode() in (folder / "environ").read_bytes():
                    commands[int(folder.name)] = (folder / "cmdline").read_bytes()
        return commands

    def _read(self) -> bool:
        """Wait briefly for output. Return False if no more can follow."""
        if not select.select([self._descriptor], [], [], 0.7)[0]:
            return self.process.poll() is None
        try:
            self._output += os.read(self._descriptor, 1 << 16)
        except OSError:
            return False
        return True


@contextmanager
def on_terminal(command: Sequence[str], folder: Path, **variables: str) -> Iterator[Terminal]:
    """Start a program, and kill what remains of it after the block."""
    ours, theirs = pty.openpty()
    termios.tcsetwinsize(theirs, (40, 120))
    mark = os.urandom(8).hex()
    inherited = {k: v for k, v in os.environ.items() if k not in ("CI", "COLUMNS", "NO_COLOR")}
    with subprocess.Popen(
        # If the tests are a background job of a script, they ignore SIGINT.
        ["env", "--default-signal", "setsid", "--ctty", *command],
        cwd=folder,
        env={**inherited, "TERM": "xterm", "TEST_TERMINAL": mark, **variables},
        stdin=theirs,
        stdout=theirs,
        stderr=theirs,
    ) as process:
        os.close(theirs)
        terminal = Terminal(process, ours, mark)
        try:
            yield terminal
        finally:
            for pid in terminal.descendants():
                with suppress(ProcessLookupError):
                    os.kill(pid, 9)
            os.close(ours)
