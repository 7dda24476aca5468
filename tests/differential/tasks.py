"""Run tasks that have a part on the controller, such as copy and template, under both tools."""

import json
import os
import subprocess
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from provision.errors import ProvisionError
from tests.compat import ansible_venv
from tests.differential.machine import Result
from tests.unit.runner.harness import Project

SERVER = Path(__file__).with_name("task_server.py")
VARIABLES = {"word": "grün", "lines": "one\ntwo\n", "dos": "one\r\ntwo", "numbers": [1, 2]}
"""The variables of every task."""


class Tasks:
    """provision's runner in this process, and the reference's action plugins in a server."""

    def __init__(self, project: Project, server: subprocess.Popen) -> None:
        self._project = project
        self._server = server

    def provision(self, module: str, args: Mapping[str, Any], check: bool = False) -> Result:
        task = {module: args, "check_mode": check, "vars": VARIABLES}
        try:
            recorded = self._project.tasks(json.dumps([task]), hosts="a")
        except ProvisionError as error:
            return {"failed": True, "msg": str(error)}
        (result,) = recorded.results("a")
        return dict(result)

    def reference(self, module: str, args: Mapping[str, Any], check: bool = False) -> Result:
        request = {"name": module, "args": args, "check": check, "variables": VARIABLES}
        print(json.dumps(request), file=self._server.stdin, flush=True)
        reply = self._server.stdout.readline()
        assert reply, "the reference's server has ended; its error is in the captured stderr"
        return json.loads(reply)


@contextmanager
def local_tasks(folder: Path) -> Iterator[Tasks]:
    """Provide both tools. Examples must name only paths in a folder of the test."""
    command = [ansible_venv.program("python", newest=True), "-X", "utf8", SERVER]
    folders = dict.fromkeys(("ANSIBLE_HOME", "ANSIBLE_REMOTE_TMP"), str(folder / "ansible"))
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    umask = os.umask(0o022)
    env = {**os.environ, **folders}
    with subprocess.Popen(command, cwd=folder, env=env, text=True, **pipes) as server:
        yield Tasks(Project(folder), server)
    os.umask(umask)
