"""Read how a node's Consul is configured, and by whom."""

from __future__ import annotations

import json
import subprocess
import sys
from typing import Any, Dict, Mapping


def read(request: Mapping[str, Any], info: Mapping[str, Any]) -> Dict[str, Any]:
    """Return this part of the survey.

    Parameters:
        request: the role's ``program`` and its ``input``, so that the survey and the role reach the
            same verdict. It is empty in a cluster without Consul.
        info: the Engine's ``/info``; empty if it is not known.
    """
    if not request:
        return {}
    command = [sys.executable, "-I", "-S", "-c", request["program"]]
    output = subprocess.check_output(command, input=request["input"].encode())
    return dict(json.loads(output))
