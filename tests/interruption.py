"""After Ctrl-C, remove the containers, volumes and networks of this run, and nothing else.

Fixtures cannot do that alone. Ctrl-C may hit their cleanup, xdist kills a worker after ten seconds,
and the Engine completes the last request of a killed command.

PYTEST_DONT_REWRITE, because conftest.py imports this plugin before pytest loads it.
"""

import os
import secrets
import signal
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

import psutil
import pytest

from provision.machines.docker.labels import WORKSPACE
from provision.machines.docker.node import volume_names
from provision.waiting import attempts

MARK = "STARTED_BY_TEST_RUN"
_IS_MAIN_PROCESS = MARK not in os.environ

RUN = os.environ.setdefault(MARK, f"test-{secrets.token_hex(3)}")
"""The same name in all workers. The names of labs and the path of XDG_STATE_HOME contain it."""

_TIMEOUT = 60


def pytest_configure(config):
    config.pluginmanager.register(Cleanup(config))


class Cleanup:
    def __init__(self, config):
        self.config = config
        self.is_interrupted = False
        self.node_volumes = set()

    @pytest.hookimpl(tryfirst=True)
    def pytest_keyboard_interrupt(self):
        # A second Ctrl-C would end the cleanup with a traceback. xdist sends one to slow workers.
        signal.signal(signal.SIGINT, signal.SIG_IGN)
        self.is_interrupted = True

    def pytest_unconfigure(self):
        if self.is_interrupted and _IS_MAIN_PROCESS:
            _kill_processes()
            for kind, name in self.remove_objects():
                print(
                    f"cannot remove {kind} {name}; run `docker {kind} rm {name}`", file=sys.stderr
                )

    def remove_objects(self):
        """Remove the objects until no more appear. Return those that stay."""
        was_clean = False
        for _ in attempts(_TIMEOUT, 1):
            objects = list(self.objects())
            if was_clean and not objects:
                break
            was_clean = not objects
            for kind, name in objects:
                options = ("--force", "--volumes") if kind == "container" else ()
                _docker(kind, "rm", *options, name)
        return objects

    def objects(self):
        """Yield the kind and the name of each object of this run, containers first."""
        for name, workspace in _listing("container", "{{.Names}}", "--all"):
            if self.owns(name, workspace):
                # The Engine creates them without labels if they were removed too early.
                self.node_volumes.update(volume_names(name))
                yield "container", name
        for name, workspace in _listing("volume", "{{.Name}}"):
            if self.owns(name, workspace) or name in self.node_volumes:
                yield "volume", name
        for name, workspace in _listing("network", "{{.Name}}"):
            if self.owns(name, workspace):
                yield "network", name

    def owns(self, name, workspace):
        temporary_folder = self.config._tmp_path_factory.getbasetemp()
        return RUN in name or RUN in workspace or Path(workspace).is_relative_to(temporary_folder)


def _kill_processes():
    """Kill the commands that this run has started. They could create more objects."""
    for process in psutil.process_iter():
        with suppress(psutil.Error):
            if process.pid != os.getpid() and process.environ().get(MARK) == RUN:
                process.kill()


def _listing(kind, name_field, *options):
    """Return the name and the workspace of all objects of a kind."""
    template = f'{name_field}\t{{{{.Label "{WORKSPACE}"}}}}'
    lines = _docker(kind, "ls", *options, "--format", template).splitlines()
    return [line.split("\t", 1) for line in lines]


def _docker(*arguments):
    """Return the output of a command that Ctrl-C does not reach. Without Docker, it is empty."""
    with suppress(FileNotFoundError, subprocess.TimeoutExpired):
        options = {"capture_output": True, "text": True, "start_new_session": True}
        return subprocess.run(["docker", *arguments], timeout=_TIMEOUT, **options).stdout
    return ""
