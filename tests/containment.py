"""Keep tests away from the user's terminal, and end the processes of a test that times out."""

import fcntl
import os
import signal
import termios
from contextlib import suppress

import psutil
import pytest

_MARK = "STARTED_BY_TEST_PROCESS"
_REPEAT_SECONDS = 120

_earlier_processes = set()


def pytest_configure():
    _leave_terminal()
    os.environ[_MARK] = str(os.getpid())


def _leave_terminal():
    """Make /dev/tty unavailable. The process stays in its group, so Ctrl-C still reaches it."""
    try:
        terminal = os.open("/dev/tty", os.O_RDWR)
    except OSError:
        return
    # The leader of a session would take the terminal from the whole session, and Ctrl-C with it.
    if os.getsid(0) == os.getpid() and (child := os.fork()):
        signal.signal(signal.SIGINT, signal.SIG_IGN)
        os._exit(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]))
    fcntl.ioctl(terminal, termios.TIOCNOTTY)
    os.close(terminal)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call():
    """Spare the processes of fixtures, which later tests may share."""
    global _earlier_processes
    _earlier_processes = set(psutil.pids())
    return (yield)


pytest_runtest_setup = pytest_runtest_call


@pytest.hookimpl(wrapper=True)
def pytest_timeout_set_timer():
    """Kill the test's processes first. Otherwise, `with Popen(...)` would wait for them."""
    result = yield
    fail_test = signal.getsignal(signal.SIGALRM)

    def on_timeout(number, frame):
        __tracebackhide__ = True
        try:
            fail_test(number, frame)  # It returns if a debugger runs.
        except BaseException:
            _kill_new_processes()
            signal.setitimer(
                signal.ITIMER_REAL, _REPEAT_SECONDS
            )  # The test's cleanup can hang too.
            raise

    if callable(fail_test):
        signal.signal(signal.SIGALRM, on_timeout)
    return result


def _kill_new_processes():
    descendants = {process.pid for process in psutil.Process().children(recursive=True)}
    for pid in set(psutil.pids()) - _earlier_processes:
        with suppress(psutil.Error):
            process = psutil.Process(pid)
            # A daemon has lost its parent, but usually not its environment.
            if pid in descendants or process.environ().get(_MARK) == str(os.getpid()):
                process.kill()
