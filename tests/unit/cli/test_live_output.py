"""Progress on a terminal stays visible, and erases only itself."""

import sys

from provision.errors import EXIT_ABORTED
from tests.terminal import CTRL_C, on_terminal

PROGRAM = """
import pytest
from provision.invocation.invocation import Invocation

with Invocation().open_output() as output:
    with output.phase("First") as first:
        for title in ("Second", "Third", "Fourth"):
            with output.phase(title) as phase:
                phase.result = "done"
        pytest.main(["-p", "no:terminal", "--disable-plugin-autoload", "test_wait.py"])
        first.result = "done"
    try:
        with output.phase("Last") as phase:
            phase.progress("", "last: waiting")
            open("/dev/tty").readline()
    except KeyboardInterrupt:
        raise SystemExit(99)
"""
CHECK = """
from __main__ import first

def test_wait():
    first.progress("", "during a check")
    open("/dev/tty").readline()
"""
END_OF_INPUT = "\x04"  # Unlike Enter, this is not echoed.


def test_progress_is_shown_during_checks_and_leaves_all_results(tmp_path):
    (tmp_path / "test_wait.py").write_text(CHECK)
    with on_terminal([sys.executable, "-c", PROGRAM], tmp_path) as terminal:
        terminal.wait_for("First +during a check", timeout=120)
        terminal.type(END_OF_INPUT)
        terminal.wait_for("Last +waiting", timeout=120)
        terminal.type(CTRL_C)
        terminal.finish(EXIT_ABORTED)
    assert [line.split()[1:3] for line in terminal.lines if line] == [
        *([title, "done"] for title in ("First", "Second", "Third", "Fourth")),
        ["Last", "interrupted"],
    ]
