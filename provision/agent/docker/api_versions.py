"""Parameters that only some Engines support.

An Engine ignores settings that it does not support. Each run would find the setting missing and
change the container or service again, so the modules refuse such parameters instead.

Source: https://docs.docker.com/reference/api/engine/version-history/
"""

from __future__ import annotations

from typing import Any, Dict, Mapping, Tuple

from provision.agent.engine_api import Engine
from provision.agent.task import ModuleFailed

Version = Tuple[int, int]

_MIN_VERSIONS: Dict[str, Version] = {
    "healthcheck.start_interval": (1, 44),
    "mounts.create_mountpoint": (1, 42),
    "mounts.read_only_force_recursive": (1, 44),
    "mounts.read_only_non_recursive": (1, 44),
    "mounts.subpath": (1, 45),
    "mounts.tmpfs_options": (1, 46),
    "networks.mac_address": (1, 44),
}
CONTAINER = dict(_MIN_VERSIONS)
SERVICE = dict(_MIN_VERSIONS, oom_score_adj=(1, 46))

_MAX_VERSIONS: Dict[str, Version] = {"kernel_memory": (1, 41)}


def require_support(engine: Engine, args: Mapping[str, Any], since: Mapping[str, Version]) -> None:
    """Refuse parameters that are given but that the Engine ignores.

    Parameters:
        since: the first API version that has a parameter; ``mounts.subpath`` is the option
            ``subpath`` of ``mounts``.

    Raises:
        ModuleFailed: the Engine does not support a parameter.
    """
    for path, first in since.items():
        if engine.version < first and _is_given(args, path):
            raise _unsupported(engine, path, f"API {_text(first)} or newer")
    for path, last in _MAX_VERSIONS.items():
        if engine.version > last and _is_given(args, path):
            raise _unsupported(engine, path, f"API {_text(last)} or older")


def _is_given(args: Mapping[str, Any], path: str) -> bool:
    param, _, option = path.partition(".")
    value = args.get(param)
    if not option:
        return value not in (None, False)
    entries = value if isinstance(value, list) else [value or {}]
    # An entry may also be a name alone, such as a network's.
    options = [entry.get(option) for entry in entries if isinstance(entry, dict)]
    return any(given not in (None, False) for given in options)


def _unsupported(engine: Engine, path: str, requested: str) -> ModuleFailed:
    return ModuleFailed(
        f"{path} needs a Docker Engine with {requested}, and the Engine at {engine.host} has "
        f"API {_text(engine.version)}: remove the parameter, or change the Engine"
    )


def _text(version: Tuple[int, ...]) -> str:
    return ".".join(map(str, version))
