"""Collect the journals of nodes for the report of a failed test."""

import shutil
import subprocess

LINES = 40
DOCKER = shutil.which("docker") or "docker"  # The failed test may have changed PATH.


def journals(prefix: str) -> str:
    """Return the last log lines of Consul and Docker on every node whose name has this prefix."""
    command = [DOCKER, "ps", "--filter", f"name=^{prefix}", "--format", "{{.Names}}"]
    names = subprocess.run(command, capture_output=True, text=True, timeout=60).stdout.split()
    return "\n".join(f"=== {name}\n{_journal(name)}" for name in sorted(names))


def _journal(node: str) -> str:
    units = ("-u", "consul", "-u", "docker")
    journalctl = ["journalctl", *units, "-n", str(LINES), "--no-pager", "-o", "short-iso"]
    command = [DOCKER, "exec", node, *journalctl]
    try:
        result = subprocess.run(command, capture_output=True, text=True, timeout=60)
    except subprocess.TimeoutExpired:
        return "no answer"
    return result.stdout or result.stderr
