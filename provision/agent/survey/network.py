"""Read the addresses and routes of a node."""

from __future__ import annotations

from typing import Any, Dict, Mapping


def read(request: Mapping[str, Any], info: Mapping[str, Any]) -> Dict[str, Any]:
    """Return this part of the survey.

    Parameters:
        info: the Engine's ``/info``; empty if it is not known.
    """
    return {}
