"""Read how a node's Docker Engine is configured, and by whom."""

from __future__ import annotations

import json
import sys
from typing import Any, Dict, Mapping

from provision.agent import process
from provision.agent.docker.engine_api import Engine


def read(request: Mapping[str, Any], info: Mapping[str, Any]) -> Dict[str, Any]:
    """Return the conflicts and changes that the role docker finds, and the swarm's networks.

    Parameters:
        request: the role's own ``program`` and its ``input``; empty to skip the comparison.
        info: the Engine's ``/info``; empty if it is not known.
    """
    answer: Dict[str, Any] = {}
    if request:
        command = [sys.executable, "-Ic", request["program"]]
        status, output, errors = process.run(command, stdin=json.dumps(request["input"]))
        reason = errors.strip().rpartition("\n")[2]
        answer = {"conflicts": ["It cannot be read: " + reason]} if status else json.loads(output)
    swarm = info.get("Swarm") or {}
    if swarm.get("ControlAvailable") and not swarm.get("Error"):
        networks = Engine().get("/networks", {"filters": {"scope": ["swarm"]}})
        answer["attachable"] = {row["Name"]: bool(row.get("Attachable")) for row in networks}
    return answer
