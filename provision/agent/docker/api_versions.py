"""Parameters that only some Engines support.

An Engine ignores settings that it does not support. Each run would find the setting missing and
change the container or service again, so the modules refuse such parameters instead.

Source: https://docs.docker.com/reference/api/engine/version-history/
"""

from __future__ import annotations

from typing import Any, Dict, Mapping, Tuple

from provision.agent.docker.engine_api import Engine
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
        since: maps each parameter to the first API version that supports it.
            ``mounts.subpath`` means the option ``subpath`` of ``mounts``.

    Raises:
        ModuleFailed: the Engine does not support a parameter.
    """
    for path, min_version in since.items():
        if engine.version < min_version and _is_given(args, path):
            raise _unsupported(engine, path, f"API {_text(min_version)} or newer")
    for path, max_version in _MAX_VERSIONS.items():
        if engine.version > max_version and _is_given(args, path):
            raise _unsupported(engine, path, f"API {_text(max_version)} or older")


def _is_given(args: Mapping[str, Any], path: str) -> bool:
    param, _, option = path.partition(".")
    value = args.get(param)
    if not option:
        return value not in (None, False)
    entries = value if isinstance(value, list) else [value or {}]
    # An entry may also be a name alone, such as a network's.
    options = [entry.get(option) for entry in entries if isinstance(entry, dict)]
    return any(option_value not in (None, False) for option_value in options)


def _unsupported(engine: Engine, path: str, required_api: str) -> ModuleFailed:
    return ModuleFailed(
        f"{path} needs a Docker Engine with {required_api}, and the Engine at {engine.host} has "
        f"API {_text(engine.version)}: remove the parameter, or change the Engine"
    )


def _text(version: Tuple[int, ...]) -> str:
    return ".".join(map(str, version))
