"""Read what exists on a node, without changing anything.

Each file reads one part of the survey with its function ``read``. ``provision.cluster.survey``
requests the parts and interprets them. No part contains a secret.
"""

from __future__ import annotations

import socket
from typing import Any, Dict, Mapping

from provision.agent.survey import consul, docker, engine, network, owner, stored, system

_SECTIONS = {
    "owner": owner.read,
    "system": system.read,
    "network": network.read,
    "docker": docker.read,
    "consul": consul.read,
}


def survey(requests: Mapping[str, Mapping[str, Any]]) -> Dict[str, Any]:
    """Return the requested parts by name.

    Parameters:
        requests: the settings of each part: ``engine``, ``folders``, ``owner``, ``system``,
            ``network``, ``docker`` or ``consul``.
    """
    answer: Dict[str, Any] = {"host_name": socket.gethostname()}
    info: Dict[str, Any] = {}
    if "engine" in requests:
        answer["engine"], info = engine.read()
        answer["has_metrics"] = bool(stored.Disk().names(stored.METRICS))
    if "folders" in requests:
        answer["folders"] = engine.data_folders(requests["folders"]["paths"])
    for name, read in _SECTIONS.items():
        if name in requests:
            answer[name] = read(requests[name], info)
    return answer
