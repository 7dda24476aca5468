"""Send service specifications in a form that cannot crash a manager.

Docker's own client always sends ``Placement``, ``Resources`` and ``EndpointSpec``. Swarmkit checks
the last two for nil, but before Docker 29 not the first, when a task differs from its service only
in the placement. The leader then panics at every start (moby/swarmkit issue 2947).
"""

from __future__ import annotations

import copy
import re
from typing import Any, Callable, Dict, Mapping, Optional

PATH = re.compile(r"/services/(create|[^/]+/update)")


def send(
    path: str,
    spec: Mapping[str, Any],
    query: Mapping[str, Any],
    get: Callable[[str], Any],
    post: Callable[[Mapping[str, Any], Mapping[str, Any]], Any],
) -> Any:
    """Create, update or roll back a service. ``Engine.request`` sends every such request here.

    Parameters:
        get: returns the object at a path.
        post: sends a specification and a query to ``path``.
    """
    if path == "/services/create":
        return post(_completed(spec, None), query)
    path = path[: -len("/update")]
    service = get(path)
    current, previous = service["Spec"], service.get("PreviousSpec")
    if query.get("rollback"):
        if previous and _lacks_placement(previous):  # The swarm would restore it as it is.
            spec, query = previous, dict(query, rollback=None, registryAuthFrom="previous-spec")
        return post(_completed(spec, spec), query)
    spec = _completed(spec, current)
    # The extra update gives the previous version a placement. It would resume a paused rollout.
    is_paused = "paused" in (service.get("UpdateStatus") or {}).get("State", "")
    if _would_crash_rollback(current, spec) and not is_paused:
        post(_completed(current, current), query)
        service = get(path)
        # After another client's update, the outdated version makes the next request fail.
        if service.get("PreviousSpec") == current:
            query = dict(query, version=service["Version"]["Index"])
    return post(spec, query)


def _completed(spec: Mapping[str, Any], current: Optional[Mapping[str, Any]]) -> Dict[str, Any]:
    """Return a specification with all structures.

    An update keeps the current spelling of an empty one, because any difference outside the
    placement replaces the tasks.
    """
    result = copy.deepcopy(dict(spec))
    task = result.setdefault("TaskTemplate", {})
    task["Placement"] = task.get("Placement") or {}
    for new, old, key in (
        (task, current and current["TaskTemplate"], "Resources"),
        (result, current, "EndpointSpec"),
    ):
        if new.get(key) is None:
            new[key] = {} if old is None or _settings(old.get(key)) else old.get(key)
            if new[key] is None:
                del new[key]
    return result


def _lacks_placement(spec: Mapping[str, Any]) -> bool:
    return spec["TaskTemplate"].get("Placement") is None


def _would_crash_rollback(current: Mapping[str, Any], spec: Mapping[str, Any]) -> bool:
    """Return whether Swarm's own rollback of an update could remove only the placement."""
    is_job = any(mode.endswith("Job") for mode in current["Mode"])  # Each update runs it again.
    old, new = (_settings(s["TaskTemplate"].get("ContainerSpec")) or {} for s in (current, spec))
    # The Engine adds defaults, so only settings that it stores literally can be compared.
    is_same = all(old.get(key) == new.get(key) for key in ("Image", "Command", "Args", "Env"))
    return _lacks_placement(current) and is_same and not is_job


def _settings(value: Any) -> Any:
    """Return a structure without its empty parts."""
    if not isinstance(value, dict):
        return value
    parts = {key: _settings(inner) for key, inner in value.items()}
    return {key: inner for key, inner in parts.items() if inner not in (None, {}, [])}
