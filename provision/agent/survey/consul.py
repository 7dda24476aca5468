"""Read how a node's Consul is configured, and by whom."""

from __future__ import annotations

from typing import Any, Dict, Mapping


def read(request: Mapping[str, Any], info: Mapping[str, Any]) -> Dict[str, Any]:
    """Return this part of the survey.

    Parameters:
        request: the settings that the controller sent.
        info: the Engine's ``/info``; empty if it is not known.
    """
    return {}
