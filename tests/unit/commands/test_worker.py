"""A worker gets its request through a socket, and reports as the command line would."""

import os
import signal
from pathlib import Path

import pytest

from provision.commands import worker
from provision.errors import EXIT_ABORTED, PlaybookError
from provision.inventory.vault import LazyVault, Vault
from provision.invocation.command_passwords import CommandPasswords
from provision.invocation.invocation import Invocation
from provision.report.command_output import CommandOutput
from tests.waiting import eventually

ROOT = Path(__file__).parents[3]


def call(function, request=None, invocation=None, **options):
    environment = {**os.environ, "PYTHONPATH": str(ROOT)}
    return worker.call(
        function, request, invocation or Invocation(), environment=environment, **options
    )


def describe(request, invocation):
    print("printed")
    visible = Path("/proc/self/cmdline").read_text() + Path("/proc/self/environ").read_text()
    passwords = invocation.passwords
    secrets = (request, passwords.become_password, passwords.vault.secrets["default"].decode())
    return invocation.store.directory, Path.cwd(), secrets, [s for s in secrets if s in visible]


def test_only_the_worker_sees_the_request_and_the_passwords(tmp_path):
    vault = LazyVault(lambda: Vault({"default": "vault-sesame"}))
    passwords = CommandPasswords(become_password="sudo-sesame", vault=vault)
    invocation = Invocation("lab", root=tmp_path, passwords=passwords)
    finished = call(describe, "request-sesame", invocation, folder=tmp_path)
    secrets = ("request-sesame", "sudo-sesame", "vault-sesame")
    assert finished.result == (tmp_path / "clusters/lab", tmp_path, secrets, [])
    assert (finished.exit_code, finished.output) == (0, "printed\n")


def fail(how, invocation):
    if how == "error":
        raise PlaybookError("it is wrong", hint="run `provision up`")
    if how == "bug":
        raise ZeroDivisionError
    os.kill(os.getpid(), how)
    signal.pause()


@pytest.mark.parametrize(
    ("how", "exit_code", "text"),
    [
        ("error", 4, "error: it is wrong\nhint: run `provision --cluster lab up`\n"),
        ("bug", 1, "ZeroDivisionError"),
        (signal.SIGINT, EXIT_ABORTED, ""),
        (signal.SIGKILL, -signal.SIGKILL, ""),
    ],
)
def test_a_worker_without_a_result_has_failed(how, exit_code, text):
    finished = call(fail, how, Invocation("lab"))
    assert (finished.result, finished.exit_code) == (None, exit_code)
    assert text in finished.output


def work(seen, invocation):
    with invocation.open_output() as output, output.phase("Machines") as phase:
        phase.progress("web1", "booting")
        eventually(seen.exists, "the caller has shown the progress", timeout=60, interval=0.05)
        phase.result = "1 created"


def test_the_caller_sees_the_progress_while_the_worker_runs(tmp_path):
    seen, lines = tmp_path / "seen", []
    with CommandOutput().phase("Building") as phase:
        phase.progress = lambda machine, text: seen.write_text(text)
        phase.write = lines.extend
        options = {"environment": os.environ | {"PYTHONPATH": str(ROOT)}, "shows_progress": True}
        with worker.started(work, seen, Invocation(), **options) as wait:
            assert wait(phase).exit_code == 0
    assert seen.read_text() == "Machines: web1: booting"
    assert "1 created" in lines[0].text
