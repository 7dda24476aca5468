"""Run Ansible's modules and shell scripts on request, each in a fork of this process.

This program runs where the modules act: on this machine or on a node. It reads one JSON request
per line, and writes one reply per line. A module is imported only once, so a call takes
milliseconds.
"""

import importlib
import json
import os
import subprocess
import sys
import tempfile
import traceback

from ansible.module_utils.testing import patch_module_args


def run_module(name, args):
    module = importlib.import_module(name)
    with tempfile.TemporaryFile() as output, tempfile.TemporaryDirectory() as scratch:
        if not (child := os.fork()):
            os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
            os.dup2(output.fileno(), 1)
            try:
                with patch_module_args(dict(args, _ansible_tmpdir=scratch)):
                    module.main()
            except Exception:  # noqa: BLE001 - a crash of the reference is one of its results
                print(json.dumps({"failed": True, "crashed": True, "msg": traceback.format_exc()}))
            finally:
                sys.stdout.flush()
                os._exit(0)
        os.waitpid(child, 0)
        output.seek(0)
        return json.loads(output.read().strip().splitlines()[-1])


def run_script(script):
    done = subprocess.run(
        ["sh", "-ec", script],
        stdin=subprocess.DEVNULL,
        capture_output=True,
        encoding="utf-8",
        errors="surrogateescape",
    )
    return {"rc": done.returncode, "stdout": done.stdout, "stderr": done.stderr}


if __name__ == "__main__":
    os.umask(0o022)
    for line in sys.stdin:
        request = json.loads(line)
        reply = run_script(**request) if "script" in request else run_module(**request)
        print(json.dumps(reply), flush=True)
