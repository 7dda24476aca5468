"""Child processes neither take the user's input, nor stop, nor outlive Ctrl-C."""

import signal
import subprocess
import sys

import pytest

from provision import processes
from tests.terminal import CTRL_C, on_terminal

MODES = ("foreground", "background", "detached")


def parent(script, **options):
    call = f"processes.run(['sh', '-c', {script!r}], **{options!r})"
    return [sys.executable, "-c", f"from provision import processes; {call}"]


@pytest.mark.parametrize("mode", MODES)
def test_a_child_does_not_wait_for_input(tmp_path, mode):
    with on_terminal(parent("cat; echo went on", mode=mode), tmp_path) as terminal:
        assert "went on" in terminal.finish(timeout=60)


def test_a_child_in_the_background_is_not_stopped_by_the_terminal(tmp_path):
    command = parent("cat /dev/tty; echo went on", mode="background")
    with on_terminal(command, tmp_path) as terminal:
        assert "went on" in terminal.finish(timeout=60)


def test_a_child_in_the_foreground_can_prompt(tmp_path):
    command = parent("printf 'Name: '; read name </dev/tty; echo hello $name")
    with on_terminal(command, tmp_path) as terminal:
        terminal.answer("Name", "you\n")
        assert "hello you" in terminal.finish(timeout=60)


@pytest.mark.parametrize("mode", MODES)
def test_after_ctrl_c_a_child_gets_one_signal_and_can_clean_up(tmp_path, mode):
    cleanup = "trap - INT TERM; sleep 0.5; touch clean; exit"
    script = f"trap '{cleanup}' INT TERM; printf 'ready: '; while :; do sleep 0.1; done"
    with on_terminal(parent(script, mode=mode, grace=60), tmp_path) as terminal:
        terminal.answer("ready", CTRL_C)
        terminal.finish(-signal.SIGINT, timeout=60)
    assert (tmp_path / "clean").exists()


def test_the_descendants_in_the_background_end_with_a_killed_parent(tmp_path):
    command = parent("sleep 600 & printf 'ready: '; wait", mode="background")
    with on_terminal(command, tmp_path) as terminal:
        terminal.answer("ready", "")
        terminal.process.kill()
        terminal.finish(-signal.SIGKILL, timeout=60)


def test_a_child_that_ignores_the_signal_is_killed_after_a_timeout():
    with pytest.raises(subprocess.TimeoutExpired):
        processes.run(["sh", "-c", "trap '' TERM; exec sleep 600"], timeout=0.2, grace=0.1)


def test_the_pipe_lookup_reads_standard_input(tmp_path):
    command = [sys.executable, "-m", "provision", "run", "all", "-i", "localhost,"]
    command += ["-m", "debug", "-a", "msg={{ lookup('pipe', 'cat') }}"]
    assert b"piped text" in subprocess.check_output(command, input=b"piped text", cwd=tmp_path)


def test_the_watchdog_causes_no_warning_at_the_exit():
    python, option, code = parent("true", mode="background")
    command = [python, "-W", "error", option, f"{code}; vars(processes).update(_watchdog=None)"]
    assert subprocess.run(command, capture_output=True, text=True, check=True).stderr == ""
