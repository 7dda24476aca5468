"""Ask the programs of a machine. One that fails has listed nothing, so its failure is an error."""

from __future__ import annotations

import contextlib
import glob
import json
import subprocess
import time
from http.client import HTTPConnection, HTTPException
from typing import Any, Dict, Optional

from provision.agent.docker.engine_api import Engine
from provision.agent.task import ModuleFailed

Section = Dict[str, Dict[str, str]]
"""Maps the name of each thing of one kind to its properties."""

_ENVIRONMENT = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "LC_ALL": "C"}
_PAUSES = (0.0, 0.2, 1.0)
_TIMEOUT = 10
_CONSUL_PORT = 8500


class Unreadable(ModuleFailed):
    """A program has not answered."""


def text(path: str) -> str:
    """Return the text of a file, or "" if it does not exist."""
    with contextlib.suppress(OSError), open(path, encoding="utf-8", errors="replace") as file:
        return file.read()
    return ""


def output(*command: str) -> str:
    """Return what a program prints, or nothing if the machine lacks it. Raises Unreadable."""
    for pause in _PAUSES:
        time.sleep(pause)
        try:
            result = subprocess.run(command, env=_ENVIRONMENT, capture_output=True, check=False)
        except FileNotFoundError:
            return ""
        if not result.returncode:
            return result.stdout.decode("utf-8", "replace").strip("\n")
    reason = result.stderr.decode("utf-8", "replace").strip().partition("\n")[0]
    raise Unreadable("{} exits with {}: {}".format(command[0], result.returncode, reason))


def is_running(program: str) -> bool:
    return any(text(path).strip() == program for path in glob.glob("/proc/[0-9]*/comm"))


def engine() -> Optional[Engine]:
    """Return the Docker Engine if it runs. A request to its socket would start a stopped one."""
    return Engine(timeout=_TIMEOUT) if is_running("dockerd") else None


def consul(path: str, token: str = "") -> Any:
    """Return the answer of the machine's Consul agent, or None for 404. Raises Unreadable."""
    connection = HTTPConnection("127.0.0.1", _CONSUL_PORT, timeout=_TIMEOUT)
    try:
        with contextlib.closing(connection):
            connection.request("GET", path, headers={"X-Consul-Token": token} if token else {})
            answer = connection.getresponse()
            body = answer.read().decode("utf-8", "replace")
            if answer.status == 404:
                return None
            if answer.status != 200:
                raise Unreadable("Consul answers {}: {}".format(answer.status, body[:100].strip()))
            return json.loads(body)
    except (OSError, HTTPException, ValueError) as error:
        raise Unreadable("Consul does not answer on port 8500: {}".format(error)) from None
