"""Commands notice the signals that Python by itself misses."""

import subprocess
import sys

import pytest

PROGRAM = """
import signal, threading, time, weakref
from provision.cli import app

def in_another_thread(number):
    threading.Timer(0.2, signal.raise_signal, [number]).start()

def in_a_finalizer(number):
    weakref.finalize(set(), signal.raise_signal, number)

def run(arguments):
    number = signal.Signals[arguments[1]]
    signal.signal(number, signal.default_int_handler)
    try:
        globals()[arguments[0]](number)
        threading.Event().wait()
    except KeyboardInterrupt:
        time.sleep(0.5)
        print("cleaned up")
    return 99

app.run = run
app.main()
"""


def python(*arguments):
    argv = [sys.executable, "-c", *arguments]
    return subprocess.run(argv, capture_output=True, text=True, timeout=30, check=False)


@pytest.mark.parametrize("name", ["SIGINT", "SIGTERM", "SIGHUP"])
@pytest.mark.parametrize("place", ["in_another_thread", "in_a_finalizer"])
def test_a_signal_ends_the_wait_and_not_the_cleanup(place, name):
    result = python(PROGRAM, place, name)
    assert (result.returncode, result.stdout, result.stderr) == (99, "cleaned up\n", "")


def test_other_errors_of_finalizers_are_still_shown():
    result = python(
        "import weakref\n"
        "from provision.interrupts import deliver_reliably\n"
        "deliver_reliably()\n"
        "weakref.finalize(set(), int, 'x')\n"
    )
    assert "ValueError" in result.stderr


def test_the_event_loop_of_a_calling_program_keeps_its_signals():
    result = python(
        "import asyncio, signal\n"
        "from provision.interrupts import deliver_reliably\n"
        "loop = asyncio.new_event_loop()\n"
        "loop.add_signal_handler(signal.SIGTERM, loop.stop)\n"
        "deliver_reliably()\n"
        "signal.raise_signal(signal.SIGTERM)\n"
        "loop.run_forever()\n"
    )
    assert result.returncode == 0, result.stderr


def test_a_command_can_run_outside_the_main_thread():
    result = python(
        "import threading\n"
        "from provision.cli import main\n"
        "(thread := threading.Thread(target=main)).start()\n"
        "thread.join()\n",
        "--version",
    )
    assert "provision" in result.stdout, result.stderr


def test_a_descriptor_that_was_not_passed_is_an_error_instead_of_a_wait():
    result = python(
        "from provision.cli import main; main()", "run", "localhost", "-atrue", "-e@/dev/fd/3"
    )
    assert result.returncode != 0
    assert "/dev/fd/3" in result.stderr
