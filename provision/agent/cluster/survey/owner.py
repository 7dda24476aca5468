"""Read which cluster a node belongs to, and since when it has a swarm and a Consul.

This reads only files, so the answer is quick, and the same while Docker or Consul is stopped.
"""

from __future__ import annotations

import os
import subprocess
from typing import Any, Dict, Mapping, Optional

from provision.agent.cluster import start_files

MARK = "/var/lib/provision/owner.json"
CONSUL_CONFIG = start_files.CONSUL_CONFIG
_CERTIFICATE = "/etc/docker/tls/cert.pem"


def read(request: Mapping[str, Any], info: Mapping[str, Any]) -> Dict[str, Any]:
    """Return this part of the survey.

    Parameters:
        request: the settings that the controller sent.
        info: the Engine's ``/info``; empty if it is not known.

    Returns:
        ``mark`` and ``certificate`` are the texts of these files, or None. ``swarm`` and ``consul``
        tell whether the node has the data of a swarm, and of a Consul that the role configured.
        ``newer`` lists those of the two that began after the certificate was written.
    """
    config = _text(CONSUL_CONFIG) or ""
    root = info.get("DockerRootDir") or start_files.docker_root()
    data = start_files.consul_data(default="")
    # Docker and Consul create these when the node joins, and keep them until it leaves.
    paths = {"swarm": root + "/swarm/certificates"}
    if data and "Written by role consul" in config:
        paths["consul"] = data + "/serf"
    paths = {part: path for part, path in paths.items() if os.path.exists(path)}
    answer: Dict[str, Any] = {part: part in paths for part in ("swarm", "consul")}
    answer.update(mark=_text(MARK), certificate=_text(_CERTIFICATE))
    if answer["certificate"] and not answer["mark"]:
        written = os.stat(_CERTIFICATE).st_mtime
        answer["newer"] = [part for part, path in paths.items() if _birth(path) > written]
    return answer


def _text(path: str) -> Optional[str]:
    try:
        with open(path, encoding="utf-8", errors="replace") as file:
            return file.read(1 << 16)
    except (FileNotFoundError, NotADirectoryError):
        return None


def _birth(path: str) -> float:
    """Return when a file was created, or 0 if that is unknown. ``os.stat`` does not know it."""
    try:
        environment = dict(os.environ, LC_ALL="C")
        return float(subprocess.check_output(["stat", "-c", "%.9W", "--", path], env=environment))
    except (OSError, ValueError, subprocess.CalledProcessError):
        return 0.0
