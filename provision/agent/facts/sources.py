"""Read the sources of facts: small files that may be missing, and the output of programs."""

from __future__ import annotations

import json
import os
import subprocess
import time
from contextlib import suppress
from typing import Any, Dict, Iterator, List, Sequence, Tuple

from provision.agent.process import which


def read_text(path: str, default: str = "") -> str:
    """Return the file's content without surrounding whitespace."""
    try:
        with open(path, "rb", buffering=0) as file:  # text mode is slower for small files
            return file.read().decode("utf-8", "replace").strip()
    except OSError:
        return default


def read_lines(path: str) -> Iterator[str]:
    return iter(read_text(path).splitlines())


def list_folder(path: str) -> List[str]:
    """Return the sorted names in a folder, or none if it cannot be read."""
    try:
        return sorted(os.listdir(path))
    except OSError:
        return []


def read_json(path: str) -> Dict[str, Any]:
    """Return the object in a JSON file, or an empty one if the file is missing or invalid."""
    try:
        return dict(json.loads(read_text(path)))
    except (ValueError, TypeError):
        return {}


def read_assignments(path: str) -> Dict[str, str]:
    """Return ``KEY="value"`` lines as a dict, as in os-release."""
    values = {}
    for line in read_lines(path):
        key, equals, value = line.partition("=")
        if equals and not key.startswith("#"):
            values[key.strip()] = value.strip().strip("\"'")
    return values


Command = Tuple[str, ...]
PATH = "/usr/sbin:/usr/bin:/sbin:/bin"


class Programs:
    """Programs that run at the same time, so that their delays do not add up.

    Parameters:
        timeout: seconds for all programs together. Programs that take longer are killed.
    """

    def __init__(self, timeout: float) -> None:
        self._deadline = time.monotonic() + timeout
        self.timeout = timeout
        self._running: Dict[Command, "subprocess.Popen[bytes]"] = {}

    def start(self, commands: Sequence[Command]) -> None:
        """Start the programs that are installed."""
        for command in commands:
            path = which(command[0], path=PATH)
            if path is None or command in self._running:
                continue
            with suppress(OSError):
                self._running[command] = subprocess.Popen(
                    [path, *command[1:]],
                    stdin=subprocess.DEVNULL,
                    stdout=subprocess.PIPE,
                    stderr=subprocess.DEVNULL,
                    env=dict(os.environ, LC_ALL="C"),
                    start_new_session=True,
                )

    def answer(self, command: Command) -> str:
        """Return a program's output, or "" if it is not installed, failed, or took too long."""
        process = self._running.pop(command, None)
        if process is None:
            return ""
        try:
            stdout, _ = process.communicate(timeout=max(0.01, self._deadline - time.monotonic()))
        except subprocess.TimeoutExpired:
            process.kill()
            process.communicate()
            return ""
        return stdout.decode("utf-8", "replace") if process.returncode == 0 else ""
