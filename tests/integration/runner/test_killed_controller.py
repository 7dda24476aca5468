"""Test that killing the controller ends its programs, and the next run runs pending handlers."""

import signal
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from tests.waiting import eventually

pytestmark = pytest.mark.node

PLAY = """
- hosts: all
  gather_facts: false
  handlers:
    - name: restart service
      command: touch /root/killed-restarted
  tasks:
    - copy: {content: "1\\n", dest: /root/killed-conf}
      notify: restart service
    - command: sleep {{ seconds }}
"""
FIND_SLEEP = "- hosts: all\n  tasks:\n    - command: pgrep -f '^sleep 987'\n"
END_SLEEP = FIND_SLEEP.replace("pgrep", "pkill")
CLEANUP = "- hosts: all\n  tasks:\n    - file: {path: '{{ item }}', state: absent}\n      loop: "
CLEANUP += "[/root/killed-conf, /root/killed-restarted]\n"


@pytest.fixture
def start_play(node: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Callable[..., Any]:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PROVISION_DIR", str(tmp_path / "state"))
    Path("hosts").write_text(
        f"real ansible_host={node.address} ansible_port={node.port} ansible_user={node.user} "
        f"ansible_ssh_private_key_file={node.key_file} "
        f"ansible_ssh_common_args='-o UserKnownHostsFile={node.known_hosts}'\n"
    )

    def start(playbook: str, *options: str, file: str = "site.yml") -> subprocess.Popen[str]:
        Path(file).write_text(playbook)
        arguments = [sys.executable, "-m", "provision", "play", "-i", "hosts", file, *options]
        # If the tests run in the background, the child process would ignore interrupts.
        signal.signal(signal.SIGINT, signal.default_int_handler)
        return subprocess.Popen(
            arguments, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
        )

    return start


def programs_end(start_play: Callable[..., Any]) -> bool:
    """Return whether the programs on the node end within a minute."""
    return eventually(lambda: start_play(FIND_SLEEP).wait() == 2, timeout=60)


def test_the_next_run_starts_the_handlers_of_a_killed_run(start_play: Callable[..., Any]) -> None:
    assert start_play(CLEANUP).wait() == 0
    killed = start_play(PLAY, "-e", "seconds=987")
    for line in killed.stdout:
        if line.startswith("TASK [command]"):
            break
    time.sleep(3)
    killed.send_signal(signal.SIGKILL)
    killed.wait()
    assert list(Path("state/handlers").iterdir())
    time.sleep(2)
    # The command has outlived its connection. A successful site.yml would drop the handlers.
    assert start_play(END_SLEEP, file="end.yml").wait() == 0
    assert programs_end(start_play)

    next_run = start_play(PLAY, "-e", "seconds=0")
    output, _ = next_run.communicate()
    assert next_run.returncode == 0
    assert "RUNNING HANDLER [restart service]" in output
    assert not Path("state").exists()
    assert start_play(CLEANUP).wait() == 0


def test_an_abort_kills_the_program_on_the_node(start_play: Callable[..., Any]) -> None:
    process = start_play(
        PLAY.replace("notify: restart service", "changed_when: false"), "-e", "seconds=987"
    )
    for line in process.stdout:
        if line.startswith("TASK [command]"):
            break
    time.sleep(1)
    process.send_signal(signal.SIGINT)
    output, _ = process.communicate()
    assert process.returncode == 99
    assert "aborted" in output
    assert programs_end(start_play)
    assert start_play(CLEANUP).wait() == 0
