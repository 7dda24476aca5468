"""Close Docker's TLS port without a restart, which would stop its containers."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
from typing import List

from provision.agent.filesystem import files

_RECORD = "/var/lib/provision/docker/record.json"
_DROP_IN = re.compile(r"/etc/systemd/system/docker\.socket\.d/[a-z-]*\.conf")
_PORT = re.compile(r"^ListenStream=(?:.*:)?(\d+)$", re.M)


def close() -> None:
    """Reject connections to the ports that the role docker has opened, until dockerd ends.

    A running dockerd keeps its sockets and its authorities, whatever happens to its files.
    """
    pid = _output("systemctl", "show", "--property=MainPID", "--value", "docker.service").strip()
    if pid == "0":
        return
    programs = ["iptables", *(["ip6tables"] if os.path.exists("/proc/net/if_inet6") else [])]
    for port in _ports():
        for program in programs:
            _reject(shutil.which(program) or "/usr/sbin/" + program, port, pid)


def _ports() -> List[str]:
    """Return the ports in the role's own files. A port that the user has opened stays open."""
    texts = (_text(path) for path in _DROP_IN.findall(_text(_RECORD)))
    return sorted({port for text in texts for port in _PORT.findall(text)})


def _reject(iptables: str, port: str, pid: str) -> None:
    """Add a rule, and a transient unit that removes it, so that the port can be used again."""
    rule = f"INPUT --wait -p tcp --dport {port} -j REJECT --reject-with tcp-reset"
    unit = f"provision-closed-port-{port}-{os.path.basename(iptables)}-{pid}"
    if _fails("systemctl", "is-active", "--quiet", unit):
        _output(
            "systemd-run",
            f"--unit={unit}",
            "--collect",
            f"--description=Close port {port} until Docker restarts",
            f"--property=ExecStopPost=-{iptables} -D {rule}",
            *("tail", f"--pid={pid}", "--sleep-interval=0.2", "--follow", "/dev/null"),
        )
    if _fails(iptables, "-C", *rule.split()):
        _output(iptables, "-I", *rule.split())


def _text(path: str) -> str:
    return files.read_bytes(path).decode(errors="replace") if os.path.exists(path) else ""


def _fails(*argv: str) -> bool:
    return subprocess.run(argv, input=b"", capture_output=True, check=False).returncode != 0


def _output(*argv: str) -> str:
    ended = subprocess.run(argv, input="", capture_output=True, errors="replace", check=False)
    if ended.returncode:
        raise OSError(ended.stderr.strip() or f"{argv[0]} failed")
    return ended.stdout
