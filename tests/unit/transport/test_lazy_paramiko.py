"""Paramiko is imported lazily, also by several threads at once."""

from __future__ import annotations

import subprocess
import sys

SCRIPT = """
import threading
import provision.transport.lazy_paramiko
errors = []
def use():
    try:
        from paramiko import key_classes
        import paramiko
        paramiko.SSHClient, paramiko.AutoAddPolicy, paramiko.Agent
    except BaseException as error:
        errors.append(repr(error))
threads = [threading.Thread(target=use) for _ in range(16)]
for thread in threads: thread.start()
for thread in threads: thread.join()
print(errors)
"""


def test_threads_can_import_paramiko_at_the_same_time() -> None:
    script = subprocess.run([sys.executable, "-c", SCRIPT], capture_output=True, text=True)
    assert (script.stdout, script.stderr) == ("[]\n", "")
